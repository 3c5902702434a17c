package storm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnVersion2 is the first transaction.version in which Produce implicitly adds a partition to the transaction, and
// each transaction bumps the epoch (KIP-890). Earlier versions need AddPartitionsToTxn and AddOffsetsToTxn.
const txnVersion2 = 2

// txnVersions holds the API versions used for transactions. They depend on the cluster's transaction.version.
type txnVersions struct {
	feature                                                                          int16
	findCoordinator, init, produce, addPartitions, addOffsets, commitOffsets, endTxn int16
}

// txnOutcomes counts transactions by outcome.
type txnOutcomes struct{ committed, aborted, open atomic.Int64 }

func (e *txnOutcomes) summary(feature int16) *Transactions {
	return &Transactions{
		Committed: e.committed.Load(),
		Aborted:   e.aborted.Load(),
		Open:      e.open.Load(),
		Version:   feature,
	}
}

// checkTransactions verifies that all brokers support transactions, and chooses the API versions. It runs before the
// load starts.
func (l *load) checkTransactions(ctx context.Context) error {
	for _, b := range l.c.brokers {
		v := b.versions
		hasTransactions := v.addPartitions >= 0 && v.endTxn >= 0 && v.findCoordinator >= 0
		hasOffsets := v.addOffsets >= 0 && v.commitOffsets >= 0
		if !hasTransactions || (l.o.TxnOffsets && !hasOffsets) {
			return fmt.Errorf("%w: broker %s does not support transactions (AddPartitionsToTxn, EndTxn), which mode txn-churn requires", ErrRefused, b.addr)
		}
	}
	feature, err := l.c.transactionVersion(ctx)
	if err != nil {
		return err
	}
	lowest := l.c.lowest
	l.txn = txnVersions{
		feature:         feature,
		findCoordinator: lowest(func(v versions) int16 { return v.findCoordinator }),
		init:            lowest(func(v versions) int16 { return v.init }),
		produce:         l.produce,
		addPartitions:   lowest(func(v versions) int16 { return v.addPartitions }),
		addOffsets:      lowest(func(v versions) int16 { return v.addOffsets }),
		commitOffsets:   lowest(func(v versions) int16 { return v.commitOffsets }),
		endTxn:          lowest(func(v versions) int16 { return v.endTxn }),
	}
	if feature < txnVersion2 { // TxnOffsetCommit and EndTxn above v4 imply transaction version 2 (KIP-890)
		l.txn.commitOffsets = min(l.txn.commitOffsets, 4)
		l.txn.endTxn = min(l.txn.endTxn, 4)
	} else {
		l.txn.produce = lowest(func(v versions) int16 { return v.produceTxn })
	}
	l.produce = l.txn.produce
	x := newTxnSession(l)
	defer x.close()
	// The first lookup creates __transaction_state if it does not exist.
	_, err = x.pusher().coordinator(ctx, "ottla-storm-first", coordinatorOfTransactions)
	return err
}

// transactionVersion returns the finalized level of transaction.version, or 0 if the cluster lacks that feature.
func (c *cluster) transactionVersion(ctx context.Context) (int16, error) {
	const hasFeatures = 3
	if c.lowest(func(v versions) int16 { return v.apiVersions }) < hasFeatures {
		return 0, nil
	}
	conn, err := c.lane(ctx, c.anyBroker(), shortReadBytes)
	if err != nil {
		return 0, err
	}
	defer conn.close()
	request := kmsg.NewPtrApiVersionsRequest()
	request.Version = hasFeatures
	request.ClientSoftwareName = clientID
	request.ClientSoftwareVersion = "1"
	response, err := conn.call(request)
	if err != nil {
		return 0, err
	}
	r := response.(*kmsg.ApiVersionsResponse)
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return 0, fmt.Errorf("ApiVersions: %w", err)
	}
	for _, f := range r.FinalizedFeatures {
		if f.Name == "transaction.version" {
			return f.MaxVersionLevel, nil
		}
	}
	return 0, nil
}

// txnSession holds one connection per broker, shared by many concurrent transactions.
type txnSession struct {
	load  *load
	run   uint64 // random; combined with count to form unique transactional ids
	count atomic.Int64
	mu    struct {
		sync.Mutex
		lanes  map[int32]*sharedLane // keyed by broker id
		closed bool
	}
}

func newTxnSession(l *load) *txnSession {
	x := &txnSession{load: l, run: rand.Uint64()}
	x.mu.lanes = map[int32]*sharedLane{}
	return x
}

func (x *txnSession) pusher() *txn {
	return &txn{txnSession: x, batch: oneRecordBatch(x.load.o.RecordBytes)}
}

func (x *txnSession) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.mu.closed = true
	for _, l := range x.mu.lanes {
		l.close()
	}
	x.mu.lanes = nil
}

// lane returns the connection to a broker, opening it on first use.
func (x *txnSession) lane(ctx context.Context, id int32) (*sharedLane, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.mu.closed {
		return nil, net.ErrClosed
	}
	if l := x.mu.lanes[id]; l != nil {
		return l, nil
	}
	broker := x.load.c.brokers[id]
	if broker == nil {
		return nil, fmt.Errorf("%w: broker %d is not in the metadata", errAnswer, id)
	}
	// The lock is held during the dial, so that each broker gets only one connection.
	l, err := x.load.c.lane(ctx, broker, longReadBytes)
	if err != nil {
		return nil, err
	}
	x.mu.lanes[id] = share(l)
	return x.mu.lanes[id], nil
}

// runTransactions runs sessions in parallel, each with Options.Pipeline concurrent transactions.
func (l *load) runTransactions(ctx context.Context) error {
	return l.together(max(1, l.o.Connections/len(l.c.brokers)), func(int) error {
		return l.again(ctx, func() error { return l.txnSession(ctx) })
	})
}

// txnSession runs one session. If it fails, txnSession returns the original error rather than the net.ErrClosed that
// the other workers then get.
func (l *load) txnSession(ctx context.Context) error {
	x := newTxnSession(l)
	defer x.close()
	errs := make(chan error, l.o.Pipeline)
	var all sync.WaitGroup
	for range l.o.Pipeline {
		all.Go(func() {
			t := newTally()
			defer l.add(t)
			err := l.work(ctx, x.pusher(), t)
			// Closing the connections stops the other workers, which may be waiting for responses.
			if err != nil {
				x.close()
			}
			errs <- err
		})
	}
	all.Wait()
	close(errs)
	var closed error
	for err := range errs {
		if err != nil && !errors.Is(err, net.ErrClosed) {
			return err
		}
		closed = cmp.Or(closed, err)
	}
	return closed
}
