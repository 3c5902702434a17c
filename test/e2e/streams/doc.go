// Package streams runs a Kafka Streams application with group.protocol=streams, while its instances and the
// brokers are killed. The application counts orders through a repartition topic, and joins them with payments. It has
// standby tasks, and processes exactly once. Each count and each joined order must be committed exactly once.
//
//	bash scripts/e2e.sh ./test/e2e/streams [FLAGS] PART...
//
// Each part is a test with the build tag e2e:
//
//	short    one broker, and one round of kills
//	single   one broker, with RocksDB; then kafka-streams-groups.sh, and a change to the classic protocol
//	cluster  three brokers with a volume each; the group's coordinator is killed
//	migrate  the application starts on Apache Kafka, and restarts on Ottla after ottla migrate
//	replace  no application, but idle producers, while a broker without node.id is replaced with an empty disk
//
// They need make build, a JDK and Maven.
package streams
