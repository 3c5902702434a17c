package query

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
)

const (
	// shareFetchBytes limits a response to ShareFetch, except for its first batch.
	shareFetchBytes = 4 << 20
	// modeRecordLimit makes a broker observe MaxRecords, also within a batch.
	modeRecordLimit = 1
)

// shareSession is the session of a ShareMember with one leader.
type shareSession struct {
	member       *ShareMember
	leader       int32
	partitions   []int32
	epoch        int32 // of the next request; 0 opens a new session
	decompressor kgo.Decompressor
	gap          shareGap // follows the offsets of the last fetch, if they had no record
	narrowed     bool     // the broker's session has only the partition of a gap
}

// shareGap is a number of offsets without a record that a partition will deliver next. Kafka counts them against the
// limit of a fetch, so a small limit would take a round trip and a commit for each.
type shareGap struct {
	partition, offsets int32
}

// Delivery is a set of records that a ShareMember has acquired.
type Delivery struct {
	Records      []*kgo.Record // empty if the acquired offsets had only transaction markers or compacted records
	LockDuration time.Duration

	session *shareSession
}

// Acknowledge accepts, releases or renews a subslice of d.Records, and waits for the broker's confirmation. After an
// error, it may have taken effect for any of them.
func (d *Delivery) Acknowledge(ctx context.Context, status kgo.AckStatus, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	all := acks{}
	for _, r := range records {
		all.add(r.Partition, r.Offset, r.Offset, int8(status))
	}
	return d.session.acknowledge(ctx, all)
}

// acks holds acknowledgements of one type, by partition.
type acks map[int32][]kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// add adds a range of offsets, which may be empty. It must follow the partition's earlier ranges.
func (a acks) add(partition int32, first, last int64, typ int8) {
	if first > last {
		return
	}
	if ranges := a[partition]; len(ranges) > 0 && ranges[len(ranges)-1].LastOffset == first-1 {
		ranges[len(ranges)-1].LastOffset = last
	} else {
		a[partition] = append(ranges, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset:      first,
			LastOffset:       last,
			AcknowledgeTypes: []int8{typ},
		})
	}
}

// advance sets the epoch after a request. If the request failed as a whole, the broker's epoch is unknown.
func (s *shareSession) advance(err error) {
	s.epoch = max(s.epoch+1, 1)
	if err != nil {
		s.epoch = 0
	}
}

// acquire returns nil if no offset was acquired. It may return records along with the error of another partition.
func (s *shareSession) acquire(ctx context.Context, limit int32, wait time.Duration) (*Delivery, error) {
	resp, err := s.fetch(ctx, limit, wait)
	s.advance(err)
	if err != nil {
		return nil, err
	}
	d := &Delivery{LockDuration: time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond, session: s}
	gaps := acks{}
	var ahead shareGap
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			at := TopicPartition{s.member.topic, p.Partition}
			if p.ErrorCode != 0 {
				err = &PartitionError{at, codeError(p.ErrorCode, p.ErrorMessage)}
			} else if following, err := d.addAcquired(&p, gaps); err != nil {
				s.member.unreadable = &PartitionError{at, err}
			} else if following > 0 {
				ahead = shareGap{p.Partition, int32(min(following, share.WindowMax))}
			}
		}
	}
	if len(d.Records) == 0 {
		s.gap = ahead
	}
	if len(gaps) > 0 {
		ackErr := s.acknowledge(ctx, gaps)
		err = cmp.Or(err, ackErr)
	} else if len(d.Records) == 0 {
		return nil, err
	}
	return d, err
}

func (s *shareSession) fetch(ctx context.Context, limit int32, wait time.Duration) (*kmsg.ShareFetchResponse, error) {
	if s.leader < 0 {
		return nil, &PartitionError{TopicPartition{s.member.topic, s.partitions[0]}, kerr.LeaderNotAvailable}
	}
	ctx, cancel := context.WithTimeout(ctx, shareRequestMax)
	defer cancel()
	// The higher limit for a gap must not reach other partitions, where it would use up the deliveries of records.
	partitions := s.partitions
	narrow := s.gap.offsets > 0 && len(s.partitions) > 1
	if narrow {
		partitions = []int32{s.gap.partition}
	}
	if narrow || s.narrowed {
		s.epoch = 0 // The member holds no record, so a new session loses nothing.
	}
	limit += s.gap.offsets
	s.gap = shareGap{}
	s.narrowed = narrow
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID = &s.member.group
	req.MemberID = &s.member.id
	req.ShareSessionEpoch = s.epoch
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = shareFetchBytes
	req.MaxRecords = limit
	req.BatchSize = limit
	req.ShareAcquireMode = modeRecordLimit
	if s.epoch == 0 {
		t := kmsg.ShareFetchRequestTopic{TopicID: s.member.topicID}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, s.member.client.raw.Broker(int(s.leader)))
	if err != nil {
		return nil, err
	}
	return resp, codeError(resp.ErrorCode, resp.ErrorMessage)
}

// addAcquired adds the acquired records of a partition to d, and the acquired offsets without a record to gaps. The
// batches may also contain records that belong to other members. following is the number of offsets without a record
// that the batches have directly after the acquired ones. If a batch cannot be decoded, it adds only what precedes it.
func (d *Delivery) addAcquired(p *kmsg.ShareFetchResponseTopicPartition, gaps acks) (following int64, err error) {
	opts := kgo.ProcessFetchPartitionOpts{Topic: d.session.member.topic, Partition: p.Partition}
	fetched := &kmsg.FetchResponseTopicPartition{Partition: p.Partition, RecordBatches: p.Records}
	decoded, end := kgo.ProcessFetchPartition(opts, fetched, d.session.decompressor, nil)
	readable := int64(math.MaxInt64) // the last offset that can be a gap
	if decoded.Err != nil {
		readable = end - 1
		err = fmt.Errorf("%w: %w", ErrUnreadable, cmp.Or(DecodeCause(decoded.Err), decoded.Err))
	}
	records := decoded.Records
	for _, acquired := range p.AcquiredRecords {
		next := acquired.FirstOffset
		for ; len(records) > 0 && records[0].Offset <= acquired.LastOffset; records = records[1:] {
			if r := records[0]; r.Offset >= next {
				gaps.add(p.Partition, next, r.Offset-1, share.Gap)
				d.Records = append(d.Records, r)
				next = r.Offset + 1
			}
		}
		gaps.add(p.Partition, next, min(acquired.LastOffset, readable), share.Gap)
		following = end - acquired.LastOffset - 1
		if len(records) > 0 {
			following = records[0].Offset - acquired.LastOffset - 1
		}
	}
	return following, err
}

func (s *shareSession) acknowledge(ctx context.Context, all acks) error {
	ctx, cancel := context.WithTimeout(ctx, shareRequestMax)
	defer cancel()
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID = &s.member.group
	req.MemberID = &s.member.id
	req.ShareSessionEpoch = s.epoch
	t := kmsg.ShareAcknowledgeRequestTopic{TopicID: s.member.topicID}
	errs := map[int32]error{}
	for p, ranges := range all {
		t.Partitions = append(t.Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{
			Partition:              p,
			AcknowledgementBatches: ranges,
		})
		req.IsRenewAck = ranges[0].AcknowledgeTypes[0] == share.Renew
		// A partition counts as failed unless the response has it.
		errs[p] = errNotInResponse
	}
	if len(all) > 0 {
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, s.member.client.raw.Broker(int(s.leader)))
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	s.advance(err)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			errs[p.Partition] = codeError(p.ErrorCode, p.ErrorMessage)
		}
	}
	for p, err := range errs {
		if err != nil {
			return &PartitionError{TopicPartition{s.member.topic, p}, err}
		}
	}
	return nil
}
