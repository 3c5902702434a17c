package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/lag"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/coordination/transactor"
	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/sources"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/sourcestore"
)

// Home is an open data directory: that of a single broker, or one volume of a cluster.
type Home struct {
	Share     layout.Share
	Catalog   *catalog.Catalog
	Producers *pidstore.Store
	// IDs issues producer ids. It is used only in volume 0.
	IDs *pidstore.IDs
	// Groups and Transactions may be nil only in Options.Home. Their APIs are then not served. Transactions needs
	// Groups.
	Groups       *coordinator.Coordinator
	Transactions *transactor.Coordinator
	// Queues hosts the share partitions. It may be nil only in Options.Home, which then offers no share groups.
	Queues *sharestate.Manager
	// Lag measures the backlog of groups. nil disables backlog.Tag.
	Lag *lag.Tracker
	// OffsetsPage calls Groups.OffsetsPage in the volume of the partition with the given internal number. It is used
	// only in volume 0. nil means that Groups has all partitions.
	OffsetsPage func(ctx context.Context, number uint64, index int32, from []byte) (*coordinator.OffsetsPage, error)
	// Sources tracks which client created each producer. nil disables that, and the quota on new producers.
	Sources sourcestore.Tracker
	// Report returns the statistics of the top sources in the whole cluster. It is used only in volume 0, with Sources.
	Report func(ctx context.Context, top int) sources.Report
	// Migrate serves an authorized request of `ottla migrate`. It is used only in volume 0. nil ignores such requests.
	Migrate func(ctx context.Context, principal string, r *migrate.Request) *migrate.Response
	// Instance is the value of migrate.Response.Instance. It is used only with Migrate.
	Instance string
	// Confirm returns nil if this broker still owned the volume at a moment after the call. It is nil on a single
	// broker.
	Confirm func(context.Context) error
	// Overdue returns nil while batches may be acknowledged before they are durable. Otherwise it returns a channel
	// that is closed when they may again. It is nil on a single broker.
	Overdue func() <-chan struct{}
	// Hurry, if set, is called before the append of a producer that sends and waits. Its commit must not wait for
	// more requests.
	Hurry func()
}

// TopicDeleted removes the state that groups have for a topic, after the home's catalog has deleted it.
func (h *Home) TopicDeleted(name string, id [16]byte) {
	if h.Groups != nil {
		h.Groups.TopicDeleted(name, id)
	}
	if h.Queues != nil {
		h.Queues.TopicDeleted(id)
	}
}

// openHome is a home together with the requests that use it.
type openHome struct {
	*Home
	confirmedAt atomic.Pointer[time.Time] // start of the last successful check; see ownership.go
	removed     atomic.Bool               // set under mu
	unused      chan struct{}             // closed when the home is removed and has no users

	mu    sync.Mutex
	users map[*visit]struct{} // bounded by the server's limits on connections and their requests
}

// homeList holds the open homes. Readers take no lock.
type homeList struct {
	change sync.Mutex
	list   atomic.Pointer[[]*openHome] // replaced as a whole
}

func (l *homeList) all() []*openHome {
	if list := l.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (l *homeList) add(h *Home) *openHome {
	l.change.Lock()
	defer l.change.Unlock()
	if slices.ContainsFunc(l.all(), func(o *openHome) bool { return o.Share.Number == h.Share.Number }) {
		panic("BUG: a volume has two homes")
	}
	open := &openHome{Home: h, unused: make(chan struct{}), users: map[*visit]struct{}{}}
	l.list.Store(new(append(slices.Clone(l.all()), open)))
	return open
}

// remove returns nil if h is not in the list.
func (l *homeList) remove(h *Home) *openHome {
	l.change.Lock()
	defer l.change.Unlock()
	all := l.all()
	at := slices.IndexFunc(all, func(o *openHome) bool { return o.Home == h })
	if at < 0 {
		return nil
	}
	l.list.Store(new(slices.Delete(slices.Clone(all), at, at+1)))
	return all[at]
}

// AddHome makes a front serve a volume.
func (b *Broker) AddHome(h *Home) {
	if b.o.Cluster == nil || h.Groups == nil || h.Transactions == nil {
		panic("BUG: AddHome needs a front, and a home with both coordinators")
	}
	b.homes.add(h)
}

// RemoveHome stops serving a volume, and returns when no request uses its home. New requests miss the home immediately,
// and long polls on it return. When ctx is cancelled, RemoveHome closes the connections of the remaining requests, and
// still waits for these. It does nothing if the home is not open.
//
// For Options.Home, it covers only the calls of ServeForwarded.
func (b *Broker) RemoveHome(ctx context.Context, home *Home) {
	h := b.homes.remove(home)
	if h == nil {
		return
	}
	h.mu.Lock()
	h.removed.Store(true)
	if len(h.users) == 0 {
		close(h.unused)
	}
	for v := range h.users {
		v.wake()
	}
	h.mu.Unlock()
	select {
	case <-h.unused:
		return
	case <-ctx.Done():
	}
	h.mu.Lock()
	for v := range h.users {
		go v.session.Abort() // Closing a TLS connection can block.
	}
	h.mu.Unlock()
	<-h.unused
}

// enter registers a user, unless the home was removed.
func (h *openHome) enter(v *visit) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.removed.Load() {
		return false
	}
	h.users[v] = struct{}{}
	return true
}

func (h *openHome) leave(v *visit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.users, v)
	if h.removed.Load() && len(h.users) == 0 {
		close(h.unused)
	}
}

// inVolumeZero is an internal partition number that belongs to volume 0 with any modulus.
const inVolumeZero = 0

// homeOf returns the home of the partition with the given internal number, or nil if this broker does not serve it. The
// home remains open until the request is complete.
func (b *Broker) homeOf(r *wire.Request, number uint64) *openHome {
	v := visitOf(r)
	if v == nil && b.home.Share.Has(number) {
		return b.home
	}
	if h := b.view(r.Session).home(number); h != nil && v.hold(h) {
		return h
	}
	return nil
}

// listedHomes returns the homes that a listing covers. Clients join the lists of all brokers, so complete is false if a
// volume is served neither here nor by another broker that is online.
func (b *Broker) listedHomes(r *wire.Request) (homes []*openHome, complete bool) {
	if isRelayed(r) {
		return nil, true
	}
	w := b.view(r.Session)
	slots := max(len(w.layout.Slots), 1)
	for _, h := range w.homes {
		slots = max(slots, int(h.Share.Modulus)) // The layout may predate a split.
	}
	for number := range uint64(slots) {
		h := w.home(number)
		if h == nil && w.leader(number).id == layout.None {
			return nil, false // No broker serves the volume.
		}
		if h == nil {
			continue // Its owner lists it.
		}
		if !visitOf(r).hold(h) {
			return nil, false // The home was removed after the view was taken.
		}
		if !slices.Contains(homes, h) {
			homes = append(homes, h)
		}
	}
	return homes, true
}

// listCoordinators calls list for each home of a listing, until it returns an error.
func (b *Broker) listCoordinators(r *wire.Request, list func(*openHome) error) error {
	homes, complete := b.listedHomes(r)
	if !complete {
		return kerr.CoordinatorLoadInProgress
	}
	for _, h := range homes {
		if err := list(h); err != nil {
			return err
		}
	}
	return nil
}
