package broker

import (
	"context"
	"errors"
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

// farCoordinator stands for a transaction coordinator on another broker.
type farCoordinator struct {
	transactor.Peers
	calls  []*transactor.BeginRequest
	code   int16
	down   bool
	during func() // runs in the next call
}

func (*farCoordinator) Locate(txn.Partition) (uint64, bool, error) { return 0, false, nil }

func (*farCoordinator) Owner(uint64) (string, error) { return "far", nil }

func (c *farCoordinator) Begin(_ context.Context, _ string, req *transactor.BeginRequest) (*transactor.BeginResponse, error) {
	if c.calls = append(c.calls, req); c.down {
		return nil, errors.New("unreachable")
	}
	if c.during != nil {
		c.during()
		c.during = nil
	}
	resp := &transactor.BeginResponse{}
	for range req.Places {
		resp.Codes = append(resp.Codes, c.code)
	}
	return resp, nil
}

// withFarCoordinator runs a test on a front with two homes, of which neither hosts any transactional id.
func withFarCoordinator(t *testing.T, test func(*testing.T, *testFront, *farCoordinator, *catalog.Topic)) {
	withFront(t, func(t *testing.T, f *testFront) {
		far, topic, m := &farCoordinator{}, f.controller.stack.topic("spread", 4), metrics.New()
		store, err := coldstate.Open(coldstate.Options{FS: disk.NewMem(), Dir: ".", MemoryBytes: 4 << 20, Metrics: m.Groups.Cold})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		c := transactor.New(transactor.Options{
			Topic: statelog.Topic{Store: store, Partitions: func() int32 { return 1 }, Local: func(int32) bool { return false }},
			Peers: far, Metrics: m.Transactions, Config: transactor.Config{CheckInterval: time.Hour},
		})
		c.Start()
		defer c.Close()
		f.follow(f.catalog)
		f.assign(1, 1)
		f.open(0).Transactions, f.open(1).Transactions = c, c
		test(t, f, far, topic)
	})
}

// abortOn returns a function that writes an abort marker for the fixture's producer.
func (f *testFront) abortOn(topic string, index int32) func() {
	return func() {
		to := txn.Partition{Topic: topic, Index: index}
		if _, err := f.controller.b.home.Transactions.WriteMarker(f.tb.Context(), to, f.controller.producer, batch.Marker{}, 0); err != nil {
			f.tb.Error(err)
		}
	}
}

func TestProduceWithFarCoordinator(t *testing.T) {
	withFarCoordinator(t, func(t *testing.T, f *testFront, far *farCoordinator, topic *catalog.Topic) {
		request := func() kmsg.Request { return f.produceInTxn("t", f.controller.producer, topic) }
		far.code = codeProducerFenced
		if f.expect("fenced", codeInvalidProducerEpoch, request(), 11); len(far.calls) != 1 || far.calls[0].Add {
			t.Errorf("calls for an older client: %+v", far.calls)
		}
		far.code, far.calls, far.during = codeNone, nil, f.abortOn(topic.Name, 2)
		f.expect("admitted", codeNone, request(), 13)
		if c := far.calls; len(c) != 2 || !c[0].Add || len(c[0].Places) != 4 || len(c[1].Places) != 2 || c[1].Places[0].Index != 2 {
			t.Errorf("want one call for all partitions, and one from the partition with the marker on: %+v", c)
		}
	})
}

func TestUnreachableCoordinatorStopsPipeline(t *testing.T) {
	withFarCoordinator(t, func(t *testing.T, f *testFront, far *farCoordinator, topic *catalog.Topic) {
		for _, far.down = range []bool{true, false} {
			if resp, _ := f.pipelined(f.produceInTxn("t", f.controller.producer, topic), 13).Wait(t.Context()); resp != nil {
				t.Errorf("coordinator down %v: the connection is still served", far.down)
			}
		}
		if s, err := topic.Partitions[0].State(t.Context()); err != nil || s != (partition.State{}) {
			t.Errorf("the partition is %+v, %v", s, err)
		}
	})
}

func TestOffsetsWithFarCoordinator(t *testing.T) {
	withFarCoordinator(t, func(_ *testing.T, f *testFront, far *farCoordinator, _ *catalog.Topic) {
		commit := permissionCases["TxnOffsetCommit"][0].request(f.controller).(*kmsg.TxnOffsetCommitRequest)
		synctest.Wait()
		far.down = true
		f.expect("unreachable", codeCoordinatorLoadInProgress, commit, 5)
		far.down, far.during = false, f.abortOn(internalTopic(coordinatorGroup), f.controller.groups.PartitionFor(commit.Group))
		f.expect("overtaken by a marker", codeCoordinatorLoadInProgress, commit, 3)
		f.expect("admitted", codeNone, commit, 5)
		far.code = codeProducerFenced
		f.expect("fenced", codeInvalidProducerEpoch, commit, 5)
	})
}

// Pipelined AddPartitionsToTxn requests act before their replies are awaited, but never before an earlier EndTxn.
func TestPipelinedAddPartitions(t *testing.T) {
	withFront(t, func(t *testing.T, f *testFront) {
		topic, who := f.controller.stack.topic("spread", 3), f.controller.producer
		f.follow(f.catalog)
		f.assign(1)
		c := f.open(0).Transactions
		add := func(index int32) wire.Reply {
			return f.pipelined(&kmsg.AddPartitionsToTxnRequest{TransactionalID: "t", ProducerID: who.ID, ProducerEpoch: who.Epoch,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic.Name, Partitions: []int32{index}}}}, 3)
		}
		check := func(want [3]bool, replies ...wire.Reply) {
			t.Helper()
			for i := range want {
				err := c.VerifyAll(t.Context(), "t", who, []txn.Partition{{Topic: topic.Name, Index: int32(i)}})[0]
				if (err == nil) != want[i] {
					t.Errorf("partition %d: %v; want the transaction to have %v", i, err, want)
				}
			}
			for i, reply := range replies {
				if resp, err := reply.Wait(t.Context()); !succeeded(resp) {
					t.Errorf("response %d: %+v, %v", i, resp, err)
				}
			}
		}
		end := &kmsg.EndTxnRequest{TransactionalID: "t", ProducerID: who.ID, ProducerEpoch: who.Epoch}
		check([3]bool{true, true, false}, add(0), add(1), f.pipelined(end, 3), add(2))
		check([3]bool{true, false, true}, add(0))
	})
}

func TestTransactionStateStaysWithSeveralVolumes(t *testing.T) {
	withFarCoordinator(t, func(_ *testing.T, f *testFront, _ *farCoordinator, _ *catalog.Topic) {
		f.controller.b.home.Transactions = f.b.homes.all()[0].Transactions
		f.expect("deletion", codePolicyViolation, deleteRequest(doomed(transactor.Topic, [16]byte{})), 6)
	})
}
