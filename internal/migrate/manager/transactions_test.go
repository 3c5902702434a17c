package manager

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/migrate"
)

// openTransaction leaves a record in mail2 uncommitted, and then moves the group g to an offset.
func (f *fixture) openTransaction(producer *kgo.Client, offset int64) {
	f.must(producer.BeginTransaction())
	f.must(producer.ProduceSync(f.Context(), &kgo.Record{Topic: "mail2"}).FirstErr())
	f.commit("g", "mail", offset)
}

func (f *fixture) startWithProducer() *kgo.Client {
	f.commit("g", "mail", 1)
	f.startStandby("mail.*")
	f.pass(twoRounds)
	return f.newClient(kgo.TransactionalID("t"), kgo.TransactionTimeout(10*time.Minute))
}

func TestHealthyTransactionsAreNoOmission(t *testing.T) {
	run(t, func(f *fixture) {
		producer := f.startWithProducer()
		for offset, seconds := range []int{60, 60, 200} {
			f.openTransaction(producer, int64(offset+2))
			opened := time.Now()
			for range seconds {
				f.pass(time.Second)
				s := f.localStatus().Standbys[0]
				if len(s.Omissions) > 0 {
					f.Fatalf("a false alarm after %v: %v", time.Since(opened), s.Omissions)
				}
				if s.CompleteUntil.IsZero() || s.CompleteUntil.After(opened) || f.committed()["g mail"] > int64(offset+1) {
					f.Fatalf("complete until %v, with %v, and open since %v", s.CompleteUntil, f.committed(), opened)
				}
			}
			f.must(producer.EndTransaction(f.Context(), kgo.TryCommit))
			f.pass(twoRounds)
		}
		f.complete()
		f.equal("map[g mail:4]", f.committed())
	})
}

// hang makes the reports of mail2 show a transaction that its source never ends.
func (f *fixture) hang(problem string) {
	t, _ := f.catalog.Topic("mail2")
	f.with(func() {
		f.onReport = func(_ string, p *migrate.Progress) {
			if p.Topic == t.ID {
				*p = migrate.Progress{Topic: t.ID, Loaded: true, Contact: p.Contact, SourceEnd: 1, Problem: problem}
			}
		}
	})
}

func TestHangingTransactionIsAnOmission(t *testing.T) {
	run(t, func(f *fixture) {
		producer := f.startWithProducer()
		f.hang("")
		f.openTransaction(producer, 5)
		f.pass(14 * time.Minute)
		f.equal("[]", f.verdict().omissions)
		f.pass(2 * time.Minute)
		f.incomplete("held back", "topic mail2 lacks")
	})
}

func TestTransactionExcusesNoOtherObstacle(t *testing.T) {
	for name, obstruct := range map[string]func(*fixture){
		"problem": func(f *fixture) { f.hang("no leader") },
		"lag":     func(f *fixture) { f.with(func() { f.limit = 10 }); f.produce(f.client, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				producer := f.startWithProducer()
				obstruct(f)
				f.openTransaction(producer, 5)
				f.pass(holdMax + twoRounds)
				f.incomplete("held back")
			})
		})
	}
}

// TestWaitingOffsetsLimitTheClaim has a copy that advances from one open transaction to the next, while the marker of
// an earlier one is still missing.
func TestWaitingOffsetsLimitTheClaim(t *testing.T) {
	run(t, func(f *fixture) {
		f.startWithProducer()
		f.withoutMarker()
		f.output("mail2")
		f.commit("g", "mail", 5)
		committed := time.Now()
		f.pass(holdMax / 2)
		producer := f.newClient(kgo.TransactionalID("next"), kgo.TransactionTimeout(10*time.Minute))
		f.openTransaction(producer, 5)
		f.pass(2 * holdMax)
		s := f.localStatus().Standbys[0]
		f.equal("[] true", s.Omissions, s.Verified[migrate.OfRecords].After(committed))
		f.equal("false false", s.CompleteUntil.IsZero(), s.CompleteUntil.After(committed))
		f.setOutage("refused")
		f.equal("false", f.succeed(f.force("mail.*"), time.Minute).Standbys[0].CompleteUntil.After(committed))
	})
}
