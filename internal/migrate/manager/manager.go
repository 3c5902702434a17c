// Package manager decides what is copied from other clusters, and ends the copies. It runs on the controller.
//
// A copy is a move, a standby or a restore. policy.go decides which, and lists the rules in which they differ.
// The state that a standby has in addition to its copies belongs to standbyManager.
//
// The catalog is its only durable state. Three kinds of goroutines act on it:
//   - A job runs one request (jobs.go). To end a copy, it stores the state Closing, and then only waits.
//   - The loop in Run watches the volumes, completes Closing and removes secrets. It never contacts a source.
//   - A follower copies the settings and committed offsets of one source (follow.go), and more for a standby.
//     Each of its rounds lists what is verified, and what is omitted (round.go).
//
// No lock is held during a request to a source, so a dead source delays only its own follower and jobs.
package manager

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
)

// The pauses of the loop.
const (
	copyingInterval = time.Second
	closingInterval = 100 * time.Millisecond // during the first closingHurry after a decision
	closingHurry    = 5 * time.Second
	endedInterval   = 30 * time.Second // while there are only ended copies
)

// Options are the dependencies of a Manager. All are required.
type Options struct {
	Catalog *catalog.Catalog // the controller's
	Volumes Volumes
	Access  AccessTarget
	Connect func(migrate.Connection, ...kgo.Opt) (*kgo.Client, error)
	// FreeBytes returns the space that is left for records, or false if it is unknown or unlimited.
	FreeBytes func() (int64, bool)
	// CheckStreams, if set, returns an error if this cluster cannot serve a streams group now.
	CheckStreams func() error
	// HasSchema reports whether this cluster's schema registry has a schema with the id.
	HasSchema func(ctx context.Context, id int32) (bool, error)
	// Instance is the value with which this cluster responds to migrate.Probe.
	Instance string
	// Settings are those of this broker, by key.
	Settings map[string]string
	// CommitLatency returns how long a producer waits for a write to be durable, or 0 if that is not known yet.
	CommitLatency func() time.Duration
	Metrics       *metrics.Migration
	Logger        *slog.Logger
	Audit         *audit.Trail // nil discards the events
}

// Manager manages the copies of one cluster. Its methods are safe for concurrent use.
type Manager struct {
	*copyState
	standbys *standbyManager

	wake    chan struct{}
	running sync.WaitGroup // jobs and followers

	// storing is held from planning a change of offsets until it is durable. It has capacity 1.
	storing chan struct{}

	// jobsMu is separate from mu, which is held while all offsets are scanned. Polls must not wait for that.
	jobsMu  sync.Mutex
	stopped bool
	jobs    map[jobKey]*job

	// Both are guarded by mu, and have the key of the source.
	followers map[string]context.CancelFunc
	retained  map[string]retained
}

// copyState has the records and the progress of the copies of all kinds, and the locks that order their changes.
type copyState struct {
	opts Options

	// write is held from reading a record or a source until its change is durable. It is taken before mu.
	write iolock.Mutex

	// No other lock is taken while decodedMu is held.
	decodedMu sync.Mutex
	decoded   copies // the last result of the method copies

	mu       sync.Mutex
	trackers map[topicID]*tracker
}

// New returns a manager. The caller must call Run.
func New(o Options) *Manager {
	m := &Manager{
		copyState: &copyState{opts: o, trackers: map[topicID]*tracker{}},
		wake:      make(chan struct{}, 1),
		storing:   make(chan struct{}, 1),
		jobs:      map[jobKey]*job{},
		followers: map[string]context.CancelFunc{},
		retained:  map[string]retained{},
	}
	m.standbys = newStandbyManager(m)
	return m
}

// Run returns when ctx is cancelled and all jobs have ended. Without a copy, it has no timer.
func (m *Manager) Run(ctx context.Context) {
	// These run from the last to the first: the jobs are cancelled before Run waits for them.
	defer m.opts.Metrics.Set(nil)
	defer m.opts.Metrics.SetOmissions(nil, time.Time{})
	defer m.running.Wait()
	defer m.stopJobs()
	for ctx.Err() == nil {
		pause, err := m.step(ctx)
		if err != nil && ctx.Err() == nil {
			m.opts.Logger.Warn("failed to update the state of a copy; will retry", "err", err)
			pause = copyingInterval
		}
		var due <-chan time.Time
		if pause > 0 {
			due = time.After(pause)
		}
		select {
		case <-ctx.Done():
		case <-m.wake:
		case <-due:
		}
	}
}

// step is one turn of the loop. It returns the pause before the next one, or 0 if none is needed.
func (m *Manager) step(ctx context.Context) (pause time.Duration, err error) {
	all := m.copies()
	bySource := all.bySource()
	following := m.adjustFollowers(ctx, bySource)
	active := all.active()
	reports := m.poll(ctx, active)
	m.observe(active, reports)
	m.standbys.releaseOffsets(reports)
	m.standbys.publishLists(bySource)
	err = errors.Join(
		m.recordProgress(active, reports),
		m.completeAll(ctx, active.in(migrate.Closing), reports),
		m.tidy(),
	)
	switch {
	case slices.ContainsFunc(active, func(c topicCopy) bool { return time.Since(c.Decided).Abs() < closingHurry }):
		pause = closingInterval
	case len(active) > 0 || following:
		pause = copyingInterval
	case len(all) > 0:
		pause = endedInterval
	}
	return pause, err
}

// signal fills a channel of capacity 1 without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
