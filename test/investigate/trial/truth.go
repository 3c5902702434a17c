package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A phase records the true state of the cluster at one step of the test, for comparison with ottla's report. Phases are
// saved in truthFile, and their paths are relative to its directory.
type phase struct {
	Name    string
	Scan    string   // the file written by ottla investigate --record; empty if the phase tests ottla autopsy
	Before  string   // the file of an earlier scan, to pass to --verify-fix
	Remains []string // the dead broker's files, to pass to ottla autopsy
	// Partial is set if the files given to ottla autopsy do not show the contents of the heap. The report may then be
	// inconclusive.
	Partial bool

	Missing int32 // the broker that is frozen or down, or 0
	Frozen  bool

	Mail, Invoices, IDs, Groups leak
	// HeapBytes and HeapEntries are the live bytes and the producer entries in a class histogram of broker 2, taken
	// after the scan.
	HeapBytes, HeapEntries float64
	HeapExpected           span // the test's own count of entries; a mismatch with HeapEntries is a test bug
	// Failures describes the problems with remedies since the previous scan, such as a suggested command that failed or
	// an expected remedy that was not offered.
	Failures []string
}

func (p *phase) replayArguments() []string {
	if p.Scan == "" {
		return append([]string{"autopsy", "--heap", heap}, p.Remains...)
	}
	return []string{"investigate", "--replay", p.Scan}
}

// A leak holds the true count and growth of one topic's producer entries, or of the cluster's transactional ids or
// groups.
type leak struct {
	Count span
	Rate  span      // new entries, ids or groups per second
	Mean  span      // the rate since the first item, including the pauses
	Life  float64   // seconds until an idle item expires
	Began time.Time // when the leak started; zero disables the check of the reported start time
	// Blocked is set while the topic rejects writes, so that it receives only the markers of aborted transactions.
	Blocked bool
}

func (l *leak) running() bool { return l.Rate.Low > 0 }
func (l *leak) stopped() bool { return l.Rate.High == 0 }

// rateFor returns the true rate that a report with the given pace claims to state. The failures and remedies of the
// test interrupt the leaks, so that a report rightly gives their mean once they are 15 minutes old.
func (l *leak) rateFor(p pace) span {
	if p.Mean && l.running() {
		return l.Mean
	}
	return l.Rate
}

// A span is a range that contains the true value. The value is not exact, because it changes during a scan, and because
// requests can time out.
type span struct{ Low, High float64 }

func (s span) plus(o span) span { return span{s.Low + o.Low, s.High + o.High} }

func (s span) String() string {
	if low, high := number(s.Low), number(s.High); low != high {
		return low + " to " + high
	}
	return number(s.Low)
}

func number(n float64) string {
	if n != math.Round(n) && n < 10 {
		return fmt.Sprintf("%.1f", n)
	}
	return fmt.Sprintf("%.0f", n)
}

// The approximate heap bytes that Kafka 4.3.1 uses for a producer entry, a transactional id and a group.
const entryBytes, idBytes, groupBytes = 264, 340, 1370

// untilFull returns the seconds until a broker's heap is full, or +Inf if the leaks level off first. Each broker holds
// all producer entries, and a third of the transactional ids and groups. rate selects the lower or upper bound of each
// leak's rate.
func (p *phase) untilFull(rate func(span) float64) float64 {
	after := func(seconds float64) float64 {
		gain := func(l leak, bytes float64) float64 {
			return bytes * min(rate(l.Rate)*seconds, max(0, rate(l.Rate)*l.Life-l.Count.High))
		}
		return p.HeapBytes + gain(p.Mail, entryBytes) + gain(p.Invoices, entryBytes) +
			gain(p.IDs, idBytes/brokers) + gain(p.Groups, groupBytes/brokers)
	}
	for seconds := 1.0; seconds < max(p.Mail.Life, p.IDs.Life, p.Groups.Life); seconds *= 1.01 {
		if after(seconds) >= heapBytes {
			return seconds
		}
	}
	return math.Inf(1)
}

// lifetime returns the range of seconds until a broker's heap is full.
func (p *phase) lifetime() span {
	return span{p.untilFull(func(s span) float64 { return s.High }), p.untilFull(func(s span) float64 { return s.Low })}
}

// doomed reports whether a broker will run out of memory even if each leak runs at the lower bound of its rate.
func (p *phase) doomed() bool { return !math.IsInf(p.lifetime().High, 1) }

var errUncertain = errors.New("the outcome is unknown")

// A series holds the times at which an application created a producer entry, a transactional id or a group.
type series struct {
	mu sync.Mutex
	// Creation times in ascending order. The slice sure has only the acknowledged attempts, while possible also has
	// those whose outcome is unknown.
	sure, possible []time.Time
	// deleted counts the items that forget has removed, and first is the time of the first item. The logs still show
	// them, so they are part of the mean rate.
	deleted int
	first   time.Time
}

// add records an attempt to create a producer entry, transactional id or group. err is the attempt's result.
func (s *series) add(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.sure = append(s.sure, time.Now())
		s.first = cmp.Or(s.first, s.sure[0])
	}
	if !isTooLarge(err) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		s.possible = append(s.possible, time.Now())
	}
}

// forget records that the oldest n items were deleted.
func (s *series) forget(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleted += min(n, len(s.sure))
	s.sure = s.sure[min(n, len(s.sure)):]
	s.possible = s.possible[min(n, len(s.possible)):]
}

// during returns the true count and rate of the leak for a scan that ran in the period [from, to]. The rate is a range,
// because the scan could have measured it over any part of that period.
func (s *series) during(from, to time.Time, life float64) leak {
	s.mu.Lock()
	defer s.mu.Unlock()
	between := func(times []time.Time, from, to time.Time) float64 {
		first, _ := slices.BinarySearchFunc(times, from, time.Time.Compare)
		end, _ := slices.BinarySearchFunc(times, to, time.Time.Compare)
		return float64(max(0, end-first))
	}
	expired := to.Add(-time.Duration(life) * time.Second)
	l := leak{Life: life, Count: span{between(s.sure, expired, from), between(s.possible, time.Time{}, to)}}
	if len(s.sure) > 0 {
		l.Began = s.sure[0]
		age := max(to.Sub(s.first), interval).Seconds()
		mean := func(times []time.Time) float64 { return (between(times, s.first, to) + float64(s.deleted)) / age }
		l.Mean = span{mean(s.sure), mean(s.possible)}
	}
	for start := from; !start.Add(interval).After(to); start = start.Add(time.Second / 4) {
		low := between(s.sure, start, start.Add(interval)) / interval.Seconds()
		if start.Equal(from) || low < l.Rate.Low {
			l.Rate.Low = low
		}
		l.Rate.High = max(l.Rate.High, between(s.possible, start, start.Add(interval))/interval.Seconds())
	}
	return l
}
