package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/broker"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/console"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/server"
	"ottla/internal/security/audit"
	"ottla/internal/security/certs"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/sourcestore"
)

// Options say what a node is made of.
type Options struct {
	Config *config.Config
	FS     disk.FS
	// Shared is set for the serving broker of a store at level 1. FS is then ignored.
	Shared *membership.Shared
	Logger *slog.Logger // nil: nothing is logged
	Banner io.Writer    // where to say what is served, once it is; nil: nowhere
	// Version is shown in the banner.
	Version string
	// Listen binds an address; nil: net.Listen does.
	Listen func(network, address string) (net.Listener, error)
	// Killable makes Kill possible, for tests.
	Killable bool
	// EventsMax is the number of events that Activity can return; 0: sourcestore.EventsMax.
	EventsMax int
	// Stepped is set by tests that must decide when the node uses its disk.
	Stepped *Stepped
	// Store and Peers replace the configured store and the peer port of ServeShared, for simulations.
	Store objects.Store
	Peers peers.Network
	// Database replaces the database of store.log, for simulations. It has an effect even without that setting.
	Database logdb.Database
	// DialSource replaces the network between the broker and the sources of its copies, for simulations.
	DialSource dialFunc
	// Mapped, if set, is called with each change of the memory that requests take outside of Go's heap.
	Mapped func(delta int64)
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Node is a running broker. The type itself is the broker's front.
type Node struct {
	access
	dir      string
	logLimit *logLimit
	version  string
	listen   func(network, address string) (net.Listener, error)
	mapped   func(delta int64) // see Options.Mapped
	dial     dialFunc          // see Options.DialSource
	started  time.Time
	faults   *disk.Faults // nil unless killable
	metrics  *metrics.Metrics
	events   sourcestore.EventLog

	files       fileBudget
	connections connectionWatch

	homes    homeSet
	home     *home               // the home that is open as long as the front; nil at level 2
	shared   *membership.Shared  // set at level 1
	cluster  *membership.Cluster // set at level 2
	requests *metrics.Store      // nil on a single broker

	certificates map[string]*certs.Server   // keyed by the names of the TLS listeners
	advertised   map[string]config.Listener // keyed by listener name, with host and port filled in
	bound        []net.Listener
	httpBound    net.Listener
	broker       *broker.Broker
	server       *server.Server
	http         *http.Server
	serving      sync.WaitGroup   // the goroutines of the HTTP servers
	console      *console.Console // nil if it is off
	schemas      schemaRegistry

	stopping sync.Once
	stopErr  error
}

func newFront(o Options) *Node {
	n := &Node{dir: o.Config.Text("log.dirs"), version: o.Version, listen: o.Listen, dial: o.DialSource, started: time.Now(), metrics: metrics.New()}
	n.mapped = o.Mapped
	n.events.Limit = o.EventsMax
	n.files = fileBudgetOf(o.Config)
	n.connections.broker = int32(o.Config.Int("node.id"))
	n.schemas = schemaRegistry{Node: n, slots: make(chan struct{}, registryRequestsMax)}
	broker.AddSeries(n.metrics.Server)
	n.metrics.Share.GroupLetters.SetLimit(namesMax(o.Config, "metrics.groups.max"))
	if !o.Config.Bool("metrics.names.enable") {
		n.metrics.HideTopicNames()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if n.listen == nil {
		n.listen = net.Listen
	}
	handler := newLogHandler(o.Logger.Handler())
	n.config, n.logger, n.logLimit = o.Config, slog.New(handler), handler.limit
	n.trail = audit.New(trailHandler{o.Logger.Handler(), handler.limit})
	return n
}

// Start builds a front with one home, and returns when it accepts connections. ctx bounds only the startup.
func Start(ctx context.Context, o Options) (*Node, error) {
	n := newFront(o)
	where := homeOptions{config: n.config, fs: o.FS, dir: n.dir, logger: n.logger, dial: n.dial}
	where.connections = &n.connections
	where.trail = n.trail
	if o.Shared != nil {
		n.useShared(o.Shared, &where)
	}
	if o.Stepped != nil {
		where.passFilesMax, where.others = o.Stepped.PassFilesMax, nil
	}
	if o.Killable {
		n.faults = disk.NewFaults()
		where.fs = disk.NewFaulty(where.fs, n.faults)
	}
	h := newHome(where, n.metrics)
	n.home = h
	openHome := func() error {
		if err := h.open(ctx); err != nil {
			return err
		}
		n.homes.add(h)
		n.catalog = h.catalog
		return nil
	}
	err := runSteps(ctx, n.readCertificates, h.lockUsedDirectory, n.bind, openHome, n.openAccess, n.serve, n.openConsole, n.serveHTTP)
	if err != nil {
		if h.directory != nil && n.server == nil { // otherwise clients may have written to it
			h.directory.failed = true
		}
		return nil, h.startFailure(err, n.Stop(context.Background()))
	}
	n.warnOfSettings()
	n.announce(o.Banner, h, n.started)
	if o.Stepped != nil {
		o.Stepped.bind(n)
	} else {
		h.startBackground(n.announceRunning)
	}
	return n, nil
}

// runSteps calls the steps in order, until one fails or ctx is cancelled.
func runSteps(ctx context.Context, steps ...func() error) error {
	for _, step := range steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// bind takes the addresses before anything in the data directory is touched, so that a port in use leaves a clean directory clean.
func (n *Node) bind() error {
	for _, l := range n.config.Listeners() {
		bound, err := n.listenOn(l)
		if err != nil {
			return l.BindError(err)
		}
		n.bound = append(n.bound, bound)
	}
	return runSteps(context.Background(), n.bindHTTP, n.bindRegistry)
}

func (n *Node) bindHTTP() (err error) {
	l, on := n.config.HTTP()
	if !on {
		return nil
	}
	if n.httpBound, err = n.listenOn(l); err != nil {
		return fmt.Errorf("cannot serve metrics on %s: %w (choose another address with --http HOST:PORT, or use --http off)", l.Addr(), err)
	}
	return nil
}

// brokerOptions returns the options of handlers that use the catalog, users, ACLs and quotas of a.
func (n *Node) brokerOptions(a *access) broker.Options {
	o := broker.Options{
		Catalog: a.catalog, Logins: a.logins, Rules: a.rules, Quotas: a.quotas,
		NodeID: int32(n.config.Int("node.id")), ClusterID: a.catalog.ClusterID(), Rack: n.config.Text("broker.rack"),
		Advertised: n.advertisedAddr, Overview: n.overview, Registry: &n.schemas,
		ReloadCertificates: n.reloadCertificates,
		AutoCreate:         func() bool { return a.catalog.BrokerValue("auto.create.topics.enable") == "true" },
		DataDir:            absolute(n.dir),
		Limits: broker.Limits{
			FetchBytesMax:     int32(n.config.Int("fetch.max.bytes")),
			FetchSessionSlots: fetchSessions(n.config),
			TelemetryBytesMax: int32(n.config.Int("telemetry.max.bytes")),
			ShareSessionsMax:  int(n.config.Int("group.share.max.share.sessions")),
		},
		Metrics: n.metrics, Logger: n.logger, Audit: n.trail, Events: &n.events,
	}
	lock := lockDurationSetting(n.config)
	o.ShareLockDuration = func(group string) time.Duration { return lock.millis(a.catalog.GroupOverrides(group)) }
	switch {
	case n.cluster != nil:
		o.Layout, o.IsFormerID = n.cluster.Follower.Layout, n.cluster.View.IsFormerID
	case n.shared != nil:
		o.Layout, o.IsFormerID, o.OtherSettings = n.shared.Layout, n.shared.View.IsFormerID, n.otherSettings
	}
	return o
}

// serve builds the handlers, and starts to accept clients.
func (n *Node) serve() (err error) {
	n.advertised = resolveAdvertised(n.config, n.bound)
	handlers := n.brokerOptions(&n.access)
	if n.cluster != nil {
		handlers.Cluster = n.cluster.Follower
	} else {
		handlers.Home = n.home.parts
	}
	n.broker = broker.New(handlers)
	if n.home != nil {
		n.home.openManager(&n.access, n.broker, &n.schemas)
	}
	o := server.Options{
		Handler:             n.broker,
		ConnectionsMax:      n.files.connections,
		ConnectionsMaxName:  n.connectionLimitName(),
		ConnectionsPerIPMax: int(n.config.Int("max.connections.per.ip")),
		FoldClientID:        sourcestore.Fold,
		DelayedMax:          n.files.delayed,
		ConnectionWait:      n.connectionWait,
		IdleMax:             n.config.Millis("connections.max.idle.ms"),
		InFlightBytesMax:    inFlightBytes(n.config),
		SmallFramesBytesMax: n.config.Int("queued.max.request.bytes"),
		ResponseBytesMax:    responseBytes(n.config.MemoryScale()),
		DecodedBytesMax:     n.config.MemoryScale().Of(server.DecodedBytesMaxDefault, 8<<20),
		Mapped:              n.mapped,
		InFlightRequestsMax: int(n.config.Int("max.requests.per.connection")),
		FrameBytesMax:       int32(n.config.Int("socket.request.max.bytes")),
		LoginFrameBytesMax:  n.loginFrameBytesMax(),
		OnCertificate:       n.auditCertificate,
		Metrics:             n.metrics.Server, Logger: n.logger,
	}
	if o.Listeners, err = n.serverListeners(); err != nil {
		return err
	}
	n.server, err = server.Start(o)
	n.connections.server.Store(n.server)
	return err
}

// Offline returns a channel that is closed when the data directory goes offline. A restart may help.
func (n *Node) Offline() <-chan struct{} { return n.home.offline.since }

// resolveAdvertised completes what clients are told with what is listened on, and with the name of the machine: with its domain where
// advertised.listeners leaves the host out, and short where nothing is advertised, as clients of such brokers know it.
func resolveAdvertised(c *config.Config, bound []net.Listener) map[string]config.Listener {
	out, whole := map[string]config.Listener{}, sync.OnceValue(func() string { return qualifiedName(machineName()) })
	for i, l := range c.Listeners() {
		if i < len(bound) {
			if tcp, ok := bound[i].Addr().(*net.TCPAddr); ok {
				l.Port = tcp.Port
			}
		}
		if l.Wildcard() {
			l.Host = machineName()
		}
		out[l.Name] = l
	}
	for _, a := range c.Advertised() {
		if a.Port == 0 {
			a.Port = out[a.Name].Port
		}
		if a.Wildcard() {
			a.Host = whole()
		}
		out[a.Name] = a
	}
	return out
}

func (n *Node) advertisedAddr(listener string) (host string, port int32) {
	a := n.advertised[listener]
	return a.Host, int32(a.Port)
}

// EnsureTopic makes a topic, unless there is one of that name with as many partitions.
func (n *Node) EnsureTopic(name string, partitions int32) error {
	_, err := n.catalog.CreateTopic(catalog.TopicSpec{Name: name, Partitions: partitions, ReplicationFactor: catalog.UseDefault}, false)
	if there := n.home.partitionsOf(name); errors.Is(err, catalog.ErrTopicExists) {
		if there == partitions {
			return nil
		}
		err = fmt.Errorf("already exists with %d partitions, not %d", there, partitions)
	}
	if err != nil {
		return fmt.Errorf("topic %s: %w", name, err)
	}
	return nil
}

// Addr is the address of the first listener.
func (n *Node) Addr() string { return n.Addrs()[0] }

// Addrs are the addresses of all listeners, in the order of the configuration.
func (n *Node) Addrs() []string {
	out := make([]string, len(n.bound))
	for i, l := range n.bound {
		out[i] = l.Addr().String()
		// A socket for both families reports [::], which a client on a host without IPv6 cannot connect to.
		if given := n.config.Listeners()[i]; isAnyIPv4(given) {
			_, port, _ := net.SplitHostPort(out[i])
			out[i] = net.JoinHostPort(given.Host, port)
		}
	}
	return out
}

// HTTPAddr is the address of metrics and health; empty if there is none.
func (n *Node) HTTPAddr() string {
	if n.httpBound == nil {
		return ""
	}
	return n.httpBound.Addr().String()
}

// ClusterID is the id that clients see.
func (n *Node) ClusterID() string { return n.catalog.ClusterID() }

// Metrics are the numbers of this node.
func (n *Node) Metrics() *metrics.Metrics { return n.metrics }

func absolute(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return dir
}
