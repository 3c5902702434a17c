package member

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
)

const (
	// outlastTime is the least time that a stuck owner gets after another broker's probe has succeeded. It allows for a
	// retry of the stuck request, and for the report of its success.
	outlastTime = 4 * time.Second
	// resendTime is added to outlastTime for objects of at least resendBytes. If such an upload hangs, package objects
	// sends it again only that often.
	resendTime  = 8 * time.Second
	resendBytes = 256 << 10
	// passesMin is how many probes must succeed in a row. While brokers compete for the space that deletions free in a
	// full bucket, a few may succeed by luck.
	passesMin = 4
	// passPause is the time between those probes, once the owner has had its time.
	passPause = time.Second
	// uploadsMax limits how many uploads of a probe's size the owner gets time for. It is the number of parts of a
	// commit that are uploaded concurrently.
	uploadsMax = 32
	// assumedBytes is the size of a probe if an earlier version does not report one. It covers a bundle and a
	// checkpoint's pack, which have up to 16 MiB of content.
	assumedBytes = 17 << 20
)

// ProbeFunc makes one attempt to write the given number of bytes at a place that is named like Fitness.Stuck.
type ProbeFunc func(ctx context.Context, stuck string, bytes int64) error

// Trial finds out whether this broker can write what a stuck owner cannot. Unless it can, a takeover would only discard
// the owner's pending changes.
//
// One successful probe does not prove that. An outage may have just ended, or the probe may have got the last free
// bytes of a quota. So the owner then gets the time to retry undisturbed, and further probes must succeed too. They
// continue, so that the result is never old. They run in the background, because a large one is slow.
//
// A nil Trial is that of an owner that is not stuck.
type Trial struct {
	dir    string
	bytes  int64
	total  atomic.Int64 // see objects.Stuck
	passes atomic.Int64 // the successful probes since the last failure
	cancel context.CancelFunc
}

// Trials starts trials. It is safe for concurrent use.
type Trials struct {
	Probe   ProbeFunc
	running sync.WaitGroup
}

// Update returns the trial for an owner's latest state, given its trial so far. That continues if its probes cover the
// state, and is stopped otherwise. A new trial runs until it is stopped or ctx is cancelled.
func (ts *Trials) Update(ctx context.Context, t *Trial, s objects.Stuck) *Trial {
	if s.Bytes <= 0 && s.Dir != StuckInDatabase {
		s.Bytes = assumedBytes
	}
	if t != nil && t.dir == s.Dir && t.bytes >= s.Bytes {
		t.total.Store(s.Total)
		return t
	}
	t.Stop()
	if s.Dir == "" {
		return nil
	}
	t = &Trial{dir: s.Dir, bytes: s.Bytes}
	t.total.Store(s.Total)
	ctx, t.cancel = context.WithCancel(ctx)
	ts.running.Go(func() { t.run(ctx, ts.Probe) })
	return t
}

// Wait blocks until all trials have ended.
func (ts *Trials) Wait() { ts.running.Wait() }

func (t *Trial) run(ctx context.Context, probe ProbeFunc) {
	for {
		started := time.Now()
		passes := int64(0)
		if err := probe(ctx, t.dir, t.bytes); err == nil {
			passes = t.passes.Load() + 1
		}
		t.passes.Store(passes)
		took := time.Since(started)
		// The pause is checked again when it ends, because more of the owner's uploads may have failed in the meantime.
		for waited := time.Duration(0); ; {
			rest := t.pause(passes, took) - waited
			if rest <= 0 {
				break
			}
			if !timing.Sleep(ctx, rest) {
				return
			}
			waited += rest
		}
	}
}

// pause returns the time between a probe and the next one. It is positive.
func (t *Trial) pause(passes int64, took time.Duration) time.Duration {
	switch {
	case passes == 0:
		return max(objects.ProbePause(t.bytes), took) // The owner may share a slow link with this broker.
	case passes > 1 && passes < passesMin:
		return passPause
	}
	// The owner may have several objects to upload, at half the speed.
	uploads := min(max(t.total.Load()/max(t.bytes, 1), 1), uploadsMax)
	pause := outlastTime + 2*time.Duration(uploads)*took
	if t.bytes >= resendBytes {
		pause += resendTime
	}
	return max(objects.ProbePause(t.bytes), pause)
}

// Stop ends the trial. It does not wait for a probe in progress.
func (t *Trial) Stop() {
	if t != nil {
		t.cancel()
	}
}

// Passed reports whether this broker may fence the owner if that is still stuck.
func (t *Trial) Passed() bool { return t != nil && t.passes.Load() >= passesMin }

// Bytes returns the size of the probes. t must not be nil.
func (t *Trial) Bytes() int64 { return t.bytes }

// isPassing reports whether the last probe has succeeded.
func (t *Trial) isPassing() bool { return t != nil && t.passes.Load() >= 1 }
