package node

import (
	"context"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/node/membership"
)

// homeCall is a call from one home to the home of a partition, which may be the same. It must be safe if it arrives
// late, twice, or at a former owner.
type homeCall[Req, Resp any] struct {
	remote peers.Call[addressed[Req], Resp]
	serve  func(context.Context, *home, *Req) (*Resp, error)
}

// addressed is a request to the home of a partition.
type addressed[Req any] struct {
	Number   uint64 `json:"number"`   // the internal number of the partition
	Revision uint64 `json:"revision"` // of the sender's catalog; the receiver waits until its own has caught up
	Request  Req    `json:"request"`
}

// smallBodyBytes limits a request or a response that has only a few short fields.
const smallBodyBytes = 1 << 10

// callLimits apply to a homeCall between different homes.
type callLimits struct {
	requestBytes  int64
	responseBytes int64
	timeout       time.Duration
}

func newHomeCall[Req, Resp any](
	name string, l callLimits, serve func(context.Context, *home, *Req) (*Resp, error),
) homeCall[Req, Resp] {
	return homeCall[Req, Resp]{
		serve: serve,
		remote: peers.Call[addressed[Req], Resp]{
			Name:             name,
			RequestBytesMax:  l.requestBytes,
			ResponseBytesMax: l.responseBytes,
			Timeout:          l.timeout,
		},
	}
}

// do makes the call once.
func (s homeCall[Req, Resp]) do(ctx context.Context, from *home, number uint64, req *Req) (*Resp, error) {
	if from.share.Has(number) {
		return s.serve(ctx, from, req)
	}
	address, err := from.front.cluster.OwnerOf(number)
	if err != nil {
		return nil, err
	}
	a := &addressed[Req]{Number: number, Revision: from.catalog.Revision(), Request: *req}
	return s.remote.Do(ctx, from.front.cluster, address, a)
}

func (s homeCall[Req, Resp]) handle(c *clusterFront) {
	s.remote.Handle(c.cluster.Mux(), func(ctx context.Context, a *addressed[Req]) (resp *Resp, err error) {
		err = c.withHome(ctx, a.Number, func(ctx context.Context, h *home) (err error) {
			if err := h.awaitRevision(ctx, a.Revision); err != nil {
				return err
			}
			resp, err = s.serve(ctx, h, &a.Request)
			return err
		})
		return resp, err
	})
}

// withHome calls use with the home of a partition. The home remains open until use returns, so use must return soon
// after its context is cancelled.
func (c *clusterFront) withHome(ctx context.Context, partition uint64, use func(context.Context, *home) error) error {
	for h := range c.homes.all {
		if h.share.Has(partition) {
			return useHome(ctx, h, use)
		}
	}
	return membership.ErrNotHere
}

// useHome calls use with a context that is also cancelled when the home starts to close.
func useHome(ctx context.Context, h *home, use func(context.Context, *home) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.listed, cancel)()
	return use(ctx, h)
}

// checkOwnership returns nil if this broker still owned the home when the call started.
func (h *home) checkOwnership(ctx context.Context) error {
	if h.mode == modeSingle {
		return nil
	}
	return h.volume.CheckOwnership(ctx)
}
