package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"ottla/internal/investigate/evidence"
)

// suspectsOfTopicMax is the longest list of applications named for one topic.
const suspectsOfTopicMax = 8

const (
	// explainedEnough is the share of the cluster's new producers from which on the sampled topics account for them.
	explainedEnough = 0.5
	// coveredAll is the share of the records from which on all topics count as read.
	coveredAll = 0.95
	// birthsConfirm is how many new producers the second reading must show to confirm a leak.
	birthsConfirm = 10
	// ottlaEntryBytes is what an entry takes in Ottla's producer store on disk, as docs/operate/size.md has it.
	ottlaEntryBytes = 25
)

// listed returns the topics that the verdict lists: the leaks, and after them the minor ones.
func (f *findings) listed() []*topicFacts {
	return append(slices.Clone(f.ranked), slices.DeleteFunc(slices.Clone(f.topics), func(t *topicFacts) bool { return !t.minor })...)
}

// explain sets the suspects of a verdict, and their shares of the cluster's new producers.
func (f *findings) explain(v *Verdict) {
	all, known := f.births.PerSecond, f.births.Known && !f.birthsOfTopics
	// If all topics were read and have about the cluster's rate, the difference is only the error of two measurements.
	if seen := f.birthsSeen(); f.covered >= coveredAll && seen >= explainedEnough*all {
		all = seen
	}
	listed := f.listed()
	listed = listed[:min(len(listed), SuspectsMax)]
	var current, mean, others float64
	intermittent := false
	for _, t := range listed {
		current, mean, intermittent = current+t.localBirths(), mean+t.births, intermittent || !t.minor && t.pace.Intermittent()
	}
	if known {
		others = max(all-current, 0)
	}
	if l := f.leftover(evidence.TransactionalIDs); l.Unattributed && l.Pace.Intermittent() {
		others, intermittent = l.PerSecond, true // Each new transactional id takes a producer id.
	}
	rate := (*topicFacts).localBirths
	if intermittent {
		all, rate = mean+others, func(t *topicFacts) float64 { return t.births }
		v.mean = withRate(f.births, all, 0, evidence.SourceHistory, "mean rate of the leaks, including their pauses")
		v.mean.AtLeast = f.births.AtLeast || !f.births.Known
	}
	for _, t := range listed {
		topic := f.topicOf(t)
		if known {
			topic.Explains = share{rate(t), all}.of()
		}
		v.Suspects, v.Explained = append(v.Suspects, topic), min(v.Explained+topic.Explains, 1)
	}
	if !known {
		v.Explained = -1
	}
}

// birthsSeen returns the new producers a second of all sampled topics.
func (f *findings) birthsSeen() (perSecond float64) {
	for _, t := range f.topics {
		perSecond += t.localBirths()
	}
	return perSecond
}

// localBirths leaves out the ids of other clusters.
func (f *topicFacts) localBirths() float64 {
	return f.current * (1 - share{float64(f.foreign), float64(f.newborn)}.of())
}

func (f *findings) topicOf(t *topicFacts) Topic {
	live := f.live(t)
	out := Topic{
		Name: t.name, Partitions: t.partitions, Replicas: t.replicas, Sampled: t.sample.sampled, Batches: t.sample.batches, Producers: t.total, Newborn: t.newborn,
		NewbornShare: t.share, BatchesMedian: finite(t.batchesMedian), LifeMedian: t.lifeMedian.Seconds(), BirthsPerSecond: t.births, EntriesPerSecond: t.entries,
		Live: int64(min(live.count, 1e18)), LiveBound: -1, LiveSource: live.source, PIDLeast: t.least, PIDMost: t.most, Lives: t.lives,
	}
	if records, known := f.recentRecords(t); known {
		out.LiveBound = int64(min(records, 1e18))
	} else if len(f.partitions[t.name]) == 0 {
		out.Live = -1
	}
	out.Maybe, out.Minor, out.Transactional, out.Pace, out.HeapShare = t.leak != realLeak, t.minor, t.transactional, t.pace, t.weight
	out.Confidence, out.harmless, out.trend = f.confidenceOf(t, &live), t.harmless, t.trend
	if len(f.heap) > 0 && len(f.heap[0].Parts) > 0 && t.loads[f.heap[0].Broker] != nil {
		out.Parts = f.parts(t.loads[f.heap[0].Broker], f.heap[0].Parts[0].Basis)
	}
	if f.scan.Cluster.Vendor == evidence.VendorOttla {
		out.DiskBytesPerDay = finite(t.entries * day.Seconds() * ottlaEntryBytes)
	}
	out.leaked = leakedIDsOf(t)
	out.IdempotentShare = share{float64(t.sample.idempotent), float64(t.sample.batches)}.of()
	out.Who, out.Onset, out.Frees = f.demoteAmbiguous(t.name, f.who(t)), f.onsetOf(t), f.freedBy(t)
	c := culpritsOf(out.Who)
	out.Application = f.applicationName(out.Who)
	out.Creators = c.published()
	out.Curve = t.trend.published()
	return out
}

// confidenceOf rates the evidence for one leak. A remedy that loses records needs Confirmed.
func (f *findings) confidenceOf(t *topicFacts, live *liveEntries) Confidence {
	if t.leak != realLeak || len(f.heap) == 0 {
		return Possible
	}
	counted := live.source == evidence.SourceSets && live.count > 0
	agrees := f.counter.Known && f.counter.PerSecond-f.counter.Error >= explainedEnough*t.births
	return confidence(f.fillsHeap(t, live) || t.pace.Activity == Running && t.watched.seen >= birthsConfirm && (counted || agrees) && !t.harmless)
}

// applicationName returns a short name for the first of a leak's suspects, or "" if that is only a guess.
func (f *findings) applicationName(who []Suspect) string {
	if len(who) == 0 || !who[0].identifies() || who[0].Confidence == Possible {
		return ""
	}
	w := &who[0]
	if w.Source == evidence.SourceTransactions {
		prefix, _, _ := strings.Cut(w.Name, "#")
		return "transactional ids " + prefix
	}
	if w.app != nil {
		c := culpritsOf(who)
		return c.title(writersOf(f.scan.Attributions, ""))
	}
	return w.Name
}

// who gathers what points to the application: headers that name it, logs, access rules, transactional ids, what its records look like. The
// surest first.
func (f *findings) who(t *topicFacts) []Suspect {
	if f.readers == nil {
		f.readers = newConsumerIndex(f.scan.Groups)
	}
	r := f.readers
	rules, applications := f.byACL(t), Applications(f.scan.Attributions, t.name)
	out := slices.Concat(f.bySender(t, r, rules), applications, r.ofStreams(t.name), rules, f.byTransaction(t, r), f.byFingerprint(t))
	for i := range out {
		if out[i].What == "address" {
			out[i].Why += r.at(out[i].Name)
		}
	}
	surest := []Confidence{Confirmed, Likely, Possible}
	slices.SortStableFunc(out, func(a, b Suspect) int {
		return cmp.Or(slices.Index(surest, a.Confidence)-slices.Index(surest, b.Confidence), order(b.identifies())-order(a.identifies()))
	})
	return out[:min(len(out), suspectsOfTopicMax)]
}

// byACL: who may write. One principal alone is near certainty.
func (f *findings) byACL(t *topicFacts) []Suspect {
	if f.scan.ACLs == nil || f.scan.ACLs.NoAuthorizer {
		return nil
	}
	writers := func(permission string) (names []string) {
		for i := range f.scan.ACLs.ACLs {
			a := &f.scan.ACLs.ACLs[i]
			if !strings.EqualFold(a.Permission, permission) || !covers(a, t.name) || slices.Contains(names, a.Principal) {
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
	var out []Suspect
	for _, name := range names {
		s := Suspect{What: "principal", Name: name, Confidence: Possible, Source: evidence.SourceACLs, Why: fmt.Sprintf("one of %d principals that may write to %s", len(names), t.name)}
		if len(names) == 1 && !slices.Contains(sharedPrincipals, name) {
			s.Confidence, s.Why = Likely, "the only principal that may write to "+t.name+", apart from superusers"
		}
		out = append(out, s)
	}
	return out
}

func covers(a *evidence.ACL, topic string) bool {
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

func (f *findings) byTransaction(t *topicFacts, r *consumerIndex) []Suspect {
	if f.scan.Transactions == nil {
		return nil
	}
	var out []Suspect
	for _, known := range f.scan.Transactions.Known {
		i, found := slices.BinarySearchFunc(t.sample.producers, known.PID, func(p seen, pid int64) int { return cmp.Compare(p.pid, pid) })
		if !found || !t.sample.producers[i].txn || !t.sample.producers[i].born || !t.transactional {
			continue
		}
		id, _, _ := strings.Cut(known.ID, "#") // the rest is masked
		out = append(out, Suspect{
			What:       "transactional id",
			Name:       known.ID,
			Confidence: Likely,
			Source:     evidence.SourceTransactions,
			Why:        fmt.Sprintf("holds producer id %d, which wrote to this topic", known.PID) + r.locate(id),
		})
		if len(out) == 3 {
			break
		}
	}
	return out
}

// byFingerprint: what the application writes names it, if not its owner.
func (f *findings) byFingerprint(t *topicFacts) []Suspect {
	var out []Suspect
	for i := range f.scan.Fingerprints {
		p := &f.scan.Fingerprints[i]
		if p.Topic != t.name {
			continue
		}
		if len(p.HeaderKeys) > 0 {
			keys, why := slices.Sorted(maps.Keys(p.HeaderKeys)), "headers of the records that new producers write"
			if j := slices.IndexFunc(keys, func(key string) bool { return slices.Contains(traceHeaders, strings.ToLower(key)) }); j >= 0 {
				why += "; to find the service, search your tracing system for the trace id in " + keys[j] + " (--show-ids prints one)"
			}
			for j, key := range keys {
				if value := p.Samples[key]; value != "" {
					keys[j] += "=" + value
				}
			}
			out = append(out, Suspect{
				What:       "header keys",
				Name:       strings.Join(keys[:min(len(keys), 8)], ", "),
				Confidence: Possible,
				Source:     evidence.SourceFingerprint,
				Why:        why,
			})
		}
		if p.SchemaID > 0 {
			out = append(out, Suspect{
				What:       "schema",
				Name:       fmt.Sprint(p.SchemaID),
				Confidence: Possible,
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
