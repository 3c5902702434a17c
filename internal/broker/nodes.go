package broker

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// Brokers that share a store present themselves as a Kafka cluster. The owner of a volume is the leader of its
// partitions, and the volume's run number determines their leader epoch. The other brokers appear as replicas.

// clusterView is the cluster as the clients of one listener see it at one moment.
type clusterView struct {
	broker  *Broker
	session *wire.Session
	layout  *layout.Layout
	homes   []*openHome
	placed  map[int32]*placement // keyed by the leader's id
}

var noLayout = &layout.Layout{Controller: layout.None}

func (b *Broker) layout() *layout.Layout {
	if b.o.Layout == nil {
		return noLayout
	}
	return cmp.Or(b.o.Layout(), noLayout)
}

func (b *Broker) view(s *wire.Session) *clusterView {
	return &clusterView{broker: b, session: s, layout: b.layout(), homes: b.homes.all()}
}

func (b *Broker) clusterID() string {
	if b.o.Cluster != nil {
		return b.o.Catalog.ClusterID()
	}
	return b.o.ClusterID
}

// home returns the local home of the partition with the given internal number, or nil. Of a home and the layout, the
// higher run number wins: the layout may not list a new home yet, and a home may not have noticed a takeover.
func (w *clusterView) home(number uint64) *openHome {
	run := w.layout.VolumeOf(number).Run
	for _, h := range w.homes {
		if h.Share.Has(number) && (run == layout.None || run <= h.Catalog.Run()) {
			return h
		}
	}
	return nil
}

// leader is the broker that serves a partition. Its id is layout.None if there is none.
type leader struct{ id, epoch int32 }

func (w *clusterView) leader(number uint64) leader {
	if h := w.home(number); h != nil {
		return leader{id: w.broker.o.NodeID, epoch: h.Catalog.Run()}
	}
	v := w.layout.VolumeOf(number)
	if !w.isOtherOnline(v.Owner) {
		return leader{id: layout.None, epoch: v.Run}
	}
	return leader{id: v.Owner, epoch: v.Run}
}

// leaderOf is like leader, but returns the partition's leader epoch instead of the volume's run number.
func (w *clusterView) leaderOf(t *catalog.Topic, index int32) leader {
	l := w.leader(t.Number(index))
	l.epoch = t.Import.LeaderEpoch(l.epoch)
	return l
}

func (w *clusterView) isOtherOnline(id int32) bool {
	o, found := w.layout.Broker(id)
	return found && !o.Offline && id != w.broker.o.NodeID
}

// controller returns the broker to which clients should send changes, or layout.None.
func (w *clusterView) controller() int32 {
	id := w.layout.Controller
	switch {
	case w.home(inVolumeZero) != nil:
		return w.broker.o.NodeID
	case !w.isOtherOnline(id):
		return layout.None
	case w.node(id) == nil:
		return w.broker.o.NodeID // The controller lacks the client's listener, but this broker forwards to it.
	}
	return id
}

// node returns the address of a broker. It is nil if the broker is unknown or offline, or lacks the client's listener.
func (w *clusterView) node(id int32) *node {
	if id == w.broker.o.NodeID {
		return new(w.broker.node(w.session))
	}
	o, found := w.layout.Broker(id)
	if !found || o.Offline {
		return nil
	}
	host, port, err := net.SplitHostPort(o.Listeners[listenerOf(w.session)])
	number, badPort := strconv.ParseUint(port, 10, 16)
	if err != nil || badPort != nil || host == "" {
		return nil
	}
	n := &node{id: id, host: host, port: int32(number)}
	if o.Rack != "" {
		n.rack = new(o.Rack)
	}
	return n
}

// nodes returns all brokers that the client can connect to, ordered by id.
func (w *clusterView) nodes() []node {
	out := []node{w.broker.node(w.session)}
	for _, o := range w.layout.Brokers {
		if n := w.node(o.ID); n != nil && o.ID != w.broker.o.NodeID {
			out = append(out, *n)
		}
	}
	slices.SortFunc(out, func(x, y node) int { return cmp.Compare(x.id, y.id) })
	return out
}

// leaderHint tells a client where to retry (KIP-951).
type leaderHint struct {
	node
	epoch int32
}

// hintHere returns a hint that names this broker.
func (b *Broker) hintHere(s *wire.Session, epoch int32) *leaderHint {
	return &leaderHint{node: b.node(s), epoch: epoch}
}

// hintElsewhere returns a hint for a partition that is not served here, or nil if no other leader is known.
func (b *Broker) hintElsewhere(s *wire.Session, t *catalog.Topic, index int32) *leaderHint {
	if !hasPartition(t, index) {
		return nil
	}
	w := b.view(s)
	l := w.leaderOf(t, index)
	if n := w.node(l.id); n != nil && l.id != b.o.NodeID {
		return &leaderHint{node: *n, epoch: l.epoch}
	}
	return nil
}

// placement describes the partitions of one leader. It is built once per response.
type placement struct {
	leader int32   // layout.None if the client cannot reach it
	code   int16   // the reason for that
	all    []int32 // broker ids: the leader first, then online brokers, then offline ones
	online int
}

// place returns the placement and the leader epoch of a partition.
func (w *clusterView) place(t *catalog.Topic, index int32) (*placement, int32) {
	l := w.leaderOf(t, index)
	p := w.placed[l.id]
	if p == nil {
		p = w.newPlacement(l.id)
		if w.placed == nil {
			w.placed = map[int32]*placement{}
		}
		w.placed[l.id] = p
	}
	return p, l.epoch
}

func (w *clusterView) newPlacement(leader int32) *placement {
	p := &placement{leader: leader}
	self := w.broker.o.NodeID
	online := []int32{self}
	var offline []int32
	for _, o := range w.layout.Brokers {
		if o.ID == self {
			continue // This broker is online, whatever the layout reports.
		}
		if o.Offline {
			offline = append(offline, o.ID)
		} else {
			online = append(online, o.ID)
		}
	}
	slices.Sort(online) // All brokers must report the same order.
	if at := slices.Index(online, leader); at > 0 {
		online = slices.Insert(slices.Delete(online, at, at+1), 0, leader)
	}
	p.all = append(online, offline...)
	p.online = len(online)
	if leader == layout.None {
		p.code = codeLeaderNotAvailable
	} else if w.node(leader) == nil {
		p.leader = layout.None
		p.code = codeListenerNotFound
	}
	return p
}

// replicas returns the replicas, in-sync replicas and offline replicas for a replication factor. The slices are shared
// by all partitions and must not be modified.
func (p *placement) replicas(factor int) (replicas, inSync, offline []int32) {
	n := min(factor, len(p.all))
	online := min(n, p.online)
	return p.all[:n:n], p.all[:online:online], p.all[online:n:n]
}
