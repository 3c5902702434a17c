// Package migrate moves topics with the commands of ottla migrate, under load and faults, and compares both sides. Run
// it with make migrate, or after make build:
//
//	bash scripts/e2e.sh ./test/e2e/migrate [-ottla BINARY] PART...
//
// Each part is a test with the build tag e2e:
//
//	ottla      from Ottla to an Ottla that is killed repeatedly
//	restore    deleted topics return from a backup, while a group and its producers keep running
//	standby    a standby follows its source, replaces it when it dies, and hands back
//	mishaps    the status of a standby and the truth, after a deletion, an absence, a restore and the primary's death
//	kafka      like ottla, from three Kafka brokers, with consumers of three libraries and Kafka Streams
//	queues     share groups from Kafka, with and without unfinished jobs
//	running    Java clients that keep running through takeovers, and through a cut-over from Kafka
//	cluster    to a cluster under takeovers and splits, and from there to a single broker
//	kafka-2.3  a leaking application, from ottla investigate until it runs on Ottla with its consumers
//	kafka-2.6  the same
//	kafka-2.8  an old message format, a corrupt batch, a recreated topic and a dead source
//	kafka-3.9  SASL, ACLs, quotas, a missing permission and truncated logs
//
// The parts restore-cluster and standby-cluster use clusters, and add faults. The parts cost-1000 and cost-10000 are
// measurements: on Linux, they show what an idle standby of so many topics and groups costs. The parts compare-views
// and check-deliveries test the comparisons that the others use.
package migrate
