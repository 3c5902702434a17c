package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/evidence"
)

var (
	errOverrun = errors.New("no response within the cluster's time limit")
	errStopped = errors.New("not scanned, because the run was stopped")
)

// claimedError ends a scan whose cluster is being scanned under another name.
type claimedError struct{ lock chan struct{} }

func (claimedError) Error() string { return "the cluster is being scanned under another name" }

// A visit is a run's work on one cluster of the list. One goroutine owns it.
type visit struct {
	*run
	cluster *Cluster
	// grace ends overrunMax after the run was stopped. Until then, scans that were cut short are still judged.
	grace context.Context

	open    bool
	hasSlot bool
	claim   chan struct{} // the cluster's lock, if the visit holds it
	left    time.Duration // of the cluster's timeout; waiting for a slot or for the lock takes none of it
}

// start waits for the visit's turn. It reports false if ctx ended first.
func (v *visit) start(ctx context.Context) bool {
	v.open = v.slots.start(ctx)
	v.hasSlot = v.open
	return v.open
}

// end gives back all that the visit holds.
func (v *visit) end() {
	v.unclaim()
	if v.hasSlot {
		v.slots.yield()
		v.hasSlot = false
	}
	if v.open {
		v.slots.end()
		v.open = false
	}
}

func (v *visit) unclaim() {
	if v.claim != nil {
		<-v.claim
		v.claim = nil
	}
}

// row scans the cluster and remembers the result.
func (v *visit) row(ctx context.Context) Row {
	c := v.cluster
	row := newRow(c.Name, c.Labels)
	known := v.o.State.before(c.Name, v.o.Now())
	for _, note := range known.notes {
		v.note("%s: %s", c.Name, note)
	}
	level := c.Level
	if v.o.Level != nil {
		level = *v.o.Level
	}
	row.At = v.o.Now().UTC()
	record := &Record{Cluster: c.Name, IDs: evidence.IDsUnknown}
	switch {
	case len(c.Unset) > 0:
		row.failedByUnset(c)
	case v.resumes(known.last, level):
		row = known.last.Row
		row.Name = c.Name
		row.Labels = c.Labels
		row.Resumed = true
		return row
	default:
		record.Probes, record.IDs = v.ask(ctx, level, known, &row)
	}
	if known.last != nil {
		row.keepRisks(&known.last.Row)
	}
	if v.o.Baseline {
		var was *Row
		if known.last != nil {
			was = &known.last.Row
		}
		row.compare(was)
	}
	// A scan that was cut short, or never started, must not replace the day's record.
	if v.o.State == nil || ctx.Err() != nil || row.Cause == CauseUnsetVariable {
		return row
	}
	record.At = v.o.Now().UTC()
	record.Row = row
	if err := v.o.State.save(record, known.today); err != nil {
		v.note("%s: failed to save the result for the next run: %v", c.Name, err)
	}
	return row
}

// resumes reports whether the record of an earlier run stands for a scan at that level.
func (v *visit) resumes(old *Record, level int) bool {
	return old != nil && old.Row.answered() && old.Row.Asked >= level &&
		v.o.ResumeWithin > 0 && v.o.Now().Sub(old.At) < v.o.ResumeWithin
}

// ask fills the row, within the cluster's time in all.
func (v *visit) ask(ctx context.Context, level int, before earlier, row *Row) (
	[]evidence.CounterProbe, evidence.IDModel,
) {
	v.left = v.cluster.Timeout
	scan, err := v.scan(ctx, level, before)
	if err != nil {
		row.failed(err)
		return nil, evidence.IDsUnknown
	}
	probes := scan.Counter
	ids := scan.Cluster.IDs
	if level == LevelFull {
		row.judge(scan, v.o.BirthsPerDay)
		return probes, ids
	}
	row.sweep(scan, before, v.o.BirthsPerDay)
	wasUnsafe := before.last != nil && before.last.Row.restartUnsafe()
	if !v.o.Escalate || (!row.suspicious() && !wasUnsafe) {
		return probes, ids
	}
	before.readings = append(before.readings, probes)
	scan, err = v.scan(ctx, LevelFull, before)
	if err != nil {
		// The row keeps the result of the sweep.
		row.Why = "the follow-up full scan failed: " + err.Error()
		return probes, ids
	}
	row.Escalated = true
	row.judge(scan, v.o.BirthsPerDay)
	return append(slices.Clone(probes), scan.Counter...), scan.Cluster.IDs
}

// scan makes one scan. If another name of the cluster is being scanned, it waits for that without a slot or a
// connection, and starts again.
func (v *visit) scan(ctx context.Context, level int, before earlier) (*evidence.Scan, error) {
	o, err := v.cluster.Options(level, v.o.Tool)
	if err != nil {
		return nil, settingsError{err}
	}
	for {
		scan, err := v.attempt(ctx, o)
		claimed, isClaimed := errors.AsType[claimedError](err)
		// A stop takes precedence, because it may have caused any other error.
		switch {
		case err != nil && ctx.Err() != nil:
			return nil, errStopped
		case isClaimed:
			if !v.queueAt(ctx, claimed.lock) {
				return nil, errStopped
			}
			continue
		case err != nil:
			return nil, err
		}
		if level == LevelFull {
			scan.AddProducerIDs(before.countsUntil(scan))
		}
		if v.o.Keep != nil {
			if err := v.o.Keep(v.cluster.Name, scan); err != nil {
				v.note("%s: failed to record the scan: %v", v.cluster.Name, err)
			}
		}
		return scan, nil
	}
}

// queueAt waits for a cluster's lock, and then for a new turn. It reports false if ctx ended first.
func (v *visit) queueAt(ctx context.Context, lock chan struct{}) bool {
	v.end()
	select {
	case lock <- struct{}{}:
		v.claim = lock
		return v.start(ctx)
	case <-ctx.Done():
		return false
	}
}

// attempt calls Options.Ask once. A call that does not end in time is abandoned, so that it cannot hold up the other
// clusters. Its callbacks therefore run on the visit's goroutine, and not at all once it is abandoned.
func (v *visit) attempt(ctx context.Context, o collect.Options) (*evidence.Scan, error) {
	if ctx.Err() != nil || v.left <= 0 {
		return nil, errOverrun
	}
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	calls := make(chan func())
	abandoned := make(chan struct{})
	defer close(abandoned)
	// call runs f on the visit's goroutine, in the loop below.
	call := func(f func() error) error {
		result := make(chan error, 1)
		select {
		case calls <- func() { result <- f() }:
			return <-result
		case <-abandoned:
			return errOverrun
		}
	}
	deadline := time.Now().Add(v.left)
	defer func() { v.left = time.Until(deadline) }()
	o.TimeMax = v.left
	o.Admit = func(id collect.Identity) error { return call(func() error { return v.tryClaim(id) }) }
	o.Pause = func(until time.Time) {
		// The call fails only for an abandoned scan, whose context has ended.
		_ = call(func() error {
			deadline = deadline.Add(v.pause(ctx, until))
			return nil
		})
	}
	var scan *evidence.Scan
	done := make(chan error, 1)
	go func() {
		var err error
		scan, err = v.o.Ask(limited, o)
		done <- err
	}()
	// The visit loses its slot only if the grace period ends during a pause.
	for v.hasSlot {
		select {
		case f := <-calls:
			f()
		case err := <-done:
			return scan, err
		case <-time.After(time.Until(deadline) + overrunMax):
			return nil, errOverrun
		case <-v.grace.Done():
			return nil, errStopped
		}
	}
	return nil, errStopped
}

// tryClaim takes the lock of the cluster with that identity, or returns a claimedError.
func (v *visit) tryClaim(id collect.Identity) error {
	lock := v.claims.of(id)
	if lock == v.claim {
		return nil
	}
	v.unclaim() // The address leads to another cluster than before.
	select {
	case lock <- struct{}{}:
		v.claim = lock
		return nil
	default:
		return claimedError{lock}
	}
}

// pause lends the visit's slot to other clusters until a time. It returns how much later it got a slot again.
func (v *visit) pause(ctx context.Context, until time.Time) time.Duration {
	v.slots.yield()
	timing.Sleep(ctx, time.Until(until))
	v.hasSlot = v.slots.resume(v.grace)
	return max(time.Since(until), 0)
}
