package volume

import (
	"context"
	"sync/atomic"
	"time"

	"ottla/internal/cluster/objects"
)

// Traffic is the load of a volume since it was opened.
type Traffic struct {
	Seconds  int64            `json:"seconds,omitempty"`
	Bytes    int64            `json:"bytes,omitempty"`    // the size of the committed changes
	Requests map[string]int64 `json:"requests,omitempty"` // requests to the store: create, get, list and delete
}

// Traffic returns the volume's load. It never blocks.
func (v *Volume) Traffic() Traffic {
	m := v.meter
	return Traffic{
		Seconds: int64(time.Since(m.started).Seconds()),
		Bytes:   m.committed.Load(),
		Requests: map[string]int64{
			"create": m.creates.Load(), "get": m.gets.Load(), "list": m.lists.Load(), "delete": m.deletes.Load(),
		},
	}
}

// meter is a store that counts the requests of one volume.
type meter struct {
	objects.Store
	started                       time.Time
	committed                     atomic.Int64
	creates, gets, lists, deletes atomic.Int64
}

// Create implements objects.Store.
func (m *meter) Create(ctx context.Context, name string, data []byte) error {
	m.creates.Add(1)
	return m.Store.Create(ctx, name, data)
}

// Get implements objects.Store.
func (m *meter) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	m.gets.Add(1)
	return m.Store.Get(ctx, name, off, n)
}

// List implements objects.Store.
func (m *meter) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	m.lists.Add(1)
	return m.Store.List(ctx, prefix, after, limit)
}

// Delete implements objects.Store.
func (m *meter) Delete(ctx context.Context, names []string) error {
	m.deletes.Add(1)
	return m.Store.Delete(ctx, names)
}

// Unwrap returns the underlying store, whose kind determines how objects.Retrying divides a listing into pages.
func (m *meter) Unwrap() objects.Store { return m.Store }
