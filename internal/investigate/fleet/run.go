package fleet

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

const (
	// overrunMax is how long a scan may go on after its cluster's time is over, or the run is stopped, before it is left alone.
	overrunMax = time.Second
	notesMax   = 100
)

// Options say how a fleet is asked. Ask is wanted, the rest may be zero.
type Options struct {
	Tool string // "ottla v1.2.3"
	// Ask makes one scan, as collect.Scan does.
	Ask func(context.Context, collect.Options) (*evidence.Scan, error)
	Now func() time.Time // default time.Now
	// State is where runs remember; nil: nothing is remembered.
	State *State
	// ResumeWithin: clusters that answered within that time are not asked again. 0: all are asked.
	ResumeWithin time.Duration
	Baseline     bool    // compare with the last run
	Escalate     bool    // a sweep with too many births is followed by a full scan
	BirthsPerDay float64 // that a sweep lets pass; 0: DefaultBirthsPerDay
	Level        *int    // in place of the list's
	Concurrency  int     // in place of the list's; 0: the list's
	// Keep is handed each scan, to record it. Calls come from several goroutines.
	Keep func(cluster string, s *evidence.Scan) error
	// Progress is called after each cluster, from one goroutine at a time.
	Progress func(done, total int, row *Row)
}

func (o *Options) complete() {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.BirthsPerDay <= 0 {
		o.BirthsPerDay = DefaultBirthsPerDay
	}
}

// run is one run over a fleet.
type run struct {
	o       Options
	started time.Time
	slots   *slots
	claims  claims
	mu      struct {
		sync.Mutex
		done  int
		notes []string
	}
}

func (r *run) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.notes) < notesMax {
		r.mu.notes = append(r.mu.notes, fmt.Sprintf(format, args...))
	}
}

// Run asks all clusters. When ctx ends, those that were not asked yet are inconclusive; what is in the state directory stays.
func Run(ctx context.Context, c *Config, o Options) *Report {
	o.complete()
	r := &run{o: o, started: o.Now()}
	workers := c.Concurrency
	if o.Concurrency > 0 {
		workers = o.Concurrency
	}
	r.slots = newSlots(min(max(workers, 1), ConcurrencyMax), heapInUse)
	grace, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(overrunMax, giveUp) })()

	rows := make([]Row, len(c.Clusters))
	var wg sync.WaitGroup
	for i := range c.Clusters {
		v := &visit{
			run:     r,
			cluster: &c.Clusters[i],
			grace:   grace,
		}
		if !v.start(ctx) {
			rows[i] = newRow(v.cluster.Name, v.cluster.Labels)
			if len(v.cluster.Unset) > 0 {
				rows[i].failedByUnset(v.cluster)
			} else {
				rows[i].failed(errStopped)
			}
			continue
		}
		wg.Go(func() {
			defer v.end()
			rows[i] = v.row(ctx)
			r.progress(len(rows), &rows[i])
		})
	}
	wg.Wait()
	return r.report(rows)
}

// Replay judges recorded scans instead of asking. read reads one; at most one is in memory for each processor. c may be nil; it tells
// heaps, versions and labels of the clusters whose names the files have.
func Replay(ctx context.Context, c *Config, files []string, read func(path string) (*evidence.Scan, error), o Options) *Report {
	o.complete()
	r := &run{o: o, started: o.Now()}
	known := map[string]*Cluster{}
	workers := DefaultConcurrency
	if c != nil {
		workers = c.Concurrency
		for i := range c.Clusters {
			known[FileName(c.Clusters[i].Name)] = &c.Clusters[i]
		}
	}
	if o.Concurrency > 0 {
		workers = o.Concurrency
	}
	rows := r.all(len(files), min(workers, runtime.GOMAXPROCS(0)), func(i int) Row {
		name := recordedName(files[i])
		if ctx.Err() != nil {
			row := newRow(name, nil)
			row.failed(errStopped)
			return row
		}
		return r.recorded(name, known[name], files[i], read)
	})
	return r.report(rows)
}

// all runs f for each index, so many at a time, and puts the rows in their places.
func (r *run) all(n, workers int, f func(i int) Row) []Row {
	rows := make([]Row, n)
	next := make(chan int)
	var wg sync.WaitGroup
	for range max(1, min(workers, n, ConcurrencyMax)) {
		wg.Go(func() {
			for i := range next {
				rows[i] = f(i)
				r.progress(n, &rows[i])
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	return rows
}

func (r *run) progress(total int, row *Row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.done++
	if r.o.Progress != nil {
		r.o.Progress(r.mu.done, total, row)
	}
}

// judge fills the row from a full scan. If sweeps have counted more than limit ids a day, the scan clears the cluster
// only if it shows where they went.
func (r *Row) judge(s *evidence.Scan, limit float64) {
	sweep, counted := *r, countsIn(s).lastWeek()
	r.ofScan(s)
	r.ofVerdict(diagnose.Diagnose(s))
	r.ofLostReading(s)
	if len(counted) > 0 && r.TopTopic == "" && (r.Level == diagnose.Healthy || counted.mean() > r.BirthsPerSecond) {
		r.ofMean(counted)
	}
	exceeded := sweep.Level == diagnose.Armed || counted.busiestDay() > limit && !s.Given.SomeTopics
	if !exceeded || r.Vendor == evidence.VendorOttla || r.TopTopic != "" || r.Level == diagnose.Storm ||
		r.Level != diagnose.Inconclusive && counted.accountedFor(s) {
		r.ofDenials(s)
		return
	}
	perDay := phrase.Count(max(counted.busiestDay(), sweep.birthsPerDay()))
	finding := "counted up to " + perDay + " new producers a day, but the full scan did not find their topic"
	if r.Why = strings.TrimSuffix(finding+"; "+r.Why, "; "); r.Level != diagnose.Armed {
		r.Level, r.Sentence = diagnose.Armed, "Sweeps "+finding+"."
	}
	if !r.fills() {
		r.HeapShare, r.PeakShare, r.UntilFull, r.HeapAssumed = -1, 0, Unknown, false
		r.Assumed = nil
	}
}

// recorded judges one recorded scan.
func (r *run) recorded(name string, known *Cluster, path string, read func(string) (*evidence.Scan, error)) Row {
	row := newRow(name, nil)
	scan, err := read(path)
	if err != nil {
		row.inconclusive(err.Error())
		return row
	}
	if known != nil {
		row.Name, row.Labels = known.Name, known.Labels
		if known.Given.HeapBytes > 0 {
			scan.Given.HeapBytes = known.Given.HeapBytes
		}
		if known.Given.Version != "" {
			scan.Given.Version = known.Given.Version
		}
		scan.Given.BrokerConfigs = scan.Given.BrokerConfigs.With(known.Given.BrokerConfigs)
		scan.Given.CompactHeaders = scan.Given.CompactHeaders || known.Given.CompactHeaders
	}
	if isSweep(scan) {
		row.sweep(scan, earlier{}, r.o.BirthsPerDay)
	} else {
		row.judge(scan, r.o.BirthsPerDay)
	}
	return row
}
