package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
	"ottla/internal/migrate/copier"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
)

// ServeShared runs one broker of the cluster that shares the configured store, until ctx is cancelled.
func ServeShared(ctx context.Context, o Options) error {
	limited := newLogHandler(o.Logger.Handler())
	defer limited.limit.flushAll()
	host := &clusterHost{options: o, limitedLogger: slog.New(limited)}
	err := membership.Run(ctx, membership.Options{
		Config:        o.Config,
		FS:            o.FS,
		Version:       o.Version,
		Logger:        o.Logger,
		LimitedLogger: host.limitedLogger,
		FreeBytesMin:  freeBytesMin(o.Config),
		PeerHellosMax: fileBudgetOf(o.Config).peerHellos,
		Store:         o.Store,
		Peers:         o.Peers,
		Database:      o.Database,
	}, host)
	if locked, is := errors.AsType[*membership.LockedError](err); is {
		return fmt.Errorf("%w: %w; choose another directory with --data DIR", ErrInUse, locked)
	}
	return err
}

// clusterHost implements membership.Host. Its methods for a store at level 1 are in level1.go.
type clusterHost struct {
	options       Options
	limitedLogger *slog.Logger // for messages that clients can trigger
}

// silentFront returns a front for the steps before joining. The front that follows repeats them, and logs their
// warnings.
func (c *clusterHost) silentFront() *Node {
	o := c.options
	o.Logger = nil
	return newFront(o)
}

func (c *clusterHost) ServeStartup(state func() string) (end func(), err error) {
	l, on := c.options.Config.HTTP()
	if !on {
		return func() {}, nil
	}
	n := c.silentFront()
	if l.TLS {
		if err := n.readCertificates(); err != nil {
			return nil, err
		}
	}
	if n.bindHTTP() != nil { // Brokers on one machine often share the default address.
		return func() {}, nil
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", healthy)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, state(), http.StatusServiceUnavailable)
	})
	n.serveHandler(mux)
	return sync.OnceFunc(n.stopHTTP), nil
}

func (c *clusterHost) Advertised() map[string]config.Listener {
	return resolveAdvertised(c.options.Config, nil)
}

func (c *clusterHost) Listen(l config.Listener) (net.Listener, error) {
	return c.silentFront().listenOn(l)
}

func (c *clusterHost) NewFront(cluster *membership.Cluster, o membership.FrontOptions) (membership.Front, error) {
	options := c.options
	options.Config = o.Config
	front := &clusterFront{
		Node:       newFront(options),
		bannerTo:   options.Banner,
		copyMemory: copier.NewMemory(),
		lagPool:    newLagPool(o.Config),
	}
	front.cluster = cluster
	front.requests = o.Requests
	front.isCopy = true
	front.sources = newRemoteSources(front, o.ProcessID)
	if o.Config.MemoryScale().Reduced() {
		front.merging = make(chan struct{}, 1)
	}
	o.Requests.AddTo(front.metrics)
	return front, front.newCatalogCopy()
}

func (*clusterHost) ListLoss(fsys disk.FS, dir, text string, doubt volume.Doubt) error {
	return ListPossibleLoss(fsys, dir, text, doubt)
}

func (*clusterHost) Compare(ctx context.Context, o volume.Options) (volume.Finding, error) {
	return CompareAfterFailover(ctx, o)
}
