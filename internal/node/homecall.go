package node

import (
	"context"
	"time"

	"ottla/internal/cluster/peers"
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

// callLimits apply to a homeCall between different homes.
type callLimits struct {
	requestBytes, responseBytes int64
	timeout                     time.Duration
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
	address, err := from.front.ownerOf(number)
	if err != nil {
		return nil, err
	}
	return s.remote.Do(ctx, from.front, address, &addressed[Req]{number, from.catalog.Revision(), *req})
}

func (s homeCall[Req, Resp]) handle(c *clusterFront) {
	s.remote.Handle(c.process.port.Mux(), func(ctx context.Context, a *addressed[Req]) (resp *Resp, err error) {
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

// checkOwnership returns nil if this broker still owned the home when the call started.
func (h *home) checkOwnership(ctx context.Context) error {
	if h.mode == modeSingle {
		return nil
	}
	return h.volume.CheckOwnership(ctx)
}
