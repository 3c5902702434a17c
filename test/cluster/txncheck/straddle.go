package main

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/cluster/txncheck/history"
)

// straddler returns the function faults.Load.Straddle. The other clients rarely abort at the very moment at which a
// failover keeps the records of a transaction, and loses its markers.
func (l *load) straddler() func() (abort, resume func()) {
	c := &client{load: l, name: "straddler", random: rand.New(rand.NewPCG(l.Seed, uint64(l.clients)+1))}
	var all []target
	for p := range l.Partitions {
		all = append(all, target{topic: l.inputs, partition: int32(p)})
	}
	return func() (abort, resume func()) {
		c.old = c.random.IntN(4) > 0 // Only version 1 keeps its epoch.
		s := c.connect(false)
		aborting := c.open(s, all)
		committing := func() {}
		abort = func() {
			if aborting(kgo.TryAbort) {
				committing = func() { c.open(s, all)(kgo.TryCommit) }
			}
		}
		return abort, func() {
			committing()
			s.crash()
		}
	}
}

// open sends a value to each target in a new transaction. The result ends that, and reports whether it has succeeded.
func (c *client) open(s *session, places []target) func(kgo.TransactionEndTry) bool {
	defer time.AfterFunc(c.settle, s.crash).Stop()
	o := c.begin(s)
	err := s.BeginTransaction()
	if err == nil {
		err = c.send(s, &o, places)
	}
	return func(commit kgo.TransactionEndTry) bool {
		defer time.AfterFunc(c.settle, s.crash).Stop()
		if err == nil {
			err = s.EndTransaction(s.ctx, commit)
			if commit && err == nil {
				o.Outcome = history.OK
			} else if commit {
				o.Outcome = history.Unknown
			}
		}
		c.end(s, &o, err)
		return err == nil
	}
}
