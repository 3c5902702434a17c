package node

import (
	"context"
	"sync"

	"ottla/internal/broker"
	"ottla/internal/storage/seglog"
)

// Stepped lets a test do the work of a node's background tasks, so that it can inject a fault at a chosen step. The
// node starts and stops as always, but does not start these tasks. On a volume, it assumes that it is the only broker.
type Stepped struct {
	PassFilesMax int // see seglog.Options

	// Start sets the remaining fields.
	Broker    *broker.Broker
	Home      *broker.Home
	Logs      *seglog.Store
	Clean     bool        // whether the last run stopped cleanly, or there was none
	Recover   func()      // loads all partitions, once; after a crash, no stop is clean without it
	GoOffline func(error) // acts as if one part could no longer write
}

func (s *Stepped) bind(n *Node) {
	h := n.home
	h.background.load = context.Background()
	s.Broker = n.broker
	s.Home = h.parts
	s.Logs = h.logs
	s.Clean = h.directory.clean
	s.GoOffline = h.goOffline
	s.Recover = sync.OnceFunc(func() { h.recoverAll(context.Background()) })
}
