package past

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file measures the producer expiration, for a scan that could not read it. The oldest entry that a broker lists
// gives a lower bound. A producer that is in the log, but is no longer listed, gives an upper bound.

// measuredSpread is the ratio of the two bounds up to which they count as a measurement.
const measuredSpread = 1.25

// lifeBounds are the limits of an expiration. An end is 0 if it is unknown.
type lifeBounds struct{ least, most time.Duration }

// LifeOfScan is like setup.LifeOf, but also uses the entries that the brokers have listed.
func LifeOfScan(s *evidence.Scan) setup.Life {
	l := setup.LifeOf(&s.Cluster, s.Brokers, s.Given)
	if !l.Assumed || s.Remains || !setup.LikeKafka(s.Cluster.Vendor) {
		return l
	}
	b := boundsOfLife(s, l.Check())
	narrow := b.most <= calc.Scaled(b.least+l.Check(), measuredSpread)+l.Check()
	l.Least = b.least.Seconds()
	switch {
	case b.most > 0 && (narrow || b.most < l.Expiration()):
		l.Seconds = b.most.Seconds() // The forecast must not be too low.
		l.Assumed = false
		l.Measured = true
		l.Source = fmt.Sprintf("%s: measured from the oldest listed entries; the configuration was not read", evidence.SourceSets)
		l.Rule += "; the listed entries show " + l.Words()
	case b.least > l.Expiration():
		l.Seconds = l.Least
		l.Source = fmt.Sprintf("%s: at least the age of the oldest listed entry; the configuration was not read", evidence.SourceSets)
		l.Rule += "; the listed entries show at least " + l.Words()
	}
	return l
}

// boundsOfLife returns the bounds that the topics with listed entries prove. If they contradict each other, the brokers
// have different expirations, and there is no bound that holds for all.
func boundsOfLife(s *evidence.Scan, check time.Duration) (all lifeBounds) {
	byTopic := map[string][]*evidence.ProducerSet{}
	for _, set := range exactSets(s) {
		if set.OldestTime > 0 {
			byTopic[set.Topic] = append(byTopic[set.Topic], set)
		}
	}
	if len(byTopic) == 0 {
		return all
	}
	histories := historiesOf(s)
	partitions := partitionsByTopic(s)
	for topic, sets := range byTopic {
		oldest := slices.MinFunc(sets, func(a, b *evidence.ProducerSet) int {
			return cmp.Or(cmp.Compare(a.OldestTime, b.OldestTime), cmp.Compare(a.Partition, b.Partition))
		})
		age := evidence.Between(oldest.OldestTime, oldest.At.UnixMilli())
		if !agesSteadily(oldest, age) {
			continue
		}
		// An expired entry stays until the next check, so its age can exceed the expiration by that interval.
		all.least = max(all.least, age-check)
		for _, h := range histories[HistoryKey{evidence.ProducerEntries, topic}] {
			most := youngestExpired(h, sets, oldest.OldestTime, len(sets) == len(partitions[topic]))
			if most > 0 && (all.most == 0 || most < all.most) {
				all.most = most
			}
		}
	}
	if all.most > 0 && all.most < all.least {
		return lifeBounds{}
	}
	return all
}

// agesSteadily reports whether a partition has entries of every age from 10 minutes up to that of its oldest. A writer
// that backdates its records leaves a gap. Its entries look old, but only wait for the brokers' next check.
func agesSteadily(set *evidence.ProducerSet, oldest time.Duration) bool {
	last := evidence.AgeClass(oldest)
	return last > 1 && set.Ages[0]+set.Ages[1] > 0 && !slices.Contains(set.Ages[2:last+1], 0)
}

// youngestExpired returns the least age at which a producer of the log is known to have expired, or 0. The sets are
// those of the history's topic, and have no last write before the time oldest. With whole, they cover all partitions.
func youngestExpired(h *evidence.History, sets []*evidence.ProducerSet, oldest int64, whole bool) time.Duration {
	if h.Source == evidence.SourceSets {
		return 0
	}
	var listedAt, wroteAgain, started int64
	leastPID := sets[0].LeastPID
	listed := map[int32]bool{-1: whole}
	for _, set := range sets {
		listed[set.Partition] = true
		listedAt = max(listedAt, set.At.UnixMilli())
		leastPID = min(leastPID, set.LeastPID)
		wroteAgain += set.Producers - set.SequenceZero
	}
	for _, x := range slices.Backward(h.Samples) {
		if x.New <= 0 || x.From <= 0 || x.To >= oldest || !listed[x.Partition] {
			continue
		}
		// A producer that started before the oldest entry is listed only if it has written again.
		started += x.New
		unlisted := x.PID > 0 && x.PID < leastPID
		if unlisted || started > wroteAgain {
			return evidence.Between(x.From, listedAt)
		}
	}
	return 0
}
