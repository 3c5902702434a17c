package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// withTransactions adds a transaction coordinator to the stack's broker.
func (s *stack) withTransactions() *transactor.Coordinator {
	s.tb.Helper()
	m := metrics.New()
	store, err := coldstate.Open(coldstate.Options{FS: disk.NewMem(), Dir: ".", MemoryBytes: 4 << 20, Metrics: m.Groups.Cold})
	if err != nil {
		s.tb.Fatal(err)
	}
	c := transactor.New(transactor.Options{
		Topic: statelog.Topic{
			Store:      store,
			Partition:  func(index int32) (*partition.Partition, error) { return s.catalog.Partition(transactor.Topic, index) },
			Partitions: func() int32 { return 1 },
			EnsureTopic: func() error {
				return s.catalog.EnsureInternalTopic(catalog.TopicSpec{Name: transactor.Topic, Partitions: 1, ReplicationFactor: 1})
			},
		},
		Target: func(p txn.Partition) *partition.Partition {
			found, _ := s.catalog.Partition(p.Topic, p.Index) // found is nil on error
			return found
		},
		EndOffsets: s.groups.EndTransaction, NewID: s.b.home.IDs.Next, Level: func() int16 { return txn.VersionBumps },
		Config:  transactor.Config{TimeoutMillisMax: 900_000, Expiration: time.Hour, CheckInterval: 10 * time.Second},
		Metrics: m.Transactions,
	})
	if err := s.catalog.EnsureInternalTopic(catalog.TopicSpec{Name: transactor.Topic, Partitions: 1, ReplicationFactor: 1}); err != nil {
		s.tb.Fatal(err)
	}
	s.b.home.Transactions = c
	c.Start()
	s.tb.Cleanup(func() {
		c.Close()
		if err := store.Close(); err != nil {
			s.tb.Error(err)
		}
	})
	return c
}

// produceInTxn returns a request with one transactional batch for each partition of a topic.
func (s *stack) produceInTxn(id string, who txn.Producer, topic *catalog.Topic) *kmsg.ProduceRequest {
	h := idempotent(who.ID, who.Epoch, 0, 1)
	h.Attributes = batch.AttributeTransactional
	req := produceRequest(acksAll, topic.Name, topic.ID, 0, build(s.tb, h, batch.CodecNone, "v"))
	req.TransactionID = &id
	for i := 1; i < len(topic.Partitions); i++ {
		p := req.Topics[0].Partitions[0]
		p.Partition = int32(i)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// TestProduceAddsAllPartitions checks that a Produce request adds all its partitions to the transaction, and that the
// commit reaches each of them.
func TestProduceAddsAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		c, topic := s.withTransactions(), s.topic("a", 20)
		who, err := c.Init(t.Context(), "x", txn.Producer{ID: -1, Epoch: -1}, 60_000)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range s.do(s.produceInTxn("x", who, topic), 12).(*kmsg.ProduceResponse).Topics[0].Partitions {
			if p.ErrorCode != codeNone {
				t.Errorf("partition %d: code %d", p.Partition, p.ErrorCode)
			}
		}
		if x, err := c.Describe(t.Context(), "x"); err != nil || len(x.Partitions) != len(topic.Partitions) {
			t.Errorf("the transaction is %+v, %v", x, err)
		}
		if _, err := c.End(t.Context(), "x", who, txn.VersionBumps, true); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for _, p := range topic.Partitions {
			if at, err := p.State(t.Context()); err != nil || at.Stable != 2 {
				t.Errorf("%s: %+v, %v", p, at, err)
			}
		}
	})
}

// TestProduceWaitsOnce checks that a request waits only once for the previous transaction to complete, however many
// partitions it writes to.
func TestProduceWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		c := s.withTransactions()
		id, topic := "x", s.topic("a", 20)
		who, err := c.Init(t.Context(), id, txn.Producer{ID: -1, Epoch: -1}, 60_000)
		if err != nil {
			t.Fatal(err)
		}
		// Hold the lock of the transactional id, as the coordinator does while it writes markers.
		end, err := c.Begin(t.Context(), id, who, txn.VersionBumps, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		for i := range int32(20) {
			s.fill(topic, i, 1, "v") // load the partition now, so that the timed request does not have to
		}
		req := s.produceInTxn(id, who, topic)
		began := time.Now()
		for _, p := range s.do(req, 12).(*kmsg.ProduceResponse).Topics[0].Partitions {
			if p.ErrorCode != codeConcurrentTransactions {
				t.Errorf("partition %d: code %d", p.Partition, p.ErrorCode)
			}
		}
		if waited := time.Since(began); waited > LoadWaitMax {
			t.Errorf("waited for %v", waited)
		}
	})
}

// TestProduceCodesOfCoordinator checks that errors of the transaction coordinator map to the same Produce error codes
// as in Kafka.
func TestProduceCodesOfCoordinator(t *testing.T) {
	for _, c := range []struct{ version, code, want int16 }{
		{9, codeProducerFenced, codeInvalidProducerEpoch},
		{10, codeTransactionAbortable, codeInvalidTxnState},
		{11, codeTransactionAbortable, codeTransactionAbortable},
		{11, codeConcurrentTransactions, codeNotEnoughReplicas},
		{12, codeConcurrentTransactions, codeConcurrentTransactions},
		{12, codeCoordinatorLoadInProgress, codeNotEnoughReplicas},
		{12, codeCoordinatorNotAvailable, codeNotEnoughReplicas},
		{9, codeNotCoordinator, codeNotEnoughReplicas},
	} {
		if got := (&produceTxn{request: &wire.Request{Version: c.version}}).code(c.code); got != c.want {
			t.Errorf("version %d, %d: got %d, want %d", c.version, c.code, got, c.want)
		}
	}
}

// TestDescribeTransactionsMemory checks that the response remains within the memory budget if a request lists a large
// transaction many times.
func TestDescribeTransactionsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		c, partitions := s.withTransactions(), make([]txn.Partition, 1000)
		for i := range partitions {
			partitions[i] = txn.Partition{Topic: "a", Index: int32(i)}
		}
		who, err := c.Init(t.Context(), "x", txn.Producer{ID: -1, Epoch: -1}, 60_000)
		if err == nil {
			_, err = c.Add(t.Context(), "x", who, txn.VersionBumps, partitions)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.session.Responses = wire.NewBudget(1 << 20)
		req, described := kmsg.NewPtrDescribeTransactionsRequest(), 0
		for range 1000 {
			req.TransactionalIDs = append(req.TransactionalIDs, "x")
		}
		for _, x := range s.do(req, 0).(*kmsg.DescribeTransactionsResponse).TransactionStates {
			switch {
			case x.ErrorCode == codeNone && len(x.Topics[0].Partitions) == len(partitions):
				described++
			case x.ErrorCode != codeCoordinatorLoadInProgress:
				t.Fatalf("code %d", x.ErrorCode)
			}
		}
		if described == 0 || described > 20 {
			t.Errorf("%d transactions are described", described)
		}
		if used := s.session.Responses.Used(); used != 0 {
			t.Errorf("%d bytes were not released", used)
		}
	})
}

// TestVerifyWaitsOnce checks that a request which verifies many partitions waits only once for the lock of the
// transactional id.
func TestVerifyWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		c, topic := s.withTransactions(), s.topic("a", 20)
		who, err := c.Init(t.Context(), "x", txn.Producer{ID: -1, Epoch: -1}, 60_000)
		if err != nil {
			t.Fatal(err)
		}
		end, err := c.Begin(t.Context(), "x", who, txn.VersionBumps, []txn.Partition{{Topic: topic.Name, Index: 7}})
		if err != nil {
			t.Fatal(err)
		}
		asked := kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic.Name}
		for i := range topic.Partitions {
			asked.Partitions = append(asked.Partitions, int32(i))
		}
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		req.SetVersion(4)
		req.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: "x", ProducerID: who.ID, ProducerEpoch: who.Epoch, VerifyOnly: true,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{asked},
		}}
		codes := func() []kmsg.AddPartitionsToTxnResponseTransactionTopicPartition {
			resp := s.b.addForBroker(t.Context(), &wire.Request{Version: req.Version}, req)
			return resp.Transactions[0].Topics[0].Partitions
		}
		began := time.Now()
		for _, p := range codes() {
			if p.ErrorCode != codeConcurrentTransactions {
				t.Errorf("partition %d: code %d", p.Partition, p.ErrorCode)
			}
		}
		if waited := time.Since(began); waited > 5*time.Second {
			t.Errorf("waited for %v", waited)
		}
		end()
		for _, p := range codes() {
			if want := p.Partition == 7; want != (p.ErrorCode == codeNone) || !want && p.ErrorCode != codeTransactionAbortable {
				t.Errorf("partition %d: code %d", p.Partition, p.ErrorCode)
			}
		}
	})
}

// TestDeleteTransactionState checks that __transaction_state cannot be deleted during a transaction, and cannot get
// more partitions. Other topics in the same request are still deleted.
func TestDeleteTransactionState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		c, other := s.withTransactions(), s.topic("other", 1)
		who, err := c.Init(t.Context(), "x", txn.Producer{ID: -1, Epoch: -1}, 60_000)
		if err == nil {
			_, err = c.Add(t.Context(), "x", who, txn.VersionBumps, []txn.Partition{{Topic: "a"}})
		}
		if err != nil {
			t.Fatal(err)
		}
		codes := func(names ...string) map[string]int16 {
			req, out := deleteRequest(), map[string]int16{}
			for _, name := range names {
				req.Topics = append(req.Topics, doomed(name, [16]byte{}))
			}
			for _, topic := range s.do(req, 6).(*kmsg.DeleteTopicsResponse).Topics {
				out[*topic.Topic] = topic.ErrorCode
			}
			return out
		}
		if got := codes(transactor.Topic, other.Name); got[transactor.Topic] != codePolicyViolation || got[other.Name] != codeNone {
			t.Errorf("deleted while a transaction is under way: %v", got)
		}
		grow := kmsg.NewPtrCreatePartitionsRequest()
		grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: transactor.Topic, Count: 7}}
		if code := s.do(grow, 3).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode; code != codeInvalidPartitions {
			t.Errorf("more partitions: code %d", code)
		}
		if _, err := c.End(t.Context(), "x", who, txn.VersionBumps, true); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := codes(transactor.Topic); got[transactor.Topic] != codeNone {
			t.Errorf("deletion after the commit: %v", got)
		}
	})
}
