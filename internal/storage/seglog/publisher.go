package seglog

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/disk"
)

// startedPassesMax limits the passes that wait for their sync. At the limit the committer waits, and new appends share
// one round.
const startedPassesMax = 8192

// publisher ends the passes on a cluster's volume.
//
// A volume's commit may start long after a sync has requested it, and includes all changes until then. If a pass waited
// for its sync, the appends that arrive meanwhile would be in that commit, but their own pass would wait for the next.
// So the committer only starts the sync, and is free for the next pass. The publisher waits for the syncs in order, and
// ends all passes that a commit has covered together.
type publisher struct {
	store  *Store
	fs     disk.SyncStarter
	passes chan *startedPass
	done   chan struct{}

	// The rest is owned by run, which reuses the memory.
	covered []*startedPass
	targets []target
	index   map[*Log]int // into targets
}

// startedPass is a pass whose targets are durable once its mark is.
type startedPass struct {
	mark    int64
	started time.Time // zero if the pass had nothing to sync
	targets []target
	rounds  []*round // its own, after those of deferred passes
}

func newPublisher(s *Store, fs disk.SyncStarter) *publisher {
	return &publisher{
		store:  s,
		fs:     fs,
		passes: make(chan *startedPass, startedPassesMax),
		done:   make(chan struct{}),
		index:  map[*Log]int{},
	}
}

// handOver gives the current pass to the publisher. Like end, it lifts the rejection of appends that deferPass started.
func (c *committer) handOver(r *round) {
	p := &startedPass{
		mark:    c.s.flusher.mark.Load(),
		targets: slices.Clone(c.plan.targets),
		rounds:  append(c.waiting, r),
	}
	if len(c.plan.dirty) > 0 {
		p.started = time.Now()
	}
	c.waiting = nil
	c.s.stalled.Store(nil)
	c.s.publisher.passes <- p
}

// close waits until all passes have ended.
func (p *publisher) close() {
	close(p.passes)
	<-p.done
}

func (p *publisher) run() {
	defer close(p.done)
	for next := <-p.passes; next != nil; {
		durable, err := p.await(next.mark)
		p.covered = append(p.covered, next)
		next = p.takeCovered(durable)
		p.end(err)
		if next == nil {
			next = <-p.passes
		}
	}
}

// await waits until a mark is durable, and returns the highest one that is. After an error the store is offline.
func (p *publisher) await(mark int64) (durable int64, err error) {
	if durable, err = p.fs.AwaitSync(mark); err != nil {
		return 0, p.store.fail(fmt.Errorf("syncfs %s: %w", p.store.dir, err))
	}
	return durable, p.store.Offline()
}

// takeCovered moves the queued passes up to a mark to p.covered. It returns the first later one, or nil.
func (p *publisher) takeCovered(durable int64) *startedPass {
	for range len(p.passes) {
		next := <-p.passes
		if next.mark > durable {
			return next
		}
		p.covered = append(p.covered, next)
	}
	return nil
}

// end publishes the covered passes unless err is set, and then closes their rounds.
func (p *publisher) end(err error) {
	if err == nil {
		p.publish()
	}
	for _, pass := range p.covered {
		for _, r := range pass.rounds {
			r.err = err
			close(r.done)
		}
	}
	clear(p.covered)
	p.covered = p.covered[:0]
}

// publish advances each log in one step, so that a waiting fetch gets all records of the commit.
func (p *publisher) publish() {
	synced := false
	for _, pass := range p.covered {
		if !synced && !pass.started.IsZero() { // The commit counts as one fsync, however many passes it covers.
			synced = true
			p.store.metrics.Fsyncs.Inc()
			p.store.metrics.FsyncSeconds.Observe(time.Since(pass.started).Seconds())
		}
		for _, t := range pass.targets {
			if i, found := p.index[t.log]; !found {
				p.index[t.log] = len(p.targets)
				p.targets = append(p.targets, t)
			} else if t.sync {
				p.targets[i] = t
			}
		}
	}
	p.store.countPass(len(p.targets))
	for _, t := range p.targets {
		t.log.publish(t)
		delete(p.index, t.log)
	}
	clear(p.targets)
	p.targets = p.targets[:0]
}
