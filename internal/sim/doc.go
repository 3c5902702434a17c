// Package sim tests whole brokers on simulated disks, networks, stores and clocks. It has no product code, and nothing
// may import it.
//
// The random histories combine all features, an operator and faults, and compare the result with one ledger; see
// history_test.go, ledger_test.go and docs/internals/histories.md. They run on the simulated cluster of
// cluster_test.go, as do the tests of single cases.
//
// Other tests run one broker, without its network, on a crashable in-memory filesystem: the cases of producer state in
// five ways, and the loop that fails or crashes every durable step at its k-th disk operation. The package owns the
// reference model against which those are judged.
package sim
