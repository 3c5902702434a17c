package copier

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

// Values of the protocol.
const (
	readUncommitted int8 = 0
	readCommitted   int8 = 1

	latest               int64 = -1
	earliest             int64 = -2
	earliestLocal        int64 = -4 // the first offset that is not only in tiered storage
	earliestLocalVersion       = 8
	fetchByNameVersion         = 12 // the last one without topic ids
	fetchLeaderVersion         = 10 // the last one that a leader cannot redirect to a follower
)

// tieredWaitMillis is the time that a source may take to read tiered storage. No fetch waits for new records, because
// it would occupy Memory meanwhile.
const tieredWaitMillis = 5000

var errOmitted = errors.New("the source's response omits the partition; a quota may be throttling the copy")

// link sends requests to one broker of a source. One goroutine uses it.
type link struct {
	*source
	broker int32

	throttled time.Time   // the source wants no fetch before this time
	byName    bool        // the last fetch had no topic ids
	full      bool        // the last response was large, so there is probably a backlog
	redirects bool        // the source has a replica selector that prefers a follower
	unpaced   int         // bytes that were read since the last call of pace
	release   func()      // non-nil while Memory is reserved
	large     *kgo.Client // non-nil while the link may read large responses
}

// read is one partition of a fetch, with its result.
type read struct {
	route
	offset int64
	bytes  int

	err    error
	source offsets
	data   []byte
	// first means that no earlier partition of the response has data, so that no size limit applied to the first batch.
	first bool
	sent  time.Time
}

// observe records the source's offsets. The caller must know that its log continues the copy.
func (r *read) observe() {
	r.change(func(s *state) {
		if !r.sent.Before(s.contact) {
			s.contact = r.sent
			s.source = r.source
			s.epoch = r.epoch
			s.tombstones.observe(s.end, r.source, r.sent)
		}
	})
}

// olderFetch is a fetch with a limited version.
type olderFetch struct {
	*kmsg.FetchRequest
	versionMax int16
}

func (f olderFetch) MaxVersion() int16 { return f.versionMax }

// isRedirected reports whether a leader has named a follower to read from. It then sends valid offsets without records,
// which would pass as a hole.
func isRedirected(resp *kmsg.FetchResponse) bool {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if t.Partitions[i].PreferredReadReplica >= 0 {
				return true
			}
		}
	}
	return false
}

// fetch sets the results of the reads. It reserves Memory, which the caller must free when it has dropped the data.
func (l *link) fetch(ctx context.Context, isolation int8, reads ...*read) {
	// No producer ends a transaction that is open in the source of a restore. Committed records may follow its start,
	// so the copy takes the whole log, and closePart aborts the transaction.
	wholeLog := l.settings.Restore != ""
	if wholeLog {
		isolation = readUncommitted
	}
	timing.Sleep(ctx, time.Until(l.throttled))
	sent := time.Now()
	resp, err := l.send(ctx, l.fetchRequest(isolation, reads))
	if err == nil && isRedirected(resp) {
		l.redirects = true
		resp, err = l.send(ctx, l.fetchRequest(isolation, reads))
	}
	if err == nil {
		err = sourceError(resp.ErrorCode)
	}
	byKey := make(map[key]*read, len(reads))
	names := map[[16]byte]string{}
	for _, r := range reads {
		r.err = err
		r.data = nil
		r.sent = sent
		if err == nil {
			r.err = errOmitted // until the response has the partition
			byKey[r.key()] = r
			names[r.id] = r.log.Topic()
		}
	}
	if err != nil {
		return
	}
	l.byName = resp.Version <= fetchByNameVersion
	l.throttled = time.Now().Add(time.Duration(resp.ThrottleMillis) * time.Millisecond)
	for _, t := range resp.Topics {
		if !l.byName {
			t.Topic = names[t.TopicID]
		} else {
			t.Topic = l.settings.Rename.Local(t.Topic)
		}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if r := byKey[key{t.Topic, p.Partition}]; r != nil {
				r.err = sourceError(p.ErrorCode)
				r.data = p.RecordBatches
				r.source = offsets{start: p.LogStartOffset, stable: p.LastStableOffset, end: p.HighWatermark}
				if wholeLog {
					r.source.stable = r.source.end
				}
			}
		}
	}
	bytes := 0
	for _, r := range reads {
		r.first = bytes == 0
		bytes += len(r.data)
		withheld := r.first && len(r.data) == 0 && r.offset < r.source.stable
		if r.err == nil && resp.ThrottleMillis > 0 && withheld {
			r.err = errOmitted
		}
	}
	l.full = bytes > fetchBytesMax/2
	l.charge(bytes)
}

// fetchRequest keeps the order of the reads, in which the source fills the response.
func (l *link) fetchRequest(isolation int8, reads []*read) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	bytes := l.limiter.fetchBytes()
	hasIDs := true
	req.ReplicaID = -1
	req.SessionEpoch = -1
	req.IsolationLevel = isolation
	req.MaxBytes = int32(bytes)
	req.MaxWaitMillis = tieredWaitMillis
	for i, r := range reads {
		if i == 0 || r.topicID != reads[i-1].topicID {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{
				Topic:   l.settings.Rename.Remote(r.log.Topic()),
				TopicID: r.id,
			})
			hasIDs = hasIDs && r.id != [16]byte{}
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = r.log.Index()
		p.CurrentLeaderEpoch = r.epoch
		p.FetchOffset = r.offset
		p.PartitionMaxBytes = int32(min(r.bytes, bytes))
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	switch {
	case l.redirects:
		return olderFetch{req, fetchLeaderVersion}
	case !hasIDs: // Even a broker that supports ids can have topics without one.
		return olderFetch{req, fetchByNameVersion}
	}
	return req
}

func (l *link) send(ctx context.Context, req kmsg.Request) (_ *kmsg.FetchResponse, err error) {
	memory := l.copier.opts.Memory
	if l.release == nil {
		if l.release, err = memory.reserve(ctx); err != nil {
			return nil, err
		}
	}
	var resp kmsg.Response
	if l.large == nil {
		resp, err = l.leader().Request(ctx, req)
	}
	// kgo rejects a response by its length, before it allocates. The error has no type.
	if err != nil && strings.Contains(err.Error(), "invalid large response size") {
		if err = memory.large.acquire(ctx); err != nil {
			return nil, err
		}
		if l.large, err = l.connect(largeResponseBytesMax, largeRequestTimeout); err != nil {
			memory.large.release()
			return nil, err
		}
	}
	if l.large != nil {
		resp, err = l.large.Broker(int(l.broker)).Request(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.FetchResponse), nil
}

// free returns the link's reservations of Memory.
func (l *link) free() {
	if l.large != nil {
		l.large.Close()
		l.copier.opts.Memory.large.release()
	}
	if l.release != nil {
		l.release()
	}
	l.large = nil
	l.release = nil
}

func (l *link) leader() *kgo.Broker { return l.client.Broker(int(l.broker)) }

// lookup is one partition of a request for an offset, with its result.
type lookup struct {
	offset int64
	err    error
}

// lookups holds the results of such a request.
type lookups struct {
	found map[key]lookup
	err   error // for all other partitions
}

func (ls lookups) of(p *part) (int64, error) {
	if l, found := ls.found[p.key()]; found {
		return l.offset, l.err
	}
	return -1, ls.err
}

func byTopic[T any](checks []*check, convert func(*check) T) map[string][]T {
	out := map[string][]T{}
	for _, c := range checks {
		out[c.log.Topic()] = append(out[c.log.Topic()], convert(c))
	}
	return out
}

// listOffsets requests the offsets latest, earliest or earliestLocal.
func (l *link) listOffsets(ctx context.Context, which int64, checks ...*check) lookups {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	topics := byTopic(checks, func(c *check) kmsg.ListOffsetsRequestTopicPartition {
		return kmsg.ListOffsetsRequestTopicPartition{
			Partition:          c.log.Index(),
			CurrentLeaderEpoch: c.epoch,
			Timestamp:          which,
		}
	})
	for name, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{
			Topic:      l.settings.Rename.Remote(name),
			Partitions: partitions,
		})
	}
	resp, err := req.RequestWith(ctx, l.leader())
	if err != nil {
		return lookups{err: err}
	}
	if which == earliestLocal && resp.Version < earliestLocalVersion { // Such a broker has no tiered storage.
		return l.listOffsets(ctx, earliest, checks...)
	}
	out := lookups{map[key]lookup{}, errOmitted}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.Offset >= 0 {
				at := key{l.settings.Rename.Local(t.Topic), p.Partition}
				out.found[at] = lookup{p.Offset, sourceError(p.ErrorCode)}
			}
		}
	}
	return out
}

// epochEnds requests the offsets at which the last copied epochs end on the source. -1 means unknown.
func (l *link) epochEnds(ctx context.Context, checks []*check) lookups {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	topics := byTopic(checks, func(c *check) kmsg.OffsetForLeaderEpochRequestTopicPartition {
		return kmsg.OffsetForLeaderEpochRequestTopicPartition{
			Partition:          c.log.Index(),
			CurrentLeaderEpoch: c.epoch,
			LeaderEpoch:        c.lastEpoch(),
		}
	})
	for name, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{
			Topic:      l.settings.Rename.Remote(name),
			Partitions: partitions,
		})
	}
	resp, err := req.RequestWith(ctx, l.leader())
	if err != nil {
		return lookups{err: err}
	}
	out := lookups{map[key]lookup{}, errOmitted}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			at := key{l.settings.Rename.Local(t.Topic), p.Partition}
			out.found[at] = lookup{p.EndOffset, sourceError(p.ErrorCode)}
		}
	}
	return out
}
