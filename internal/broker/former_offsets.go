package broker

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/share"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
)

// A reset or a deletion destroys the only copy of a group's offsets, and most tools do not show them. So the broker
// reads them first, and logs them as the lines of a file for `ottla group reset-offsets --from-file`. They are events
// of the audit trail, which no log level drops. A failure to read them is logged too, but does not stop the change: a
// reset is also the remedy for offsets that are unreadable.

const (
	// formerOffsetsMax limits the offsets that are logged for one request.
	formerOffsetsMax = 10_000
	// formerWaitMax limits the time for which reading them delays a request.
	formerWaitMax = 3 * time.Second
	// noOffset is the offset of a partition that has none, in every type of group.
	noOffset = share.Unresolved
)

var errFormerOffsetsMax = fmt.Errorf("the request changed more than %d offsets", formerOffsetsMax)

// formerReader reads the offsets that one request is about to change.
type formerReader struct {
	broker   *Broker
	request  *wire.Request
	deadline time.Time
	left     int // of formerOffsetsMax
}

// formerOffsets are the offsets of one group before a change.
type formerOffsets struct {
	group   string
	offsets []formerOffset
	missing error // why offsets is incomplete, or nil
}

type formerOffset struct {
	topic     string
	partition int32
	offset    int64
}

// newOffsets are the offsets that a reset sets, by topic and partition.
type newOffsets map[string]map[int32]int64

func (n newOffsets) add(topic string, partition int32, offset int64) {
	if n[topic] == nil {
		n[topic] = map[int32]int64{}
	}
	n[topic][partition] = offset
}

// selection lists partitions by topic. nil selects all that have an offset.
type selection map[string][]int32

func (n newOffsets) selection() selection {
	out := selection{}
	for topic, offsets := range n {
		out[topic] = slices.Sorted(maps.Keys(offsets))
	}
	return out
}

func (b *Broker) newFormerReader(r *wire.Request) *formerReader {
	return &formerReader{broker: b, request: r, deadline: time.Now().Add(formerWaitMax), left: formerOffsetsMax}
}

// read runs fill unless the request has reached formerOffsetsMax.
func (f *formerReader) read(
	ctx context.Context, group string, fill func(context.Context, *formerOffsets),
) *formerOffsets {
	out := &formerOffsets{group: group}
	ctx, cancel := context.WithDeadline(ctx, f.deadline)
	defer cancel()
	if f.left == 0 {
		out.missing = errFormerOffsetsMax
	} else {
		fill(ctx, out)
	}
	return out
}

func (f *formerReader) add(to *formerOffsets, o formerOffset) {
	if f.left == 0 {
		to.missing = errFormerOffsetsMax
		return
	}
	f.left--
	to.offsets = append(to.offsets, o)
}

// committed reads the offsets of a consumer or streams group.
func (f *formerReader) committed(ctx context.Context, h *openHome, group string, which selection) *formerOffsets {
	return f.read(ctx, group, func(ctx context.Context, out *formerOffsets) {
		req := kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1}
		if which != nil { // A nil list selects all topics, and an empty one selects none.
			req.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(which))
		}
		for _, topic := range slices.Sorted(maps.Keys(which)) {
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: which[topic]})
		}
		held := newAllowance(f.request.Session)
		defer held.release()
		resp, err := h.Groups.FetchOffsets(ctx, &req, false, held.take)
		out.missing = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				f.add(out, formerOffset{topic: t.Topic, partition: p.Partition, offset: max(p.Offset, noOffset)})
			}
		}
	})
}

// starts reads the start offsets of a share group. A topic that which lists without partitions stands for all.
func (f *formerReader) starts(ctx context.Context, h *openHome, group string, which selection) *formerOffsets {
	return f.read(ctx, group, func(ctx context.Context, out *formerOffsets) {
		known, code := h.Groups.SharePartitions(group)
		out.missing = kerr.ErrorForCode(code)
		if out.missing != nil {
			return
		}
		if which == nil {
			which = selection{}
			for id := range known {
				if t, found := h.Catalog.TopicByID(id); found {
					which[t.Name] = nil
				}
			}
		}
		for _, name := range slices.Sorted(maps.Keys(which)) {
			if t, found := h.Catalog.Topic(name); found {
				f.topicStarts(ctx, h.Groups, out, t, known[t.ID], which[name])
			}
		}
	})
}

// topicStarts adds the start offsets of the wanted partitions. Only the known ones have a state.
func (f *formerReader) topicStarts(
	ctx context.Context, groups *coordinator.Coordinator, out *formerOffsets, t *catalog.Topic, known, wanted []int32,
) {
	if wanted == nil {
		wanted = known
	}
	if len(wanted) > f.left {
		wanted = wanted[:f.left]
		out.missing = errFormerOffsetsMax
	}
	var stored []int32
	for _, p := range wanted {
		if _, has := slices.BinarySearch(known, p); has {
			stored = append(stored, p)
		} else {
			f.add(out, formerOffset{topic: t.Name, partition: p, offset: noOffset})
		}
	}
	if len(stored) == 0 {
		return
	}
	summaries, errs := groups.ShareSummaries(ctx, out.group, t.ID, stored)
	for i, p := range stored {
		if errs[i] != nil {
			out.missing = fmt.Errorf("%s-%d: %w", t.Name, p, errs[i])
		} else {
			f.add(out, formerOffset{topic: t.Name, partition: p, offset: summaries[i].Start})
		}
	}
}

// all reads all offsets of a group of any type.
func (f *formerReader) all(ctx context.Context, h *openHome, group string) *formerOffsets {
	out := f.committed(ctx, h, group, nil)
	if len(out.offsets) == 0 && out.missing == nil && h.Queues != nil {
		return f.starts(ctx, h, group, nil)
	}
	return out
}

// mayHaveChanged reports whether a change with this result has happened, or may yet happen. The client's retry would
// then find the former offsets gone.
func mayHaveChanged(code int16) bool {
	return code == codeNone || code == kerr.CoordinatorNotAvailable.Code || code == kerr.NotCoordinator.Code
}

// logFormer logs the offsets that a request has replaced by those in to, which is nil for a deletion. It logs nothing
// if no offset has changed, so that a retry does not hide the lines that matter.
func (b *Broker) logFormer(r *wire.Request, f *formerOffsets, to newOffsets) {
	b.logFormerOf(r, groupResource(f.group), f, to)
}

func (b *Broker) logFormerOf(r *wire.Request, on audit.Resource, f *formerOffsets, to newOffsets) {
	action := audit.BeforeReset
	differs := func(o formerOffset) bool { return o.offset != max(to[o.topic][o.partition], noOffset) }
	if to == nil {
		action = audit.BeforeDeletion
		differs = func(o formerOffset) bool { return o.offset != noOffset }
	}
	if f.missing == nil && !slices.ContainsFunc(f.offsets, differs) {
		return
	}
	b.o.Audit.RecordParts(audit.Event{
		Action:   action,
		Actor:    actorOf(r),
		Resource: on,
		Result:   audit.OK,
		Limit:    limitOf(r),
	}, f.lines())
}

// lines returns the fields of each line of the event.
func (f *formerOffsets) lines() [][]slog.Attr {
	change := strings.ToLower(rand.Text()[:8]) // a random id that the lines of one event share
	parts := f.parts()
	lines := make([][]slog.Attr, len(parts))
	for i, part := range parts {
		details := []slog.Attr{
			slog.String("change", change), slog.String("part", fmt.Sprintf("%d/%d", i+1, len(parts))),
		}
		if f.missing != nil {
			details = append(details, slog.String("incomplete", f.missing.Error()))
		}
		// The offsets precede the names that a client chooses, so that a command can cut them out safely.
		lines[i] = append(details, slog.String("offsets", string(bytes.TrimSuffix(part, []byte(";")))))
	}
	return lines
}

// parts returns the offsets as TOPIC,PARTITION,OFFSET; in one or more pieces that each fit a value of the log.
func (f *formerOffsets) parts() [][]byte {
	parts := [][]byte{nil}
	for _, o := range f.offsets {
		offset := "none"
		if o.offset != noOffset {
			offset = strconv.FormatInt(o.offset, 10)
		}
		line := fmt.Sprintf("%s,%d,%s;", o.topic, o.partition, offset)
		if len(parts[len(parts)-1])+len(line) > phrase.LogValueBytesMax {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], line...)
	}
	return parts
}

// resetOffsets is like Coordinator.CommitOffsets, but also logs the former offsets. It reads and commits within Handle,
// because the next commit of the connection would otherwise overtake this one.
func (b *Broker) resetOffsets(ctx context.Context, r *wire.Request, h *openHome, commit coordinator.Commit) wire.Reply {
	to := newOffsets{}
	codes := make([]*int16, len(commit.Partitions))
	for i, p := range commit.Partitions {
		to.add(p.Topic, p.Request.Partition, p.Request.Offset)
		codes[i] = p.Code
	}
	group := commit.Request.Group
	committed := committedGroupsOf(r.Session)
	former := b.newFormerReader(r).committed(ctx, h, group, to.selection())
	reply := coordinated{h.Groups.CommitOffsets(commit)}
	return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
		resp, err := reply.Wait(ctx)
		if err != nil || slices.ContainsFunc(codes, func(code *int16) bool { return mayHaveChanged(*code) }) {
			b.logFormer(r, former, to)
		}
		if err == nil && !slices.ContainsFunc(codes, func(code *int16) bool { return *code == codeNone }) {
			committed.remove(group) // The client's retry is the reset.
		}
		return resp, err == nil && reply.recorded(), err
	}}
}

// deleteOffsets is like Coordinator.DeleteOffsets, but also logs the former offsets.
func (b *Broker) deleteOffsets(
	ctx context.Context, r *wire.Request, h *openHome, req *kmsg.OffsetDeleteRequest,
) (*kmsg.OffsetDeleteResponse, error) {
	listed := newOffsets{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			listed.add(t.Topic, p.Partition, noOffset)
		}
	}
	former := b.newFormerReader(r).committed(ctx, h, req.Group, listed.selection())
	resp, err := h.Groups.DeleteOffsets(ctx, req)
	if err == nil {
		if !mayHaveChanged(resp.ErrorCode) {
			return resp, nil
		}
		for _, t := range resp.Topics { // A topic that the members consume keeps all its offsets.
			if t.Partitions[0].ErrorCode != codeNone {
				delete(listed, t.Topic)
			}
		}
		former.offsets = slices.DeleteFunc(former.offsets, func(o formerOffset) bool { return listed[o.topic] == nil })
	}
	b.logFormer(r, former, nil)
	return resp, err
}

// deleteGroups is like Coordinator.DeleteGroups, but also logs the former offsets.
func (f *formerReader) deleteGroups(
	ctx context.Context, h *openHome, groups []string,
) ([]kmsg.DeleteGroupsResponseGroup, error) {
	former := make([]*formerOffsets, len(groups))
	for i, group := range groups {
		former[i] = f.all(ctx, h, group)
	}
	results, err := h.Groups.DeleteGroups(ctx, groups)
	for i, result := range results {
		if mayHaveChanged(result.ErrorCode) {
			f.broker.logFormer(f.request, former[i], nil)
		}
	}
	return results, err
}
