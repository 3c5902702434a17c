package broker

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/wire"
)

// With backlog.Tag, DescribeGroups returns the backlog of groups of any type instead of their descriptions. A group
// whose backlog cannot be measured in time, or that reads too many partitions, has an error instead.
//
// Permissions: DESCRIBE on each group. A report omits the topics without DESCRIBE.

// backlogsWaitMax is how long a request measures groups.
const backlogsWaitMax = 5 * time.Second

func (b *Broker) describeBacklogs(r *wire.Request, req *kmsg.DescribeGroupsRequest) wire.Reply {
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, backlogsWaitMax)
		defer cancel()
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		held := newAllowance(r.Session)
		visible := func(topic string) bool { return b.allowed(r, opDescribe, ofTopic, topic) }
		reporters := map[*openHome]func(context.Context, string) (*backlog.Report, error){}
		for _, name := range req.Groups {
			h, code := b.groupFor(r, opDescribe, name)
			g := groupUndescribed(name, code)
			if code == codeNone && h.Lag != nil {
				if reporters[h] == nil {
					reporters[h] = h.Lag.Reporter(visible)
				}
				report, err := reporters[h](ctx, name)
				if err == nil {
					addBacklog(&g, report, held)
				} else {
					g.ErrorCode = codeCoordinatorNotAvailable
					g.ErrorMessage = new(backlogFailure(err))
				}
			}
			resp.Groups = append(resp.Groups, g)
		}
		return accounted{resp, held}, nil
	})
}

func backlogFailure(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "the coordinator has not measured the group in time"
	}
	return "the coordinator cannot measure the group: " + err.Error()
}

func addBacklog(g *kmsg.DescribeGroupsResponseGroup, report *backlog.Report, held *allowance) {
	text, err := json.Marshal(report)
	if err != nil || !held.take(groupAnswerBytes+int64(len(text))) {
		g.ErrorCode = codeCoordinatorLoadInProgress
		return
	}
	g.UnknownTags.Set(backlog.Tag, text)
}
