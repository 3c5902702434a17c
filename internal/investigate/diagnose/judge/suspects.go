package judge

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

const (
	// coveredAll is the share of the records from which on all topics count as read.
	coveredAll = 0.95
	// OttlaEntryBytes is what an entry takes in Ottla's producer store on disk, as docs/operate/size.md has it.
	OttlaEntryBytes = 25
)

// SuspectsMax is the longest list of suspect topics in a verdict.
const SuspectsMax = 20

// Topic is one leak, or what may become one: a topic that gets new producers, and the applications that may make them.
type Topic struct {
	Name            string  `json:"name"`
	Partitions      int     `json:"partitions"`
	Replicas        int     `json:"replicas"`
	Sampled         int     `json:"partitions_sampled"`
	Batches         int64   `json:"batches"`
	Producers       int64   `json:"producers"` // distinct ids in the sample
	Newborn         int64   `json:"newborn"`   // of them
	NewbornShare    float64 `json:"newborn_share"`
	IdempotentShare float64 `json:"idempotent_share"` // of data batches
	BatchesMedian   float64 `json:"batches_per_producer_median"`
	LifeMedian      float64 `json:"life_median_seconds"` // at least: a tail cuts lives short
	BirthsPerSecond float64 `json:"births_per_second"`   // of ids first seen in this topic
	// EntriesPerSecond counts a producer once for each partition it writes to; a broker pays by entry.
	EntriesPerSecond float64           `json:"entries_per_second"`
	Explains         float64           `json:"explains_share"` // of the cluster's births, with intermittent leaks at their mean rates
	Live             int64             `json:"live_entries"`   // now, all partitions, one replica; -1 if not known
	LiveBound        int64             `json:"live_entries_bound"`
	LiveSource       string            `json:"live_source,omitempty"`
	HeapShare        float64           `json:"heap_share"` // of all leaked entries' bytes
	PIDLeast         int64             `json:"pid_least"`
	PIDMost          int64             `json:"pid_most"`
	Lives            [9]int64          `json:"lives"` // producers by length of life, classes as evidence.AgeLimits
	Who              []suspect.Suspect `json:"who,omitempty"`
	// Onset is when this topic's leak began, by its own records; missing where nothing tells.
	Onset *past.Onset `json:"onset,omitempty"`
	// Frees is what is free on the fullest broker when the application that writes here is repaired; missing where nothing tells how much.
	Frees *Relief `json:"frees,omitempty"`

	// Maybe: it may as well be healthy, after a restart of many producers. Beside a leak for sure nothing is done about it.
	Maybe bool `json:"maybe,omitempty"`
	// Minor is set, along with Maybe, if the topic's producers are too few to matter to the heap, as those of short jobs are. Such a topic
	// is not called a leak.
	Minor bool `json:"minor,omitempty"`
	// Transactional is set if each of its producers has a new transactional id. Blocking or deleting the topic neither
	// stops nor frees those ids.
	Transactional bool `json:"transactional,omitempty"`
	// Confidence is CONFIRMED only if two readings saw this leak run and a second source agrees, or if a broker counted
	// so many of its entries that they take a quarter of the heap.
	Confidence evidence.Confidence `json:"confidence,omitempty"`
	// Pace describes BirthsPerSecond and EntriesPerSecond, which are 0 for a leak that has stopped.
	Pace past.Pace `json:"pace"`
	// Parts is this leak's part of the fullest broker's heap.
	Parts []forecast.HeapPart `json:"parts,omitempty"`
	// Application is a short name for the application, or empty if no evidence ties one to this topic.
	Application string `json:"application,omitempty"`
	// Creators is missing unless clients were seen to create this topic's producers.
	Creators *suspect.Creators `json:"creators,omitempty"`
	// DiskBytesPerDay is the growth of the producer store that this leak causes on Ottla.
	DiskBytesPerDay float64 `json:"disk_bytes_per_day,omitempty"`
	// Curve is missing if the scan has no history of the topic.
	Curve *past.Curve `json:"curve,omitempty"`

	Harmless bool           `json:"-"` // see past.Class
	Recorded bool           `json:"-"` // a history shows the leak
	Leaked   past.LeakedIDs `json:"-"`
}

// Relief is the leaked heap that a remedy frees on the fullest broker.
type Relief struct {
	Broker  int32   `json:"broker"`
	Bytes   float64 `json:"bytes"`
	Share   float64 `json:"heap_share"` // fraction of the broker's heap; 0 if the heap size is unknown
	Seconds float64 `json:"seconds"`    // maximum time from the command until the memory is free
}

func (r *Relief) Within() time.Duration { return evidence.Duration(r.Seconds) }

// Words describes r in a sentence. It returns "" if r is nil.
func (r *Relief) Words() string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("This frees %s on %s within %s.",
		phrase.Bytes(r.Bytes), phrase.Broker(r.Broker), phrase.Duration(r.Within()))
}

// explain sets the suspects of a verdict, and their shares of the cluster's new producers.
func (f *Findings) explain() {
	all, known := f.Births.PerSecond, f.Births.Known && f.Births.Source != evidence.SourceTails // Topics always explain their own sum.
	// If all topics were read and have about the cluster's rate, the difference is only the error of two measurements.
	if seen := f.BirthsSeen(); f.Covered >= coveredAll && seen >= past.ExplainedEnough*all {
		all = seen
	}
	listed := f.Listed()
	listed = listed[:min(len(listed), SuspectsMax)]
	var current, mean, others float64
	intermittent := false
	for _, t := range listed {
		current, mean, intermittent = current+t.LocalBirths(), mean+t.Births, intermittent || !t.Minor && t.Pace.Intermittent()
	}
	if known {
		others = max(all-current, 0)
	}
	if l := f.Leftover(evidence.TransactionalIDs); l.Unattributed && l.Pace.Intermittent() {
		others, intermittent = l.PerSecond, true // Each new transactional id takes a producer id.
	}
	rate := (*past.Topic).LocalBirths
	if intermittent {
		all, rate = mean+others, func(t *past.Topic) float64 { return t.Births }
		f.MeanBirths = past.WithRate(f.Births, all, 0, evidence.SourceHistory, "mean rate of the leaks, including their pauses")
		f.MeanBirths.AtLeast = f.Births.AtLeast || !f.Births.Known
	}
	for _, t := range listed {
		topic := f.topicOf(t)
		if known {
			topic.Explains = calc.Share{Part: rate(t), Whole: all}.Of()
		}
		f.Suspects, f.Explained = append(f.Suspects, topic), min(f.Explained+topic.Explains, 1)
	}
	if !known {
		f.Explained = -1
	}
}

func (f *Findings) topicOf(t *past.Topic) Topic {
	live := f.Live(t)
	out := Topic{
		Name: t.Name, Partitions: t.Partitions, Replicas: t.Replicas, Sampled: t.Sample.Sampled, Batches: t.Sample.Batches, Producers: t.Total, Newborn: t.Newborn,
		NewbornShare: t.Share, BatchesMedian: calc.Finite(t.BatchesMedian), LifeMedian: t.LifeMedian.Seconds(), BirthsPerSecond: t.Births, EntriesPerSecond: t.Entries,
		Live: int64(min(live.Count, 1e18)), LiveBound: -1, LiveSource: live.Source, PIDLeast: t.Least, PIDMost: t.Most, Lives: t.Lives,
	}
	if records, known := f.RecentRecords(t); known {
		out.LiveBound = int64(min(records, 1e18))
	} else if len(f.Partitions[t.Name]) == 0 {
		out.Live = -1
	}
	out.Maybe, out.Minor, out.Transactional, out.Pace, out.HeapShare = t.Leak != past.RealLeak, t.Minor, t.Transactional, t.Pace, f.Weights[t.Name]
	out.Confidence, out.Harmless, out.Recorded, out.Leaked = f.confidenceOf(t, &live), t.Harmless, t.Trend.Recorded(), past.LeakedIDsOf(t)
	if f.Worst != nil && len(f.Worst.Parts) > 0 && t.Loads[f.Worst.Broker] != nil {
		out.Parts = f.Parts(t.Loads[f.Worst.Broker], f.Worst.Parts[0].Basis)
	}
	if f.Scan.Cluster.Vendor == evidence.VendorOttla {
		out.DiskBytesPerDay = calc.Finite(t.Entries * calc.Day.Seconds() * OttlaEntryBytes)
	}
	out.IdempotentShare = calc.Share{Part: float64(t.Sample.Idempotent), Whole: float64(t.Sample.Batches)}.Of()
	out.Who, out.Onset, out.Frees = f.demoteAmbiguous(t.Name, f.who(t)), f.OnsetOf(t), f.freedBy(t)
	c := suspect.CulpritsOf(out.Who)
	out.Application = suspect.ApplicationName(f.Scan.Attributions, out.Who)
	out.Creators = c.Published()
	out.Curve = t.Trend.Published()
	return out
}

// confidenceOf rates the evidence for one leak. A remedy that loses records needs Confirmed.
func (f *Findings) confidenceOf(t *past.Topic, live *past.LiveEntries) evidence.Confidence {
	if t.Leak != past.RealLeak || f.Worst == nil {
		return evidence.Possible
	}
	counted := live.Source == evidence.SourceSets && live.Count > 0
	agrees := f.Counter.Known && f.Counter.PerSecond-f.Counter.Error >= past.ExplainedEnough*t.Births
	return confidence(f.FillsHeap(t, live) || t.Pace.Activity == past.Running && t.Watched.Seen >= past.BirthsConfirm && (counted || agrees) && !t.Harmless)
}

// who gathers what points to the application: headers that name it, logs, access rules, transactional ids, what its records look like. The
// surest first.
func (f *Findings) who(t *past.Topic) []suspect.Suspect {
	r := f.readers
	rules, applications := f.byACL(t), suspect.Applications(f.Scan.Attributions, t.Name)
	out := slices.Concat(suspect.BySender(f.Scan, t.Name, r, rules), applications, r.OfStreams(t.Name), rules, f.byTransaction(t, r), f.byFingerprint(t))
	for i := range out {
		if out[i].What == "address" {
			out[i].Why += r.At(out[i].Name)
		}
	}
	surest := []evidence.Confidence{evidence.Confirmed, evidence.Likely, evidence.Possible}
	slices.SortStableFunc(out, func(a, b suspect.Suspect) int {
		return cmp.Or(slices.Index(surest, a.Confidence)-slices.Index(surest, b.Confidence), calc.OneIf(b.Identifies())-calc.OneIf(a.Identifies()))
	})
	return out[:min(len(out), suspect.SuspectsOfTopicMax)]
}

// byACL: who may write. One principal alone is near certainty.
func (f *Findings) byACL(t *past.Topic) []suspect.Suspect {
	if f.Scan.ACLs == nil || f.Scan.ACLs.NoAuthorizer {
		return nil
	}
	writers := func(permission string) (names []string) {
		for i := range f.Scan.ACLs.ACLs {
			a := &f.Scan.ACLs.ACLs[i]
			if !strings.EqualFold(a.Permission, permission) || !Covers(a, t.Name) || slices.Contains(names, a.Principal) {
				continue
			}
			everywhere := a.Host == "" || a.Host == "*"
			switch strings.ToLower(a.Operation) {
			case "write", "all", "any":
				if everywhere || permission == "allow" {
					names = append(names, a.Principal)
				}
			}
		}
		return names
	}
	denied := writers("deny") // which outweighs what is allowed
	names := slices.DeleteFunc(writers("allow"), func(name string) bool { return slices.Contains(denied, name) || slices.Contains(denied, "User:*") })
	sort.Strings(names)
	var out []suspect.Suspect
	for _, name := range names {
		s := suspect.Suspect{What: "principal", Name: name, Confidence: evidence.Possible, Source: evidence.SourceACLs, Why: fmt.Sprintf("one of %d principals that may write to %s", len(names), t.Name)}
		if len(names) == 1 && !slices.Contains(suspect.SharedPrincipals, name) {
			s.Confidence, s.Why = evidence.Likely, "the only principal that may write to "+t.Name+", apart from superusers"
		}
		out = append(out, s)
	}
	return out
}

func Covers(a *evidence.ACL, topic string) bool {
	kind, name, found := strings.Cut(a.Resource, ":")
	if found && !strings.EqualFold(kind, "topic") {
		return false
	}
	if !found {
		name = a.Resource
	}
	if strings.EqualFold(a.Pattern, "prefixed") {
		return strings.HasPrefix(topic, name)
	}
	return name == topic || name == "*"
}

func (f *Findings) byTransaction(t *past.Topic, r *suspect.ConsumerIndex) []suspect.Suspect {
	if f.Scan.Transactions == nil {
		return nil
	}
	var out []suspect.Suspect
	for _, known := range f.Scan.Transactions.Known {
		i, found := slices.BinarySearchFunc(t.Sample.Producers, known.PID, func(p past.Producer, pid int64) int { return cmp.Compare(p.PID, pid) })
		if !found || !t.Sample.Producers[i].Txn || !t.Sample.Producers[i].Born || !t.Transactional {
			continue
		}
		id, _, _ := strings.Cut(known.ID, "#") // the rest is masked
		out = append(out, suspect.Suspect{
			What:       "transactional id",
			Name:       known.ID,
			Confidence: evidence.Likely,
			Source:     evidence.SourceTransactions,
			Why:        fmt.Sprintf("holds producer id %d, which wrote to this topic", known.PID) + r.Locate(id),
		})
		if len(out) == 3 {
			break
		}
	}
	return out
}

// byFingerprint: what the application writes names it, if not its owner.
func (f *Findings) byFingerprint(t *past.Topic) []suspect.Suspect {
	var out []suspect.Suspect
	for i := range f.Scan.Fingerprints {
		p := &f.Scan.Fingerprints[i]
		if p.Topic != t.Name {
			continue
		}
		if len(p.HeaderKeys) > 0 {
			keys, why := slices.Sorted(maps.Keys(p.HeaderKeys)), "headers of the records that new producers write"
			if j := slices.IndexFunc(keys, func(key string) bool { return slices.Contains(suspect.TraceHeaders, strings.ToLower(key)) }); j >= 0 {
				why += "; to find the service, search your tracing system for the trace id in " + keys[j] + " (--show-ids prints one)"
			}
			for j, key := range keys {
				if value := p.Samples[key]; value != "" {
					keys[j] += "=" + value
				}
			}
			out = append(out, suspect.Suspect{
				What:       "header keys",
				Name:       strings.Join(keys[:min(len(keys), 8)], ", "),
				Confidence: evidence.Possible,
				Source:     evidence.SourceFingerprint,
				Why:        why,
			})
		}
		if p.SchemaID > 0 {
			out = append(out, suspect.Suspect{
				What:       "schema",
				Name:       fmt.Sprint(p.SchemaID),
				Confidence: evidence.Possible,
				Source:     evidence.SourceFingerprint,
				Why:        "schema id of the records; look up its subject and owner in the schema registry",
			})
		}
		if len(out) >= 4 {
			break
		}
	}
	return out
}

// freedBy returns how much heap the fullest broker regains once the topic's leak has stopped and its producer entries
// have expired. It returns nil if the amount is unknown.
func (f *Findings) freedBy(t *past.Topic) *Relief {
	if f.Worst == nil || f.Worst.Bytes <= 0 {
		return nil
	}
	h := f.Worst
	l := t.Loads[h.Broker]
	if l == nil || l.Entries.Bytes <= 0 {
		return nil
	}
	bytes := calc.Finite(math.Min(l.Entries.Bytes, h.Bytes))
	return &Relief{Broker: h.Broker, Bytes: bytes, Share: calc.ShareOf(bytes, h.HeapMax), Seconds: t.Stay.Seconds()}
}

// demoteAmbiguous keeps the busiest application from being blamed for every leak when several topics leak. In that
// case, it lowers the confidence to Possible for each suspect that was found in logs, a heap dump or metrics, but was
// not seen writing to the given topic.
func (f *Findings) demoteAmbiguous(topic string, who []suspect.Suspect) []suspect.Suspect {
	if !slices.ContainsFunc(f.Ranked, func(t *past.Topic) bool { return t.Name != topic }) {
		return who
	}
	for i := range who {
		w := &who[i]
		seen := w.Source == evidence.SourceLogs || w.Source == evidence.SourceHeapDump ||
			w.Source == evidence.SourceMetrics
		if !seen || w.App.Direct {
			continue
		}
		w.Confidence = evidence.Possible
		w.Why += "; the topic that it writes to was not seen"
	}
	slices.SortStableFunc(who, func(a, b suspect.Suspect) int {
		return calc.OneIf(b.Confidence != evidence.Possible) - calc.OneIf(a.Confidence != evidence.Possible)
	})
	return who
}

// rankByStart puts the topics first of which a start loads the most entries. Minor topics remain last.
func (f *Findings) rankByStart() {
	loaded := map[string]float64{}
	for _, r := range f.Replayed {
		loaded[r.Topic] += float64(r.Producers)
	}
	slices.SortStableFunc(f.Suspects, func(a, b Topic) int {
		return cmp.Or(calc.OneIf(a.Minor)-calc.OneIf(b.Minor), cmp.Compare(loaded[b.Name], loaded[a.Name]))
	})
}
