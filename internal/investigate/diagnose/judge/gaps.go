package judge

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// A Gap is something that was not seen. Findings.Gaps is the only record of whether the evidence is complete.
type Gap struct {
	Kind  GapKind
	Hides Hidden
	// Entries is the most producer entries that the gap can add to a broker in a few days. It is infinite if nothing
	// bounds them, and 0 for what the user has excluded, because the verdict then covers only the rest.
	Entries float64
	Topics  []string      // those that it concerns, if they are known
	State   evidence.Kind // for a gap in the transactional ids or groups
}

// Hidden is what a gap may hide. Each value also rules out what those before it do.
type Hidden int

// The values of Hidden.
const (
	Detail  Hidden = iota
	Start          // the heap that a start needs, so the brokers are not called safe
	Figures        // a part of the heap in use, so a full heap is not ruled out
	Growth         // a part of the forecast, so no output says that a heap never fills
	Leak           // a whole leak, so the cluster is not healthy
)

// GapKind is what was not seen.
type GapKind int

// The kinds of gaps, in the order in which a report lists them.
const (
	AssumedSettings GapKind = iota
	BrokersDown
	BrokersSilent
	Volumes // of an Ottla cluster
	CurrentRate
	SparseHistory
	MissingHistory
	HistoryOfLeak
	IDsNow // the producers of ids that the cluster hands out now
	IDsOfWeek
	UncheckedNames // transactional ids or groups
	ExcludedNames
	UncountedNames
	RateOfNames // too slow to show within one scan
	UncountedEntries
	ExtrapolatedEntries // see past.Input.Extrapolated
	UnknownPast         // the scan had no means to see it
	HeapSize
	UnreadTopics
	ExcludedTopics
	Producers // nothing shows whether they are recreated
	PartialFiles
	Segments   // or the version that loads them
	OldRecords // which only a copy of partitions loads
)

// Gaps is a list of gaps.
type Gaps []Gap

// Hide reports whether a gap may hide at least so much.
func (gaps Gaps) Hide(what Hidden) bool {
	return slices.ContainsFunc(gaps, func(g Gap) bool { return g.Hides >= what })
}

// Has reports whether there is a gap of one of the kinds.
func (gaps Gaps) Has(kinds ...GapKind) bool {
	return slices.ContainsFunc(gaps, func(g Gap) bool { return slices.Contains(kinds, g.Kind) })
}

func (gaps *Gaps) addIf(exists bool, g Gap) {
	if exists {
		*gaps = append(*gaps, g)
	}
}

var unbounded = math.Inf(1)

func (f *Findings) gaps() (gaps Gaps) {
	blind := StatusOf(f.Horsemen, "H1") == NotChecked
	if f.Scan.Remains {
		blind = blind && f.Life.Bounded == "" // Ottla's directory has no producers to find.
		partial := f.Remembered.Basis() != evidence.Counted && f.Life.Bounded == ""
		gaps.addIf(partial, Gap{Kind: PartialFiles, Hides: Growth, Entries: unbounded})
	} else {
		gaps = slices.Concat(f.gapsInCluster(), f.gapsInTopics())
	}
	gaps.addIf(blind, Gap{Kind: Producers, Hides: Leak})
	gaps.addIf(len(f.Assumed) > 0 || f.Life.Assumed, Gap{Kind: AssumedSettings, Hides: Figures, Entries: unbounded})
	gaps.addIf(f.Worst != nil && f.Worst.HeapMax == 0, Gap{Kind: HeapSize, Hides: Figures})
	gaps.addIf(f.LoadsProducers() && (f.MayReplayUnread() || !f.Version.Known()), Gap{Kind: Segments, Hides: Start})
	mayNotCopy := func(h forecast.Heap) bool {
		return h.Start != nil && h.Start.CopyMost > max(h.JudgedMax, h.Start.CopyBytes)
	}
	gaps.addIf(slices.ContainsFunc(f.Heaps, mayNotCopy), Gap{Kind: OldRecords})
	slices.SortStableFunc(gaps, func(a, b Gap) int { return cmp.Compare(a.Kind, b.Kind) })
	return gaps
}

// gapsInCluster returns the gaps in the brokers and their coordinators.
func (f *Findings) gapsInCluster() (gaps Gaps) {
	hides := Leak
	if f.Scan.Cluster.Vendor == evidence.VendorOttla { // Its state is in the volumes, whichever broker serves them.
		hides = Figures
		s := f.Scan.Source(evidence.SourceRegistry)
		unlisted := s != nil && (s.State == evidence.Partly || s.State == evidence.Failed)
		unserved := slices.ContainsFunc(f.Scan.Partitions, func(p evidence.Partition) bool { return f.Leaderless(&p) })
		gaps.addIf(unlisted || unserved, Gap{Kind: Volumes, Hides: Leak, Topics: f.topicsWith(f.Leaderless)})
	}
	gaps.addIf(f.MissingIDs(true) != nil, Gap{Kind: BrokersDown, Hides: Figures, Entries: unbounded})
	gaps.addIf(f.MissingIDs(false) != nil, Gap{Kind: BrokersSilent, Hides: hides, Entries: unbounded})

	// Sweeps, older scans and clusters without the coordinators' logs are judged by their producers alone.
	s := f.Scan.Source(evidence.SourceCoordinators)
	wanted := s != nil && s.State != evidence.Unsupported && s.Why != evidence.NotInSweep
	for _, l := range f.Leftovers {
		few := past.Conclusive(l.Basis) && l.Count < past.YoungBirths
		byCounter := l.Kind == evidence.TransactionalIDs && f.Counter.Known // Each new one takes a producer id.
		mayLeak := wanted && !past.Conclusive(l.RateBasis) && !few && !byCounter
		switch {
		case mayLeak && f.switchedOff(l.Kind):
			gaps = append(gaps, Gap{Kind: ExcludedNames, Hides: Growth, State: l.Kind})
		case mayLeak:
			gaps = append(gaps, Gap{Kind: UncheckedNames, Hides: hides, Entries: unbounded, State: l.Kind})
		case !past.Conclusive(l.Basis) || !past.Conclusive(l.RateBasis):
			gaps = append(gaps, Gap{Kind: UncountedNames, Hides: Figures, State: l.Kind})
		}
	}
	return gaps
}

// gapsInTopics returns the gaps in the topics' records and entries.
func (f *Findings) gapsInTopics() (gaps Gaps) {
	for _, t := range f.Ranked {
		unmeasured := t.Trend.State() == past.Runs && t.Pace.Activity == past.Unmeasured
		g := Gap{Kind: CurrentRate, Topics: []string{t.Name}}
		if !t.Pace.Mean { // The forecast of a leak in bursts does not depend on its current rate.
			g.Hides = Figures
			g.Entries = unbounded
		}
		gaps.addIf(unmeasured, g)
		gaps.addIf(f.KeepsOnHeap() && f.Extrapolated(t), Gap{Kind: ExtrapolatedEntries, Topics: g.Topics})
	}
	if entries, tried := f.EntriesOfUnseenPast(); tried && f.Undecided != nil {
		gaps = append(gaps, Gap{Kind: SparseHistory, Hides: Leak, Entries: f.Unexplained.Spare, Topics: f.Undecided})
	} else if f.CouldMatter(entries) {
		gaps = append(gaps, Gap{Kind: MissingHistory, Hides: Leak, Entries: entries, Topics: f.topicsWith(f.LacksPast)})
	}
	unread := f.UnreadLeaks()
	gaps.addIf(unread != nil, Gap{Kind: HistoryOfLeak, Hides: Growth, Entries: unbounded, Topics: unread})
	gaps.addIf(f.Unexplained.Now, Gap{Kind: IDsNow, Hides: Growth, Entries: unbounded})
	gaps.addIf(f.Unexplained.IDs > 0, Gap{Kind: IDsOfWeek, Hides: Growth, Entries: f.Unexplained.IDs})

	// Each uncounted entry needs an id that no curve explains.
	uncounted := Gap{Kind: UncountedEntries, Hides: Figures, Entries: min(f.Omitted, f.Unexplained.Spare)}
	uncounted.Topics = f.topicsWith(f.Uncounted)
	gaps.addIf(f.MayHideEntries(), uncounted)
	_, counted := f.Counter.Ever()
	deleted, _ := f.UnseenRecords()
	noPast := (len(f.Histories) == 0 && f.MayHideEntries()) || (!counted && f.CouldMatter(deleted))
	gaps.addIf(noPast, Gap{Kind: UnknownPast, Hides: Figures})

	// The counter can rule out a leak in other topics, except for the producers of leaked transactional ids.
	others := Gap{Kind: UnreadTopics}
	if ids := f.Leftover(evidence.TransactionalIDs); !f.CounterClears() || (ids.Unattributed && ids.Growing) {
		others.Hides = Growth
		others.Entries = unbounded
	}
	gaps.addIf(f.Covered < 1, others)
	gaps.addIf(f.Scan.Given.SomeTopics, Gap{Kind: ExcludedTopics, Hides: others.Hides})
	return gaps
}

// topicsWith returns the topics with a partition that meets a condition, those with the most records first.
func (f *Findings) topicsWith(condition func(*evidence.Partition) bool) []string {
	records := map[string]int64{}
	for _, p := range f.PartitionsWhere(condition) {
		records[p.Topic] += max(p.End, 0)
	}
	return slices.SortedFunc(maps.Keys(records), func(a, b string) int {
		return cmp.Or(cmp.Compare(records[b], records[a]), cmp.Compare(a, b))
	})
}

// GapsCanFill reports whether the entries that the gaps may hide could fill a heap within a time.
func (f *Findings) GapsCanFill(within time.Duration) bool {
	entries := 0.0
	for _, g := range f.Gaps {
		entries += g.Entries
	}
	return entries > 0 && slices.ContainsFunc(f.Heaps, func(h forecast.Heap) bool {
		return h.Load.At(within)+entries*f.EntryBytes(1)+h.RestMost > forecast.Fillable*h.JudgedMax
	})
}

// Partial reports whether the forecast may omit a leak. Only a heap that can fill has a forecast of growth.
func (f *Findings) Partial() bool {
	return f.Level == Inconclusive || (f.Life.Bounded == "" && f.Gaps.Hide(Growth))
}

// SourceOfKind names the source whose --skip also excludes a kind from the count.
var SourceOfKind = map[evidence.Kind]string{
	evidence.TransactionalIDs: evidence.SourceTransactions, evidence.ConsumerGroups: evidence.SourceGroups,
}

// switchedOff reports whether the user has excluded a kind from the scan. The verdict then covers the rest.
func (f *Findings) switchedOff(kind evidence.Kind) bool {
	return slices.ContainsFunc(f.Scan.Sources, func(s evidence.Source) bool {
		return (s.Name == evidence.SourceCoordinators || s.Name == SourceOfKind[kind]) &&
			strings.HasPrefix(s.Why, evidence.SwitchedOff)
	})
}
