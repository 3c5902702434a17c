package sourcestore

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/sources"
)

const (
	// TableMax is the maximum number of sources that are tracked individually.
	TableMax = 4096
	// TopicsMax is how many topics are kept for a source.
	TopicsMax = 8
	// dropCount is the number of sources evicted at a time when the table is too full for a new one.
	dropCount = TableMax / 8
	// recentWeight is a factor in the score by which sources are evicted from a full table, lowest score first. A
	// source scores 1 for each unexpired producer on a partition, plus recentWeight for each that started writing there
	// in the last RateSeconds.
	recentWeight = 100
)

// Options configure a Registry. All fields except KeepRates and Logger are required.
type Options struct {
	FS  disk.FS
	Dir string
	// NextID is the first producer id that this process will issue.
	NextID int64
	// Age returns the total time, in seconds, for which a broker has run on this data directory. Producer expiration is
	// measured on this clock.
	Age        func() uint32
	Expiration time.Duration // producer.id.expiration.ms
	// KeepRates also saves the activity of the last minutes, so that a leak is still reported right after the registry
	// has moved to another broker.
	KeepRates bool
	Logger    *slog.Logger
}

// Tracker records and looks up the sources of producers. It is a Registry, or stands in for one on another broker.
type Tracker interface {
	Recorder
	Find(ids []int64) ([]*sources.Source, error)
	Describe(id int64) string
}

// Registry counts the producers of each source. It is safe for concurrent use.
//
// Its two main counters are Births and Living. A birth is the first batch of a producer id on a partition. In Apache
// Kafka, each birth adds a producer state entry to the JVM heap. The producer then counts as living on that partition
// until it has been idle for Options.Expiration. The Living count can lag behind by up to 1/24 of that time.
type Registry struct {
	opts        Options
	stepSeconds uint32 // length of one time step in the sliding window entry.Living
	started     time.Time
	files       files

	mu struct { // mu is acquired after files.ioLock, and is never held during I/O.
		sync.Mutex
		table    map[uint32]*entry // the individually tracked sources, by Key.number
		others   entry
		missed   bool // a source could not be added since the last eviction check
		changed  bool // there are unsaved changes
		ring     ringState
		receipts []receipt // the most recent last
	}
}

// entry holds the counters of one source. It is stored as JSON.
type entry struct {
	sources.Source
	IDs        int64           `json:"ids"`
	Births     int64           `json:"births"`
	Slowed     int64           `json:"slowed,omitempty"`
	WouldSlow  int64           `json:"would_slow,omitempty"`
	Since      time.Time       `json:"since"`
	Topics     []sources.Topic `json:"topics,omitempty"`
	MoreTopics bool            `json:"more_topics,omitempty"`
	Living     window          `json:"living"` // producer-partition pairs, by the time of their last batch
	recent     window          // producers' first batches on a partition, per second
	pace       pace
	app        sources.Source // the application to which the source belongs
}

// Open loads the saved registry. If the table file is unreadable, Open logs the error and starts with an empty
// registry.
func Open(o Options) *Registry {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Registry{
		opts:    o,
		started: time.Now(),
		files:   files{ioLock: make(chan struct{}, 1), wake: make(chan struct{}, 1)},
	}
	r.stepSeconds = stepSecondsOf(o.Expiration)
	r.mu.table = map[uint32]*entry{}
	err := r.load()
	if r.files.frozen {
		o.Logger.Error("the producer statistics in the object store are corrupt; they will not be saved until the object is restored and the broker restarts", "error", err)
	} else if err != nil {
		o.Logger.Warn("failed to load the saved producer statistics; the counts restart from zero", "error", err)
	}
	r.mu.ring.startRun(o.NextID)
	return r
}

// entryLocked returns the entry in which a source is counted, and the number that identifies the entry. A source gets
// no entry of its own if the table is full or its checksum collides with another source's. It is then counted in the
// aggregate entry for its user and client id or, if that cannot be added either, in the catch-all entry r.mu.others.
func (r *Registry) entryLocked(k *Key, now time.Time) (*entry, uint32) {
	r.mu.changed = true
	if e := r.findOrAddLocked(k, now); e != nil {
		return e, k.number
	}
	r.mu.missed = true
	remainder := keyOf(k.application())
	if e := r.findOrAddLocked(&remainder, now); e != nil {
		return e, remainder.number
	}
	if r.mu.others.Since.IsZero() {
		r.mu.others.Since = now.UTC()
	}
	return &r.mu.others, othersNumber
}

// findOrAddLocked returns the entry of a source, creating it if needed. It returns nil if the table has no room for a
// new entry, or if the source's checksum, k.number, collides with that of another source.
func (r *Registry) findOrAddLocked(k *Key, now time.Time) *entry {
	e := r.mu.table[k.number]
	switch {
	case e == nil && len(r.mu.table) < TableMax:
		e = &entry{Source: k.Source, Since: now.UTC(), app: k.application()}
		r.mu.table[k.number] = e
	case e != nil && e.Source != k.Source:
		return nil
	}
	return e
}

// isRemainder reports whether e aggregates sources that are not tracked individually, either for one application or as
// the catch-all entry.
func (e *entry) isRemainder() bool { return e.Source == e.app }

// Issued records that a producer id was issued to a source. A transactional producer can receive the same id again with
// a higher epoch, which is not counted as a new id.
func (r *Registry) Issued(k *Key, id int64, epoch int16, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.issuedLocked(k, id, epoch, now)
}

func (r *Registry) issuedLocked(k *Key, id int64, epoch int16, now time.Time) {
	e, number := r.entryLocked(k, now)
	if epoch == 0 {
		e.IDs++
		e.pace.add(max(now.Sub(r.started), 0), !e.isRemainder())
	}
	flushNow := r.mu.ring.enqueue(id, number)
	if flushNow {
		r.files.signal()
	}
}

// Birth is the first batch of a producer on a partition.
type Birth struct {
	Topic     string
	Age       uint32 // time of the append, in seconds on the Options.Age clock
	Slowed    bool   // a quota delayed the response
	WouldSlow bool   // a trial quota would have delayed the response
}

// Born records the first batch of a producer on a partition.
func (r *Registry) Born(k *Key, b Birth, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bornLocked(k, b, r.step(b.Age), 1, now)
}

func (r *Registry) bornLocked(k *Key, b Birth, step int64, count uint32, now time.Time) {
	e, _ := r.entryLocked(k, now)
	e.Births += int64(count)
	if b.Slowed {
		e.Slowed += int64(count)
	}
	if b.WouldSlow {
		e.WouldSlow += int64(count)
	}
	e.recent.add(r.second(now), count)
	e.Living.add(step, count)
	e.countTopic(b.Topic, int64(count))
}

// Wrote records that an existing producer has written again, so that it continues to be counted as active. The
// arguments before and age are the times of its previous and its current write, on the Options.Age clock.
//
// Each active producer is counted in the time step of its last write, so Wrote decrements the old step and increments
// the new one. The previous write may have been a transaction marker, which the registry does not see. The old step can
// then be empty, in which case an earlier step is decremented. In almost all calls both writes are in the same step,
// and Wrote returns without locking.
func (r *Registry) Wrote(k *Key, before, age uint32, now time.Time) {
	if r.step(before) == r.step(age) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wroteLocked(k, r.step(before), r.step(age), 1, now)
}

func (r *Registry) wroteLocked(k *Key, fromStep, toStep int64, count uint32, now time.Time) {
	e, _ := r.entryLocked(k, now)
	for range count {
		e.Living.remove(fromStep)
	}
	e.Living.add(toStep, count)
}

// stepSecondsOf returns the length of a time step such that windowSteps of them cover the expiration.
func stepSecondsOf(expiration time.Duration) uint32 {
	return uint32(min(max((expiration/time.Second+windowSteps-1)/windowSteps, 1), 1<<31))
}

// living returns the number of unexpired producers at a step. The clock of another volume may be in the next step.
func (e *entry) living(step int64) int64 { return e.Living.sum(step-windowSteps, step+1) }

func (r *Registry) step(age uint32) int64 { return int64(age / r.stepSeconds) }

func (r *Registry) second(now time.Time) int64 { return max(int64(now.Sub(r.started)/time.Second), 0) }

// countTopic adds to a topic's count. If the list is full, a new topic replaces the one with the lowest count, so that
// a new leak becomes visible.
func (e *entry) countTopic(name string, births int64) {
	fewest := 0
	for i := range e.Topics {
		if e.Topics[i].Name == name {
			e.Topics[i].Births += births
			return
		}
		if e.Topics[i].Births < e.Topics[fewest].Births {
			fewest = i
		}
	}
	if len(e.Topics) < TopicsMax {
		e.Topics = append(e.Topics, sources.Topic{Name: name, Births: births})
		return
	}
	e.Topics[fewest] = sources.Topic{Name: name, Births: births}
	e.MoreTopics = true
}

// evictLocked evicts the least active sources if a new source did not fit in the table, so that a new leak is soon
// tracked. The counts of an evicted source move to its application's aggregate entry, so a leak keeps its counts even
// if it spans more addresses than the table holds. If the application has no other entry in the table, the counts move
// to the catch-all entry instead.
func (r *Registry) evictLocked(now time.Time) {
	missed := r.mu.missed
	r.mu.missed = false
	if !missed || len(r.mu.table) < TableMax {
		return
	}
	r.mu.changed = true
	type size struct {
		number uint32
		weight int64
	}
	second := r.second(now)
	step := r.step(r.opts.Age())
	sizes := make([]size, 0, len(r.mu.table))
	entries := map[sources.Source]int{}
	for number, e := range r.mu.table {
		born := e.recent.sum(second-sources.RateSeconds, second)
		sizes = append(sizes, size{number: number, weight: recentWeight*born + e.living(step)})
		entries[e.app]++
	}
	slices.SortFunc(sizes, func(a, b size) int { return cmp.Compare(a.weight, b.weight) })
	for _, s := range sizes {
		if len(r.mu.table) <= TableMax-dropCount {
			return
		}
		e := r.mu.table[s.number]
		into := &r.mu.others
		// Keep an application's aggregate entry if the application had other entries when the loop started. It may have
		// absorbed their counts since then, which would make its weight in sizes too low. For that reason, the loop
		// does not decrement the counts in the entries map.
		if entries[e.app] > 1 && e.isRemainder() {
			continue
		}
		delete(r.mu.table, s.number)
		if entries[e.app] > 1 {
			key := keyOf(e.app)
			if aggregate := r.findOrAddLocked(&key, now); aggregate != nil {
				into = aggregate
			}
		}
		into.absorb(e)
	}
}

// absorb adds the counts of an evicted entry to e.
func (e *entry) absorb(dropped *entry) {
	e.IDs += dropped.IDs
	e.Births += dropped.Births
	e.Slowed += dropped.Slowed
	e.WouldSlow += dropped.WouldSlow
	e.Living.merge(&dropped.Living)
	e.recent.merge(&dropped.recent)
	e.pace.merge(&dropped.pace)
	if e.Since.IsZero() || dropped.Since.Before(e.Since) {
		e.Since = dropped.Since
	}
	if e.app == dropped.app {
		e.MoreTopics = e.MoreTopics || dropped.MoreTopics
		for _, t := range dropped.Topics {
			e.countTopic(t.Name, t.Births)
		}
	}
}

// Top returns the totals and the top count sources and applications, sorted by BirthsPerSecond and then by Living.
// Leaking applications come before all others.
func (r *Registry) Top(count int, now time.Time) sources.Report {
	count = max(count, 0)
	out, rows := r.snapshot(now)
	slices.SortFunc(rows, func(a, b row) int { return compareUsage(&a.Usage, &b.Usage) })
	out.Top = make([]sources.Usage, 0, min(count, len(rows)))
	for i := range rows {
		slices.SortStableFunc(rows[i].Topics, func(a, b sources.Topic) int { return cmp.Compare(b.Births, a.Births) })
		if i < count {
			out.Top = append(out.Top, rows[i].Usage)
		}
	}
	summarize(&out, rows, count)
	return out
}

func compareUsage(a, b *sources.Usage) int {
	return cmp.Or(cmp.Compare(b.BirthsPerSecond, a.BirthsPerSecond), cmp.Compare(b.Living, a.Living),
		cmp.Compare(b.Births, a.Births), a.Since.Compare(b.Since))
}

// snapshot returns the totals and a copy of each entry, so that the caller can sort and sum them without blocking
// producers.
func (r *Registry) snapshot(now time.Time) (sources.Report, []row) {
	second := r.second(now)
	step := r.step(r.opts.Age())
	r.mu.Lock()
	defer r.mu.Unlock()
	out := sources.Report{Sources: len(r.mu.table), ExpirationMillis: r.opts.Expiration.Milliseconds()}
	rows := make([]row, 0, len(r.mu.table)+1)
	recent := int64(0)
	for _, e := range append(slices.Collect(maps.Values(r.mu.table)), &r.mu.others) {
		if e.Since.IsZero() {
			continue
		}
		born := e.recent.sum(second-sources.RateSeconds, second-1)
		u := sources.Usage{
			Source:          e.Source,
			IDs:             e.IDs,
			Births:          e.Births,
			Slowed:          e.Slowed,
			WouldSlow:       e.WouldSlow,
			Since:           e.Since,
			Topics:          slices.Clone(e.Topics),
			MoreTopics:      e.MoreTopics,
			BirthsPerSecond: float64(born) / sources.RateSeconds,
			Living:          e.living(step),
		}
		out.Births += u.Births
		out.Living += u.Living
		recent += born
		rows = append(rows, row{Usage: u, activity: e.pace.at(second), application: e.app})
	}
	out.BirthsPerSecond = float64(recent) / sources.RateSeconds
	return out, rows
}
