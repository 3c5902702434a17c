package node

import (
	"context"

	"ottla/internal/cluster/peers"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/node/membership"
)

// This file has the calls with which a transaction spans volumes. Package transactor defines their meaning. A "number"
// is the internal number of a partition, which determines its volume; see layout.Share.

// txnCallBytesMax limits the requests and responses of transactions. A partition takes at most 450 bytes, which leaves
// space for the transactional id.
const txnCallBytesMax = 512 * transactor.CallPartitionsMax

var (
	beginCall = txnCall[transactor.BeginRequest, transactor.BeginResponse]("begin")
	lookCall  = txnCall[transactor.LookRequest, transactor.Progress]("look")
	markCall  = txnCall[transactor.MarkRequest, transactor.Progress]("mark")
)

func txnCall[Req, Resp any](name string) peers.Call[Req, Resp] {
	return peers.Call[Req, Resp]{
		Name:             name,
		RequestBytesMax:  txnCallBytesMax,
		ResponseBytesMax: txnCallBytesMax,
		Timeout:          transactor.CallTimeout,
	}
}

// handleTxnCalls serves the calls of transactions for all homes.
func (c *clusterFront) handleTxnCalls(m *peers.Mux) {
	s := transactor.Service{
		With: func(ctx context.Context, number uint64, use func(context.Context, *transactor.Coordinator) error) error {
			return c.withHome(ctx, number, func(ctx context.Context, h *home) error { return use(ctx, h.transactions) })
		},
	}
	beginCall.Handle(m, s.Begin)
	lookCall.Handle(m, s.Look)
	markCall.Handle(m, s.Mark)
}

// txnPeers connects the transaction coordinator of a home to the other volumes.
type txnPeers struct{ home *home }

// txnPeers returns nil if the home has all partitions.
func (h *home) txnPeers() transactor.Peers {
	if h.share.Modulus <= 1 { // The modulus is the number of volumes.
		return nil
	}
	return txnPeers{h}
}

// Locate implements transactor.Peers.
func (x txnPeers) Locate(p txn.Partition) (number uint64, local bool, err error) {
	t, found := x.home.catalog.Topic(p.Topic)
	if !found && x.home.catalog.IsDeleting(p.Topic) {
		// The topic counts as gone only after its purge. Until then, a volume that lags could add the producer's next
		// batches to a transaction whose marker was skipped.
		return 0, false, transactor.ErrDeleting
	}
	if !found || p.Index < 0 || int(p.Index) >= t.PartitionCount() {
		return 0, false, transactor.ErrGone
	}
	number = t.Number(p.Index)
	return number, x.home.share.Has(number), nil
}

// Owner implements transactor.Peers. Only in modeCluster can a home reach other volumes. The calls below need an
// address from Owner, so they run only in that mode, in which the home has a front.
func (x txnPeers) Owner(number uint64) (string, error) {
	if x.home.mode != modeCluster {
		return "", membership.ErrNoOwner
	}
	return x.home.front.cluster.OwnerOf(number)
}

// CheckOwnership implements transactor.Peers.
func (x txnPeers) CheckOwnership(ctx context.Context) error { return x.home.volume.CheckOwnership(ctx) }

// Begin implements transactor.Peers.
func (x txnPeers) Begin(
	ctx context.Context, address string, req *transactor.BeginRequest,
) (*transactor.BeginResponse, error) {
	return beginCall.Do(ctx, x.home.front.cluster, address, req)
}

// Look implements transactor.Peers.
func (x txnPeers) Look(ctx context.Context, address string, req *transactor.LookRequest) (*transactor.Progress, error) {
	return lookCall.Do(ctx, x.home.front.cluster, address, req)
}

// Mark implements transactor.Peers.
func (x txnPeers) Mark(ctx context.Context, address string, req *transactor.MarkRequest) (*transactor.Progress, error) {
	return markCall.Do(ctx, x.home.front.cluster, address, req)
}
