package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/logfile"
)

const (
	// directoriesMax is how many default directories a broker tries if log.dirs is unset. Each broker on a machine
	// needs a separate one.
	directoriesMax = 100
	// stopGrace is how long after shutdown.deadline.ms a stopping broker gives up the changes that it cannot commit.
	// With the steps that follow, a stop then ends within the 90 seconds that the unit and the chart allow.
	stopGrace = 30 * time.Second
)

// StorePatience limits how long requests to the store and the database are retried by commands, and by a broker until
// it serves or becomes a standby. After that a broker retries forever, even if access is denied, because an operator
// may fix the credentials. See also startupPatience.
var StorePatience = objects.Patience{Refusal: 2 * time.Second, Failure: 30 * time.Second}

// Options configure Run.
type Options struct {
	Config  *config.Config
	FS      disk.FS // the local disk
	Version string
	Logger  *slog.Logger
	// LimitedLogger limits its rate. It gets the messages that clients can trigger.
	LimitedLogger *slog.Logger
	// FreeBytesMin is the free space below which the local disk counts as full.
	FreeBytesMin int64
	// PeerHellosMax limits the connections to the peer port that have not authenticated yet.
	PeerHellosMax int

	// Simulations set these to replace the configured store, the peer port and the database of store.log.
	Store    objects.Store
	Peers    peers.Network
	Database logdb.Database
}

// LockedError is the result of Run if another process has locked the local directory.
type LockedError struct{ Dir string }

func (e *LockedError) Error() string { return e.Dir + " is locked by another process" }

// process is the state of a cluster's broker that does not depend on the level of the store. Its exported methods are
// the part of member.Host that all levels share.
type process struct {
	options  Options
	host     Host
	requests *metrics.Store
	secret   []byte
	port     peers.Network
	peerHost string // the host name at which other brokers reach this one
	store    *objects.Observer
	bucket   *bucketWatch               // nil for a directory
	database *database                  // nil without store.log
	clients  map[string]config.Listener // advertised addresses, keyed by listener name
	started  time.Time
	dir      string            // the directory that caches the store's data
	settings map[string]string // the result of PublishedSettings
	startup  startup

	diskProblem atomic.Pointer[string]    // see checkDisk
	agreement   atomic.Pointer[agreement] // nil until the broker has an id
	stopBy      atomic.Pointer[time.Time] // see stopGrace; nil until the shutdown starts
}

// Run runs one broker of the cluster that shares the configured store, until ctx is cancelled.
func Run(ctx context.Context, o Options, host Host) (err error) {
	p := &process{options: o, host: host, requests: metrics.NewStore(), started: time.Now()}
	p.startup.end, err = host.ServeStartup(p.startupState)
	if err != nil {
		return err
	}
	defer p.startup.end()
	stopWaiting := context.AfterFunc(ctx, func() {
		deadline := time.Now().Add(o.Config.Millis("shutdown.deadline.ms") + stopGrace)
		p.stopBy.Store(&deadline)
	})
	defer stopWaiting()
	err = p.run(ctx)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) && p.agreement.Load() == nil {
		return nil // A broker that has not joined has nothing to hand over, so its stop is clean.
	}
	return err
}

// run joins the cluster, and follows the store from one level to the next.
func (p *process) run(ctx context.Context) error {
	if err := p.awaitAddress(ctx); err != nil {
		return err
	}
	if err := p.connect(ctx); err != nil {
		return err
	}
	defer p.port.Close()
	if err := p.openDatabase(); err != nil {
		return err
	}
	defer p.database.close()
	for first := true; ; first = false {
		last, err := volume.Last(ctx, p.store)
		if err == nil && first {
			err = p.startDatabase(ctx, last)
		}
		if err == nil && last.Level == 0 {
			err = p.setVolumesOfNewStore(ctx)
		}
		switch {
		case err != nil:
			return fmt.Errorf("store=%s: %w", p.options.Config.Text("store"), err)
		case last.Level == 1:
			err = p.runLevel1(ctx)
		default:
			err = p.runLevel2(ctx)
		}
		if !errors.Is(err, member.ErrLevel) {
			return err
		}
		// The store has another level now, so read it again.
	}
}

// setVolumesOfNewStore records store.volumes. If several brokers start together, the first one decides.
func (p *process) setVolumesOfNewStore(ctx context.Context) error {
	count := uint32(p.options.Config.Int("store.volumes"))
	if count == 1 {
		return nil
	}
	if err := volume.Grow(ctx, p.store, 1, count); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// connect checks the store, and opens the port for other brokers.
func (p *process) connect(ctx context.Context) (err error) {
	c := p.options.Config
	location := c.Text("store")
	opened := p.options.Store
	local := true
	if opened == nil {
		if opened, local, err = objects.Open(location); err != nil { // omit the location, which may contain a secret
			return fmt.Errorf("store: %w", err)
		}
	}
	p.clients = p.host.Advertised()
	if err := checkReachable(c, p.clients, local); err != nil {
		return err
	}
	p.store = objects.Observed(opened, p.requests, p.options.Logger)
	p.store.SetPatience(p.startupPatience())
	if err := objects.Check(ctx, p.store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	objects.TryCRC(ctx, p.store)
	if p.secret, err = peers.Secret(ctx, p.store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	p.bucket = newBucketWatch(ctx, p.store, p.requests.Bucket, p.options.Logger)
	var bind string
	p.peerHost, bind = peerHost(c, p.clients, local)
	if p.options.Peers != nil {
		p.port = p.options.Peers
		return nil
	}
	if err := p.refuseCopiedStore(ctx); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	address := net.JoinHostPort(bind, c.Text("store.peer.port"))
	port, err := peers.Listen(address, p.secret, p.options.PeerHellosMax, p.options.LimitedLogger)
	if err != nil {
		return fmt.Errorf("cannot listen for other brokers: %w (choose another port with store.peer.port)", err)
	}
	p.port = port
	port.Advertise(p.address())
	return nil
}

// memberOptions returns the options that both levels share, which are all but Host.
func (p *process) memberOptions(level int) member.Options {
	c := p.options.Config
	m := member.Options{
		Level:   level,
		Store:   p.store,
		Local:   p.options.FS,
		StopMax: c.Millis("shutdown.deadline.ms"),
		Volume: volume.Options{
			Database: p.database.forVolumes(),
			ListLoss: p.host.ListLoss,
			Compare:  p.host.Compare,
			Seen: func(ctx context.Context, k logdb.Key) ([]logdb.Mark, error) {
				return member.LastRows(ctx, p.store, k)
			},
			IsCopy: func(ctx context.Context, k logdb.Key, server logdb.Instance) (bool, error) {
				heartbeats, err := member.Entries(ctx, p.store)
				return member.UsedOriginal(heartbeats, k.Log, server), err
			},
			Interval:      CommitInterval(c),
			Dormant:       logfile.OldSegments,
			RowInterval:   storeTime(c, "store.commit.interval.ms", 0, 0), // A row costs no request to the bucket.
			StopBy:        p.stopDeadline,
			Keep:          DeleteDelay(c),
			EraseDeadline: c.Millis("log.erase.deadline.ms"),
			CacheBytes:    c.Int("store.cache.bytes"),
			FreeBytesMin:  p.options.FreeBytesMin,
			SecretPrefix:  catalog.LogName,
			Scratch:       logfile.IsBeingCleaned,
			Awaited:       catalog.IsStateFile,
			Budget:        volume.NewScaledBudget(c.MemoryScale()),
		},
		Logger: p.options.Logger,
	}
	if v, _ := c.Lookup("node.id"); v.Origin != config.FromDefault {
		m.ID = int32(c.Int("node.id"))
		m.HasID = true
	}
	return m
}

// stopDeadline implements volume.Options.StopBy. It is zero until the shutdown starts.
func (p *process) stopDeadline() time.Time {
	if deadline := p.stopBy.Load(); deadline != nil {
		return *deadline
	}
	return time.Time{}
}

// address returns the host and port at which other brokers reach this one.
func (p *process) address() string {
	return net.JoinHostPort(p.peerHost, strconv.Itoa(p.port.Addr().Port))
}

// configOf returns the configuration with the id and the directory that the broker got when it joined.
func (p *process) configOf(id int32, dir string) *config.Config {
	return p.options.Config.With(map[string]string{"node.id": strconv.Itoa(int(id)), "log.dirs": dir})
}

// addressesOf returns the host and port of each listener.
func addressesOf(listeners map[string]config.Listener) map[string]string {
	out := make(map[string]string, len(listeners))
	for name, l := range listeners {
		out[name] = net.JoinHostPort(l.Host, strconv.Itoa(l.Port))
	}
	return out
}

// sharesAddress reports whether another broker advertises one of this broker's addresses. Brokers on the same machine
// may do so; the serving broker then holds the port.
func (p *process) sharesAddress() bool {
	ctx, cancel := context.WithTimeout(context.Background(), StorePatience.Failure)
	defer cancel()
	all, err := member.Entries(ctx, p.store)
	own := p.describe()
	if err != nil {
		return false
	}
	for _, e := range all {
		for name, address := range own.Listeners {
			if e.Listeners[name] == address && e.Address != own.Address {
				return true
			}
		}
	}
	return false
}

// describe returns the information that this broker publishes in its heartbeat, such as its addresses and settings.
func (p *process) describe() member.Entry {
	return member.Entry{
		Version:     p.options.Version,
		Rack:        p.options.Config.Text("broker.rack"),
		Address:     p.address(),
		Listeners:   addressesOf(p.clients),
		Settings:    p.settings,
		Requests:    p.requests.Requests(),
		Seconds:     int64(time.Since(p.started).Seconds()),
		Millis:      time.Since(p.started).Milliseconds(),
		Fitness:     new(p.fitness()),
		Database:    p.database.entry(),
		Bucket:      p.bucket.current(),
		Differences: p.agreement.Load().list(),
	}
}

// join starts the background work that both levels share, once the broker has an id.
func (p *process) join(id int32, view *member.View) (leave func()) {
	a := &agreement{process: p, id: id, roster: view.Roster, lastRead: time.Now()}
	p.agreement.Store(a)
	p.database.joined(view)
	stopWatching := p.watchFitness()
	stopComparing := inBackground(compareInterval, func(context.Context) { a.compare() })
	stopChecking := p.bucket.start()
	return func() {
		stopChecking()
		stopComparing()
		stopWatching()
	}
}

// Started implements member.Host. From now on, requests are retried for ever; see StorePatience.
func (p *process) Started() {
	p.store.SetPatience(objects.Patience{})
	p.database.started()
}

// Listens implements member.Host.
func (p *process) Listens(ctx context.Context, address string) error {
	return p.port.Probe(ctx, address)
}

// Blocked implements member.Host.
func (p *process) Blocked() bool { return p.database.blocker() != nil }

// Observed wraps store in an Observer with the retry limits for commands.
func Observed(store objects.Store, m *metrics.Store, logger *slog.Logger) *objects.Observer {
	o := objects.Observed(store, m, logger)
	o.SetPatience(StorePatience)
	return o
}

// runMember calls member.Run with log.dirs as the broker's cache directory. If log.dirs is unset and the default
// directory is locked, it tries the suffixes -2, -3 and so on, so that several brokers can run on one machine.
func (p *process) runMember(ctx context.Context, m member.Options) error {
	c := p.options.Config
	dir, _ := c.Lookup("log.dirs")
	for i := 1; ; i++ {
		m.Path = dir.Text
		if i > 1 {
			m.Path += "-" + strconv.Itoa(i)
		}
		p.dir = m.Path
		p.settings = PublishedSettings(c.With(map[string]string{"log.dirs": m.Path}))
		err := member.Run(ctx, m)
		if errors.Is(err, disk.ErrLocked) && dir.Origin == config.FromDefault && i < directoriesMax {
			continue // Another broker on this machine has the directory.
		}
		switch {
		case errors.Is(err, disk.ErrLocked):
			return &LockedError{Dir: m.Path}
		case errors.Is(err, member.ErrForeign):
			return fmt.Errorf("%w; choose an empty directory with --data DIR. With store=%s, the directory holds only a disposable copy. Copy the topics of a running Kafka with `ottla migrate`. To copy a single broker's data into an empty store, run: ottla cluster import %s --store %s",
				err, c.Text("store"), m.Path, c.Text("store"))
		default:
			return err
		}
	}
}
