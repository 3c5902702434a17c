package query

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// CheckMemory sets LacksMemory for the consumer and share groups that may be waiting for partitions. It describes them
// again, because kadm drops tagged fields. A failure appears in MemoryNote.
func (c *Client) CheckMemory(ctx context.Context, groups ...*GroupDetail) {
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	for _, d := range groups {
		if !d.mayLackMemory() {
			continue
		}
		tags, err := c.groupTags(ctx, d)
		d.memoryErr = err
		if err == nil {
			_, d.LacksMemory = fields.Tagged(tags, fields.NoMemoryTag)
		}
	}
}

// mayLackMemory includes stable groups, if their state does not show that a topic is missing from the assignment.
func (d *GroupDetail) mayLackMemory() bool {
	if d.Err != nil || len(d.Members) == 0 {
		return false
	}
	return d.IsShare() || (d.Type == "consumer" && (d.State == "Assigning" || d.hasPattern))
}

// groupTags returns the tagged fields of the description of a consumer or share group.
func (c *Client) groupTags(ctx context.Context, d *GroupDetail) (*kmsg.Tags, error) {
	names := []string{d.Name}
	var req kmsg.Request = &kmsg.ConsumerGroupDescribeRequest{Groups: names}
	if d.IsShare() {
		req = &kmsg.ShareGroupDescribeRequest{GroupIDs: names}
	}
	resp, err := c.raw.Broker(int(d.Coordinator)).Request(ctx, req)
	if err != nil {
		return nil, err
	}
	if r, ok := resp.(*kmsg.ConsumerGroupDescribeResponse); ok && len(r.Groups) == 1 {
		return &r.Groups[0].UnknownTags, kerr.ErrorForCode(r.Groups[0].ErrorCode)
	}
	if r, ok := resp.(*kmsg.ShareGroupDescribeResponse); ok && len(r.Groups) == 1 {
		return &r.Groups[0].UnknownTags, kerr.ErrorForCode(r.Groups[0].ErrorCode)
	}
	return nil, errNotInResponse
}

// MemoryNote returns sentences on why the group lacks partitions or tasks, or "".
func (d *GroupDetail) MemoryNote() string {
	switch {
	case d.LacksMemory:
		return fmt.Sprintf("Some partitions are not assigned, because the memory for groups on broker %d is exhausted. Stop other groups, or raise the broker's memory limit.", d.Coordinator)
	case d.memoryErr != nil:
		return fmt.Sprintf("Failed to check whether the group waits for memory: %v.", d.memoryErr)
	}
	return ""
}
