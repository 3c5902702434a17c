package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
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

// clusterProcess is the state of a cluster's broker that does not depend on the level of the store.
type clusterProcess struct {
	o        Options
	requests *metrics.Store
	secret   []byte
	port     peers.Network
	host     string // the host name at which other brokers reach this one
	store    *objects.Observer
	bucket   *bucketWatch               // nil for a directory
	database *database                  // nil without store.log
	clients  map[string]config.Listener // advertised addresses, keyed by listener name
	started  time.Time
	dir      string            // the directory that caches the store's data
	settings map[string]string // the result of publishedSettings
	logger   *slog.Logger      // rate-limited, for messages that clients can trigger
	startup  startup

	diskProblem atomic.Pointer[string]    // see checkDisk
	agreement   atomic.Pointer[agreement] // nil until the broker has an id
	stopBy      atomic.Pointer[time.Time] // see stopGrace; nil until the shutdown starts
}

// ServeShared runs one broker of the cluster that shares the configured store, until ctx is cancelled.
func ServeShared(ctx context.Context, o Options) error {
	limited := newLogHandler(o.Logger.Handler())
	defer limited.limit.flushAll()
	s := &clusterProcess{o: o, requests: metrics.NewStore(), started: time.Now(), logger: slog.New(limited)}
	if err := s.serveStartup(); err != nil {
		return err
	}
	defer s.startup.end()
	stopWaiting := context.AfterFunc(ctx, func() {
		deadline := time.Now().Add(o.Config.Millis("shutdown.deadline.ms") + stopGrace)
		s.stopBy.Store(&deadline)
	})
	defer stopWaiting()
	err := s.run(ctx)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) && s.agreement.Load() == nil {
		return nil // A broker that has not joined has nothing to hand over, so its stop is clean.
	}
	return err
}

// run joins the cluster, and follows the store from one level to the next.
func (s *clusterProcess) run(ctx context.Context) error {
	if err := s.awaitAddress(ctx); err != nil {
		return err
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	defer s.port.Close()
	if err := s.openDatabase(); err != nil {
		return err
	}
	defer s.database.close()
	for first := true; ; first = false {
		last, err := volume.Last(ctx, s.store)
		if err == nil && first {
			err = s.startDatabase(ctx, last)
		}
		if err == nil && last.Level == 0 {
			err = s.setVolumesOfNewStore(ctx)
		}
		switch {
		case err != nil:
			return fmt.Errorf("store=%s: %w", s.o.Config.Text("store"), err)
		case last.Level == 1:
			err = s.runLevel1(ctx)
		default:
			err = s.runLevel2(ctx)
		}
		if !errors.Is(err, member.ErrLevel) {
			return err
		}
	}
}

// setVolumesOfNewStore records store.volumes. If several brokers start together, the first one decides.
func (s *clusterProcess) setVolumesOfNewStore(ctx context.Context) error {
	count := uint32(s.o.Config.Int("store.volumes"))
	if count == 1 {
		return nil
	}
	if err := volume.Grow(ctx, s.store, 1, count); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// connect checks the store, and opens the port for other brokers.
func (s *clusterProcess) connect(ctx context.Context) (err error) {
	c := s.o.Config
	location := c.Text("store")
	opened := s.o.Store
	local := true
	if opened == nil {
		if opened, local, err = objects.Open(location); err != nil { // omit the location, which may contain a secret
			return fmt.Errorf("store: %w", err)
		}
	}
	s.clients = resolveAdvertised(c, nil)
	if err := checkReachable(c, s.clients, local); err != nil {
		return err
	}
	s.store = objects.Observed(opened, s.requests, s.o.Logger)
	s.store.SetPatience(s.startupPatience())
	if err := objects.Check(ctx, s.store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	objects.TryCRC(ctx, s.store)
	if s.secret, err = peers.Secret(ctx, s.store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	s.bucket = newBucketWatch(ctx, s.store, s.requests.Bucket, s.o.Logger)
	var bind string
	s.host, bind = peerHost(c, s.clients, local)
	if s.o.Peers != nil {
		s.port = s.o.Peers
		return nil
	}
	if err := s.refuseCopiedStore(ctx); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	address := net.JoinHostPort(bind, c.Text("store.peer.port"))
	if s.port, err = peers.Listen(address, s.secret, fileBudgetOf(c).peerHellos, s.logger); err != nil {
		return fmt.Errorf("cannot listen for other brokers: %w (choose another port with store.peer.port)", err)
	}
	return nil
}

// memberOptions returns the options that both levels share.
func (s *clusterProcess) memberOptions(level int) member.Options {
	c := s.o.Config
	m := member.Options{
		Level:    level,
		Store:    s.store,
		Local:    s.o.FS,
		Describe: s.describe,
		StopMax:  c.Millis("shutdown.deadline.ms"),
		Volume: volume.Options{
			Database: s.database.forVolumes(),
			ListLoss: ListPossibleLoss,
			Compare:  CompareAfterFailover,
			Seen: func(ctx context.Context, k logdb.Key) ([]logdb.Mark, error) {
				return member.LastRows(ctx, s.store, k)
			},
			IsCopy: func(ctx context.Context, k logdb.Key, server logdb.Instance) (bool, error) {
				heartbeats, err := member.Entries(ctx, s.store)
				return member.UsedOriginal(heartbeats, k.Log, server), err
			},
			Interval:      storeTime(c, "store.commit.interval.ms", volume.IntervalDefault, 0),
			Dormant:       logfile.OldSegments,
			RowInterval:   storeTime(c, "store.commit.interval.ms", 0, 0), // A row costs no request to the bucket.
			StopBy:        func() time.Time { return *cmp.Or(s.stopBy.Load(), &time.Time{}) },
			Keep:          deleteDelay(c),
			EraseDeadline: c.Millis("log.erase.deadline.ms"),
			CacheBytes:    c.Int("store.cache.bytes"),
			FreeBytesMin:  freeBytesMin(c),
			SecretPrefix:  catalog.LogName,
			Scratch:       logfile.IsBeingCleaned,
			Budget:        volume.NewScaledBudget(c.MemoryScale()),
		},
		Listens: s.port.Probe,
		Logger:  s.o.Logger,
		Probe:   s.probe,
		Blocked: func() bool { return s.database.blocker() != nil },
		Started: func() {
			s.store.SetPatience(objects.Patience{})
			s.database.started()
		},
	}
	if v, _ := c.Lookup("node.id"); v.Origin != config.FromDefault {
		m.ID = int32(c.Int("node.id"))
		m.HasID = true
	}
	return m
}

// address returns the host and port at which other brokers reach this one.
func (s *clusterProcess) address() string {
	return net.JoinHostPort(s.host, strconv.Itoa(s.port.Addr().Port))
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
func (s *clusterProcess) sharesAddress() bool {
	ctx, cancel := context.WithTimeout(context.Background(), StorePatience.Failure)
	defer cancel()
	all, err := member.Entries(ctx, s.store)
	own := s.describe()
	return err == nil && slices.ContainsFunc(all, func(e member.Entry) bool {
		for name, address := range own.Listeners {
			if e.Listeners[name] == address && e.Address != own.Address {
				return true
			}
		}
		return false
	})
}

// describe returns the information that this broker publishes in its heartbeat, such as its addresses and settings.
func (s *clusterProcess) describe() member.Entry {
	e := member.Entry{
		Version:   s.o.Version,
		Rack:      s.o.Config.Text("broker.rack"),
		Address:   s.address(),
		Listeners: addressesOf(s.clients),
		Settings:  s.settings,
		Requests:  s.requests.Requests(),
		Seconds:   int64(time.Since(s.started).Seconds()),
		Millis:    time.Since(s.started).Milliseconds(),
		Fitness:   new(s.fitness()),
		Database:  s.database.entry(),
		Bucket:    s.bucket.current(),
	}
	e.Differences = s.agreement.Load().list()
	return e
}

// joinedFunc is the type of member.Options.Joined.
type joinedFunc func(id int32, process uint64, view *member.View) (leave func(), err error)

// joined wraps member.Options.Joined, which may be nil, with the work that both levels share.
func (s *clusterProcess) joined(next joinedFunc) joinedFunc {
	return func(id int32, process uint64, view *member.View) (func(), error) {
		a := &agreement{process: s, id: id, roster: view.Roster, lastRead: time.Now()}
		s.agreement.Store(a)
		s.database.joined(view)
		stopWatching := s.watchFitness()
		stopComparing := inBackground(compareInterval, func(context.Context) { a.compare() })
		stopChecking := s.bucket.start()
		stop := func() {
			stopChecking()
			stopComparing()
			stopWatching()
		}
		if next == nil {
			return stop, nil
		}
		leave, err := next(id, process, view)
		if err != nil {
			stop()
			return nil, err
		}
		return func() {
			leave()
			stop()
		}, nil
	}
}

// Observed wraps store in an Observer with the retry limits for commands.
func Observed(store objects.Store, m *metrics.Store, logger *slog.Logger) *objects.Observer {
	o := objects.Observed(store, m, logger)
	o.SetPatience(StorePatience)
	return o
}

// runMember calls member.Run with log.dirs as the broker's cache directory. If log.dirs is unset and the default
// directory is locked, it tries the suffixes -2, -3 and so on, so that several brokers can run on one machine.
func (s *clusterProcess) runMember(ctx context.Context, m member.Options) error {
	c := s.o.Config
	dir, _ := c.Lookup("log.dirs")
	m.Joined = s.joined(m.Joined)
	for i := 1; ; i++ {
		m.Path = dir.Text
		if i > 1 {
			m.Path += "-" + strconv.Itoa(i)
		}
		s.dir = m.Path
		s.settings = publishedSettings(c.With(map[string]string{"log.dirs": m.Path}))
		err := member.Run(ctx, m)
		switch {
		case errors.Is(err, disk.ErrLocked) && dir.Origin == config.FromDefault && i < directoriesMax:
		case errors.Is(err, disk.ErrLocked):
			return fmt.Errorf("%w: %s is locked by another process; choose another directory with --data DIR", ErrInUse, m.Path)
		case errors.Is(err, member.ErrForeign):
			return fmt.Errorf("%w; choose an empty directory with --data DIR. With store=%s, the directory holds only a disposable copy. Copy the topics of a running Kafka with `ottla migrate`. To copy a single broker's data into an empty store, run: ottla cluster import %s --store %s",
				err, c.Text("store"), m.Path, c.Text("store"))
		default:
			return err
		}
	}
}

// directoryKeep is the default store.delete.delay.ms for a store in a directory. It is short because such a store
// creates hundreds of objects per second, and no other machine reads them.
const directoryKeep = 10 * time.Minute

// deleteDelay returns the effective store.delete.delay.ms. A negative result means no delay.
func deleteDelay(c *config.Config) time.Duration {
	return storeTime(c, "store.delete.delay.ms", volume.KeepDefault, directoryKeep)
}

// storeTime reads a setting in milliseconds as a duration for volume.Options. If the setting is unset, it uses
// forBucket or forDirectory, depending on the kind of object store. It converts zero to -1, which means "no wait" in
// volume.Options.
func storeTime(c *config.Config, key string, forBucket, forDirectory time.Duration) time.Duration {
	d := forDirectory
	if c.Text(key) != "" {
		d = c.Millis(key)
	} else if objects.IsBucket(c.Text("store")) {
		d = forBucket
	}
	return cmp.Or(d, -1)
}

// peerHost returns the host at which other brokers reach this one, and the host on which it listens for them. local
// reports whether the store is on this machine.
func peerHost(c *config.Config, advertised map[string]config.Listener, local bool) (host, bind string) {
	listener := outerListener(c, advertised)
	for _, l := range c.Listeners() {
		if !strings.EqualFold(l.Name, c.Text("inter.broker.listener.name")) {
			continue
		}
		// Files that were written for a single Kafka broker often name a loopback listener.
		if local || !advertised[l.Name].Loopback() {
			listener = l
		}
	}
	host = strings.Trim(c.Text("store.peer.host"), "[]")
	if isLocalAddress(host) {
		return host, host
	}
	return cmp.Or(host, advertised[listener.Name].Host), listener.Host
}

// outerListener returns the first listener that advertises a non-loopback address, or the first listener if none does.
func outerListener(c *config.Config, advertised map[string]config.Listener) config.Listener {
	for _, l := range c.Listeners() {
		if !advertised[l.Name].Loopback() {
			return l
		}
	}
	return c.Listeners()[0]
}

// checkReachable returns an error if all listeners advertise loopback addresses, unless the store is on this machine
// too.
func checkReachable(c *config.Config, advertised map[string]config.Listener, local bool) error {
	l := advertised[c.Listeners()[0].Name]
	if local || !advertised[outerListener(c, advertised).Name].Loopback() {
		return nil
	}
	return fmt.Errorf("the advertised address %s is a loopback address, so clients on other machines could not reach this broker after a takeover; add --listen :%d, and also --advertise HOST:%d if clients use another name for this machine", l.Addr(), l.Port, l.Port)
}
