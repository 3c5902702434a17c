package membership

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
)

// runLevel2 runs the broker until ctx is cancelled.
func (p *process) runLevel2(ctx context.Context) error {
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &Cluster{process: p, fail: fail}
	m := p.memberOptions(versions.LevelMax)
	m.Host = level2Host{process: p, cluster: c}
	m.Volume.Advise = c.advise
	c.volumes = newVolumeSet(m.Volume)
	err := p.runMember(running, m)
	if ctx.Err() == nil {
		err = errors.Join(context.Cause(running), err)
	}
	return err
}

// level2Host implements member.Host from store level 2 on. The volume that package member takes over is volume 0, so
// its owner is the controller.
type level2Host struct {
	*process
	cluster *Cluster
}

func (h level2Host) Describe() member.Entry { return h.cluster.describe() }

func (h level2Host) Joined(id int32, processID uint64, view *member.View) (func(), error) {
	leave := h.join(id, view)
	stop, err := h.cluster.start(id, processID, view)
	if err != nil {
		leave()
		return nil, err
	}
	return func() {
		stop()
		leave()
	}, nil
}

// StandBy has nothing to start, because the front serves clients whether or not this broker is the controller.
func (level2Host) StandBy(*member.View) (end func(), err error) { return func() {}, nil }

func (h level2Host) Serve(ctx context.Context, assigned member.Assignment) (member.Server, error) {
	return h.cluster.becomeController(ctx, assigned)
}

func (h level2Host) Failed(err error) { h.cluster.noteFailure(0, err) }

func (h level2Host) Rank() (fitter int, unfit bool) { return h.cluster.rank() }

func (h level2Host) RackTurns(ctx context.Context) int { return h.cluster.Follower.RackTurns(ctx) }

func (h level2Host) HasSuccessor() bool {
	l := h.cluster.Follower.Layout()
	return l.Controller == h.cluster.ID && l.Successor != nil
}

func (h level2Host) OwnerLeaves() bool { return h.cluster.Follower.Abandoned() }

func (h level2Host) OwnerResponds() bool {
	return time.Since(h.cluster.Follower.Complete()) < respondsMax
}
