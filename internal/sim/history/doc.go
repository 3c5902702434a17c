// Package history searches for faults with random histories; see docs/internals/histories.md.
//
// A history is the life of a primary, with its applications, its operator and its faults. The seed draws a few features
// and a list of their steps. Now and then the history comes to rest: the faults end, the operator follows the runbooks,
// and everything is compared with the ledger.
//
// Terms that all files use:
//
//	feature   a part of Ottla, an application or a family of faults, which a history has or lacks: historyFeature
//	step      one event of a feature. Its function returns false if it does not apply, and has done nothing
//	rest      the end of all faults, followed by the audit: simHistory.rest
//	site      one cluster or single broker. h.C is the primary, which the applications use
//	story     the sentences that a failure prints: simHistory.say
//	tally     the counts of events, which show what the histories have reached
//
// Package ledger defines change, fate, place, audit and excuse.
//
// These files run one history. Read them first:
//
//	plan.go         features and steps, and how a seed draws them
//	history.go      runs a plan
//	primary.go      the primary, its topics, and time
//	command.go      the operator's commands
//	printed.go      the text that the operator reads
//
// These run many:
//
//	run.go          runs seeds in this process: the short form
//	search.go       runs seeds for a duration: the long form
//	worker.go       runs a seed in another process
//	shrink.go       shortens a history that has failed
//	coverage*.go    the code that a search has reached
//	excuse_uses.go  the excuses that it has used
//
// The other files add features, or help one. seeks.go is a small example, and these are good places to start:
//
//	applications    apps.go, load.go, members.go, queues.go, schemas.go, resume.go, impolite.go
//	administration  topics.go, settings.go, retention.go, removals.go, acls.go, growth.go
//	copies          backups.go, restores*.go, standby*.go, switches*.go, migration*.go
//	faults          faults.go, lasting.go, full_disks.go, database*.go, failover*.go
//	Ottla's claims  alerts.go, budgets.go, erasure.go
//
// A seed fixes the choices, but not the order of goroutines. Some tests rely on fixed seeds, so another order or number
// of random draws, or of a feature's steps, changes what they test.
package history
