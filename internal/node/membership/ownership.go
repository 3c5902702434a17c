package membership

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

const (
	// MoveWaitMax is how long the requests of a home may take to finish when its volume is moved or split.
	MoveWaitMax = 2 * time.Second
	// splitRetryPause is the delay after a failure to prepare a split.
	splitRetryPause = 10 * time.Second
	// prepareMax limits one attempt to prepare a split. The volume is served in the meantime, and its upload continues
	// afterwards.
	prepareMax = 5 * time.Minute
	// pauseMax is how long a volume may be owned but not served before the broker is not ready.
	pauseMax = 10 * time.Second
)

// ownership lasts from this broker's takeover of a volume until it hands the volume over or loses it. It serves the
// volume, and splits it when the controller orders that. It implements member.Server.
type ownership struct {
	cluster    *Cluster
	number     uint32
	controller *controller        // nil except for volume 0
	release    context.CancelFunc // hands the volume over; nil for volume 0, which package member hands over
	fenced     bool               // the takeover has written its fence; owned by the goroutine of Cluster.own
	formerRun  int32              // the run that the layout had for the volume when the ownership started

	volume  atomic.Pointer[volume.Volume] // nil until the volume is open
	modulus atomic.Uint32                 // that of the volume; it is raised only when the children exist
	home    atomic.Pointer[servedHome]    // nil while the volume is not served
	lastRun atomic.Pointer[int32]         // that of the last home, also while it closes; nil before the first
	paused  atomic.Pointer[time.Time]     // when the ownership started, or its last home started to close
	closed  atomic.Bool                   // the volume is closed, and only its local copy remains
	splits  chan uint32                   // the modulus that was ordered
	offline chan struct{}                 // closed when the volume can no longer be served
	failure error                         // the cause; set before offline is closed
	stop    func()                        // ends run, and waits for it
}

// servedHome is an open Home with its parts.
type servedHome struct {
	Home
	HomeParts
}

func (c *Cluster) newOwnership(number uint32) *ownership {
	x := &ownership{cluster: c, number: number, splits: make(chan uint32, 1), offline: make(chan struct{})}
	x.formerRun = c.Follower.Layout().VolumeOf(uint64(number)).Run
	x.paused.Store(new(time.Now()))
	return x
}

// start serves a volume until Stop is called. ctx bounds only the start.
func (x *ownership) start(ctx context.Context, v *volume.Volume) error {
	started := time.Now()
	x.volume.Store(v)
	x.cluster.countDoubt(v)
	// Opening waits for commits, which ctx cannot end.
	keepVolume := context.AfterFunc(ctx, func() { v.Release(MoveWaitMax) })
	defer keepVolume()
	only, err := x.openHome(ctx)
	if err != nil {
		return err
	}
	if only {
		x.home.Load().Announce(started)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() {
		x.failure = x.run(ctx)
		if x.failure != nil {
			close(x.offline)
		}
	})
	x.stop = func() {
		cancel()
		running.Wait()
	}
	return nil
}

// Stop implements member.Server.
func (x *ownership) Stop(ctx context.Context) error {
	x.stop()
	err := x.closeHome(ctx)
	if x.controller != nil {
		x.controller.close()
	}
	return err
}

// Offline implements member.Server.
func (x *ownership) Offline() <-chan struct{} { return x.offline }

// openHome opens and serves the data directory, and reports whether it is the broker's only home.
func (x *ownership) openHome(ctx context.Context) (only bool, err error) {
	c := x.cluster
	v := x.volume.Load()
	x.modulus.Store(v.Share().Modulus)
	c.Follower.Report() // after a split, the children can open while the parent does
	home, err := c.front.OpenHome(ctx, v, member.VolumeDir(c.process.dir, x.number), x.logger())
	if err != nil {
		return false, err
	}
	h := &servedHome{Home: home, HomeParts: home.Parts()}
	x.lastRun.Store(new(h.Catalog.Run()))
	only = h.Serve()
	x.home.Store(h)
	c.Follower.Report()
	if x.controller != nil {
		x.controller.serve(ctx, h)
	}
	return only, nil
}

// closeHome stops serving the data directory, and closes it. Its requests may finish until ctx is done.
func (x *ownership) closeHome(ctx context.Context) error {
	c := x.cluster
	h := x.home.Load()
	if h == nil {
		return nil
	}
	x.paused.Store(new(time.Now()))
	c.process.database.noteClosed(h.Volume)
	x.home.Store(nil)
	c.Follower.Report()
	h.EndWaits() // Suspend and Close wait for requests, which must not wait for disk space.
	if x.controller != nil {
		c.control.Load().Suspend(ctx) // returns when no forwarded request uses the home
	}
	return h.Close(ctx)
}

func (x *ownership) logger() *slog.Logger {
	if x.number == 0 {
		return x.cluster.parts.Logger
	}
	return x.cluster.parts.Logger.With("volume", x.number)
}

// orderSplit requests a split, unless the volume has that modulus already. It does not wait. The controller repeats the
// order until the split is complete.
func (x *ownership) orderSplit(modulus uint32) {
	if x.home.Load() != nil && modulus > x.modulus.Load() {
		select {
		case x.splits <- modulus:
		default:
		}
	}
}

// run carries out splits until ctx is cancelled. It returns an error if the volume can no longer be served.
func (x *ownership) run(ctx context.Context) error {
	var failed time.Time
	for {
		h := x.home.Load()
		select {
		case <-ctx.Done():
			return nil
		case <-h.Offline():
			return h.Err()
		case modulus := <-x.splits:
			if modulus <= x.modulus.Load() || time.Since(failed) < splitRetryPause {
				continue
			}
			started := time.Now()
			err := h.prepareSplit(ctx, modulus)
			if err == nil {
				// The split uploads less than its preparation did, so that time allows for a slow link.
				err = x.split(ctx, modulus, MoveWaitMax+volume.CloseMax+time.Since(started))
			}
			if err != nil && ctx.Err() == nil {
				failed = time.Now()
				x.logger().Warn("failed to split a volume; will retry", "error", err)
			}
			if x.home.Load() == nil { // The split has closed the home, and has not opened another.
				return err
			}
		}
	}
}

// prepareSplit checks and prepares a split. It stops early if the home goes offline, so that the volume is reopened.
func (h *servedHome) prepareSplit(ctx context.Context, modulus uint32) error {
	ctx, cancel := context.WithTimeout(ctx, prepareMax)
	defer cancel()
	go func() {
		select {
		case <-h.Offline():
			cancel()
		case <-ctx.Done():
		}
	}()
	if err := h.Volume.CheckSplit(ctx, modulus); err != nil {
		return err
	}
	return h.Volume.PrepareSplit(ctx)
}

// closeAndSplit closes the home and splits the volume. The volume is abandoned if that takes longer than limit.
func (x *ownership) closeAndSplit(ctx context.Context, modulus uint32, limit time.Duration) error {
	v := x.volume.Load()
	endLimit := v.Limit("a split", limit)
	defer endLimit()
	resumeReads := v.StopReads()
	defer resumeReads()
	clients, cancel := context.WithTimeout(ctx, MoveWaitMax)
	defer cancel()
	if err := x.closeHome(clients); err != nil {
		return err
	}
	return v.Split(ctx, modulus)
}

// split closes the home, splits the volume, and opens a home for the partitions that remain.
func (x *ownership) split(ctx context.Context, modulus uint32, limit time.Duration) error {
	started := time.Now()
	if err := x.closeAndSplit(ctx, modulus, limit); err != nil {
		return err
	}
	if _, err := x.openHome(ctx); err != nil {
		return err
	}
	x.cluster.parts.Logger.Info("split a volume",
		"volume", x.number, "volumes", modulus, "paused", time.Since(started).Round(time.Millisecond))
	return nil
}

// isReplacedIn reports whether l shows that another broker has served the volume after this one, and so has fenced it.
// A run that was known before the takeover proves nothing, because a loss of commits can set the run number back.
func (x *ownership) isReplacedIn(l *layout.Layout) bool {
	v := l.VolumeOf(uint64(x.number)) // This is the parent's entry until a new child is announced.
	servedElsewhere := v.Number == x.number && v.Owner != x.cluster.ID && v.Owner != layout.None
	own := x.lastRun.Load()
	return servedElsewhere && own != nil && v.Run > max(*own, x.formerRun)
}

// stuck returns an error if opening, splitting or closing the volume has been taking too long.
func (x *ownership) stuck() error {
	if x.home.Load() != nil || x.closed.Load() {
		return nil
	}
	if paused := time.Since(*x.paused.Load()); paused >= pauseMax {
		return fmt.Errorf("this broker holds volume %d, but has not served it for %s; see its log", x.number, paused.Round(time.Second))
	}
	return nil
}

// status returns the volume's part of the broker's report.
func (x *ownership) status() control.Held {
	if h := x.home.Load(); h != nil {
		return control.Held{Share: h.Share, Serves: true, Run: h.Catalog.Run(), Removed: h.Catalog.Removed()}
	}
	return control.Held{Share: layout.Share{Number: x.number, Modulus: x.modulus.Load()}}
}
