package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// muted is a wire.Muter that records the last mute duration.
type muted struct{ time.Duration }

func (m *muted) Mute(wait time.Duration) { m.Duration = wait }

func setQuota(t *testing.T, s *stack, user *string, key string, value float64) {
	t.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: quota.User, Name: user}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value, Remove: value == 0}},
	}}
	if got := s.do(req, 1).(*kmsg.AlterClientQuotasResponse).Entries[0]; got.ErrorCode != 0 {
		t.Fatalf("set %s: %+v", key, got)
	}
}

// TestThrottled checks that a client over its quota gets an immediate response with a throttle time, and that its
// connection is muted for that time.
func TestThrottled(t *testing.T) {
	s := newStack(t)
	topic, m, anonymous := s.topic("a", 1), &muted{}, "ANONYMOUS"
	s.session.Muter = m
	records := build(t, plain(1), batch.CodecNone, strings.Repeat("x", 100_000))
	send := func() int32 {
		m.Duration = 0
		return s.do(produceRequest(acksAll, "", topic.ID, 0, records), 13).(*kmsg.ProduceResponse).ThrottleMillis
	}
	fetch := func() int32 {
		m.Duration = 0
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionEpoch = 1<<20, -1
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}}}}
		return s.do(req, 13).(*kmsg.FetchResponse).ThrottleMillis
	}
	if wait := send(); wait != 0 || m.Duration != 0 {
		t.Errorf("without a quota a producer waits for %d ms", wait)
	}
	setQuota(t, s, nil, quota.ProducerBytes, 10_000)
	if wait := send(); wait < 8_000 || wait > 11_000 || m.Milliseconds() != int64(wait) {
		t.Errorf("100 kB at 10 kB/s: a producer got a throttle time of %d ms, and was muted for %s", wait, m)
	}
	if wait := fetch(); wait != 0 {
		t.Errorf("a consumer waits for %d ms because of a quota of producers", wait)
	}
	setQuota(t, s, &anonymous, quota.ConsumerBytes, 100_000)
	if wait := fetch(); wait < 500 || wait > 2_500 || m.Milliseconds() != int64(wait) {
		t.Errorf("200 kB at 100 kB/s: a consumer got a throttle time of %d ms, and was muted for %s", wait, m)
	}
	setQuota(t, s, &anonymous, quota.ProducerBytes, 1e9) // takes precedence over the default quota
	if wait := send(); wait != 0 {
		t.Errorf("with a quota of its own a user waits for %d ms", wait)
	}
	if stored := s.catalog.Entries(catalog.TableQuotas); len(stored) != 2 {
		t.Errorf("stored quotas: %v", stored)
	}
	described := s.do(kmsg.NewPtrDescribeClientQuotasRequest(), 1).(*kmsg.DescribeClientQuotasResponse).Entries
	if len(described) != 2 || len(described[0].Values) != 2 || *described[0].Entity[0].Name != anonymous || described[1].Entity[0].Name != nil {
		t.Errorf("described quotas: %+v", described)
	}
	setQuota(t, s, nil, quota.ProducerBytes, 0)
	setQuota(t, s, &anonymous, quota.ProducerBytes, 0)
	setQuota(t, s, &anonymous, quota.ConsumerBytes, 0)
	if stored := s.catalog.Entries(catalog.TableQuotas); len(stored) != 0 || !s.b.o.Quotas.Empty() {
		t.Errorf("removed quotas are still stored: %v", stored)
	}
}
