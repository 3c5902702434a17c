package advice

import (
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// endTransactions returns the remedy for long-running transactions, even if the cluster is otherwise healthy.
func endTransactions(s *evidence.Scan) []Remedy {
	open := judge.OpenTooLong(s)
	if len(open) == 0 {
		return nil
	}
	sh := NewShell(s)
	list := "ottla txn list --longer-than 5m" + sh.connection()
	return []Remedy{{
		ID: "R3-open-transactions", Kind: KindRepair, Priority: Next,
		Title: "Find the transactions that stay open, and have their owners end them.", Effect: judge.OpenWords(open),
		Command: lines(list, "ottla txn hanging"+sh.connection()), Check: list,
		Why: judge.BlocksConsumers + " With a shorter transaction.timeout.ms, the coordinator aborts it sooner.",
		Risk: phrase.Prose(hangingRisk(s),
			"`ottla txn abort ID --execute` aborts one immediately, and needs WRITE on its transactional id.",
			"Its application must then create a new producer."),
	}}
}

// hangingRisk warns of the lists that `ottla txn hanging` requests, which have no limit.
func hangingRisk(s *evidence.Scan) string {
	if !setup.LikeKafka(s.Cluster.Vendor) {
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
