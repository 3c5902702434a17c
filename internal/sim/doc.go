// Package sim and the packages below it test whole brokers on simulated disks, networks, stores and clocks. They have
// no product code, and the binary must not link them.
//
//	fixture  parts that all the others share
//	world    simulated brokers and clusters, and their faults
//	ledger   what was requested and acknowledged, and the rules that judge it
//	history  random histories of all features in that world, and the search for one that breaks a rule
//	cases    tests of single situations in that world
//
// The tests here run one broker, without its network, on a crashable in-memory disk: the cases of producer state in
// five ways, and the loop that fails or crashes every durable step at its k-th disk operation. The package owns the
// reference model against which those are judged.
package sim
