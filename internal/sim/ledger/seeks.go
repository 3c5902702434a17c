package ledger

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LargestTimestamp makes ListOffsets find the record with the largest timestamp.
const LargestTimestamp = -3

// TimestampsIn returns the timestamps of all records that were sent to a partition, in milliseconds.
func (l *Ledger) TimestampsIn(p Place) (all []int64) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range p.Topic.Records {
		if r.Place == p {
			all = append(all, r.Timestamp.UnixMilli())
		}
	}
	return all
}

// seek is a lookup by time, with its result.
type seek struct {
	sent              time.Time
	target            int64 // in milliseconds, or LargestTimestamp
	offset, timestamp int64 // -1 if no record is that late
}

// CheckSeek looks up a time, and compares the result with the records that the partition still has afterwards.
func (k *Client) CheckSeek(p Place, target int64) error {
	s := seek{sent: k.L.Now(), target: target}
	resp, err := k.Request(p.Route(), &kmsg.ListOffsetsRequest{
		Version:   7,
		ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: p.Topic.Name,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{
				{Partition: p.Index, CurrentLeaderEpoch: -1, Timestamp: target},
			},
		}},
	})
	if err != nil {
		return err
	}
	found := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	s.offset = found.Offset
	s.timestamp = found.Timestamp
	x, err := k.Consume(p)
	if err != nil {
		return err
	}
	return k.L.judgeSeek(s, x)
}

// judgeSeek leaves unknown records, and those that have moved, to the audit.
func (l *Ledger) judgeSeek(s seek, x *Consumed) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, got := range x.Records {
		if got.Number >= len(l.Records) {
			continue
		}
		r := l.Records[got.Number]
		if !r.HeldAt(s.sent) || r.Offset != got.Offset {
			continue
		}
		millis := r.Timestamp.UnixMilli()
		skipped := millis >= s.target && (s.offset < 0 || r.Offset < s.offset)
		if s.target == LargestTimestamp {
			skipped = millis > s.timestamp
		}
		if skipped {
			return RuleVanishes.Broken("a seek to %d finds offset %d with the timestamp %d, and misses %v with %d",
				s.target, s.offset, s.timestamp, r, millis)
		}
		if r.Offset == s.offset && (millis != s.timestamp || millis < s.target) {
			return RuleClaim.Broken("a seek to %d returns the timestamp %d for %v, which has %d", s.target, s.timestamp, r, millis)
		}
	}
	return nil
}
