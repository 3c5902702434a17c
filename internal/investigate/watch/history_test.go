package watch

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/evidence"
)

const (
	hour = 3600
	day  = 24 * hour
)

// scheduled is a Kafka 2.8 with one partition. A healthy producer writes one record a second, except in the first part
// of each period, in which each record comes from a new producer. Offsets are therefore seconds since the start.
type scheduled struct {
	start                time.Time
	period, active, tail int64 // in seconds; tail is the length of the newest records that a scan reads
	failing, hidden      bool  // old records cannot be read; the topic cannot be seen
	lists                bool  // the broker lists its producers, as later versions do
	reads, probes        int64
}

func (c *scheduled) now() int64            { return int64(time.Since(c.start).Seconds()) }
func (c *scheduled) ms(second int64) int64 { return c.start.UnixMilli() + 1000*second }
func (c *scheduled) born(until int64) int64 {
	return until/c.period*c.active + min(until%c.period, c.active)
}

func (c *scheduled) read(round int, from, to int64) evidence.Tail {
	t := evidence.Tail{
		Topic: "t", Round: round, At: time.UnixMilli(c.ms(to)), From: from, To: to, End: to,
		FirstTime: c.ms(from + 1), LastTime: c.ms(to), Batches: to - from, Idempotent: to - from, Records: to - from,
	}
	for o := from; o < to; o++ {
		if at := c.ms(o + 1); o%c.period < c.active {
			t.Producers = append(t.Producers, evidence.Producer{PID: c.born(o), Born: true, Batches: 1, Records: 1, FirstTime: at, LastTime: at})
		}
	}
	if n := int32(to-from) - int32(len(t.Producers)); n > 0 {
		t.Producers = append(t.Producers, evidence.Producer{PID: 1, FirstSequence: 9, Batches: n, Records: n, FirstTime: t.FirstTime, LastTime: t.LastTime})
	}
	return t
}

// listed returns the history of the entries that the broker lists, which are those of the last day.
func (c *scheduled) listed(now int64) evidence.History {
	var slots evidence.Slots
	for at := max(now-day, 0); at < now; at++ {
		if at%c.period < c.active {
			slots.Add(c.ms(at + 1))
		}
	}
	return evidence.History{
		Kind: evidence.ProducerEntries, Topic: "t", Source: evidence.SourceSets,
		From: c.ms(now - day), To: c.ms(now), Samples: slots.Samples(1),
	}
}

func (c *scheduled) ask(ctx context.Context, o collect.Options) (*evidence.Scan, error) {
	s := c.scan(o)
	if c.lists {
		s.Histories = append(s.Histories, c.listed(c.now()))
	}
	return s, ctx.Err()
}

func (c *scheduled) scan(o collect.Options) *evidence.Scan {
	now := c.now()
	s := &evidence.Scan{
		Started: time.Now().Add(-20 * time.Second), Ended: time.Now(), Given: evidence.Given{HeapBytes: 192 << 20, Version: "2.8"},
		Cluster: evidence.Cluster{Vendor: evidence.VendorKafka, IDs: evidence.IDsGlobal}, Brokers: []evidence.Broker{{ID: 1, Answered: true}},
	}
	for _, name := range []string{evidence.SourceHistory, evidence.SourceMetadata, evidence.SourceOffsets, evidence.SourceCounter, evidence.SourceTails} {
		s.Sources = append(s.Sources, evidence.Source{Name: name, State: evidence.Seen})
	}
	for _, at := range []int64{now - 20, now} {
		c.probes++
		s.Counter = append(s.Counter, evidence.CounterProbe{At: time.UnixMilli(c.ms(at)), Broker: 1, PID: c.born(at) + c.probes})
	}
	if c.hidden {
		return s
	}
	s.Topics = []evidence.Topic{{Name: "t"}}
	s.Partitions = []evidence.Partition{{Topic: "t", Leader: 1, Replicas: []int32{1}, End: now, Since: max(now-7*day, 0)}}
	s.Tails = []evidence.Tail{c.read(0, now-c.tail, now-20), c.read(1, now-20, now)}
	if slices.Contains(o.Skip, evidence.SourceHistory) {
		s.Sources[0].State = evidence.Skipped
		return s
	}
	if c.reads++; c.failing {
		s.Sources[0].State = evidence.Failed
		return s
	}
	h := evidence.History{
		Kind: evidence.ProducerEntries, Topic: "t", Source: evidence.SourceHistory,
		From: c.ms(0), To: c.ms(now), Complete: true,
	}
	for at, slot := int64(0), min(c.period, hour); at < now; at += slot {
		if n := c.born(min(at+slot, now)) - c.born(at); n > 0 {
			h.Samples = append(h.Samples, evidence.Sample{From: c.ms(at + 1), To: c.ms(at + n), New: n, Weight: 1, Span: 1000 * n})
		}
	}
	if s.Histories = append(s.Histories, h); (now-1)%c.period >= c.active {
		end := (now-1)/c.period*c.period + c.active
		s.Bursts = append(s.Bursts, c.read(0, end-c.tail, end))
	}
	return s
}

// watched returns a watch of c, whose leak is three days old, and a function that waits and then makes a full scan.
func watched(t *testing.T, c *scheduled) (*Watch, func(wait time.Duration)) {
	c.start = time.Now().Add(-3 * day * time.Second)
	w, err := New(Options{Cluster: "c", Ask: c.ask})
	if err != nil {
		t.Fatal(err)
	}
	return w, func(wait time.Duration) {
		<-time.After(wait)
		if err := w.full(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLeakOutlastsItsPauses(t *testing.T) {
	longtest.Slow(t)
	for name, test := range map[string]struct {
		scheduled
		failFrom, scans int
		reads           int64
	}{
		"evening":                     {scheduled{period: day, active: 10 * hour, tail: 100}, 1000, 24, 4},
		"failed reads":                {scheduled{period: day, active: 10 * hour, tail: 100}, 1, 108, 52},
		"failed reads, quiet topic":   {scheduled{period: day, active: 10 * hour, tail: 700}, 1, 24, 10},
		"evening, with lists":         {scheduled{period: day, active: 10 * hour, tail: 100, lists: true}, 1000, 24, 4},
		"failed reads, with lists":    {scheduled{period: day, active: 10 * hour, tail: 100, lists: true}, 1, 24, 10},
		"bursts between the readings": {scheduled{period: 600, active: 250, tail: 100}, 1000, 12, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &test.scheduled
			w, scan := watched(t, c)
			<-time.After(8 * time.Hour)
			for i := range test.scans {
				c.failing = i >= test.failFrom
				scan(DefaultEvery)
				entries := float64(c.born(c.now()))
				for series, limits := range map[string][2]float64{
					`level{cluster="c"}`:                          {2, 2},
					`births_per_second{cluster="c"}`:              {0.4, 1.5},
					`newborn_ratio{cluster="c",topic="t"}`:        {0.9, 1},
					`explained_ratio{cluster="c",topic="t"}`:      {0.4, 1},
					`live_entries{broker="1",cluster="c"}`:        {0.98 * entries, 1.02 * entries},
					`time_to_oom_seconds{broker="1",cluster="c"}`: {0, 7 * day},
				} {
					text, _ := value(t, w, "ottla_investigate_"+series)
					if got, err := strconv.ParseFloat(text, 64); err != nil || got < limits[0] || got > limits[1] {
						t.Fatalf("%s, scan %d: %s is %q, want %v", name, i, series, text, limits)
					}
				}
				want(t, w, `ottla_investigate_source_state{cluster="c",source="history",state="skipped"}`, "0")
			}
			if c.reads != test.reads {
				t.Errorf("%s: old records were read %d times, want %d", name, c.reads, test.reads)
			}
		})
	}
}

func TestSteadyLeakEndsWithoutNewHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &scheduled{period: 30 * day, active: 3*day + hour/4, tail: 100}
		w, scan := watched(t, c)
		scan(DefaultEvery)
		c.failing = true
		for range 3 {
			scan(4 * time.Hour)
		}
		want(t, w, `ottla_investigate_births_per_second{cluster="c"}`, "0")
		text, _ := value(t, w, `ottla_investigate_live_entries{broker="1",cluster="c"}`)
		if got, err := strconv.ParseFloat(text, 64); err != nil || math.Abs(got/float64(c.active)-1) > 0.01 {
			t.Errorf("the broker holds %s entries, want %d", text, c.active)
		}
	})
}

func TestListedProducersDoNotHideTheEndOfALeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &scheduled{period: 30 * day, active: 2 * hour, tail: 100, lists: true}
		w, scan := watched(t, c)
		c.start = time.Now().Add(-time.Hour)
		for range 4 {
			scan(10 * time.Minute)
			text, _ := value(t, w, `ottla_investigate_births_per_second{cluster="c"}`)
			if got, err := strconv.ParseFloat(text, 64); err != nil || math.Abs(got-1) > 0.1 {
				t.Fatalf("the running leak has %q new producers a second, want 1", text)
			}
		}
		scan(30 * time.Minute) // The leak ends meanwhile, but the id counter has still risen since the last scan.
		for range 4 {
			scan(10 * time.Minute)
			want(t, w, `ottla_investigate_births_per_second{cluster="c"}`, "0")
		}
	})
}

func TestBothHistoriesOfATopicAreKept(t *testing.T) {
	const records, list = evidence.SourceHistory, evidence.SourceSets
	var h histories
	for _, step := range []struct {
		name   string
		minute int64
		state  evidence.State // of the source of old records
		fresh  []string       // the sources of the scan's histories
		want   []string       // the source of each history, and the minute in which it was read
	}{
		{"only a list", 0, evidence.Failed, []string{list}, []string{list + " 0"}},
		{"the next list", 10, evidence.Skipped, []string{list}, []string{list + " 10"}},
		{"a read", 20, evidence.Seen, []string{records, list}, []string{records + " 20", list + " 20"}},
		{"between reads", 30, evidence.Skipped, []string{list}, []string{records + " 20", list + " 20"}},
		{"a failed read", 80, evidence.Failed, []string{list}, []string{records + " 20", list + " 80"}},
	} {
		scan := &evidence.Scan{
			Ended:   time.Unix(day+60*step.minute, 0),
			Sources: []evidence.Source{{Name: records, State: step.state}},
			Tails:   []evidence.Tail{(&scheduled{period: day, active: day}).read(0, 0, burstBirthsMin)},
		}
		for i, source := range step.fresh {
			scan.Histories = append(scan.Histories, evidence.History{
				Kind: evidence.ProducerEntries, Topic: "t", Source: source,
				From: 1, To: scan.Ended.UnixMilli(), Samples: make([]evidence.Sample, 1+i), // A list has more samples.
			})
		}
		h.complete(scan, scan.Ended)
		var got []string
		for _, kept := range scan.Histories {
			got = append(got, fmt.Sprint(kept.Source, " ", (kept.To/1000-day)/60))
		}
		if !slices.Equal(got, step.want) || len(scan.Bursts) != 1 {
			t.Errorf("%s: got %q and %d bursts, want %q and one", step.name, got, len(scan.Bursts), step.want)
		}
	}
}

func TestCounterRevealsAHiddenLeakAtNight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, scan := watched(t, &scheduled{period: day, active: 10 * hour, hidden: true})
		for range 15*24 - 4 {
			<-time.After(time.Hour)
			if err := w.counter(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		scan(DefaultEvery) // This scan still uses all readings of the counter, and the next only those of the night.
		scan(DefaultEvery)
		want(t, w, `ottla_investigate_level{cluster="c"}`, "1")
		want(t, w, `ottla_investigate_time_to_oom_seconds{broker="1",cluster="c"}`, "")
		if n := len(w.issued.samples); n != issuedSlotsMax {
			t.Errorf("%d counts are kept", n)
		}
	})
}

func TestDeletedTopicLosesItsHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &scheduled{period: day, active: 10 * hour, tail: 100}
		w, scan := watched(t, c)
		scan(12 * time.Hour)
		want(t, w, `ottla_investigate_level{cluster="c"}`, "2")
		c.hidden = true
		scan(DefaultEvery)
		want(t, w, `ottla_investigate_level{cluster="c"}`, "0")
	})
}

func TestPartialReadHidesNoLeak(t *testing.T) {
	history := func(days, births int64, unread float64) evidence.History {
		return evidence.History{
			Kind: evidence.ProducerEntries, Topic: "t", From: (40 - days) * day * 1000, To: 40 * day * 1000, Unread: unread,
			Samples: []evidence.Sample{{New: births, Weight: 1}},
		}
	}
	for name, reads := range map[string][2]evidence.History{
		"a new leak shows in a partial read":   {history(35, 2, 0), history(35, 500, 0.4)},
		"a partial read misses the leak":       {history(35, 500, 0), history(35, 2, 0.4)},
		"the last run of a job cannot be read": {history(35, 500, 0), history(8, 2, 0)},
	} {
		t.Run(name, func(t *testing.T) {
			var h histories
			var scan *evidence.Scan
			for i, read := range reads {
				scan = &evidence.Scan{
					Ended: time.Unix(40*day+int64(i)*hour, 0), Histories: []evidence.History{read},
					Sources: []evidence.Source{{Name: evidence.SourceHistory, State: evidence.Partly}},
				}
				h.complete(scan, scan.Ended)
			}
			if len(scan.Histories) != 1 || scan.Histories[0].Samples[0].New != 500 {
				t.Errorf("got %+v, want the history that shows the leak", scan.Histories)
			}
		})
	}
}

func TestPartialScanClearsNoTopic(t *testing.T) {
	got := nextTopics([]topicState{{name: "t", newborn: 0.9}}, &diagnose.Verdict{Level: diagnose.Armed, Partial: true}, 2)
	if len(got) != 1 || got[0].newborn != 0.9 {
		t.Errorf("got %+v, want the topic's last share of new producers, 0.9", got)
	}
}

func TestWorstCaseAndMeansAreExported(t *testing.T) {
	w, _ := watched(t, &scheduled{})
	w.show(&evidence.Scan{Tallies: []evidence.Tally{{Kind: evidence.ConsumerGroups, Seconds: 20}}}, &diagnose.Verdict{
		Heap:      []diagnose.Heap{{Broker: 1, HeapMax: math.MaxInt32, UntilFull: 60, UntilFullMost: day}},
		Leftovers: []diagnose.Leftover{{Kind: evidence.ConsumerGroups, PerSecond: 3, RateBasis: evidence.Estimated, Pace: &diagnose.Pace{Paused: true}}},
	}, gauge{}, 0)
	want(t, w, `ottla_investigate_time_to_oom_seconds{broker="1",cluster="c"}`, "60")
	want(t, w, `ottla_investigate_leftovers_per_second{basis="estimated",cluster="c",kind="consumer groups"}`, "3")
}

func TestStormThatBecomesUrgentIsLogged(t *testing.T) {
	var log strings.Builder
	w, _ := watched(t, &scheduled{})
	w.o.Log = &log
	for _, urgency := range []advice.Urgency{advice.Waits, advice.Waits, advice.ActNow} {
		v := &diagnose.Verdict{Level: diagnose.Storm, Exit: 2, CanWait: urgency}
		v.Suspects = []diagnose.Topic{{Name: "mails"}}
		v.Sentence = "STORM: " + v.Urgency()
		w.show(&evidence.Scan{Ended: time.Unix(1, 0)}, v, gauge{}, 0)
	}
	if got := log.String(); strings.Count(got, "\n") != 2 || !strings.HasSuffix(got, "c: storm: Act now.\n") {
		t.Errorf("want a line for the storm, and one when it cannot wait; got:\n%s", got)
	}
}

func TestStartAndEndOfAHarmlessLeakAreLogged(t *testing.T) {
	var log strings.Builder
	w, _ := watched(t, &scheduled{})
	w.o.Log = &log
	running := []diagnose.Topic{{Name: "mails", Pace: diagnose.Pace{Activity: diagnose.Running}}}
	stopped := []diagnose.Topic{{Name: "mails", Pace: diagnose.Pace{Activity: diagnose.Stopped}}}
	for i, suspects := range [][]diagnose.Topic{nil, nil, running, running, stopped, stopped, running} {
		before := log.Len()
		v := &diagnose.Verdict{Level: diagnose.Healthy, Suspects: suspects}
		w.show(&evidence.Scan{Ended: time.Unix(1, 0)}, v, gauge{}, 0)
		if logged := log.Len() > before; logged != (i%2 == 0) {
			t.Errorf("scan %d: logged is %t, want a line only after a change", i, logged)
		}
	}
}
