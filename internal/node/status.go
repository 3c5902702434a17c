package node

import (
	"context"

	"ottla/internal/node/membership"
	"ottla/internal/protocol/overview"
)

// This file has the front's reports on itself and its cluster. Package membership computes them from these parts.

func (n *Node) frontParts() membership.FrontParts {
	return membership.FrontParts{
		Config:  n.config,
		Catalog: n.catalog,
		Metrics: n.metrics,
		Logger:  n.logger,
		Version: n.version,
		Started: n.started,
		Homes: func(yield func(membership.HomeParts) bool) {
			n.homes.all(func(h *home) bool { return yield(homePartsOf(h)) })
		},
	}
}

func homePartsOf(h *home) membership.HomeParts {
	return membership.HomeParts{Share: h.share, Volume: h.volume, Catalog: h.catalog, Logs: h.logs}
}

// overview implements broker.Options.Overview.
func (n *Node) overview(ctx context.Context) *overview.Report {
	r := &overview.Report{}
	switch {
	case n.cluster != nil:
		r = n.cluster.Overview(ctx)
	case n.shared != nil:
		r = n.shared.Overview(n.frontParts())
	}
	r.Erasure = n.erasure()
	r.RemovalHeld = n.catalog.RemovalHeld()
	return r
}

// erasure returns the promise for the whole cluster, as far as this broker knows it.
func (n *Node) erasure() *overview.Erasure {
	switch {
	case n.cluster != nil:
		return n.cluster.Erasure()
	case n.shared != nil:
		return n.shared.Erasure(n.frontParts())
	}
	return membership.ErasureOfSingle(n.frontParts())
}
