package node

import "ottla/internal/protocol/sources"

// Activity returns the early events of all producers and consumers since the node started. It may also be called after
// Stop or Kill.
func (n *Node) Activity() sources.Activity { return n.broker.Activity(0) }
