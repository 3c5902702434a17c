// Package copier copies the batches of a source's partitions into the read-only topics of one volume.
//
// It stores no position: it follows the catalog, and continues at the end of each log. Run starts a job for each
// source, which starts a job for each of the source's leaders. A job whose input changes is stopped before its
// successor starts, so only one goroutine appends to a partition at a time.
//
//	copier.go    following the catalog
//	part.go      the state of one partition; loading and closing it
//	source.go    finding the leaders, and following the log starts
//	link.go      requests to one leader
//	limits.go    bounds on memory, rate and concurrency
//	pace.go      one rate limit for all volumes
//	fetcher.go   the loop that fetches and imports
//	compare.go   whether the source's log still continues the copy
//	holes.go     proof that the source has no batch in a range
//	markers.go   transactions whose markers the source has compacted away
//	tombstones.go  whether a copy may have missed a tombstone
//	stopped.go   whether the source continues a copy that has stopped
//	report.go    Progress, Verify and the log
package copier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/backoff"
	"ottla/internal/base/iolock"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// followInterval is the time between two calls of Options.Source, which can change without the home's catalog.
const followInterval = time.Second

var errNoSource = errors.New("this broker has not received the connection settings of the source")

// Options configure a Copier.
type Options struct {
	Catalog *catalog.Catalog // the home's
	Source  func(key string) (migrate.Source, bool)
	Connect func(migrate.Connection, ...kgo.Opt) (*kgo.Client, error)
	Memory  *Memory // shared by the copiers of a broker; nil creates a separate one
	Logger  *slog.Logger
	// Pace calls the Pacer of the cluster. It is nil if there can be no other volume.
	Pace func(context.Context, Charge) (time.Duration, error)
}

// Copier copies into the partitions of one volume. Its methods are safe for concurrent use.
type Copier struct {
	opts      Options
	window    window
	largeRead iolock.Mutex // held while a large batch of a local log is in memory

	mu   sync.Mutex
	plan *plan
}

// New returns a Copier that does nothing until Run is called.
func New(o Options) *Copier {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Memory = cmp.Or(o.Memory, NewMemory())
	return &Copier{opts: o, plan: new(plan)}
}

// plan is the work that one state of the catalog asks for. It is immutable.
type plan struct {
	topics  []*catalog.Topic
	all     []*part
	closing []*part
	copying map[string][]*part // by source
	total   map[string]int     // by source, the partitions that all volumes copy
}

// currentPlan returns the plan for the catalog as it is now.
func (c *Copier) currentPlan() *plan {
	c.mu.Lock()
	defer c.mu.Unlock()
	topics := c.opts.Catalog.Imports()
	if slices.Equal(topics, c.plan.topics) { // The catalog replaces a topic to change it.
		return c.plan
	}
	// A part outlives the plan, because it has the position and the problems of its partition.
	known := make(map[*partition.Partition]*part, len(c.plan.all))
	for _, p := range c.plan.all {
		known[p.log] = p
	}
	next := &plan{topics: topics, copying: map[string][]*part{}, total: map[string]int{}}
	for _, t := range topics {
		if t.Import.ReadOnly {
			next.add(t, known)
		}
	}
	c.plan = next
	return next
}

func (pl *plan) add(t *catalog.Topic, known map[*partition.Partition]*part) {
	var r migrate.Record
	err := json.Unmarshal([]byte(t.Import.Record), &r)
	if r.State == migrate.Copying {
		pl.total[r.Source] += t.PartitionCount()
	}
	for log := range t.Local {
		p := known[log]
		if p == nil || !p.get().record.Resumed.Equal(r.Resumed) { // A resumed copy forgets why it had diverged.
			p = &part{log: log, topicID: t.ID, sourceTopicID: r.SourceTopicID, epochBase: t.Import.EpochBase}
		}
		p.change(func(s *state) { s.record = &r })
		pl.all = append(pl.all, p)
		switch {
		case err != nil:
			p.setProblem(copying, fmt.Errorf("the stored state of the copy is invalid: %w", err))
		case r.State == migrate.Copying:
			pl.copying[r.Source] = append(pl.copying[r.Source], p)
		case r.State == migrate.Closing:
			pl.closing = append(pl.closing, p)
		}
	}
}

// Run copies until ctx is cancelled, and returns when all its goroutines have.
func (c *Copier) Run(ctx context.Context) {
	sources := jobs[string, *source]{}
	local := jobs[activity, []*part]{}
	defer sources.stop()
	defer local.stop()
	var logged map[string]bool
	for ctx.Err() == nil {
		changed := c.opts.Catalog.Changed()
		pl := c.currentPlan()
		// In this order, a partition's fetcher has returned before the partition is closed.
		sources.update(ctx, c.sources(pl), (*source).equal, func(ctx context.Context, _ string, s *source) {
			s.run(ctx)
		})
		local.update(ctx, map[activity][]*part{loading: pl.all, closing: pl.closing}, slices.Equal, c.complete)
		logged = c.logProblems(pl, logged)
		var tick <-chan time.Time
		if len(pl.all) > 0 {
			tick = time.After(followInterval)
		}
		select {
		case <-changed:
		case <-tick:
		case <-ctx.Done():
		}
	}
}

// sources returns the sources of a plan with their current settings.
func (c *Copier) sources(pl *plan) map[string]*source {
	out := map[string]*source{}
	for key, parts := range pl.copying {
		settings, found := c.opts.Source(key)
		if !found {
			setProblems(parts, errNoSource)
			continue
		}
		if settings.Paused {
			setProblems(parts, migrate.ErrPaused)
			continue
		}
		out[key] = &source{
			copier:   c,
			key:      key,
			settings: settings,
			parts:    parts,
			share:    float64(len(parts)) / float64(pl.total[key]),
			limiter:  limiter{bytesPerSecond: float64(settings.BytesPerSecond)},
		}
	}
	return out
}

func (s *source) equal(other *source) bool {
	return s.share == other.share && slices.Equal(s.parts, other.parts) && reflect.DeepEqual(s.settings, other.settings)
}

// complete loads or closes partitions, and retries until that has succeeded for all. It does not need the source.
func (c *Copier) complete(ctx context.Context, a activity, parts []*part) {
	step := c.load
	if a == closing {
		step = closePart
	}
	for attempt := 0; len(parts) > 0; attempt++ {
		errs := each(parts, func(p *part) error { return step(ctx, p) })
		if ctx.Err() != nil {
			return
		}
		var failed []*part
		for i, p := range parts {
			p.setProblem(a, errs[i])
			if errs[i] != nil {
				failed = append(failed, p)
			}
		}
		parts = failed
		if len(parts) > 0 && !timing.Sleep(ctx, backoff.Doubled(pauseMin, attempt, retryMax)) {
			return
		}
	}
}

// jobs is a set of goroutines, each with a fixed input.
type jobs[K comparable, V any] map[K]job[V]

type job[V any] struct {
	input  V
	cancel context.CancelFunc
	done   chan struct{}
}

// update makes the set match want. All outdated jobs have returned before the first new one starts.
func (js jobs[K, V]) update(ctx context.Context, want map[K]V, equal func(V, V) bool, run func(context.Context, K, V)) {
	outdated := jobs[K, V]{}
	for key, j := range js {
		if input, found := want[key]; !found || !equal(input, j.input) {
			outdated[key] = j
			delete(js, key)
		}
	}
	outdated.stop()
	for key, input := range want {
		if _, running := js[key]; running {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		js[key] = job[V]{input, cancel, done}
		go func() {
			defer close(done)
			run(ctx, key, input)
		}()
	}
}

func (js jobs[K, V]) stop() {
	for _, j := range js {
		j.cancel()
	}
	for _, j := range js {
		<-j.done
	}
}
