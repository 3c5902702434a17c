package storm

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// TestTransactions checks the counts of committed, aborted and open transactions with both transaction protocols. With
// the newer protocol, it also compares them with the cluster's state.
func TestTransactions(t *testing.T) {
	for _, c := range []struct {
		name     string
		versions *kversion.Versions
		feature  int16
		produce  int16
	}{{"0.11", kversion.V0_11_0(), 0, 3}, {"3.9", kversion.V3_9_0(), 0, produceVersionMax}, {"newest", kversion.Stable(), 2, 12}} {
		t.Run(c.name, func(t *testing.T) {
			fake, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.MaxVersions(c.versions))
			if err != nil {
				t.Fatal(err)
			}
			defer fake.Close()
			for _, end := range []struct{ aborted, open float64 }{{0, 0}, {1, 0}, {0, 1}, {0.5, 0.2}} {
				o := small(fake.ListenAddrs()...)
				o.Mode, o.Partitions, o.TxnPartitions, o.TxnOffsets, o.Batches, o.Keep = TxnChurn, 5, 3, true, 2, true
				o.TxnAborted, o.TxnOpen = end.aborted, end.open
				s := mustRun(t, o)
				l := s.Loads[0]
				got := l.Transactions
				if got == nil || got.Version != c.feature || l.ProduceVersion != c.produce || got.Committed+got.Aborted+got.Open != o.MaxProducers || l.Pushes != o.MaxProducers ||
					l.Entries != 3*o.MaxProducers || l.Batches != 6*o.MaxProducers || len(l.Errors) > 0 {
					t.Fatalf("%+v: %+v, %+v", end, l, got)
				}
				if end.aborted == 1 && got.Aborted != o.MaxProducers || end.open == 1 && got.Open != o.MaxProducers || end.aborted+end.open == 0 && got.Committed != o.MaxProducers {
					t.Errorf("%+v: %+v", end, got)
				}
				if c.feature < 2 {
					continue // checkOutcomes needs ListTransactions, which not all older versions support
				}
				checkOutcomes(t, fake, l, got)
			}
		})
	}
}

// checkOutcomes compares the storm's count of open transactions with the coordinator's. If none is open, it also checks
// the number of committed records.
func checkOutcomes(t *testing.T, fake *kfake.Cluster, l Load, got *Transactions) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.ConsumeTopics(l.Topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	listed, err := admin.ListTransactions(t.Context(), nil, []string{"Ongoing"})
	if err != nil {
		t.Fatal(err)
	}
	described, err := admin.DescribeTransactions(t.Context(), listed.TransactionalIDs()...)
	if err != nil {
		t.Fatal(err)
	}
	open := int64(0)
	for _, d := range described {
		if len(d.Topics[l.Topic]) == 3 {
			open++
		}
	}
	if open != got.Open {
		t.Errorf("%d transactions are open, the storm reports %d", open, got.Open)
	}
	if got.Open > 0 {
		return
	}
	read := int64(0)
	for want := 6 * got.Committed; read < want; {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		read += int64(fetches.NumRecords())
	}
	if read != 6*got.Committed {
		t.Errorf("%d committed records, the storm reports %d transactions", read, got.Committed)
	}
}

func TestTransactionOptions(t *testing.T) {
	for want, change := range map[string]func(o *Options){
		"uses no transactions": func(o *Options) { o.Mode = Fast; o.TxnOpen = 0.1 },
		"partition count":      func(o *Options) { o.TxnPartitions = 2 },
		"allowed: 0 to 1":      func(o *Options) { o.TxnOpen, o.TxnAborted = 0.6, 0.6 },
		"allowed: 1ms":         func(o *Options) { o.TxnTimeout = 0 },
		"--txn-aborted -1":     func(o *Options) { o.TxnAborted = -1 },
	} {
		o := Defaults()
		o.Bootstrap, o.Mode = []string{"127.0.0.1:1"}, TxnChurn
		if err := o.Check(); err != nil {
			t.Fatal(err)
		}
		if change(&o); o.Check() == nil || !strings.Contains(o.Check().Error(), want) {
			t.Errorf("%v, want %q", o.Check(), want)
		}
	}
}
