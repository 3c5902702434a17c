package node

import (
	"errors"
	"fmt"
	"net/http"
	"syscall"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
)

// standBy forwards client connections to the serving broker until end is called. It also serves this broker's metrics
// and health checks, unless the HTTP address is in use, for example by another broker on this machine.
func (s *clusterProcess) standBy(view *member.View) (end func(), err error) {
	s.agreement.Load().catalog.Store(nil)
	s.requests.SetAssessment(nil)
	n := newFront(s.o)
	n.logger = s.logger
	s.requests.AddTo(n.metrics)
	s.requests.SetServes(false)
	if err := n.readCertificates(); err != nil {
		return nil, err
	}
	reloadCall.Handle(s.port.Mux(), n.serveReload)
	relay, err := s.relay(n, view)
	if errors.Is(err, syscall.EADDRINUSE) && s.sharesAddress() {
		n.logger.Info("this broker's address is in use by another process; it will accept clients only after it takes over", "reason", err)
	} else if err != nil {
		return nil, err
	}
	s.startup.end()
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

func (s *clusterProcess) relay(n *Node, view *member.View) (*peers.Relay, error) {
	o := peers.RelayOptions{
		Secret:         s.secret,
		ConnectionsMax: n.files.relayed,
		Logger:         n.logger,
		Rejected:       n.auditHandshake,
		Owner:          func() string { return view.Owner().Address },
		Dir:            absolute(s.dir),
		OwnerLacks: func(listener string) bool {
			owner := view.Owner()
			return owner.Address != "" && owner.Listeners[listener] == ""
		},
	}
	var err error
	for _, l := range n.config.Listeners() {
		e := peers.Endpoint{Name: l.Name}
		if l.TLS {
			e.TLS = n.certificates[l.Name].TLS()
		}
		if e.Principal, _, err = principals(n.config, l); err == nil {
			e.Listener, err = n.listenOn(l)
		}
		if err != nil {
			for _, bound := range o.Endpoints {
				_ = bound.Listener.Close()
			}
			return nil, listenError(l, err)
		}
		o.Endpoints = append(o.Endpoints, e)
	}
	return peers.StartRelay(o)
}
