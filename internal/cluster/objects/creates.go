package objects

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"path"
	"time"

	"ottla/internal/base/timing"
)

const (
	// stuckAfter is how long the creation of one object must have failed before StuckCreate reports it.
	stuckAfter = 5 * time.Second
	// abandonedAfter is the time without another failure after which a create is assumed to be no longer retried.
	abandonedAfter = 2 * pauseMax
	// probeName is the name of Probe's object within its directory.
	probeName = "probe"
	// probeBytesMax limits the size of a probe, which another broker chooses.
	probeBytesMax = 64 << 20
	// A probe may take silenceMax, and another second for each probeSlowBytes. That is generous, so that an Observer
	// normally decides when it has stalled, by the same rules as for a commit.
	probeSlowBytes = slowBytesPerSecond / 8
	// probeBytesPerSecond limits the traffic of a probe that keeps failing; see ProbePause.
	probeBytesPerSecond = 1 << 20
	// probeDeleteMax is the timeout for the deletion of a probe. probeTakenPause is the pause before another attempt if
	// its name was taken.
	probeDeleteMax  = 3 * time.Second
	probeTakenPause = 100 * time.Millisecond
	// emptyProbeMax is the timeout of tryEmpty, which delays the other work of RecheckCreates.
	emptyProbeMax = 3 * time.Second
	// tidyInterval is how often a process deletes the probes that others may have left where it is stuck. It continues
	// for tidyTime afterwards, because they learn of its recovery with a delay.
	tidyInterval = 10 * time.Second
	tidyTime     = 30 * time.Second
)

// Stuck describes the creates that keep failing for a process.
type Stuck struct {
	Dir   string // the directory of the oldest
	Bytes int64  // the size of the largest
	Total int64  // the size of all
	// AnySize is set if the process has found that it cannot create an empty object in Dir either.
	AnySize bool
}

// failedCreate is an object whose creation has failed, and has not succeeded since.
type failedCreate struct {
	first, last time.Time
	bytes       int64
	err         error
}

func (f failedCreate) isStuck() bool { return f.last.Sub(f.first) >= stuckAfter }

// creates is an Observer's record of failed creates.
type creates struct {
	failed map[string]failedCreate
	// probed has the directories in which other processes may probe, and when a create was last stuck in each.
	probed  map[string]time.Time
	tidied  time.Time // when the probes in those directories were last deleted
	noEmpty string    // the directory in which the last call of tryEmpty has failed, or ""
	recheck time.Time // the earliest time for the next probe of RecheckCreates
}

// note records the result of an attempt to create an object.
func (c *creates) note(name string, bytes int, err error) {
	if isResult(err) || path.Base(name) == probeName {
		delete(c.failed, name)
		return
	}
	f, known := c.failed[name]
	if !known {
		f.first = failingSince(err)
	}
	f.last = time.Now()
	f.bytes = int64(bytes)
	f.err = err
	c.failed[name] = f
	if f.isStuck() {
		c.probed[path.Dir(name)] = f.last
	}
}

// StuckCreate returns an error if the creation of an object has been failing for some seconds, and describes all
// creates that fail. The error remains until that creation or RecheckCreates succeeds.
func (o *Observer) StuckCreate() (s Stuck, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	oldest := time.Now()
	for name, f := range o.mu.creates.failed {
		s.Bytes = max(s.Bytes, f.bytes)
		s.Total += f.bytes
		// The choice must be stable, because other brokers start their probes anew when the directory changes.
		isFirst := cmp.Or(f.first.Compare(oldest), cmp.Compare(path.Dir(name), s.Dir)) < 0
		if f.isStuck() && isFirst {
			oldest = f.first
			s.Dir = path.Dir(name)
			err = f.err
		}
	}
	if err == nil {
		return Stuck{}, nil
	}
	s.AnySize = s.Dir == o.mu.creates.noEmpty
	return s, err
}

// RecheckCreates forgets the failed creates that are no longer retried, if a Probe of their size now succeeds beside
// them. Without it, a broker that has lost its volumes would never learn that the store works again. It makes no
// request unless a create was stuck.
func (o *Observer) RecheckCreates(ctx context.Context) {
	o.tryEmpty(ctx)
	o.tidyProbes(ctx)
	o.mu.Lock()
	failed := maps.Clone(o.mu.creates.failed)
	mayProbe := !time.Now().Before(o.mu.creates.recheck)
	o.mu.Unlock()
	for name, f := range failed {
		if time.Since(f.last) < abandonedAfter {
			continue // Its caller may still retry it, and that result decides.
		}
		if f.isStuck() && !mayProbe {
			continue
		}
		started := time.Now()
		if f.isStuck() {
			// One failed probe ends the probing for this call.
			mayProbe = Probe(ctx, o, path.Dir(name), f.bytes) == nil
		}
		o.mu.Lock()
		switch c := &o.mu.creates; {
		case f.isStuck() && !mayProbe: // The probe has failed.
			c.recheck = started.Add(ProbePause(f.bytes))
			c.probed[path.Dir(name)] = time.Now()
		case c.failed[name].last.Equal(f.last): // It has not failed again while the lock was released.
			delete(c.failed, name)
		}
		o.mu.Unlock()
	}
}

// tryEmpty determines Stuck.AnySize. It bypasses the Observer, for which a success would be the end of an outage.
func (o *Observer) tryEmpty(ctx context.Context) {
	stuck, err := o.StuckCreate()
	if err != nil {
		ctx, cancel := context.WithTimeout(ctx, emptyProbeMax)
		defer cancel()
		err = Probe(ctx, o.store, stuck.Dir, 0)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.creates.noEmpty = ""
	if err != nil {
		o.mu.creates.noEmpty = stuck.Dir
	}
}

// tidyProbes deletes the probes beside the creates that are or were stuck. A process that is killed during a probe
// leaves its object, which may take the very space that those creates need.
func (o *Observer) tidyProbes(ctx context.Context) {
	var names []string
	now := time.Now()
	c := &o.mu.creates
	o.mu.Lock()
	if now.Sub(c.tidied) >= tidyInterval {
		c.tidied = now
		for dir := range c.probed {
			if len(names) < pageMax {
				names = append(names, path.Join(dir, probeName))
			}
		}
	}
	o.mu.Unlock()
	if len(names) == 0 {
		return
	}
	// The lock must be released here, because the Observer takes it to record the request.
	if err := deleteProbes(ctx, o, names...); err != nil {
		return // The directories remain listed for the next attempt.
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range names {
		if dir := path.Dir(name); now.Sub(c.probed[dir]) >= tidyTime {
			delete(c.probed, dir)
		}
	}
}

// ProbePause returns the time to wait before a failed probe of the given size is repeated.
func ProbePause(bytes int64) time.Duration {
	return max(time.Duration(min(bytes, probeBytesMax)/probeBytesPerSecond)*time.Second, pauseMax)
}

// Probe creates and deletes an object of the given size in dir, to find out whether this process can create such
// objects there. A policy or a fault of the store may apply to some names only, and a quota or a slow link to some
// sizes. Unless the object is empty, Probe also fails if it may remain. It does not retry after a failure.
func Probe(ctx context.Context, s Store, dir string, bytes int64) error {
	name := path.Join(dir, probeName)
	data := make([]byte, min(max(bytes, 0), probeBytesMax))
	_, _ = rand.Read(data) // A store may compress. Read never fails.
	ctx, cancel := context.WithTimeout(ctx, silenceMax+time.Duration(len(data)/probeSlowBytes)*time.Second)
	defer cancel()
	for {
		err := s.Create(ctx, name, data)
		if isRefusal(err) {
			return err
		}
		// After any other failure, the object may exist too.
		deleteErr := deleteProbes(context.WithoutCancel(ctx), s, name)
		switch {
		case err != nil && !errors.Is(err, fs.ErrExist):
			return err
		case len(data) == 0:
			return nil
		case err == nil || deleteErr != nil:
			return deleteErr
		}
		// Another probe had the name. That proves nothing, because a store may check the name before the size.
		if !timing.Sleep(ctx, probeTakenPause) {
			return context.Cause(ctx)
		}
	}
}

func deleteProbes(ctx context.Context, s Store, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, probeDeleteMax)
	defer cancel()
	return s.Delete(ctx, names)
}
