package collect

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// This file finds where the last segment of a partition starts, because Kafka replays that segment after a crash.
//
// No request returns that offset. But Kafka holds a fetch back until it has enough bytes only if the fetch starts in
// the last segment (DelayedFetch.tryComplete, case F). So a response that comes early proves that its offset is in a
// closed segment. Any delay only makes the last segment seem larger.

const (
	// probeWait is how long a broker may hold a probe back.
	probeWait = 200 * time.Millisecond
	// probeBytes is the amount for which a probe waits. It never arrives, because the probe takes only one batch.
	probeBytes = 32 << 20
	// probingMax is the time that the probes of one broker may take.
	probingMax = 6 * time.Second
	// probeRecordsMin is the number of records below which the replay of a partition is harmless.
	probeRecordsMin = 50_000
	// probePrecision is the inverse of the share by which the search may overestimate the last segment.
	probePrecision = 8
	// settleTime is how long a crash may still replay a segment after it was closed. Kafka flushes it, and then saves
	// its recovery point every log.flush.offset.checkpoint.interval.ms, which is a minute by default.
	settleTime = 2 * time.Minute
)

// findLastSegments sets ClosedTime and RolledAtRestart in the large partitions of the suspects. Each replica has its
// own segments, so all of them must respond.
func (s *step) findLastSegments(ctx context.Context) {
	if s.scan.Cluster.Vendor != evidence.VendorKafka {
		return
	}
	suspects := past.SuspectTopics(s.scan, tailSuspectsMax)
	parts := partitionsOf(s.scan, func(p *evidence.Partition) bool {
		return p.Start >= 0 && p.End-p.Start >= probeRecordsMin && slices.Contains(suspects, p.Topic)
	})
	s.probeReplicas(ctx, parts)
}

func (s *step) probeReplicas(ctx context.Context, parts []*evidence.Partition) {
	work := map[int32][][]*evidence.Partition{} // one item for each broker
	for _, p := range parts {
		for _, broker := range p.Replicas {
			if work[broker] == nil {
				work[broker] = [][]*evidence.Partition{nil}
			}
			work[broker][0] = append(work[broker][0], p)
		}
	}
	closed := map[*evidence.Partition][]int64{}
	quiet := s.aside() // Without these probes, the estimate only becomes more cautious.
	perBroker(ctx, quiet, work, func(ctx context.Context, broker int32, parts []*evidence.Partition) {
		// A server that never waits would make every segment seem closed.
		if _, early, ok := quiet.probeOffset(ctx, broker, parts[0], parts[0].End-1, probeWait); early || !ok {
			return
		}
		deadline := s.now().Add(probingMax)
		for _, p := range parts {
			at, newLeader := quiet.closedTime(ctx, broker, p, deadline)
			s.write(func(*evidence.Scan) {
				p.RolledAtRestart = p.RolledAtRestart || newLeader
				if at > 0 {
					closed[p] = append(closed[p], at)
				}
			})
		}
	})
	s.write(func(*evidence.Scan) {
		for p, times := range closed {
			if len(times) == len(p.Replicas) {
				p.ClosedTime = slices.Min(times)
			}
		}
	})
}

// closedTime returns the time of a late batch in a closed segment of one replica, in Unix ms, or 0 if it finds none. It
// also reports whether the last segment may start with the first batch of a new leader.
func (s *step) closedTime(
	ctx context.Context, broker int32, p *evidence.Partition, deadline time.Time,
) (at int64, newLeader bool) {
	// The offset low is in a closed segment or before the log, and high is in the last segment.
	low := p.Start - 1
	high := p.End - 1
	var closed batch.Header // at low
	if !s.now().Before(deadline) {
		return 0, false
	}
	open, _, ok := s.probeOffset(ctx, broker, p, high, 0)
	if !ok {
		return 0, false
	}
	// The first guess is right after ottla topic roll, and the second for a log of one segment.
	guesses := []int64{p.End - 2, p.Start}
	for high-low > 1 && s.now().Before(deadline) {
		precise := high-low <= (p.End-high)/probePrecision
		if precise && !newLeader {
			break
		}
		offset := low + (high-low)/2
		if len(guesses) > 0 {
			offset = guesses[0]
			guesses = guesses[1:]
		}
		header, early, ok := s.probeOffset(ctx, broker, p, offset, probeWait)
		if !ok {
			break
		}
		if early {
			low = offset
			closed = header
		} else {
			high = offset
			open = header
		}
		if early && header.MaxTimestamp <= s.now().UnixMilli() {
			at = header.MaxTimestamp
		}
		newLeader = low >= p.Start && closed.LeaderEpoch != open.LeaderEpoch
	}
	// The last segment is at least as old as the batch at high.
	if evidence.Between(open.MaxTimestamp, s.now().UnixMilli()) < settleTime {
		return 0, newLeader
	}
	return at, newLeader
}

// probeOffset fetches the batch at an offset. It returns its header, and whether the broker responded before the
// wait was over.
func (s *step) probeOffset(
	ctx context.Context, broker int32, p *evidence.Partition, offset int64, wait time.Duration,
) (header batch.Header, early, ok bool) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = p.Index
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = 1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = p.Topic
	topic.Partitions = append(topic.Partitions, partition)
	req := kmsg.NewPtrFetchRequest()
	req.SessionEpoch = -1
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = probeBytes
	req.MaxBytes = probeBytes // Kafka lowers MinBytes to this.
	req.Topics = append(req.Topics, topic)

	began := s.now()
	resp, err := req.RequestWith(ctx, s.logsAt(broker, wholeBatch))
	// Kafka's timer can expire a little early.
	early = s.now().Sub(began) < wait*3/4
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return header, false, false
	}
	// An error also comes early, but has no batch.
	header, err = batch.DecodeHeader(resp.Topics[0].Partitions[0].RecordBatches)
	return header, early, err == nil
}
