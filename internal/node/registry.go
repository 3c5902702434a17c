package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/node/config"
	"ottla/internal/node/gate"
	"ottla/internal/protocol/schemacall"
	"ottla/internal/protocol/wire"
	"ottla/internal/registry"
)

// This file has the listener of the schema registry. registry_route.go takes its requests to the leader of its topic.

const (
	registryConnectionsMax = 2048
	// registryReadTimeout limits the arrival of a request.
	registryReadTimeout = time.Minute
	// registryWriteTimeout also limits its handling and its response.
	registryWriteTimeout = 90 * time.Second
	// registryRequestsMax limits the requests that a broker handles or forwards at the same time.
	registryRequestsMax = 256
)

// schemaRegistry is the front of the schema registry. Every broker has one, because it may lead the topic even if it
// has no listener. It implements broker.SchemaRegistry.
type schemaRegistry struct {
	*Node
	bound    net.Listener   // nil without a listener
	gate     *gate.Listener // the same, in a cluster
	web      *http.Server
	counters *metrics.Schemas // nil without a listener
	slots    chan struct{}    // holds one element for each request in progress
}

// On implements broker.SchemaRegistry. A broker that was started without the key still protects the topic.
func (s *schemaRegistry) On() bool {
	if _, on := s.config.Registry(); on || s.cluster == nil {
		return on
	}
	others, _ := s.cluster.View.Roster() // An outdated list is still the best evidence.
	return slices.ContainsFunc(others, func(o member.Other) bool {
		return isRunningBroker(o) && isRegistryListener(o.Settings[config.RegistryListenerKey])
	})
}

func isRegistryListener(value string) bool {
	_, err := config.ParseListener(value)
	return err == nil
}

// bindRegistry binds the registry's address. A broker of a cluster that shares its addresses with another on the same
// machine binds it when it takes over.
func (n *Node) bindRegistry() (err error) {
	l, on := n.config.Registry()
	if !on {
		return nil
	}
	s := &n.schemas
	if n.cluster == nil {
		s.bound, err = n.listenOn(l)
	} else {
		s.gate = gate.New(l, n.listenOn)
		s.gate.Admit()
		s.bound = s.gate
		if !n.cluster.YieldsAddress() {
			err = s.gate.Bind()
		}
	}
	if err != nil {
		return fmt.Errorf("cannot serve the schema registry on %s: %w (choose another address with %s)",
			l.Addr(), err, config.RegistryListenerKey)
	}
	return nil
}

// rebind binds the address of a broker that has yielded it so far.
func (s *schemaRegistry) rebind() {
	if s.gate == nil {
		return
	}
	if err := s.gate.Bind(); err != nil {
		s.logger.Warn("cannot serve the schema registry; choose another address with schema.registry.listener", "error", err)
	}
}

func (s *schemaRegistry) start() {
	l, on := s.config.Registry()
	if !on {
		return
	}
	s.counters = metrics.NewSchemas(s.metrics, func() (versions float64) {
		for h := range s.homes.all {
			versions += float64(h.schemas.versions())
		}
		return versions
	})
	o := registry.HandlerOptions{Authenticate: s.authenticate, Serve: s.serve}
	if s.config.RegistryIsAnonymous() {
		o.Hosts = s.hostNames(l, "schema.registry.hosts")
	}
	s.web = &http.Server{
		Handler:        registry.NewHandler(o),
		ReadTimeout:    registryReadTimeout,
		WriteTimeout:   registryWriteTimeout,
		MaxHeaderBytes: registryHeaderBytesMax,
	}
	s.startHTTP(s.web, l, s.bound, &httpSlots{max: s.files.registry, unusedMin: httpUnusedMin}, func(err error) {
		s.logger.Error("the listener of the schema registry failed, and is unavailable until the broker restarts",
			"address", s.RegistryURL(), "error", err)
	})
}

// RegistryURL returns the URL of the schema registry, or "" if this broker has no listener for it.
func (n *Node) RegistryURL() string {
	switch l, on := n.config.Registry(); {
	case !on:
		return ""
	case l.TLS:
		return "https://" + n.schemas.bound.Addr().String()
	}
	return "http://" + n.schemas.bound.Addr().String()
}

// authenticate identifies a client as the console does.
func (s *schemaRegistry) authenticate(r *http.Request) (schemacall.Caller, error) {
	c := credentialsOf(r)
	if s.outdated() != nil { // A broker that has just started is about to get the users.
		waiting, cancel := context.WithTimeout(r.Context(), catalogWaitMax)
		defer cancel()
		if err := s.cluster.Follower.Await(waiting, func() bool { return s.outdated() == nil }); err != nil {
			return schemacall.Caller{}, errors.New("this broker has no contact with a controller; see its log")
		}
	}
	own, _ := s.config.Registry()
	who, refused := s.webIdentity(r.Context(), &c, own, registryLogins)
	if refused == nil {
		if who.Principal != wire.Anonymous || own.Login {
			s.auditWebLogin(&c, registryLogins, who.Principal, nil)
		}
		return schemacall.Caller{Principal: []byte(who.Principal), From: c.from, Client: c.agent}, nil
	}
	s.loginFailed(&c, registryLogins, refused)
	s.delayRefusal(r.Context(), &c)
	if refused.Temporary && c.hasPassword {
		return schemacall.Caller{}, errors.New("the broker cannot check passwords now; try again")
	}
	return schemacall.Caller{}, registry.ErrLogin
}

// Serve implements broker.SchemaRegistry. A Kafka listener without logins must not open a registry to anonymous changes
// that its own listener would not accept. Reading reveals nothing that the topic does not.
func (s *schemaRegistry) Serve(
	ctx context.Context, caller schemacall.Caller, req *schemacall.Request,
) *schemacall.Response {
	isAnonymousChange := string(caller.Principal) == wire.Anonymous && registry.Changes(req)
	if !isAnonymousChange {
		return s.serve(ctx, caller, req)
	}
	_, hasListener := s.config.Registry()
	hasAnonymousListener := hasListener && s.config.RegistryIsAnonymous()
	hasACLs := s.rules != nil
	if !hasACLs && !hasAnonymousListener {
		return s.reject(caller, req, registry.Forbidden("Changes to the schema registry need a login."))
	}
	isRemote := !caller.From.Addr().Unmap().IsLoopback()
	if isRemote && !s.config.Bool("schema.registry.allow.anonymous") {
		return s.reject(caller, req,
			registry.Forbidden("Changes from other machines need a login, or schema.registry.allow.anonymous=true."))
	}
	return s.serve(ctx, caller, req)
}
