package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// An open transaction is suspicious after openArmed, and a definite problem after openFound. Most complete within a
// second. By default, transaction.timeout.ms is 1 minute, and transaction.max.timeout.ms is 15 minutes.
const (
	openArmed = 5 * time.Minute
	openFound = 15 * time.Minute
	// overdue is the grace period after a transaction's timeout. A healthy coordinator aborts the transaction sooner,
	// because it checks every 10 s.
	overdue = time.Minute
)

// openTooLong returns the long-running transactions that block read_committed consumers, the oldest first.
func openTooLong(s *evidence.Scan) (out []evidence.OpenTransaction) {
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

const blocksConsumers = "Consumers with isolation.level=read_committed cannot read past an open transaction."

// otherOpen returns a finding only if a transaction has been open for too long. Open transactions do not fill a heap,
// so there is no need to rule them out.
func (f *findings) otherOpen() []Other {
	open := openTooLong(f.scan)
	if len(open) == 0 {
		return nil
	}
	o := Other{Name: "transactions that stay open", Status: Half, Why: openWords(open) + " " + blocksConsumers}
	overdue := func(t evidence.OpenTransaction) bool { return isOverdue(&t) }
	if open[0].Age() >= openFound || slices.ContainsFunc(open, overdue) {
		o.Status = Found
	}
	return []Other{o}
}

// openWords describes the open transactions: their number, and the oldest one with its topics.
func openWords(open []evidence.OpenTransaction) string {
	longest := &open[0]
	on := ""
	if len(longest.Topics) > 0 {
		const topicsNamed = 3
		on = " on " + namedList(longest.Topics, topicsNamed)
	}
	span := inWords(longest.Age())
	if len(open) == 1 {
		return fmt.Sprintf("The transaction of %s has been open for %s%s.", longest.ID, span, on)
	}
	return fmt.Sprintf("%d transactions stay open. The oldest is that of %s, open for %s%s.", len(open), longest.ID, span, on)
}

// endTransactions returns the remedy for long-running transactions, even if the cluster is otherwise healthy.
func endTransactions(s *evidence.Scan) []Remedy {
	open := openTooLong(s)
	if len(open) == 0 {
		return nil
	}
	sh := newShell(s)
	list := "ottla txn list --longer-than 5m" + sh.connection()
	return []Remedy{{
		ID: "R3-open-transactions", Kind: KindRepair, Priority: Next,
		Title: "Find the transactions that stay open, and have their owners end them.", Effect: openWords(open),
		Command: lines(list, "ottla txn hanging"+sh.connection()), Check: list,
		Why: blocksConsumers + " With a shorter transaction.timeout.ms, the coordinator aborts it sooner.",
		Risk: prose(hangingRisk(s),
			"`ottla txn abort ID --execute` aborts one immediately, and needs WRITE on its transactional id.",
			"Its application must then create a new producer."),
	}}
}

// hangingRisk warns of the lists that `ottla txn hanging` requests, which have no limit.
func hangingRisk(s *evidence.Scan) string {
	if !LikeKafka(s.Cluster.Vendor) {
		return ""
	}
	const lists = "`ottla txn hanging` lists all producers of each partition with an open transaction, which takes heap."
	if sets := s.Source(evidence.SourceSets); sets != nil && sets.State == evidence.Seen {
		return lists
	}
	return lists + " This scan did not request all such lists. Skip that command if a broker is nearly full or its request logger is at DEBUG."
}

// withEndTransactions inserts the remedy for long-running transactions after the urgent remedies and before the
// preventive ones.
func withEndTransactions(rs []Remedy, s *evidence.Scan) []Remedy {
	at := slices.IndexFunc(rs, func(r Remedy) bool { return r.Kind == kindPrevent || r.Kind == KindUseless })
	if at < 0 {
		at = len(rs)
	}
	return slices.Insert(rs, at, endTransactions(s)...)
}
