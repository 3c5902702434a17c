package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/fields"
)

// backlogTimeout limits the wait for one coordinator, which itself waits for up to five seconds for other brokers.
const backlogTimeout = 8 * time.Second

// AddBacklogs sets the Backlog of described groups. It remains nil if the group has an error, or if its coordinator is
// not a recent Ottla. A failure sets BacklogErr instead, because the description is still useful then.
// It skips the groups that already have either.
func (c *Client) AddBacklogs(ctx context.Context, groups ...*GroupDetail) {
	byCoordinator := map[int32][]*GroupDetail{}
	for _, d := range groups {
		if d.Err == nil && d.Backlog == nil && d.BacklogErr == nil {
			byCoordinator[d.Coordinator] = append(byCoordinator[d.Coordinator], d)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	var requests sync.WaitGroup
	for broker, coordinated := range byCoordinator {
		requests.Go(func() {
			for batch := range slices.Chunk(coordinated, groupsBatch) {
				if !c.requestBacklogs(ctx, broker, batch) {
					return
				}
			}
		})
	}
	requests.Wait()
}

// requestBacklogs reports whether further requests are useful, which they are not if the broker ignores the tag. It
// addresses the broker itself, because kgo drops tagged fields when it splits a request by coordinator.
func (c *Client) requestBacklogs(ctx context.Context, broker int32, groups []*GroupDetail) (useful bool) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.UnknownTags.Set(backlog.Tag, nil)
	for _, d := range groups {
		req.Groups = append(req.Groups, d.Name)
	}
	resp, err := req.RequestWith(ctx, c.raw.Broker(int(broker)))
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = errors.New("the coordinator has not responded in time")
	case err == nil && len(resp.Groups) != len(groups):
		err = fmt.Errorf("the coordinator has returned %d groups instead of %d", len(resp.Groups), len(groups))
	}
	for i, d := range groups {
		d.BacklogErr = err
		if err == nil {
			d.BacklogErr = d.readBacklog(&resp.Groups[i])
		}
		useful = useful || d.Backlog != nil || d.BacklogErr != nil
	}
	return useful
}

// readBacklog sets the Backlog if the response has one.
func (d *GroupDetail) readBacklog(g *kmsg.DescribeGroupsResponseGroup) error {
	text, found := fields.Tagged(&g.UnknownTags, backlog.Tag)
	switch {
	case g.ErrorCode == kerr.GroupIDNotFound.Code: // A broker that ignores the tag finds only classic groups.
		return nil
	case g.ErrorCode != 0 && g.ErrorMessage != nil:
		return errors.New(*g.ErrorMessage)
	case g.ErrorCode != 0:
		return kerr.ErrorForCode(g.ErrorCode)
	case !found:
		return nil
	case g.Group != d.Name:
		return errors.New("the coordinator has returned another group")
	}
	var report backlog.Report
	if err := json.Unmarshal(text, &report); err != nil {
		return fmt.Errorf("the coordinator's report is malformed: %w", err)
	}
	d.SetBacklog(&report)
	return nil
}

// SetBacklog also marks the positions after which only transaction markers, aborted records and gaps were deleted, and
// sets where the lag starts without a commit.
func (d *GroupDetail) SetBacklog(r *backlog.Report) {
	d.Backlog = r
	for i := range d.Positions {
		p := &d.Positions[i]
		if measured := d.measured(p.TopicPartition); measured != nil {
			p.recordless = measured.Lag != nil && measured.Deleted == 0
			p.countedFrom = measured.CountedFrom
		}
	}
}
