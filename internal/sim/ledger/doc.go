// Package ledger judges what applications receive from a simulated cluster.
//
// The ledger is the one model of the simulated clusters. It records what was requested and acknowledged, what the
// operator asked to remove, and which losses Ottla reported. It knows nothing of Ottla's mechanisms.
//
// Terms that all files use:
//
//	place     a partition of a topic
//	change    a transaction, or a request that changes anything but the end of a log. Its fate is its outcome
//	value     something that can be read back and overwritten, such as an offset or a setting
//	held      acknowledged and committed by a given time, and not covered by a reported loss
//	gone      removed on request, or found absent. Such a record must not return
//	audit     reading from a cluster, and comparing the result with the ledger
//	at rest   all faults have ended, and no request is in flight
//	copy      a standby or a backup
//	excuse    a named exception from a rule
//
// The files:
//
//	ledger.go    the rules, changes and records
//	topics.go    topics, and what may remove their records
//	values.go    offsets, settings, ACLs and schemas
//	queues.go    the jobs of share groups
//	losses.go    reported losses, restores and switches
//	client.go    a client that keeps the ledger
//	read.go      a consumer
//	audit.go     the comparison of records
//	erasure.go   the search for marks, and what is due for removal
//	excuse.go    the named exceptions from the rules
//	errors.go    the errors that may end an application
//	shapes.go    the shapes that a loss may have
//	readers.go   consumer groups that resume
//	logstart.go  offsets that follow the start of their log
//	retries.go   batches that producers repeat
//	copies.go    standbys and backups
//	seeks.go     lookups by time
package ledger
