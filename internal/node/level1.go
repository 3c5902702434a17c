package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// At level 1, the broker that owns the volume runs like a single broker, and the others relay connections to it.

// Shared holds the additional state of the serving broker at level 1.
type Shared struct {
	Volume    *volume.Volume
	View      *member.View
	Forwarded map[string]net.Listener // connections forwarded by standby brokers, keyed by listener name
	Requests  *metrics.Store
	agreement *agreement      // may be nil
	bucket    *bucketWatch    // nil for a directory
	transport peers.Transport // reaches the standby brokers
}

// applyTo makes a front and its home use the volume.
func (s *Shared) applyTo(n *Node, where *homeOptions) {
	n.shared = s
	n.requests = s.Requests
	s.Requests.AddTo(n.metrics)
	where.mode = modeLevel1
	where.fs = s.Volume.FS()
	where.volume = s.Volume
	where.others = s.View.Roster
	where.isBroker = func(id int32) bool {
		_, found := s.layout().Broker(id)
		return found
	}
}

// layout returns the other brokers. It lists no volume, because this broker serves the only one.
func (s *Shared) layout() *layout.Layout {
	l := &layout.Layout{Controller: layout.None}
	for _, o := range s.View.Members() {
		offline := o.Offline || o.State == member.Left
		if o.Format != 0 {
			l.Brokers = append(l.Brokers, layout.Broker{
				ID:        o.ID,
				Rack:      o.Rack,
				Address:   o.Address,
				Listeners: o.Listeners,
				Offline:   offline,
			})
		}
	}
	slices.SortFunc(l.Brokers, func(a, b layout.Broker) int { return cmp.Compare(a.ID, b.ID) })
	return l
}

// runLevel1 stands by and serves in turn, until ctx is cancelled or the store is upgraded.
func (s *clusterProcess) runLevel1(ctx context.Context) error {
	port, relays := s.port.(*peers.Port)
	if !relays {
		return errors.New("a store at level 1 cannot be served on a simulated network")
	}
	defer port.Listeners(nil)
	var names []string
	for _, l := range s.o.Config.Listeners() {
		names = append(names, l.Name)
	}
	m := s.memberOptions(1)
	m.StandBy = s.standBy
	var serving atomic.Pointer[Node]
	m.Describe = func() member.Entry {
		e := s.describe()
		e.Erasure = erasureOf(nil, s.o.Config, true)
		if serving.Load() != nil {
			e.Erasure = erasureOf(slices.Collect(serving.Load().homes.all), s.o.Config, true)
		}
		return e
	}
	m.Rank = func() (fitter int, unfit bool) { // An owner whose disk is full steps down; see watchOffline.
		if s.fitness().Problem != "" {
			fitter = 1
		}
		return fitter, false
	}
	m.Serve = func(ctx context.Context, p member.Assignment) (member.Server, error) {
		o := s.o
		o.Shared = &Shared{p.Volume, p.View, port.Listeners(names), s.requests, s.agreement.Load(), s.bucket, port}
		o.Config = o.Config.With(map[string]string{"node.id": strconv.Itoa(int(p.ID)), "log.dirs": p.Dir})
		n, err := Start(ctx, o)
		if err != nil {
			return nil, err // returning n would give a non-nil interface that holds a nil pointer
		}
		serving.Store(n)
		reloadCall.Handle(port.Mux(), n.serveReload) // replaces the handler from its time as a standby
		s.requests.SetServes(true)
		s.agreement.Load().catalog.Store(n.catalog)
		return n, nil
	}
	return s.runMember(ctx, m)
}
