package membership

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// At level 1, the broker that owns the volume runs like a single broker, and the others relay connections to it.

// Standby holds what a standby broker at level 1 needs to relay connections.
type Standby struct {
	View     *member.View
	Requests *metrics.Store
	Mux      *peers.Mux
	Secret   []byte // see peers.RelayOptions
	Dir      string // the broker's local directory
	// SharesAddress reports whether another broker advertises one of this broker's addresses.
	SharesAddress func() bool
	// EndStartup frees the HTTP address; see Host.ServeStartup.
	EndStartup func()
}

// Shared holds the additional state of the serving broker at level 1.
type Shared struct {
	Volume    *volume.Volume
	View      *member.View
	Forwarded map[string]net.Listener // connections forwarded by standby brokers, keyed by listener name
	Requests  *metrics.Store
	Port      peers.Network // reaches the standby brokers
	// Differences returns the settings in which the brokers differ. It may be nil.
	Differences func() []string

	bucket *bucketWatch // nil for a directory
}

func (s *Shared) differences() []string {
	if s.Differences == nil {
		return nil
	}
	return s.Differences()
}

// RefreshGauges updates the metrics of the cluster before a scrape.
func (s *Shared) RefreshGauges() {
	s.Requests.SetAssessment(&metrics.Assessment{Differences: keysOfDifferences(s.differences())})
}

// IsBroker reports whether another broker has the given id.
func (s *Shared) IsBroker(id int32) bool {
	_, found := s.Layout().Broker(id)
	return found
}

// Layout returns the other brokers. It lists no volume, because this broker serves the only one.
func (s *Shared) Layout() *layout.Layout {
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
func (p *process) runLevel1(ctx context.Context) error {
	port, relays := p.port.(*peers.Port)
	if !relays {
		return errors.New("a store at level 1 cannot be served on a simulated network")
	}
	defer port.Listeners(nil)
	m := p.memberOptions(1)
	m.Host = &level1Host{process: p, relayPort: port}
	return p.runMember(ctx, m)
}

// level1Host implements member.Host for a store at level 1.
type level1Host struct {
	*process
	member.NoController
	relayPort *peers.Port
	serving   atomic.Pointer[FrontParts] // the last front that has served; nil before the first takeover
}

func (h *level1Host) Describe() member.Entry {
	e := h.describe()
	var homes []HomeParts
	if front := h.serving.Load(); front != nil {
		homes = slices.Collect(front.Homes)
	}
	e.Erasure = erasureOf(homes, h.options.Config, true)
	return e
}

func (h *level1Host) Joined(id int32, _ uint64, view *member.View) (leave func(), err error) {
	return h.join(id, view), nil
}

// Rank never asks for a handover. An owner whose disk is full takes its home offline, and so steps down by itself.
func (h *level1Host) Rank() (fitter int, unfit bool) {
	if h.fitness().Problem != "" {
		fitter = 1
	}
	return fitter, false
}

func (h *level1Host) StandBy(view *member.View) (end func(), err error) {
	h.agreement.Load().catalog.Store(nil)
	h.requests.SetAssessment(nil)
	h.requests.SetServes(false)
	return h.host.StandBy(Standby{
		View:          view,
		Requests:      h.requests,
		Mux:           h.port.Mux(),
		Secret:        h.secret,
		Dir:           h.dir,
		SharesAddress: h.sharesAddress,
		EndStartup:    h.startup.end,
	})
}

func (h *level1Host) Serve(ctx context.Context, assigned member.Assignment) (member.Server, error) {
	var names []string
	for _, l := range h.options.Config.Listeners() {
		names = append(names, l.Name)
	}
	server, front, err := h.host.ServeAlone(ctx, h.configOf(assigned.ID, assigned.Dir), &Shared{
		Volume:      assigned.Volume,
		View:        assigned.View,
		Forwarded:   h.relayPort.Listeners(names),
		Requests:    h.requests,
		Port:        h.port,
		Differences: h.agreement.Load().list,
		bucket:      h.bucket,
	})
	if err != nil {
		return nil, err
	}
	h.serving.Store(&front)
	h.requests.SetServes(true)
	h.agreement.Load().catalog.Store(front.Catalog)
	return server, nil
}
