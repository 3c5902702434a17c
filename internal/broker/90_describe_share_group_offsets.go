package broker

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/share"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// DescribeShareGroupOffsets, versions 0 and 1 (KIP-932, KIP-1226).
//
// Reports the start offset and the lag of partitions, and the records in flight as the tagged field share.LockedTag. A
// null list of topics selects all partitions of the group. A partition that the group has not read has the offset -1,
// even if it or the group does not exist. Unlike in Kafka, a partition whose state cannot be read has an error code. A
// group that does not fit in the memory for responses gets COORDINATOR_LOAD_IN_PROGRESS.
//
// The tagged field share.FinishedTag has the finished offsets after the start offset, if there is memory for them.
// share.LettersTag has the number of records that wait for the group's dead-letter topic, if it has one.
// share.BlockedTag has the reason why they cannot be written, on at least one of the blocked partitions.
//
// Permissions: DESCRIBE on each group and topic. A list of all partitions omits the topics that are denied. The
// reason reveals a setting of the group and the state of its dead-letter topic, so it also needs DESCRIBE_CONFIGS on
// the group and DESCRIBE on that topic.

const (
	// summariesWaitMax is how long a request waits for the volumes of its partitions.
	summariesWaitMax = 5 * time.Second
	// summaryQueriesMax is the number of topics that a request queries concurrently.
	summaryQueriesMax = 64
	// summaryBytes is the memory for one partition of a response. Most of it is the map of its tagged fields.
	summaryBytes = 512
)

// summaryQuery fetches the states of one group on one topic, and writes them to entries of the response.
type summaryQuery struct {
	groups     *coordinator.Coordinator
	group      string
	topic      [16]byte
	partitions []int32
	entries    []*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
	showsCause bool // the user may see share.Summary.Blocked
}

func (b *Broker) handleDescribeShareGroupOffsets(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
		held := newAllowance(r.Session)
		var queries []summaryQuery
		for i := range req.Groups {
			if err := context.Cause(ctx); err != nil {
				held.release()
				return nil, err
			}
			g := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: req.Groups[i].GroupID}
			before := held.bytes
			more, code := b.listSharePartitions(r, &g, req.Groups[i].Topics, held)
			if code != codeNone {
				g.Topics = nil
				g.ErrorCode = code
				g.ErrorMessage = codeDescription(code)
				held.giveBackTo(before)
			}
			resp.Groups = append(resp.Groups, g)
			queries = append(queries, more...)
		}
		runSummaryQueries(ctx, queries, held)
		return accounted{resp, held}, nil
	})
}

// runSummaryQueries runs the queries concurrently, and returns when all have filled their entries.
func runSummaryQueries(ctx context.Context, queries []summaryQuery, held *allowance) {
	ctx, cancel := context.WithTimeout(ctx, summariesWaitMax)
	defer cancel()
	slots := make(chan struct{}, summaryQueriesMax)
	var running sync.WaitGroup
	var taking sync.Mutex // guards held
	take := func(bytes int) bool {
		taking.Lock()
		defer taking.Unlock()
		return bytes == 0 || held.take(int64(bytes))
	}
	for i := range queries {
		slots <- struct{}{}
		running.Go(func() {
			queries[i].run(ctx, take)
			<-slots
		})
	}
	running.Wait()
}

// listSharePartitions adds the selected partitions to g as unread, and returns the queries for those that have a state.
func (b *Broker) listSharePartitions(r *wire.Request, g *kmsg.DescribeShareGroupOffsetsResponseGroup,
	topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic, held *allowance) (queries []summaryQuery, code int16) {
	h, code := b.groupFor(r, opDescribe, g.GroupID)
	if code != codeNone {
		return nil, code
	}
	known, code := h.Groups.SharePartitions(g.GroupID)
	if code != codeNone {
		return nil, code
	}
	if topics == nil { // A null list selects all partitions of the group.
		for id, partitions := range known {
			if t, found := h.Catalog.TopicByID(id); found && b.allowed(r, opDescribe, ofTopic, t.Name) {
				topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
					Topic:      t.Name,
					Partitions: partitions,
				})
			}
		}
		slices.SortFunc(topics, func(x, y kmsg.DescribeShareGroupOffsetsRequestGroupTopic) int {
			return cmp.Compare(x.Topic, y.Topic)
		})
	}
	letterTopic := h.Catalog.GroupOverrides(g.GroupID)[catalog.DeadLetterTopicKey]
	showsCause := b.allowed(r, opDescribeConfigs, ofGroup, g.GroupID) &&
		(letterTopic == "" || b.allowed(r, opDescribe, ofTopic, letterTopic))
	for _, t := range topics {
		ref := b.topicFor(r, opDescribe, false, t.Topic, [16]byte{})
		bytes := int64(len(t.Topic) + summaryBytes*(1+len(t.Partitions)))
		if ref.code == codeCoordinatorLoadInProgress || !held.take(bytes) {
			return nil, codeCoordinatorLoadInProgress
		}
		q := summaryQuery{groups: h.Groups, group: g.GroupID, showsCause: showsCause}
		if ref.t != nil {
			q.topic = ref.t.ID
		}
		// The slice has its final size, because the query keeps pointers into it.
		entries := make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(t.Partitions))
		for i, index := range t.Partitions {
			p := &entries[i]
			p.Partition = index
			p.StartOffset = share.Unresolved
			p.Lag = -1
			if ref.code == codeTopicAuthorizationFailed {
				p.ErrorCode = ref.code
				p.ErrorMessage = codeDescription(ref.code)
			} else if _, has := slices.BinarySearch(known[q.topic], index); has {
				q.partitions = append(q.partitions, index)
				q.entries = append(q.entries, p)
			}
		}
		g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsResponseGroupTopic{
			Topic:      t.Topic,
			TopicID:    q.topic,
			Partitions: entries,
		})
		if len(q.partitions) > 0 {
			queries = append(queries, q)
		}
	}
	return queries, codeNone
}

// run fills the entries. take reserves additional memory for the response.
func (q *summaryQuery) run(ctx context.Context, take func(bytes int) bool) {
	summaries, errs := q.groups.ShareSummaries(ctx, q.group, q.topic, q.partitions)
	for i, p := range q.entries {
		code, known := lookupCode(errs[i])
		if !known {
			code = codeLeaderNotAvailable // The call to the volume's owner has failed.
		}
		p.ErrorCode = code
		p.ErrorMessage = codeDescription(code)
		if code != codeNone {
			continue
		}
		s := summaries[i]
		p.StartOffset = s.Start
		p.Lag = s.Lag
		p.LeaderEpoch = max(s.LeaderEpoch, 0)
		p.UnknownTags.Set(share.LockedTag, binary.AppendUvarint(nil, uint64(s.Locked)))
		if s.Letters != nil {
			p.UnknownTags.Set(share.LettersTag, binary.AppendUvarint(nil, uint64(*s.Letters)))
		}
		if s.Blocked != "" && !q.showsCause {
			p.UnknownTags.Set(share.BlockedTag, nil) // The user learns that the queue is blocked, but not why.
		} else if s.Blocked != "" && take(len(s.Blocked)) {
			p.UnknownTags.Set(share.BlockedTag, []byte(s.Blocked))
		}
		if s.Finished != nil && take(len(s.Finished)) {
			p.UnknownTags.Set(share.FinishedTag, s.Finished)
		}
	}
}

// codeDescription returns the standard message for an error code, or nil for codeNone.
func codeDescription(code int16) *string {
	if code == codeNone {
		return nil
	}
	return &kerr.TypedErrorForCode(code).Description
}
