package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/cluster/layout"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/config"
	"ottla/internal/disk"
	"ottla/internal/metrics"
)

const (
	// directoriesMax is how many default directories a broker tries if log.dirs is unset. Each broker on a machine
	// needs a separate one.
	directoriesMax = 100
)

// storePatience limits how long store requests are retried by commands, and by a broker until it serves or becomes a
// standby. After that a broker retries forever, even if access is denied, because an operator may fix the credentials.
var storePatience = objects.Patience{Refusal: 2 * time.Second, Failure: 30 * time.Second}

// Shared holds the additional state of a broker that is part of a cluster.
type Shared struct {
	Volume    *volume.Volume
	View      *member.View
	Forwarded map[string]net.Listener // connections forwarded by standby brokers, keyed by listener name
	Requests  *metrics.Store
}

// internalReplicas is the replication factor that a cluster reports for internal topics, matching Kafka's default. The
// actual redundancy comes from the object store.
const internalReplicas = 3

func (n *Node) replicationFactor(key string) int16 {
	if n.shared != nil {
		return internalReplicas
	}
	return int16(n.config.Int(key))
}

func (s *Shared) isBroker(id int32) bool {
	return slices.ContainsFunc(s.View.Others(), func(o member.Other) bool { return o.ID == id })
}

// layout returns the other brokers. It lists no volume, because this broker serves the only one.
func (s *Shared) layout() *layout.Layout {
	l := &layout.Layout{Controller: layout.None}
	for _, o := range s.View.Others() {
		l.Brokers = append(l.Brokers, layout.Broker{ID: o.ID, Rack: o.Rack, Address: o.Address, Listeners: o.Listeners, Offline: o.Offline})
	}
	slices.SortFunc(l.Brokers, func(x, y layout.Broker) int { return cmp.Compare(x.ID, y.ID) })
	return l
}

// clusterProcess is the state of a cluster's broker that is kept across its standby and serving phases.
type clusterProcess struct {
	o        Options
	requests *metrics.Store
	secret   []byte
	port     *peers.Port
	host     string // the host name at which other brokers reach this one
	store    objects.Store
	clients  map[string]config.Listener // advertised addresses, keyed by listener name
	started  time.Time
	dir      string            // absolute path of the directory that caches the store's data
	settings map[string]string // the result of publishedSettings
	logger   *slog.Logger      // rate-limited, for messages that clients can trigger
}

// ServeShared runs one broker of the cluster that shares the configured store, until ctx is cancelled.
func ServeShared(ctx context.Context, o Options) error {
	location := o.Config.Text("store")
	opened, local, err := objects.Open(location)
	if err != nil { // omit the location, which may contain a secret
		return fmt.Errorf("store: %w", err)
	}
	advertised := (&Node{config: o.Config}).resolveAdvertised()
	if err := checkReachable(o.Config, advertised, local); err != nil {
		return err
	}
	s := &clusterProcess{o: o, requests: metrics.NewStore(), started: time.Now()}
	limited := newLogHandler(o.Logger.Handler())
	defer limited.limit.flushAll()
	s.logger = slog.New(limited)
	store := observed(opened, s.requests, o.Logger)
	if err := objects.Check(ctx, store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	if s.secret, err = peers.Secret(ctx, store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	reached := peerListener(o.Config, advertised)
	s.host, s.store, s.clients = advertised[reached.Name].Host, store, advertised
	if s.port, err = peers.Listen(net.JoinHostPort(reached.Host, o.Config.Text("store.peer.port")), s.secret, s.logger); err != nil {
		return fmt.Errorf("cannot listen for other brokers: %w (choose another port with store.peer.port)", err)
	}
	defer s.port.Close()
	m := member.Options{
		Store: store, Local: o.FS, Describe: s.describe, StopMax: o.Config.Millis("shutdown.deadline.ms"),
		Volume: volume.Options{
			Interval:   storeTime(o.Config, "store.commit.interval.ms", volume.IntervalDefault, 0),
			Keep:       deleteDelay(o.Config),
			CacheBytes: o.Config.Int("store.cache.bytes"), FreeBytesMin: freeBytesMin(o.Config),
		},
		StandBy: s.standBy, Serve: s.serve, Listens: member.Listens, Logger: o.Logger,
		Started: func() { store.SetPatience(objects.Patience{}) },
	}
	if v, _ := o.Config.Lookup("node.id"); v.Origin != config.FromDefault {
		m.ID, m.HasID = int32(o.Config.Int("node.id")), true
	}
	return s.runMember(ctx, m, o.Config)
}

// describe returns the information that this broker publishes in its heartbeat, such as its addresses and settings.
func (s *clusterProcess) describe() member.Entry {
	e := member.Entry{
		Version: s.o.Version, Rack: s.o.Config.Text("broker.rack"), Listeners: map[string]string{}, Settings: s.settings,
		Requests: s.requests.Requests(), Seconds: int64(time.Since(s.started).Seconds()),
	}
	for name, l := range s.clients {
		e.Listeners[name] = net.JoinHostPort(l.Host, strconv.Itoa(l.Port))
	}
	e.Address = net.JoinHostPort(s.host, strconv.Itoa(s.port.Addr().Port))
	return e
}

// observed wraps store in an Observer with the retry limits for commands and starting brokers.
func observed(store objects.Store, m *metrics.Store, logger *slog.Logger) *objects.Observer {
	o := objects.Observed(store, m, logger)
	o.SetPatience(storePatience)
	return o
}

// runMember calls member.Run with log.dirs as the broker's cache directory. If log.dirs is unset and the default
// directory is locked, it tries the suffixes -2, -3 and so on, so that several brokers can run on one machine.
func (s *clusterProcess) runMember(ctx context.Context, m member.Options, c *config.Config) error {
	dir, _ := c.Lookup("log.dirs")
	for i := 1; ; i++ {
		m.Path = dir.Text
		if i > 1 {
			m.Path += "-" + strconv.Itoa(i)
		}
		s.dir, s.settings = absolute(m.Path), publishedSettings(c.With(map[string]string{"log.dirs": m.Path}))
		err := member.Run(ctx, m)
		switch {
		case errors.Is(err, disk.ErrLocked) && dir.Origin == config.FromDefault && i < directoriesMax:
		case errors.Is(err, disk.ErrLocked):
			return fmt.Errorf("%w: %s is locked by another process; choose another directory with --data DIR", ErrInUse, m.Path)
		case errors.Is(err, member.ErrForeign):
			return fmt.Errorf("%w; choose an empty directory with --data DIR. With store=%s, the directory holds only a disposable copy. "+
				"To copy a single broker's data into an empty store, run: ottla cluster import %s --store %s", err, c.Text("store"), m.Path, c.Text("store"))
		default:
			return err
		}
	}
}

func (s *clusterProcess) serve(ctx context.Context, p member.Assignment) (member.Server, error) {
	o := s.o
	var names []string
	for _, l := range o.Config.Listeners() {
		names = append(names, l.Name)
	}
	o.Shared = &Shared{p.Volume, p.View, s.port.Listeners(names), s.requests}
	o.Config = o.Config.With(map[string]string{"node.id": strconv.Itoa(int(p.ID)), "log.dirs": p.Dir})
	n, err := Start(ctx, o)
	if err != nil {
		return nil, err // returning n would give a non-nil interface that holds a nil pointer
	}
	s.requests.SetServes(true)
	return n, nil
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
	} else if strings.HasPrefix(c.Text("store"), objects.S3Prefix) {
		d = forBucket
	}
	return cmp.Or(d, -1)
}

// peerListener returns the listener whose host other brokers use to reach this one. That is the first listener that
// advertises a non-loopback address, or the first listener if none does.
func peerListener(c *config.Config, advertised map[string]config.Listener) config.Listener {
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
	if local || !advertised[peerListener(c, advertised).Name].Loopback() {
		return nil
	}
	return fmt.Errorf("the advertised address %s is a loopback address, so clients on other machines could not reach this broker after a takeover; "+
		"add --listen :%d, and also --advertise HOST:%d if clients use another name for this machine", l.Addr(), l.Port, l.Port)
}
