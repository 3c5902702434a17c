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
)

// StreamsFormat keeps the records of streams groups from versions that would ignore them.
type StreamsFormat interface {
	// Enabled reports whether the stored format allows streams groups. No member joins one while it is false. It must
	// be cheap, and must not block.
	Enabled() bool
	// Enable raises the stored format, and waits until Enabled reports true.
	Enable(ctx context.Context) error
}

// streamsEnableWaitMax is how long the first member of the first streams group waits for the format to be raised.
const streamsEnableWaitMax = 5 * time.Second

var errStreamsNotEnabled = fmt.Errorf("%w: streams groups are not enabled yet", kerr.CoordinatorNotAvailable)

// StreamsHeartbeat handles StreamsGroupHeartbeat like Group. It also returns the group's missing internal topics, which
// the caller should create, and must not change. For the first streams group, it blocks in StreamsFormat.Enable.
func (c *Coordinator) StreamsHeartbeat(ctx context.Context, req *kmsg.StreamsGroupHeartbeatRequest,
	client group.Client) (*Future, []kmsg.CreateTopicsRequestTopic) {
	c.o.Metrics.Requests.Inc()
	parsed, err := c.o.Config(req.Group).ParseStreamsHeartbeat(req)
	if err != nil {
		return ready(streamsRefusal(req, err)), nil
	}
	f, missing, err := c.stepStreams(req, parsed, client)
	if errors.Is(err, errStreamsNotEnabled) {
		// Raising the format blocks, so it happens outside the shard's lock. The request is then repeated.
		bounded, cancel := context.WithTimeout(ctx, streamsEnableWaitMax)
		defer cancel()
		if cause := c.o.Streams.Enable(bounded); cause == nil {
			f, missing, err = c.stepStreams(req, parsed, client)
		} else if ctx.Err() == nil {
			c.warn("failed to enable streams groups; the client will retry", "group", req.Group, "error", cause)
		}
	}
	if err != nil {
		return ready(streamsRefusal(req, err)), nil
	}
	return f, missing
}

func streamsRefusal(req *kmsg.StreamsGroupHeartbeatRequest, err error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.ErrorCode = codeOf(err)
	resp.ErrorMessage = new(err.Error())
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp
}

func (c *Coordinator) stepStreams(req *kmsg.StreamsGroupHeartbeatRequest, parsed *group.StreamsRequest,
	client group.Client) (*Future, []kmsg.CreateTopicsRequestTopic, error) {
	s := c.shard(req.Group)
	switch {
	case c.o.Streams == nil:
		return nil, nil, kerr.UnsupportedVersion
	case s == nil:
		return nil, nil, kerr.ErrorForCode(c.codeNoTopic())
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(req.Group, now)
	if code != 0 {
		return nil, nil, kerr.ErrorForCode(code)
	}
	defer s.settleLocked(l, now)
	if code := cmp.Or(c.limited(req), c.grows(l, req, client)); code != 0 {
		return nil, nil, kerr.ErrorForCode(code)
	}
	if req.MemberEpoch == 0 && !c.o.Streams.Enabled() && l.g.AcceptsStreams() {
		return nil, nil, errStreamsNotEnabled
	}
	f := s.parkLocked(req.Group, func(code int16) kmsg.Response { return streamsRefusal(req, kerr.ErrorForCode(code)) })
	l.g.SetConfig(c.o.Config(req.Group))
	step := &group.StreamsStep{Now: now, Call: f.call, Client: client, Topics: c.o.Topics(), Out: &s.mu.out}
	return f, l.g.StreamsHeartbeat(step, parsed), nil
}

// DescribeStreams returns a group's entry in a response to StreamsGroupDescribe. It may read the disk.
func (c *Coordinator) DescribeStreams(id string) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	if code := c.look(id, func(g *group.Group) { d = g.DescribeStreams(c.o.Topics()) }); code != 0 {
		d.Group = id
		d.ErrorCode = code
	}
	return d
}

// SetCreationFailure calls group.Group.SetCreationFailure. It may read the disk.
func (c *Coordinator) SetCreationFailure(id, text string) {
	_ = c.look(id, func(g *group.Group) { g.SetCreationFailure(text) }) // The next heartbeat repeats the call.
}
