package member

import (
	"context"

	"ottla/internal/cluster/objects"
)

// testHost is the Host of a broker in a test cluster.
type testHost struct {
	NoController
	cluster  *cluster
	address  string
	store    objects.Store
	broker   *broker // nil if the test does not check the joining
	describe func() Entry
}

func (h testHost) Joined(id int32, process uint64, view *View) (leave func(), err error) {
	if h.broker == nil {
		return func() {}, nil
	}
	return h.broker.joined(id, process, view)
}

func (testHost) StandBy(*View) (end func(), err error) { return func() {}, nil }

func (h testHost) Serve(ctx context.Context, a Assignment) (Server, error) {
	return h.cluster.serve(h.address)(ctx, a)
}

func (h testHost) Started() {
	if observer, ok := h.store.(*objects.Observer); ok {
		observer.SetPatience(objects.Patience{})
	}
}

func (h testHost) Describe() Entry { return h.describe() }

func (testHost) Blocked() bool { return false }

func (h testHost) Probe(ctx context.Context, stuck string, bytes int64) error {
	return objects.Probe(ctx, h.store, stuck, bytes)
}

func (h testHost) Listens(ctx context.Context, address string) error {
	return h.cluster.listens(ctx, address)
}
