package collect

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/investigate/evidence"
)

// fakeOpenTransactions makes the cluster report open transactions. open maps each transactional id to its age.
func fakeOpenTransactions(c *kfake.Cluster, open map[string]time.Duration) {
	c.ControlKey(int16(kmsg.ListTransactions), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := kreq.(*kmsg.ListTransactionsRequest)
		resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
		for id, age := range open {
			if req.Version >= 1 && age.Milliseconds() <= req.DurationFilterMillis {
				continue
			}
			s := kmsg.NewListTransactionsResponseTransactionState()
			s.TransactionalID, s.ProducerID, s.TransactionState = id, 7, "Ongoing"
			resp.TransactionStates = append(resp.TransactionStates, s)
		}
		return resp, nil, true
	})
	c.ControlKey(int16(kmsg.DescribeTransactions), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := kreq.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		for _, id := range kreq.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
			s := kmsg.NewDescribeTransactionsResponseTransactionState()
			s.TransactionalID, s.ProducerID, s.State, s.TimeoutMillis = id, 7, "Ongoing", 60_000
			s.StartTimestamp = time.Now().Add(-open[id]).UnixMilli()
			for _, topic := range []string{"tx", "audit"} {
				s.Topics = append(s.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: []int32{0, 1}})
			}
			resp.TransactionStates = append(resp.TransactionStates, s)
		}
		return resp, nil, true
	})
}

func writeTransaction(t *testing.T, c *kfake.Cluster, topic string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.TransactionalID("a"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("a")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// The scan records transactions that have been open for over a minute, whether or not the broker can filter by
// duration.
func TestOpenTransactions(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"3.0": kversion.V3_0_0(), "newest": kversion.Stable()} {
		c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "tx"), kfake.MaxVersions(versions))
		writeTransaction(t, c, "tx")
		fakeOpenTransactions(c, map[string]time.Duration{"pay-1": 10 * time.Minute, "pay-2": 2 * time.Minute, "pay-3": 5 * time.Second})
		o := quick(c)
		o.ShowIDs = true
		scan := mustScan(t, o)
		if scan.Transactions == nil || len(scan.Transactions.Open) != 2 {
			t.Fatalf("%s: %+v", name, scan.Transactions)
		}
		got := scan.Transactions.Open[0]
		if got.Seconds < 600 || got.Seconds > 700 || scan.Transactions.Open[1].ID != "pay-2" {
			t.Errorf("%s: %+v", name, scan.Transactions.Open)
		}
		got.Seconds = 0
		want := evidence.OpenTransaction{ID: "pay-1", PID: 7, State: "Ongoing", TimeoutMillis: 60_000, Partitions: 4, Topics: []string{"audit", "tx"}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
		o.ShowIDs = false
		if open := mustScan(t, o).Transactions.Open; slices.ContainsFunc(open, func(t evidence.OpenTransaction) bool { return t.ID == "pay-1" || !strings.HasPrefix(t.ID, "pay-") }) {
			t.Errorf("%s: ids are not masked: %+v", name, open)
		}
	}
}
