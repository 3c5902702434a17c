// Package reference compares the APIs and configuration keys of Ottla with those in the jars of Apache Kafka. The test
// fails with a list of the differences that testdata/gaps.txt does not explain.
//
// By default, it uses the inventory that is recorded in testdata. With a version, it fetches that Kafka's jars and runs
// Inventory.java on them, which needs Java and Maven:
//
//	go test ./test/protocol/reference -kafka 4.4.0
//
// Add -rewrite to record the inventory of a new release.
package reference
