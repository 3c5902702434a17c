// Package logins gives the same properties files to Apache Kafka's tools and to Ottla's. It then lets tokens expire
// under a watch and a copy. Run it with make logins, or after make build:
//
//	go test -tags e2e -count=1 -v ./test/e2e/logins [-run TestLogins/NAME] [-ottla BINARY] [-kafka]
//
// The server is Ottla, or Apache Kafka with -kafka. Both get the same security settings. The test needs Java, Maven,
// Node, npm and kcat. All servers are on loopback.
package logins
