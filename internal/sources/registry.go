package sources

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/disk"
)

const (
	// TableMax is how many sources are told apart.
	TableMax = 4096
	// TopicsMax is how many topics are kept for a source.
	TopicsMax = 8
	// RateSeconds is the time over which births a second are counted.
	RateSeconds = 5
	// dropCount is how many sources a full table gives up at a time, when new ones have found no room.
	dropCount = TableMax / 8
	// recentWeight is as how many living producers a recent birth counts then.
	recentWeight = 100
)

// Options say where a registry is kept. All but Logger are required.
type Options struct {
	FS  disk.FS
	Dir string
	// NextID is the first producer id that this process will issue.
	NextID int64
	// Age returns the seconds for which the data directory has been served. It is the clock by which producers expire.
	Age        func() uint32
	Expiration time.Duration // producer.id.expiration.ms
	Logger     *slog.Logger
}

// Registry counts the producers of each source. It is safe for concurrent use.
//
// A birth is the first batch of a producer id on a partition, which costs Kafka an entry on its heap. Such a pair is living until it has been idle for
// the expiration, rounded up by a 24th at most.
type Registry struct {
	o           Options
	stepSeconds uint32 // of entry.Living
	started     time.Time
	files       files

	mu struct { // taken after files.turn, and never held during I/O
		sync.Mutex
		table   map[uint32]*entry // by number; others is not in it
		others  entry
		missed  bool // a source has found the table full
		changed bool // since the table was written
		ring    ringState
	}
}

// entry is what is counted for a source. It is stored as JSON.
type entry struct {
	Source
	IDs        int64     `json:"ids"`
	Births     int64     `json:"births"`
	Slowed     int64     `json:"slowed,omitempty"`
	WouldSlow  int64     `json:"would_slow,omitempty"`
	Since      time.Time `json:"since"`
	Topics     []Topic   `json:"topics,omitempty"`
	MoreTopics bool      `json:"more_topics,omitempty"`
	Living     window    `json:"living"` // pairs, by the step of their last batch
	recent     window    // births, by seconds since the start of the process
	pace       pace
	app        Source // the application to which it belongs
}

// Open reads what was kept. What cannot be read is reported to the logger and replaced.
func Open(o Options) *Registry {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Registry{o: o, started: time.Now(), files: files{turn: make(chan struct{}, 1), wake: make(chan struct{}, 1)}}
	r.stepSeconds = uint32(min(max((o.Expiration/time.Second+windowSteps-1)/windowSteps, 1), 1<<31))
	r.mu.table = map[uint32]*entry{}
	if err := r.load(); r.files.frozen {
		o.Logger.Error("the sources of producers are damaged in the store; they are not saved until the object is restored and the broker restarts", "error", err)
	} else if err != nil {
		o.Logger.Warn("the sources of older producers cannot be read: counting begins again", "error", err)
	}
	r.mu.ring.begin(o.NextID)
	return r
}

// entryLocked returns the entry of a source and its number. If there is no room, or another source has the number, it
// returns the remainder of the source's application, or else the others.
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

// findOrAddLocked returns nil if the table has no place for a source.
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

// isRemainder reports whether the entry sums the sources of an application that have no entry, or is the others.
func (e *entry) isRemainder() bool { return e.Source == e.app }

// Issued notes that a source was given a producer id. A transactional id gets the same one again, with a later epoch.
func (r *Registry) Issued(k *Key, id int64, epoch int16, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, number := r.entryLocked(k, now)
	if epoch == 0 {
		e.IDs++
		e.pace.add(max(now.Sub(r.started), 0), !e.isRemainder())
	}
	if r.mu.ring.note(id, number) {
		r.files.signal()
	}
}

// Birth is the first batch of a producer on a partition.
type Birth struct {
	Topic     string
	Age       uint32 // at which it was appended
	Slowed    bool   // by a quota
	WouldSlow bool   // by a quota on trial
}

// Born counts a birth.
func (r *Registry) Born(k *Key, b Birth, now time.Time) {
	second := r.second(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	e, _ := r.entryLocked(k, now)
	e.Births++
	if b.Slowed {
		e.Slowed++
	}
	if b.WouldSlow {
		e.WouldSlow++
	}
	e.recent.add(second, 1)
	e.Living.add(r.step(b.Age), 1)
	e.countTopic(b.Topic, 1)
}

// Wrote keeps a known producer living. It was seen last at the age before, maybe by the marker of a transaction: then it is counted in an earlier step.
// Nearly all calls take no lock.
func (r *Registry) Wrote(k *Key, before, age uint32, now time.Time) {
	if r.step(before) == r.step(age) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e, _ := r.entryLocked(k, now)
	e.Living.remove(r.step(before))
	e.Living.add(r.step(age), 1)
}

func (r *Registry) step(age uint32) int64 { return int64(age / r.stepSeconds) }

func (r *Registry) second(now time.Time) int64 { return max(int64(now.Sub(r.started)/time.Second), 0) }

// countTopic counts births in a topic. A topic that finds no room replaces the one with the fewest, so that a new leak is seen.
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
		e.Topics = append(e.Topics, Topic{name, births})
		return
	}
	e.Topics[fewest], e.MoreTopics = Topic{name, births}, true
}

// makeRoomLocked drops the smallest sources if others have found no room, so that a new leak gets a place soon and keeps
// it. The counts of a dropped source go to the remainder of its application. They go to the others only with the
// application's last entry, so a leak cannot lose its counts by spreading over more addresses than the table holds.
func (r *Registry) makeRoomLocked(now time.Time) {
	if missed := r.mu.missed; !missed || len(r.mu.table) < TableMax {
		r.mu.missed = false
		return
	}
	r.mu.missed, r.mu.changed = false, true
	type size struct {
		number uint32
		weight int64
	}
	second, step := r.second(now), r.step(r.o.Age())
	sizes, entries := make([]size, 0, len(r.mu.table)), map[Source]int{}
	for number, e := range r.mu.table {
		sizes = append(sizes, size{number, recentWeight*e.recent.sum(second-RateSeconds, second) + e.Living.sum(step-windowSteps, step)})
		entries[e.app]++
	}
	slices.SortFunc(sizes, func(a, b size) int { return cmp.Compare(a.weight, b.weight) })
	for _, s := range sizes {
		if len(r.mu.table) <= TableMax-dropCount {
			return
		}
		e, into := r.mu.table[s.number], &r.mu.others
		// entries is not updated: a remainder that has just grown must not be dropped by its earlier weight.
		if entries[e.app] > 1 && e.isRemainder() {
			continue
		}
		delete(r.mu.table, s.number)
		if entries[e.app] > 1 {
			into = cmp.Or(r.findOrAddLocked(new(keyOf(e.app)), now), into)
		}
		into.absorb(e)
	}
}

// absorb adds the counts of a dropped entry.
func (e *entry) absorb(dropped *entry) {
	e.IDs, e.Births = e.IDs+dropped.IDs, e.Births+dropped.Births
	e.Slowed, e.WouldSlow = e.Slowed+dropped.Slowed, e.WouldSlow+dropped.WouldSlow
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

// Top returns the totals, and at most count sources and count applications: those with the most births a second first,
// then those with the most living producers. Applications that leak come before all others.
func (r *Registry) Top(count int, now time.Time) Report {
	count = max(count, 0)
	out, rows := r.snapshot(now)
	slices.SortFunc(rows, func(a, b row) int { return compareUsage(&a.Usage, &b.Usage) })
	out.Top = make([]Usage, 0, min(count, len(rows)))
	for i := range rows {
		slices.SortStableFunc(rows[i].Topics, func(a, b Topic) int { return cmp.Compare(b.Births, a.Births) })
		if i < count {
			out.Top = append(out.Top, rows[i].Usage)
		}
	}
	out.summarize(rows, count)
	return out
}

func compareUsage(a, b *Usage) int {
	return cmp.Or(cmp.Compare(b.BirthsPerSecond, a.BirthsPerSecond), cmp.Compare(b.Living, a.Living), cmp.Compare(b.Births, a.Births), a.Since.Compare(b.Since))
}

// snapshot returns the totals and a copy of each entry, so that producers do not wait while they are sorted and summed.
func (r *Registry) snapshot(now time.Time) (Report, []row) {
	second, step := r.second(now), r.step(r.o.Age())
	r.mu.Lock()
	defer r.mu.Unlock()
	out := Report{Sources: len(r.mu.table), ExpirationMillis: r.o.Expiration.Milliseconds()}
	rows, recent := make([]row, 0, len(r.mu.table)+1), int64(0)
	for _, e := range append(slices.Collect(maps.Values(r.mu.table)), &r.mu.others) {
		if e.Since.IsZero() {
			continue
		}
		born := e.recent.sum(second-RateSeconds, second-1)
		u := Usage{
			Source: e.Source, IDs: e.IDs, Births: e.Births, Slowed: e.Slowed, WouldSlow: e.WouldSlow, Since: e.Since,
			Topics: slices.Clone(e.Topics), MoreTopics: e.MoreTopics,
			BirthsPerSecond: float64(born) / RateSeconds, Living: e.Living.sum(step-windowSteps, step),
		}
		out.Births, out.Living, recent = out.Births+u.Births, out.Living+u.Living, recent+born
		rows = append(rows, row{u, e.pace.at(second), e.app})
	}
	out.BirthsPerSecond = float64(recent) / RateSeconds
	return out, rows
}
