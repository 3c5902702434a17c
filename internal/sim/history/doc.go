// Package history searches for faults with random histories; see docs/internals/histories.md.
//
// A history is the life of a primary, with its applications, its operator and its faults. The seed draws a few features
// and a list of their steps. Now and then the history comes to rest: the faults end, the operator follows the runbooks,
// and everything is compared with the ledger.
//
//	history.go   runs a plan
//	plan.go      features and steps, and how a seed draws them
//	primary.go   the primary, its topics, and time
//	command.go   the operator's commands
//	run.go       runs seeds in this process: the short form
//	search.go    runs seeds for a duration: the long form
//	worker.go    runs seeds in another process
//	shrink.go    shortens a history that has failed
//	pairs.go     counts how often features meet
//
// Each other file adds features. A seed fixes the choices, but not the order of goroutines.
package history
