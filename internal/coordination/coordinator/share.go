package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
	"ottla/internal/coordination/share"
)

// ShareStates gives access to the states of share partitions, in whichever volume they are.
type ShareStates interface {
	// Enabled reports whether the stored format allows share groups. No record of a share group is appended while it
	// is false. It must be cheap, and must not block.
	Enabled() bool
	// Enable raises the stored format, and waits until Enabled reports true.
	Enable(ctx context.Context) error
	// Apply executes a change, and waits until the result is durable. It creates the state topic if necessary, and
	// returns nil for a deleted topic.
	Apply(ctx context.Context, c *share.Change) error
	// Summaries returns one summary and one error, which may be nil, for each partition. An error wraps
	// share.ErrCorrupt for a corrupt state, and catalog.ErrUnknownTopic for a partition that does not exist.
	Summaries(ctx context.Context, group string, topic [16]byte, partitions []int32) ([]share.Summary, []error)
	// DeadLetterTopic returns the name of a group's dead-letter topic, or "". problem is set if the settings do not let
	// the broker write to it.
	DeadLetterTopic(group string) (name string, problem error)
}

const (
	// shareEnableWaitMax is how long the request that creates the first share group waits for the format to be raised.
	shareEnableWaitMax = 5 * time.Second
	// shareChangeWaitMax is how long a request waits for a reset or a deletion, which continues afterwards. It is below
	// the request timeouts of clients.
	shareChangeWaitMax = 8 * time.Second
)

// errNotEnabled reports that a request would create a share group before the stored format allows it.
var errNotEnabled = fmt.Errorf("%w: share groups are not enabled yet", kerr.CoordinatorNotAvailable)

// shareRequest is a request that may change a share group.
type shareRequest struct {
	creates bool // whether it creates a group that does not exist
	copies  bool // whether it is from FollowOffsets
	step    func(l *live, s *group.ShareStep) error
	refuse  func(code int16) kmsg.Response // may be nil; see Future
}

// stepShare executes a request. If that creates the first share group, it blocks until the format is raised.
func (c *Coordinator) stepShare(ctx context.Context, id string, r *shareRequest) (*Future, error) {
	c.o.Metrics.Requests.Inc()
	s := c.shard(id)
	switch {
	case id == "" || len(id) > groupIDBytesMax:
		return nil, kerr.InvalidGroupID
	case s == nil:
		return nil, kerr.ErrorForCode(c.codeNoTopic())
	}
	f, err := s.stepShare(id, r)
	if !errors.Is(err, errNotEnabled) {
		return f, err
	}
	// Raising the format blocks, so it happens outside the shard's lock. The request is then repeated.
	bounded, cancel := context.WithTimeout(ctx, shareEnableWaitMax)
	defer cancel()
	if err := c.o.Shares.Enable(bounded); err != nil && ctx.Err() == nil {
		c.warn("failed to enable share groups; the client will retry", "group", id, "error", err)
	}
	return s.stepShare(id, r)
}

func (s *shard) stepShare(id string, r *shareRequest) (*Future, error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return nil, kerr.ErrorForCode(code)
	}
	defer s.settleLocked(l, now)
	if err := s.simpleLocked(l); err != nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	return s.stepShareLocked(l, now, r)
}

// stepShareLocked lets the group execute a request. The caller must settle the group before it releases the lock.
func (s *shard) stepShareLocked(l *live, now time.Time, r *shareRequest) (*Future, error) {
	c := s.c
	switch {
	case c.o.Shares == nil:
		return nil, kerr.UnsupportedVersion
	case r.creates && !l.g.Exists() && !c.o.Shares.Enabled():
		return nil, errNotEnabled
	case c.overloaded() != 0:
		return nil, kerr.CoordinatorLoadInProgress
	}
	if l.g.Idle() {
		if err := c.changes.admit(); err != nil {
			return nil, err
		}
	}
	// A step that decides a change appends a record, so the next step finds a later end. If a crash loses the record,
	// its stamp may be reused, but the change was never sent.
	log, err := s.mu.P.State(c.ctx)
	if err != nil {
		return nil, kerr.ErrorForCode(codeOf(err))
	}
	if !r.copies && l.g.MembersCount() == 0 {
		s.mu.shareUses++
	}
	f := s.parkLocked(l.g.ID(), r.refuse)
	l.g.SetConfig(c.o.Config(l.g.ID()))
	stamp := share.Stamp{Log: s.mu.P.Num(), Offset: log.End}
	step := &group.ShareStep{Now: now, Call: f.call, Topics: c.o.Topics(), Stamp: stamp, Out: &s.mu.out}
	if err := r.step(l, step); err != nil {
		s.unparkLocked(f)
		return nil, err
	}
	return f, nil
}

// ShareHeartbeat handles ShareGroupHeartbeat like Group. For the first share group, it blocks for up to
// shareEnableWaitMax.
func (c *Coordinator) ShareHeartbeat(
	ctx context.Context, req *kmsg.ShareGroupHeartbeatRequest, client group.Client,
) *Future {
	refused := func(err error) kmsg.Response {
		return &kmsg.ShareGroupHeartbeatResponse{
			Version:      req.Version,
			ErrorCode:    codeOf(err),
			ErrorMessage: new(err.Error()),
		}
	}
	if err := c.o.Config(req.GroupID).CheckShareHeartbeat(req); err != nil {
		return ready(refused(err))
	}
	f, err := c.stepShare(ctx, req.GroupID, &shareRequest{
		creates: req.MemberEpoch == 0,
		refuse:  func(code int16) kmsg.Response { return refused(kerr.ErrorForCode(code)) },
		step: func(l *live, s *group.ShareStep) error {
			if code := cmp.Or(c.limited(req), c.grows(l, req, client)); code != 0 {
				return kerr.ErrorForCode(code)
			}
			return l.g.ShareHeartbeat(s, req, client)
		},
	})
	if err != nil {
		return ready(refused(err))
	}
	return f
}

// ResetShareOffsets sets the start offsets of a share group without members, by topic id, and waits until they are
// durable. The partitions must exist. The error wraps a *kerr.Error. After COORDINATOR_NOT_AVAILABLE or
// NOT_COORDINATOR, the reset may still happen. After any other, it does not.
func (c *Coordinator) ResetShareOffsets(ctx context.Context, id string, starts map[[16]byte][]share.Start) error {
	checked, err := c.checkShareChange(ctx, id, partitionsOf(starts))
	if err != nil {
		return err
	}
	reset := func(l *live, s *group.ShareStep) error {
		if err := checked.verify(l.g); err != nil {
			return err
		}
		return l.g.ResetShareOffsets(s, starts)
	}
	return c.changeShare(ctx, id, &shareRequest{creates: len(starts) > 0, step: reset})
}

// DeleteShareOffsets is like ResetShareOffsets, but deletes the group's states on the given topics. It returns the set
// of topics that had any.
func (c *Coordinator) DeleteShareOffsets(
	ctx context.Context, id string, topics [][16]byte,
) (found map[[16]byte]bool, err error) {
	listed := map[[16]byte]bool{}
	for _, topic := range topics {
		listed[topic] = true
	}
	checked, err := c.checkShareChange(ctx, id, func(topic [16]byte, _ int32) bool { return listed[topic] })
	if err != nil {
		return nil, err
	}
	err = c.changeShare(ctx, id, &shareRequest{step: func(l *live, s *group.ShareStep) (err error) {
		if err := checked.verify(l.g); err != nil {
			return err
		}
		found, err = l.g.DeleteShareOffsets(s, topics)
		return err
	}})
	return found, err
}

func (c *Coordinator) changeShare(ctx context.Context, id string, r *shareRequest) error {
	ctx, cancel := context.WithTimeout(ctx, shareChangeWaitMax)
	defer cancel()
	f, err := c.stepShare(ctx, id, r)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(awaitChange(ctx, f))
}

// awaitChange returns the error code of a reset or a deletion. When ctx is done, that is a code that clients retry.
func awaitChange(ctx context.Context, f *Future) int16 {
	if _, err := f.Wait(ctx); err != nil && !f.Done() {
		return codeNotAvailable
	}
	return f.code
}

// deleteShareLocked starts the deletion of a share group. The caller must settle the group.
func (s *shard) deleteShareLocked(l *live, now time.Time, checked membership) (*Future, int16) {
	f, err := s.stepShareLocked(l, now, &shareRequest{step: func(l *live, step *group.ShareStep) error {
		if err := checked.verify(l.g); err != nil {
			return err
		}
		return l.g.DeleteShareGroup(step)
	}})
	if err != nil {
		return nil, codeOf(err)
	}
	return f, 0
}

// DescribeShare returns a group's entry in a response to ShareGroupDescribe. It may read the disk.
func (c *Coordinator) DescribeShare(id string) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	if code := c.look(id, func(g *group.Group) { d = g.DescribeShare(c.o.Topics()) }); code != 0 {
		d.GroupID = id
		d.ErrorCode = code
	}
	return d
}

// SharePartitions returns group.Group.SharePartitions, or an error code. It may read the disk.
func (c *Coordinator) SharePartitions(id string) (partitions map[[16]byte][]int32, code int16) {
	if c.o.Shares == nil {
		return nil, kerr.UnsupportedVersion.Code
	}
	code = c.look(id, func(g *group.Group) { partitions = g.SharePartitions() })
	return partitions, code
}

// ShareSummaries is ShareStates.Summaries for partitions that SharePartitions has returned.
func (c *Coordinator) ShareSummaries(
	ctx context.Context, id string, topic [16]byte, partitions []int32,
) ([]share.Summary, []error) {
	return c.o.Shares.Summaries(ctx, id, topic, partitions)
}
