package membership

import (
	"context"
	"iter"
	"log/slog"
	"net"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/seglog"
)

// This file has all that the package needs from the broker that it runs. Package node implements the interfaces.

// Host builds the parts of a broker that serve clients. Run calls its methods from one goroutine, except ListLoss and
// Compare.
type Host interface {
	// ServeStartup serves the health checks until end is called, which may happen more than once. Joining needs the
	// store, and a supervisor must not take an outage of the store for a dead process. state returns what the broker
	// waits for.
	ServeStartup(state func() string) (end func(), err error)
	// Advertised returns the addresses for clients by listener name, as far as they are known before any is bound.
	Advertised() map[string]config.Listener
	// Listen binds the address of a listener for a test of it, without logging warnings.
	Listen(config.Listener) (net.Listener, error)

	// NewFront returns the front for a store at level 2 or above. It must start nothing, because the fields of the
	// Cluster are not complete before Front.Open.
	NewFront(*Cluster, FrontOptions) (Front, error)

	// StandBy relays clients to the serving broker of a store at level 1, until end is called.
	StandBy(Standby) (end func(), err error)
	// ServeAlone starts the serving broker of a store at level 1. ctx bounds only the start.
	ServeAlone(context.Context, *config.Config, *Shared) (member.Server, FrontParts, error)

	// ListLoss implements volume.Options.ListLoss.
	ListLoss(fsys disk.FS, dir, text string, doubt volume.Doubt) error
	// Compare implements volume.Options.Compare, which has to open the logs of all volumes.
	Compare(context.Context, volume.Options) (volume.Finding, error)
}

// FrontOptions configure Host.NewFront.
type FrontOptions struct {
	Config    *config.Config // with the broker's id and its local directory
	Requests  *metrics.Store // the front adds them to its metrics
	ProcessID uint64         // random, so it differs after a restart
}

// Front serves clients from a copy of the catalog, and from the homes that it has at the moment. A Cluster calls Open,
// then Run, and then Close after the last home has closed.
type Front interface {
	// Parts returns the parts that the Cluster uses. It may be called before Open.
	Parts() FrontParts
	// Open starts to serve clients on the result of Cluster.BindListeners, and registers the front's handlers with
	// Cluster.Mux. If it fails, it has closed the front.
	Open() error
	// Run does the front's background work until ctx is cancelled, which happens only after Close.
	Run(ctx context.Context)
	// Close stops serving clients. Their requests may finish until ctx is done.
	Close(ctx context.Context)

	// Advertised returns the addresses for clients by listener name, with the ports that Open has bound.
	Advertised() map[string]config.Listener
	// BindYielded binds the addresses that Open has left out because of Cluster.YieldsAddress. It is called whenever
	// this broker becomes the controller.
	BindYielded()
	// OpenHome opens the data directory dir in v. It is called concurrently for different volumes. If it fails, it has
	// released v, but the caller must still close that. ctx bounds only the opening.
	OpenHome(ctx context.Context, v *volume.Volume, dir string, logger *slog.Logger) (Home, error)
}

// FrontParts are the parts of a front that the package uses.
type FrontParts struct {
	Config  *config.Config
	Catalog *catalog.Catalog // from level 2 on, the copy that Cluster.Follower keeps current
	Metrics *metrics.Metrics
	Logger  *slog.Logger
	Version string
	Started time.Time
	// Homes yields the homes between Home.Serve and the end of their last request. Each remains open while the body
	// of the loop uses it.
	Homes iter.Seq[HomeParts]
}

// Home is the open data directory of one volume. A Cluster calls Serve, and later EndWaits and Close. A split closes
// the home, and opens a new one in the same volume.
type Home interface {
	// Parts returns the parts that the Cluster uses.
	Parts() HomeParts
	// Serve starts the background tasks, and lets requests use the home. It reports whether the front has no other.
	Serve() (only bool)
	// Announce tells the operator that the broker serves. started is when the takeover began to open the home.
	Announce(started time.Time)
	// ForController returns what the controller serves the other brokers from. Only the home of volume 0 has it.
	ForController() control.Home

	// Offline returns a channel that is closed when the home can no longer write.
	Offline() <-chan struct{}
	// Err returns the cause. It may be called only after Offline is closed.
	Err() error

	// EndWaits fails the writes that wait for disk space, so that their requests end.
	EndWaits()
	// Close closes the home, but not its volume. Requests may finish until ctx is done. The controller must no longer
	// use the home.
	Close(ctx context.Context) error
}

// HomeParts are the parts of a home that the package uses.
type HomeParts struct {
	Share   layout.Share
	Volume  *volume.Volume // nil on a single broker
	Catalog *catalog.Catalog
	Logs    *seglog.Store
}
