package broker

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// What clients change for good is logged, one line for each request: an operator who asks on a Monday where a topic went
// finds when that was and who asked. A request can name a hundred thousand things, a line can not.
const (
	changesNamedMax      = 20  // things that a line names; of the others it tells the number
	changeValueBytesMax  = 100 // of a configuration's value
	changeNotNamedFormat = "and %d more"
)

// changeReply logs what an answer says was changed, before it is sent.
type changeReply struct {
	wire.Reply
	b *Broker
	r *wire.Request
}

func (c changeReply) Wait(ctx context.Context) (wire.Response, error) {
	resp, err := c.Reply.Wait(ctx)
	if err == nil {
		c.b.logChange(c.r, resp)
	}
	return resp, err
}

// loggingChanges returns the reply, or one that also logs if the request is of a kind that changes something for good.
func (b *Broker) loggingChanges(r *wire.Request, reply wire.Reply) wire.Reply {
	switch r.Body.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest, *kmsg.DeleteGroupsRequest, *kmsg.OffsetDeleteRequest:
		if b.log.Enabled(context.Background(), slog.LevelInfo) {
			return changeReply{Reply: reply, b: b, r: r}
		}
	}
	return reply
}

// changed collects the names of what was changed.
type changed struct {
	names []string
	more  int
}

func (c *changed) add(code int16, name func() string) {
	switch {
	case code != codeNone:
	case len(c.names) == changesNamedMax:
		c.more++
	default:
		c.names = append(c.names, name())
	}
}

func (c *changed) addOffset(code int16, group, topic string, partition int32, offset int64) {
	c.add(code, func() string {
		return fmt.Sprintf("%s-%d of %s to %d", topic, partition, quoted(clipped(group)), offset)
	})
}

func (c *changed) String() string {
	text := strings.Join(c.names, ", ")
	if c.more > 0 {
		text += " " + fmt.Sprintf(changeNotNamedFormat, c.more)
	}
	return text
}

func (b *Broker) logChange(r *wire.Request, resp wire.Response) {
	var c changed
	what := ""
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		if !r.Body.(*kmsg.CreateTopicsRequest).ValidateOnly {
			what = "topics created"
		}
		for i := range resp.Topics {
			c.add(resp.Topics[i].ErrorCode, func() string { return resp.Topics[i].Topic })
		}
	case *kmsg.DeleteTopicsResponse:
		what = "topics deleted"
		for i := range resp.Topics {
			c.add(resp.Topics[i].ErrorCode, func() string { return *resp.Topics[i].Topic })
		}
	case *kmsg.CreatePartitionsResponse:
		what = c.partitions(r.Body.(*kmsg.CreatePartitionsRequest), resp)
	case *kmsg.DeleteGroupsResponse:
		what = "groups deleted"
		for i := range resp.Groups {
			c.add(resp.Groups[i].ErrorCode, func() string { return quoted(resp.Groups[i].Group) })
		}
	case *kmsg.OffsetCommitResponse:
		what = "offsets reset"
		b.addReset(&c, r.Body.(*kmsg.OffsetCommitRequest), resp)
	case *kmsg.OffsetDeleteResponse:
		what = "committed offsets deleted"
		group := r.Body.(*kmsg.OffsetDeleteRequest).Group
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.add(p.ErrorCode, func() string { return fmt.Sprintf("%s-%d of %s", t.Topic, p.Partition, quoted(group)) })
			}
		}
	}
	if what != "" {
		b.logDone(what, &c, r)
	}
}

// logDone logs what a client has changed, if there is anything, and its principal where that can be another than that of all.
func (b *Broker) logDone(what string, which *changed, r *wire.Request) {
	if len(which.names) == 0 {
		return
	}
	args := []any{"which", which.String()}
	if r.Session.Principal != wire.Anonymous || b.o.Rules != nil {
		args = append(args, "principal", r.Session.Principal)
	}
	b.log.Info(what, append(args, "client", r.ClientID, "address", r.Session.RemoteAddr.String())...)
}

func (c *changed) partitions(req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse) string {
	if req.ValidateOnly {
		return ""
	}
	count := make(map[string]int32, len(req.Topics))
	for i := range req.Topics {
		count[req.Topics[i].Topic] = req.Topics[i].Count
	}
	for i := range resp.Topics {
		name := resp.Topics[i].Topic
		c.add(resp.Topics[i].ErrorCode, func() string { return fmt.Sprintf("%s now %d", name, count[name]) })
	}
	return "partitions added"
}

// logConfigChanges logs the resources whose configuration differs after a request. Tools that reconcile topics send the
// same values again and again, and the response does not tell that from a change. prefix precedes the keys.
func (b *Broker) logConfigChanges(r *wire.Request, changes []catalog.ResourceChange, prefix string) {
	verb := map[catalog.AlterOp]string{catalog.OpSet: "=", catalog.OpDelete: " unset", catalog.OpAppend: " with ", catalog.OpSubtract: " without "}
	var c changed
	for _, resource := range changes {
		if !resource.Changed {
			continue
		}
		c.add(codeNone, func() string {
			var keys changed
			for _, k := range resource.Changes {
				keys.add(codeNone, func() string {
					if k.Op == catalog.OpDelete {
						return k.Name + verb[k.Op]
					}
					return k.Name + verb[k.Op] + configText(k.Value)
				})
			}
			return fmt.Sprintf("%s: %s%s", resourceText(kmsg.ConfigResourceType(resource.Type), resource.Name), prefix, keys.String())
		})
	}
	b.logDone("configuration changed", &c, r)
}

func configText(value *string) string {
	if value == nil {
		return ""
	}
	return quoted(clipped(*value))
}

// quoted quotes what a client has named or set where it could be taken for several things, or for ours.
func quoted(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(` "=:;`, r) }) || strings.Contains(s, ", ") {
		return strconv.Quote(s)
	}
	return s
}

func clipped(s string) string {
	if len(s) > changeValueBytesMax {
		return s[:changeValueBytesMax] + "..."
	}
	return s
}

func resourceText(kind kmsg.ConfigResourceType, name string) string {
	return strings.TrimSpace(strings.ToLower(kind.String()) + " " + quoted(name))
}
