// Package node is the composition root: it builds a broker from a checked configuration and a filesystem, and owns the order in
// which the parts start and stop. It must not know requests, records or producers: it only wires.
//
// Start order: certificates, lock the data directory if there is one, bind the listeners, make the data directory if there is none, take the
// clean marker away, catalog, cold store, log, producer store, live partitions, groups, transactions, users, access rules, broker, accept. Everything that takes longer the more data there is happens after that, in the
// background. Stop is the reverse; the log's final pass comes before the producer store's, because what is durable in the log is
// what the producer store may write.
package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"ottla/internal/acl"
	"ottla/internal/broker"
	"ottla/internal/catalog"
	"ottla/internal/certs"
	"ottla/internal/coldstate"
	"ottla/internal/config"
	"ottla/internal/console"
	"ottla/internal/coordinator"
	"ottla/internal/disk"
	"ottla/internal/login"
	"ottla/internal/metrics"
	"ottla/internal/pidstore"
	"ottla/internal/quota"
	"ottla/internal/seglog"
	"ottla/internal/server"
	"ottla/internal/sources"
	"ottla/internal/transactor"
)

// Options say what a node is made of.
type Options struct {
	Config *config.Config
	FS     disk.FS
	// Shared is set if other brokers can take the data over; FS does not count then.
	Shared *Shared
	Logger *slog.Logger // nil: nothing is logged
	Banner io.Writer    // where to say what is served, once it is; nil: nowhere
	// Version is shown in the banner.
	Version string
	// Listen binds an address; nil: net.Listen does.
	Listen func(network, address string) (net.Listener, error)
	// Killable makes Kill possible, for tests.
	Killable bool
}

// Node is a running broker.
type Node struct {
	config   *config.Config
	fs       disk.FS
	coldFS   disk.FS // the same for the cold stores
	shared   *Shared // nil: the data is this broker's alone
	dir      string
	logger   *slog.Logger
	logLimit *logLimit
	version  string
	listen   func(network, address string) (net.Listener, error)
	started  time.Time
	faults   *disk.Faults // nil unless killable

	metrics   *metrics.Metrics
	directory *directory // nil until it is locked
	bound     []net.Listener
	httpBound net.Listener

	catalog      *catalog.Catalog
	cold         *coldstate.Store
	logs         *seglog.Store
	ids          *pidstore.IDs
	producers    *pidstore.Store
	sources      *sources.Registry
	birthsBefore int64 // this start: a counter of the metrics begins at 0
	groupsCold   *coldstate.Store
	groups       *coordinator.Coordinator
	transactions *transactor.Coordinator
	server       *server.Server
	http         *http.Server
	console      *console.Console // nil: it is off

	certificates map[string]*certs.Server // by listener name, of those that encrypt
	logins       *login.Service           // nil: nobody logs in
	rules        *acl.Authorizer          // nil: everybody may do everything
	quotas       *quota.Manager

	advertised map[string]config.Listener // by listener name, complete
	recovered  recovery

	offline struct {
		sync.Mutex
		err   error         // why; nil while online
		since chan struct{} // closed then
		parts []func(error)
	}

	background struct {
		sync.WaitGroup
		cancel     context.CancelFunc // ends loops at their next step
		load       context.Context    // bounds the recovery of one partition
		cancelLoad context.CancelFunc
	}
	stopping sync.Once
	stopErr  error
}

// Start builds a node and returns when it accepts connections. ctx bounds the start only.
func Start(ctx context.Context, o Options) (*Node, error) {
	n := &Node{config: o.Config, fs: o.FS, dir: o.Config.Text("log.dirs"), logger: o.Logger, version: o.Version, listen: o.Listen,
		started: time.Now(), metrics: metrics.New(), shared: o.Shared}
	n.recovered.over, n.offline.since = make(chan struct{}), make(chan struct{})
	if o.Shared != nil {
		n.fs = o.Shared.Volume.FS()
		o.Shared.Requests.AddTo(n.metrics)
	}
	if n.logger == nil {
		n.logger = slog.New(slog.DiscardHandler)
	}
	if n.listen == nil {
		n.listen = net.Listen
	}
	handler := newLogHandler(n.logger.Handler())
	n.logger, n.logLimit = slog.New(handler), handler.limit
	if o.Killable {
		n.faults = disk.NewFaults()
		n.fs = disk.NewFaulty(n.fs, n.faults)
	}
	if n.coldFS = n.fs; o.Shared != nil {
		n.coldFS = o.Shared.Volume.Background() // the logs have all that a cold store loses
	}
	for _, step := range []func() error{n.readCertificates, n.lockUsedDirectory, n.bind, n.lockDirectory, n.finishImport, n.openState, n.openProducers, n.openSources, n.attach, n.openGroups, n.openTransactions,
		n.openLogins, n.openACLs, n.openQuotas, n.serve, n.openConsole, n.serveHTTP} {
		err := ctx.Err()
		if err == nil {
			err = step()
		}
		if err != nil && n.directory != nil && n.server == nil { // else clients may have data in it
			n.directory.failed = true
		}
		if disk.NoSpaceLeft(err) {
			_ = n.Stop(context.Background()) // for the same reason
			free, _ := n.fs.FreeBytes(n.dir)
			return nil, fmt.Errorf("the disk is full (%d bytes free in %s); free some space so that startup can recover the data: %w", free, n.dir, err)
		}
		if err != nil {
			return nil, errors.Join(err, n.Stop(context.Background()))
		}
	}
	n.startBackground()
	n.announce(o.Banner)
	return n, nil
}

// lockUsedDirectory locks a data directory that a broker has used, so that a second one beside it is told of that and not of the ports, which are
// taken too. Any other directory is looked at, and not changed before the ports are known to be free.
func (n *Node) lockUsedDirectory() error {
	if err := checkDirectory(n.fs, n.dir); err != nil {
		return err
	}
	if _, err := n.fs.Stat(filepath.Join(n.dir, lockName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return n.lockDirectory()
}

func (n *Node) lockDirectory() (err error) {
	if n.directory == nil {
		n.directory, err = openDirectory(n.fs, n.dir)
	}
	return err
}

// bind takes the addresses before anything in the data directory is touched, so that a port in use leaves a clean directory clean.
func (n *Node) bind() error {
	for _, l := range n.config.Listeners() {
		bound, err := n.listenOn(l)
		if err != nil {
			return fmt.Errorf("cannot listen on %s: %w (choose another address with --listen HOST:PORT)", l.Addr(), err)
		}
		n.bound = append(n.bound, bound)
	}
	return n.bindHTTP()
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

func (n *Node) openState() error {
	if err := n.directory.begin(); err != nil {
		return err
	}
	var err error
	o := catalog.Options{
		FS: n.fs, Dir: n.dir, NodeID: int32(n.config.Int("node.id")), Static: staticConfigs(n.config),
		Metrics: n.metrics.Partitions, Logger: n.logger,
	}
	if n.shared != nil {
		o.Registered = n.shared.isBroker
	}
	n.catalog, err = catalog.Open(o)
	if err != nil {
		return fmt.Errorf("data directory %s: %w", n.dir, err)
	}
	n.directory.clean = n.directory.clean || n.catalog.IsNew()
	if err := n.catalog.BeginRun(n.directory.clean); err != nil {
		return fmt.Errorf("data directory %s: %w", n.dir, err)
	}
	return n.openCold()
}

// openCold opens the store of producer entries.
func (n *Node) openCold() (err error) {
	n.cold, err = n.openStore(producersDir, n.shares().ColdBytes, n.metrics.Cold,
		"the producer state on disk is corrupt; it was moved aside, and partitions will respond slowly until it is rebuilt from their logs")
	return err
}

// openStore opens a cold store in a directory of its own. One that is damaged is moved aside, with the words of damaged in the log: the
// logs hold everything it had.
func (n *Node) openStore(name string, memoryBytes int64, m *metrics.Cold, damaged string) (*coldstate.Store, error) {
	dir := filepath.Join(n.dir, name)
	if err := n.fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	o := coldstate.Options{
		FS: n.coldFS, Dir: dir, MemoryBytes: memoryBytes, OnFatal: n.goOffline, Metrics: m, Logger: n.logger,
		DeferCompactions: name == producersDir, // groups overwrite their keys and depend on fast scans
	}
	store, err := coldstate.Open(o)
	if !errors.Is(err, coldstate.ErrCorrupt) {
		return store, err
	}
	aside, moveErr := coldstate.MoveAside(n.fs, dir)
	if moveErr != nil {
		return nil, errors.Join(err, moveErr)
	}
	n.logger.Error(damaged, "error", err, "moved_to", aside)
	if err := n.fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	return coldstate.Open(o)
}

func (n *Node) shares() pidstore.Shares {
	return pidstore.Split(n.config.Int("producer.state.memory.bytes"))
}

func (n *Node) openProducers() error {
	var err error
	n.logs, err = seglog.OpenStore(seglog.Options{
		FS: n.fs, Dir: n.dir, OpenFilesMax: openFilesMax(n.config), TopicID: n.catalog.TopicID,
		FreeBytesMin: freeBytesMin(n.config), JournalBytes: n.journalBytes(), Metrics: n.metrics.Log, Logger: n.logger,
	})
	if err != nil {
		return fmt.Errorf("data directory %s: %w", n.dir, err)
	}
	n.metrics.Log.FreeBytesMin.Set(float64(max(freeBytesMin(n.config), 0)))
	n.tellOffline(n.logs.SetOffline)
	if n.ids, err = pidstore.NewIDs(n.catalog, n.metrics.Producers); err != nil {
		return err
	}
	n.catalog.SetIssued(n.ids.Issued)
	shares := n.shares()
	n.metrics.Producers.MemoryBudgetBytes.Set(float64(n.config.Int("producer.state.memory.bytes")))
	n.producers, err = pidstore.Open(pidstore.Options{
		Cold: n.cold, MemoryBytes: shares.HotBytes + shares.OverlayBytes,
		ExpirationMillis: n.config.Int("producer.id.expiration.ms"), IDs: n.ids, SyncLog: n.catalog.RequestSync,
		FlushLogBytes: n.flushLogBytes(), Metrics: n.metrics.Producers, Logger: n.logger,
	})
	if err != nil {
		return err
	}
	n.tellOffline(n.producers.SetOffline)
	return nil
}

func (n *Node) attach() error {
	return n.catalog.Attach(n.logs, n.producers, !n.directory.clean)
}

func (n *Node) serve() error {
	n.advertised = n.resolveAdvertised()
	o := broker.Options{
		Catalog: n.catalog, Logins: n.logins, Rules: n.rules, Quotas: n.quotas,
		Home: &broker.Home{
			Catalog: n.catalog, Producers: n.producers, IDs: n.ids, Groups: n.groups, Transactions: n.transactions,
			Sources: n.sources, Describe: n.describeBroker,
		},
		NodeID: int32(n.config.Int("node.id")), ClusterID: n.catalog.ClusterID(), Rack: n.config.Text("broker.rack"),
		Advertised: n.advertisedAddr,
		AutoCreate: func() bool { return n.catalog.BrokerValue("auto.create.topics.enable") == "true" },
		DataDir:    absolute(n.dir),
		Limits: broker.Limits{
			FetchBytesMax:     int32(n.config.Int("fetch.max.bytes")),
			FetchSessionSlots: fetchSessions(n.config),
			TelemetryBytesMax: int32(n.config.Int("telemetry.max.bytes")),
		},
		Metrics: n.metrics, Logger: n.logger,
	}
	if n.shared != nil {
		o.Home.Confirm, o.Layout, o.OtherSettings = n.shared.Volume.ConfirmOwnership, n.shared.layout, n.otherSettings
	}
	return n.startServer(broker.New(o))
}

func (n *Node) startServer(b *broker.Broker) error {
	o := server.Options{
		Handler:             b,
		ConnectionsMax:      int(n.config.Int("max.connections")),
		ConnectionsPerIPMax: int(n.config.Int("max.connections.per.ip")),
		ConnectionWait:      n.connectionWait,
		IdleMax:             n.config.Millis("connections.max.idle.ms"),
		InFlightBytesMax:    n.config.Int("queued.max.request.bytes"),
		InFlightRequestsMax: int(n.config.Int("max.requests.per.connection")),
		FrameBytesMax:       int32(n.config.Int("socket.request.max.bytes")),
		LoginFrameBytesMax:  n.loginFrameBytesMax(),
		Metrics:             n.metrics.Server, Logger: n.logger,
	}
	var err error
	if o.Listeners, err = n.serverListeners(); err != nil {
		return err
	}
	n.server, err = server.Start(o)
	return err
}

// resolveAdvertised completes what clients are told with what is listened on, and with the name of the machine: with its domain where
// advertised.listeners leaves the host out, and short where nothing is advertised, as clients of such brokers know it.
func (n *Node) resolveAdvertised() map[string]config.Listener {
	out, whole := map[string]config.Listener{}, sync.OnceValue(func() string { return qualifiedName(machineName()) })
	for i, l := range n.config.Listeners() {
		if i < len(n.bound) {
			if tcp, ok := n.bound[i].Addr().(*net.TCPAddr); ok {
				l.Port = tcp.Port
			}
		}
		if l.Wildcard() {
			l.Host = machineName()
		}
		out[l.Name] = l
	}
	for _, a := range n.config.Advertised() {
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
	if there := n.partitionsOf(name); errors.Is(err, catalog.ErrTopicExists) {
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

// goOffline is called when a part of the data directory can take no more: everything else stops writing too.
func (n *Node) goOffline(err error) {
	n.offline.Lock()
	defer n.offline.Unlock()
	if n.offline.err != nil {
		return
	}
	n.offline.err = err
	close(n.offline.since)
	if n.shared == nil { // of a shared one package member says what becomes of it
		n.logger.Error("the data directory is offline and accepts no more writes; check the disk, then restart the broker", "dir", n.dir, "error", err)
	}
	for _, tell := range n.offline.parts {
		tell(err)
	}
}

// tellOffline has a part told when the data directory goes offline, at once if it already is: the cold store may fail while
// the parts above it are still being built.
func (n *Node) tellOffline(tell func(error)) {
	n.offline.Lock()
	defer n.offline.Unlock()
	n.offline.parts = append(n.offline.parts, tell)
	if n.offline.err != nil {
		tell(n.offline.err)
	}
}

// Offline is closed when the data directory goes offline: a node that is started anew may do better.
func (n *Node) Offline() <-chan struct{} { return n.offline.since }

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
