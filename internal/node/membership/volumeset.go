package membership

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/disk"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

const (
	// storePollInterval is how often a broker checks whether it still owns an idle volume.
	storePollInterval = 3 * time.Second
	// failurePause is how long a broker declines a volume that it has failed to serve. It doubles with each further
	// failure up to failurePauseMax, because each attempt adds a fence to the volume's log for ever.
	failurePause    = 3 * time.Second
	failurePauseMax = 20 * time.Second
	// damagePauseMax is the limit if the store is damaged or rows are lost, which only an operator can repair.
	damagePauseMax = 5 * time.Minute
	// fenceMax is how long a broker tries to fence a volume before it lets another try. It exceeds the lease of the
	// catalog, so in an outage of the store the volume is released first, and no failure is counted.
	fenceMax = 35 * time.Second
)

// errNoFence ends a takeover after fenceMax.
var errNoFence = errors.New("the requests to the volume's log keep failing")

// ErrDiskLow is part of Home.Err if a home went offline because its disk has little space. That is no failure of the
// volume, because the controller knows it from the broker's fitness.
var ErrDiskLow = errors.New("the local disk has too little free space")

// errWithdrawn ends a takeover whose order is no longer valid.
var errWithdrawn = errors.New("the volume is no longer assigned to this broker")

// volumeSet has the volumes that a broker owns. The broker opens and closes them to match the controller's orders.
type volumeSet struct {
	options volume.Options // the tuning that all volumes share
	running sync.WaitGroup

	mu       sync.Mutex
	byNumber map[uint32]*ownership
	ended    map[uint32]time.Time        // when the last ownership of a volume ended
	failed   map[uint32]backoff.Failures // the failures to serve a volume
	leaving  bool
}

func newVolumeSet(o volume.Options) *volumeSet {
	return &volumeSet{
		options:  o,
		byNumber: map[uint32]*ownership{},
		ended:    map[uint32]time.Time{},
		failed:   map[uint32]backoff.Failures{},
	}
}

func (s *volumeSet) add(x *ownership) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byNumber[x.number] = x
}

// markClosed stops reporting a volume. This broker does not open the volume again before remove, or, if there was a
// failure, before the returned pause has passed.
func (s *volumeSet) markClosed(x *ownership, failure error) (pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended[x.number] = time.Now()
	if failure != nil {
		backoff := s.failed[x.number]
		pause = backoff.Next(time.Now(), failurePause, pauseLimit(failure, x.fenced))
		s.failed[x.number] = backoff
	}
	x.closed.Store(true)
	return pause
}

// pauseLimit returns the longest pause after a failure. fenced reports whether the attempt has written its fence.
func pauseLimit(failure error, fenced bool) time.Duration {
	switch {
	case errors.Is(failure, disk.ErrDamaged), fenced && errors.Is(failure, volume.ErrRowsLost):
		return damagePauseMax
	case !fenced && errors.Is(failure, volume.ErrTailWaits):
		return failurePause // The attempt has added nothing to the log, so the pause need not grow.
	}
	return failurePauseMax
}

func (s *volumeSet) remove(number uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byNumber, number)
}

// sorted returns the ownerships by ascending volume number.
func (s *volumeSet) sorted() []*ownership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.byNumber), func(a, b *ownership) int {
		return cmp.Compare(a.number, b.number)
	})
}

// report adds the owned volumes to a report for the controller.
func (s *volumeSet) report(to *control.Status) {
	for _, x := range s.sorted() {
		if !x.closed.Load() {
			to.Volumes = append(to.Volumes, x.status())
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(s.failed)) {
		if s.failed[number].Pausing(time.Now()) {
			to.Failed = append(to.Failed, number)
		}
	}
	to.Drained = to.Drained || s.leaving
}

// homes returns the homes of the served volumes.
func (s *volumeSet) homes() (out []HomeParts) {
	for _, x := range s.sorted() {
		if h := x.home.Load(); h != nil {
			out = append(out, h.HomeParts)
		}
	}
	return out
}

// StuckVolume returns an error if opening, splitting or closing a volume has been taking too long.
func (c *Cluster) StuckVolume() error {
	for _, x := range c.volumes.sorted() {
		if err := x.stuck(); err != nil {
			return err
		}
	}
	return nil
}

// entriesOf describes served volumes, for the broker's heartbeat.
func entriesOf(homes []HomeParts) (out []member.VolumeEntry) {
	for _, h := range homes {
		v := h.Volume
		out = append(out, member.VolumeEntry{
			Share:    h.Share,
			Epoch:    v.Epoch(),
			Run:      h.Catalog.Run(),
			Position: v.Position(),
			Traffic:  v.Traffic(),
		})
	}
	return out
}

// dropReplaced stops the volumes that other brokers serve by now. A broker that is cut off from the store cannot read
// their fences, and its clients would wait for commits that can never succeed.
func (c *Cluster) dropReplaced() {
	l := c.Follower.Layout()
	for _, x := range c.volumes.sorted() {
		if x.isReplacedIn(l) {
			x.volume.Load().MarkLost()
		}
	}
}

// applyOrders starts to open, split and close volumes as the controller has ordered.
//
// A broker that has no controller, or cannot commit, could not complete a handover. It keeps its volumes until it is
// fenced, stopped or drained.
func (c *Cluster) applyOrders() {
	s := c.volumes
	orders := c.Follower.Orders()
	current := c.Follower.Current(time.Now())
	stuck := c.process.fitness().StuckIn() != ""
	drained := c.View.Drained()
	blocked := c.process.database.blocker() != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	keepsServed := (stuck || !current) && !drained && !s.leaving
	for number, x := range s.byNumber {
		mayKeep := keepsServed && x.home.Load() != nil
		ordered := current && orders.Has(number)
		if number > 0 && !ordered && !mayKeep { // Package member takes and releases volume 0.
			x.release()
		}
	}
	mayOpen := current && !s.leaving && !blocked
	for _, order := range orders.Volumes {
		if x := s.byNumber[order.Number]; x != nil {
			x.orderSplit(order.Modulus)
			continue
		}
		if order.Number == 0 || !mayOpen || s.failed[order.Number].Pausing(time.Now()) {
			continue
		}
		// Orders from before the loss of a volume would take it back from its new owner.
		if !orders.Fresh() || orders.Asked.Before(s.ended[order.Number]) {
			continue
		}
		ctx, release := context.WithCancel(context.Background())
		x := c.newOwnership(order.Number)
		x.release = release
		s.byNumber[x.number] = x
		s.running.Go(func() { c.own(ctx, x) })
	}
}

// own takes over a volume other than 0, and serves it until ctx is cancelled, or the volume is lost.
func (c *Cluster) own(ctx context.Context, x *ownership) {
	defer x.release()
	o := c.volumes.options
	o.Store = c.process.store
	o.Local = disk.NewUnsynced(c.process.options.FS)
	o.Logger = x.logger()
	o.Number = x.number
	o.Dir = member.VolumeDir(c.process.dir, x.number)
	o.Replace = func(int32) error {
		if orders := c.Follower.Orders(); !orders.Fresh() || !orders.Has(x.number) {
			return errWithdrawn
		}
		return nil
	}
	opening, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(fenceMax, func() { cancel(errNoFence) })
	defer limit.Stop()
	o.Taken = func(int32) {
		limit.Stop()
		x.fenced = true
	}
	v, err := volume.Open(opening, o)
	if err == nil {
		err = x.serve(ctx, v)
	}
	c.noteFailure(x.number, err)
	if errors.Is(err, volume.ErrNoDatabase) {
		c.fail(err)
	}
	expected := errors.Is(err, volume.ErrLost) || errors.Is(err, errWithdrawn) || errors.Is(err, ErrDiskLow)
	if ctx.Err() != nil || expected {
		err = nil
	}
	pause := c.volumes.markClosed(x, err)
	if err != nil && !errors.Is(err, volume.ErrTailWaits) {
		o.Logger.Error("failed to serve a volume; this broker or another will reopen it from the store", "error", err, "pause", pause)
	}
	c.Follower.Report() // The next owner must not wait until gigabytes of local files are removed.
	// The copy is never used again, and no budget counts it. If this fails, the next takeover or startup removes it.
	_ = o.Local.RemoveAll(o.Dir)
	c.volumes.remove(x.number)
	c.Follower.Report()
}
