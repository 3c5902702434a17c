// Package lag checks the series of groups with a real Prometheus, which scrapes the brokers and evaluates the shipped
// rules at 30 times their speed.
//
//	bash scripts/e2e.sh ./test/e2e/lag [FLAGS] single|cluster|listener ...
//
// The lag of each kind of group must equal the one that Kafka's tools print, and each series must come from one broker.
// A consumer stops while retention approaches, and its alerts must fire in their order. Healthy groups must have none.
// In between, the broker of the stopped consumer's group is killed: a single broker restarts, and in a cluster another
// one takes over. Finally, one of the two consumers of a group ends, which must raise a warning and then the alert for
// lost records. The part listener runs only that step, and needs no JDK.
//
// Each part is a test with the build tag e2e. They need make build, a JDK and Maven. Unless prometheus is on the PATH,
// they unpack Debian's package.
package lag
