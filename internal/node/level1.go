package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/storage/catalog"
)

// At level 1, the broker that owns the volume runs like a single broker, and the others relay connections to it.

func (c *clusterHost) ServeAlone(
	ctx context.Context, settings *config.Config, s *membership.Shared,
) (member.Server, membership.FrontParts, error) {
	o := c.options
	o.Config = settings
	o.Shared = s
	n, err := Start(ctx, o)
	if err != nil {
		return nil, membership.FrontParts{}, err
	}
	reloadCall.Handle(s.Port.Mux(), n.serveReload) // replaces the handler from its time as a standby
	return n, n.frontParts(), nil
}

// useShared makes a front and its home use the volume of s.
func (n *Node) useShared(s *membership.Shared, where *homeOptions) {
	n.shared = s
	n.requests = s.Requests
	s.Requests.AddTo(n.metrics)
	where.mode = modeLevel1
	where.fs = s.Volume.FS()
	where.volume = s.Volume
	where.others = s.View.Roster
	where.isBroker = s.IsBroker
}

// otherSettings implements broker.Options.OtherSettings.
func (n *Node) otherSettings(id int32) ([]catalog.StaticConfig, bool) {
	return n.shared.OtherSettings(id, n.config)
}

// StandBy also serves this broker's metrics and health checks, unless the HTTP address is in use, for example by
// another broker on this machine.
func (c *clusterHost) StandBy(s membership.Standby) (end func(), err error) {
	n := newFront(c.options)
	n.logger = c.limitedLogger
	s.Requests.AddTo(n.metrics)
	if err := n.readCertificates(); err != nil {
		return nil, err
	}
	reloadCall.Handle(s.Mux, n.serveReload)
	relay, err := n.startRelay(s)
	if errors.Is(err, syscall.EADDRINUSE) && s.SharesAddress() {
		n.logger.Info("this broker's address is in use by another process; it will accept clients only after it takes over", "reason", err)
	} else if err != nil {
		return nil, err
	}
	s.EndStartup() // frees the HTTP address
	if err := n.bindHTTP(); err != nil {
		n.logger.Info("cannot serve metrics while this broker stands by", "reason", err)
	} else if n.httpBound != nil {
		n.servePages(n.metrics.Handler(), func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, "ready: stands by")
		})
	}
	return func() {
		if relay != nil {
			relay.Stop()
		}
		n.stopHTTP()
		n.trail.Close()
	}, nil
}

func (n *Node) startRelay(s membership.Standby) (*peers.Relay, error) {
	o := peers.RelayOptions{
		Secret:         s.Secret,
		ConnectionsMax: n.files.relayed,
		Logger:         n.logger,
		Rejected:       n.auditHandshake,
		Owner:          func() string { return s.View.Owner().Address },
		Dir:            absolute(s.Dir),
		OwnerLacks: func(listener string) bool {
			owner := s.View.Owner()
			return owner.Address != "" && owner.Listeners[listener] == ""
		},
	}
	for _, l := range n.config.Listeners() {
		e, err := n.bindRelayEndpoint(l)
		if err != nil {
			for _, bound := range o.Endpoints {
				_ = bound.Listener.Close()
			}
			return nil, l.BindError(err)
		}
		o.Endpoints = append(o.Endpoints, e)
	}
	return peers.StartRelay(o)
}

func (n *Node) bindRelayEndpoint(l config.Listener) (e peers.Endpoint, err error) {
	e.Name = l.Name
	if l.TLS {
		e.TLS = n.certificates[l.Name].TLS()
	}
	e.Principal, _, err = principals(n.config, l)
	if err != nil {
		return e, err
	}
	e.Listener, err = n.listenOn(l)
	return e, err
}
