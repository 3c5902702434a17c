package advice

import "fmt"

// Steps that run jcmd find the broker's JVM by a thread, ExpirationReaper-ID-Produce, which brokers have from Kafka
// 0.11 on. The command line is ambiguous: a KRaft controller and every other broker on the machine run kafka.Kafka too.
// It also matches a shell that wraps the JVM, which the signal of jcmd may kill.

// brokerPID is the argument of jcmd after the command of findBroker or findAnyBroker. It must never be empty, because
// jcmd then acts on every JVM.
const brokerPID = `"${BROKER_PID:?found no broker that runs here as this user}"`

// findBroker returns the command that sets BROKER_PID to the process of a broker. If brokers of several clusters have
// that id, the value has several lines, and jcmd rejects it.
func findBroker(id int32) string { return "BROKER_PID=$(" + listBrokers(fmt.Sprint(id)) + ")" }

// findAnyBroker is like findBroker, for the first broker that runs on the machine.
func findAnyBroker() string { return "BROKER_PID=$(" + listBrokers("[0-9]+") + " | head -n 1)" }

// listBrokers returns the command that prints the process ids of the brokers whose id matches a regular expression.
// jcmd prints "PID:" before the threads of each JVM whose main class contains its argument.
func listBrokers(id string) string {
	return `jcmd kafka.Kafka Thread.print | ` +
		`awk '/^[0-9]+:$/ {pid = $1 + 0} /^"ExpirationReaper-` + id + `-Produce"/ {print pid}'`
}
