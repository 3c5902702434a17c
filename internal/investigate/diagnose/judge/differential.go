package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// Thresholds of the other causes that look alike from outside.
const (
	manyPartitions = 4_000  // replicas on one broker
	tooMany        = 10_000 // of them: Kafka's own advice is less than 4,000 a broker
)

// Other is a line of the differential diagnosis: another cause that looks alike from outside.
type Other struct {
	Name   string `json:"name"`
	Status Status `json:"status"`
	Why    string `json:"why"`
}

// Others says of each other cause what the scan can tell of it.
func (f *Findings) Others() []Other {
	return append([]Other{
		f.otherLeftover(evidence.TransactionalIDs, "transactional ids"), f.ManyPartitions(),
		f.otherLeftover(evidence.ConsumerGroups, "consumer groups and their offsets"), f.otherConnections(),
	}, f.otherOpen()...)
}

func (f *Findings) otherLeftover(kind evidence.Kind, name string) Other {
	l := f.Leftover(kind)
	return Other{Name: name, Status: f.LeftoverStatus(&l), Why: LeftoverWords(&l)}
}

// LeftoverStatus rules a kind out only if neither its count nor its rate is a lower bound. A dead broker has no rate.
func (f *Findings) LeftoverStatus(l *past.Leftover) Status {
	switch {
	case l.Leaks && (l.Growing || !f.Source.Present):
		return Found
	case l.Leaks, l.Suspect:
		return Half
	case past.Conclusive(l.Basis) && (past.Conclusive(l.RateBasis) || !f.Source.Present):
		return Absent
	}
	return NotChecked
}

// LeftoverWords describes how many transactional ids or groups there are, and how many are added.
func LeftoverWords(l *past.Leftover) string {
	s := fmt.Sprintf("the %s were not counted", l.Kind)
	if l.Basis != evidence.Unchecked {
		s = fmt.Sprintf("the coordinators together keep %s %s, each for %s (%s)", Amount(l.Count, l.Basis), l.Kind, phrase.Duration(l.Life), l.Key)
	}
	if l.Growing {
		s += ", and get " + phrase.RateInWords(l.PerSecond, "more")
	}
	return s
}

// Amount is a count with the word for its basis.
func Amount(n float64, basis evidence.Basis) string {
	switch basis {
	case evidence.Counted:
		return phrase.Count(n)
	case evidence.Estimated:
		return "about " + phrase.Count(n)
	}
	return string(basis) + " " + phrase.Count(n)
}

// ManyPartitions returns the finding on the number of partitions of the broker that has most.
func (f *Findings) ManyPartitions() Other {
	most, broker := 0, int32(-1)
	for id, l := range f.Loaded {
		if l.Partitions > most || l.Partitions == most && id < broker {
			most, broker = l.Partitions, id
		}
	}
	o := Other{Name: "too many partitions", Status: NotChecked, Why: "no partitions were listed"}
	if most == 0 {
		return o
	}
	o.Status, o.Why = Absent, fmt.Sprintf("the most replicas on one broker is %s (broker %d)", phrase.Exact(float64(most)), broker)
	if most >= tooMany {
		o.Status = Found
	} else if most >= manyPartitions {
		o.Status = Half
	}
	return o
}

func (f *Findings) otherConnections() Other {
	return Other{Name: "connections and client ids", Status: NotChecked, Why: "a scan does not check them; ottla autopsy counts their KafkaChannel and Sensor objects in a class histogram"}
}

// An open transaction is suspicious after openArmed, and a definite problem after openFound. Most complete within a
// second. By default, transaction.timeout.ms is 1 minute, and transaction.max.timeout.ms is 15 minutes.
const (
	openArmed = 5 * time.Minute
	openFound = 15 * time.Minute
	// overdue is the grace period after a transaction's timeout. A healthy coordinator aborts the transaction sooner,
	// because it checks every 10 s.
	overdue = time.Minute
)

// OpenTooLong returns the long-running transactions that block read_committed consumers, the oldest first.
func OpenTooLong(s *evidence.Scan) (out []evidence.OpenTransaction) {
	if s.Transactions == nil {
		return nil
	}
	for _, t := range s.Transactions.Open {
		if t.Age() >= openArmed || isOverdue(&t) {
			out = append(out, t)
		}
	}
	slices.SortStableFunc(out, func(a, b evidence.OpenTransaction) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return out
}

func isOverdue(t *evidence.OpenTransaction) bool {
	return t.TimeoutMillis > 0 && t.Age() > time.Duration(t.TimeoutMillis)*time.Millisecond+overdue
}

const BlocksConsumers = "Consumers with isolation.level=read_committed cannot read past an open transaction."

// otherOpen returns a finding only if a transaction has been open for too long. Open transactions do not fill a heap,
// so there is no need to rule them out.
func (f *Findings) otherOpen() []Other {
	open := OpenTooLong(f.Scan)
	if len(open) == 0 {
		return nil
	}
	o := Other{Name: "transactions that stay open", Status: Half, Why: OpenWords(open) + " " + BlocksConsumers}
	overdue := func(t evidence.OpenTransaction) bool { return isOverdue(&t) }
	if open[0].Age() >= openFound || slices.ContainsFunc(open, overdue) {
		o.Status = Found
	}
	return []Other{o}
}

// OpenWords describes the open transactions: their number, and the oldest one with its topics.
func OpenWords(open []evidence.OpenTransaction) string {
	longest := &open[0]
	on := ""
	if len(longest.Topics) > 0 {
		const topicsNamed = 3
		on = " on " + phrase.NamedList(longest.Topics, topicsNamed)
	}
	span := phrase.Duration(longest.Age())
	if len(open) == 1 {
		return fmt.Sprintf("The transaction of %s has been open for %s%s.", longest.ID, span, on)
	}
	return fmt.Sprintf("%d transactions stay open. The oldest is that of %s, open for %s%s.", len(open), longest.ID, span, on)
}
