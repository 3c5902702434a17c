package membership

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// ownFrontWaitMax is how long a new controller waits for its own front to follow it before it reports that it serves.
const ownFrontWaitMax = 10 * time.Second

// controller is what the owner of volume 0 runs in addition to the volume's home. It outlasts the home in a split.
type controller struct {
	cluster *Cluster
	started time.Time
}

// becomeController opens volume 0, and starts to serve the other brokers. It implements member.Host.Serve.
func (c *Cluster) becomeController(ctx context.Context, assigned member.Assignment) (member.Server, error) {
	if seen := c.Follower.Epoch(); seen >= assigned.Epoch {
		restored := fmt.Errorf("%w: its log is in epoch %d, but this broker has seen epoch %d",
			member.ErrRestored, assigned.Epoch-1, seen)
		// A later owner explains the epoch too, so the store counts as restored only if this broker still owns it.
		return nil, cmp.Or(assigned.Volume.ConfirmOwnership(ctx), restored)
	}
	if err := c.bindKafka(); err != nil {
		return nil, err
	}
	c.bindPages()
	c.front.BindYielded()
	x := c.newOwnership(0)
	x.controller = &controller{cluster: c, started: time.Now()}
	c.volumes.add(x)
	if err := x.start(ctx, assigned.Volume); err != nil {
		c.volumes.remove(0)
		return nil, err
	}
	return x, nil
}

// serve serves the other brokers from the home of volume 0.
func (x *controller) serve(ctx context.Context, h *servedHome) {
	c := x.cluster
	home := h.ForController()
	if running := c.control.Load(); running != nil {
		running.Resume(home) // A split has replaced the home.
		c.Follower.Report()
		return
	}
	here := control.Location{Epoch: h.Volume.Epoch(), Address: c.process.address()}
	c.control.Store(control.StartController(control.ControllerOptions{
		Location:       here,
		ID:             c.ID,
		Transport:      c,
		Mux:            c.process.port.Mux(),
		Probe:          c.process.port.Probe,
		Home:           home,
		CheckOwnership: h.Volume.CheckOwnership,
		Owned:          x.started, // opening the home has made a commit since then
		ProfileOf:      func(e *member.Entry) *control.Profile { return profileOf(c.parts.Catalog, e) },
		Differences:    c.process.agreement.Load().list,
		Members:        c.View.Members,
		Previous:       c.Follower.Layout(),
		Logger:         c.parts.Logger,
		Growth: func(ctx context.Context, known []uint32) ([]uint32, error) {
			return volume.Growth(ctx, c.process.store, known)
		},
	}))
	c.Follower.Follow(here)
	waiting, cancel := context.WithTimeout(ctx, ownFrontWaitMax)
	defer cancel()
	_ = c.Follower.Await(waiting, func() bool { // after a timeout, applyLease reports the cause
		return c.Follower.Layout().VolumeOf(0).Run >= h.Catalog.Run() && c.Follower.Current(time.Now())
	})
	c.process.requests.SetServes(true)
}

func (x *controller) close() {
	x.cluster.process.requests.SetServes(false)
	x.cluster.control.Swap(nil).Close()
	x.cluster.volumes.remove(0)
	x.cluster.yieldSharedAddress()
}
