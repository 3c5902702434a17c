package broker

import (
	"slices"

	"ottla/internal/wire"
)

// Brokers that share a store present themselves as a Kafka cluster. Metadata lists all of them, with the serving broker
// as the leader of every partition and the standbys as replicas. A client may connect to any broker, because standbys
// forward connections. Produce and Fetch requests on a forwarded connection are redirected to the leader. If an admin
// client queries each broker for the resources that it hosts, the standbys report none.

// Node describes another broker that shares the store.
type Node struct {
	ID      int32
	Rack    string
	Host    string // Host and Port are the advertised address for one listener.
	Port    int32
	Offline bool // the broker has not been seen recently
}

// others returns the other brokers of the cluster, ordered by id.
func (b *Broker) others(s *wire.Session) []Node {
	if b.o.Others == nil {
		return nil
	}
	listener := ""
	if s != nil {
		listener = s.Listener
	}
	return b.o.Others(listener)
}

// nodes returns all brokers that a client of the session's listener can connect to.
func (b *Broker) nodes(s *wire.Session) []node {
	out := []node{b.node(s)}
	for _, o := range b.others(s) {
		if o.Offline || o.Host == "" {
			continue
		}
		n := node{id: o.ID, host: o.Host, port: o.Port}
		if o.Rack != "" {
			n.rack = &o.Rack
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(x, y node) int { return int(x.id) - int(y.id) })
	return out
}

// replicaSets derives a topic's replica lists from its replication factor. It is built once per response.
type replicaSets struct {
	all    []int32 // broker ids: this broker first, then online brokers, then offline ones
	online int
}

func (b *Broker) replicaSets(s *wire.Session) replicaSets {
	out, offline := replicaSets{all: []int32{b.o.NodeID}}, []int32(nil)
	for _, o := range b.others(s) {
		if o.Offline {
			offline = append(offline, o.ID)
		} else {
			out.all = append(out.all, o.ID)
		}
	}
	out.online = len(out.all)
	out.all = append(out.all, offline...)
	return out
}

// The of method returns the replicas, in-sync replicas and offline replicas for a replication factor. The slices are
// shared by all partitions and must not be modified.
func (r replicaSets) of(factor int) (replicas, inSync, offline []int32) {
	n := min(factor, len(r.all))
	online := min(n, r.online)
	return r.all[:n:n], r.all[:online:online], r.all[online:n:n]
}

// isForwarded reports whether the request arrived on a connection that a standby broker forwarded.
func isForwarded(r *wire.Request) bool { return r.Session != nil && r.Session.PassedOn }

// isBroker reports whether id belongs to a broker of this cluster.
func (b *Broker) isBroker(id int32) bool {
	return id == b.o.NodeID || slices.ContainsFunc(b.others(nil), func(o Node) bool { return o.ID == id })
}
