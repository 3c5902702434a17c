// Package sim and the packages below it test whole brokers on simulated disks, networks, stores and clocks. They have
// no product code, and the binary must not link them. Each may import only those before it in this list:
//
//	fixture  parts that all the others share
//	world    simulated brokers and clusters, and their faults
//	ledger   the record of all requests and their outcomes, and the rules that judge it
//	history  random histories of all features in that world, and the search for one that breaks a rule
//	cases    tests of single situations in that world
//
// To get to know them, read TestSimulatedCluster in package world, and then docs/internals/histories.md.
//
// The tests here run one broker, without its network, on a crashable in-memory disk: the cases of producer state in
// five ways, and the loop that fails or crashes every durable step at its k-th disk operation. The package owns the
// reference model against which those are judged.
package sim
