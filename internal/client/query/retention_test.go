package query

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/backlog"
)

func TestRetentionOfGroup(t *testing.T) {
	at := func(topic string, committed, start int64) Position {
		return Position{TopicPartition: TopicPartition{Topic: topic}, Committed: committed, Start: start, End: 100}
	}
	queue, ofKafka := at("queue", 10, 20), at("kafka", 10, 20)
	queue.unfinished, queue.finished, queue.InFlight = new(int64(80)), share.Bitmap{0b110}, new(int64(1))
	ofKafka.unfinished = new(int64(80))
	d := GroupDetail{Positions: []Position{at("a", 10, 60), at("b", 70, 60), at("new", Unknown, 60), queue, ofKafka}}
	if got, want := d.Retention(), (Retention{Lost: 57, Gone: 57, LeftSeconds: Unknown}); got != want {
		t.Errorf("without a backlog: got %+v, want %+v", got, want)
	}
	d.Backlog = &backlog.Report{Topics: []backlog.Topic{
		{Name: "a", Lost: 50, RetentionLeftSeconds: new(int64(900)), RetentionSeconds: new(int64(4000))},
		{Name: "b", Lost: 5, RetentionLeftSeconds: new(int64(50)), RetentionSeconds: new(int64(60))},
		{Name: "queue"},
	}}
	want := Retention{Lost: 62, Gone: 57, LeftSeconds: 50, LeftTopic: "b", IsShort: true}
	if got := d.Retention(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDeletedMarkersAreNoLoss(t *testing.T) {
	for name, c := range map[string]struct {
		start, counted, want int64
		measured             backlog.Partition
		lone                 bool
	}{
		"a lone offset after a restart": {11, 0, 0, backlog.Partition{Lag: new(int64(0)), Deleted: 1}, true},
		"a lone record":                 {11, 1, 1, backlog.Partition{Lag: new(int64(0)), Deleted: 1}, true},
		"an aborted transaction":        {15, 0, 0, backlog.Partition{Lag: new(int64(0))}, false},
		"an unavailable partition":      {15, 0, 5, backlog.Partition{}, false},
	} {
		d := GroupDetail{Positions: []Position{{TopicPartition: TopicPartition{Topic: "t"}, Committed: 10, Start: c.start, End: c.start}}}
		d.SetBacklog(&backlog.Report{Topics: []backlog.Topic{{Name: "t", Lost: c.counted, Partitions: []backlog.Partition{c.measured}}}})
		if lost, lone := d.Retention().Lost, d.Positions[0].LoneOffsetGone(); lost != c.want || lone != c.lone {
			t.Errorf("%s: %d records are lost, and LoneOffsetGone is %t", name, lost, lone)
		}
	}
}

func TestFailedBacklog(t *testing.T) {
	f := newAdminFixture(t)
	d := f.group("g", 2, 2)
	f.AddBacklogs(t.Context(), d)
	if d.Backlog != nil || d.BacklogErr != nil {
		t.Errorf("from a broker that ignores the tag: %v, %v", d.Backlog, d.BacklogErr)
	}
	if err := d.readBacklog(&kmsg.DescribeGroupsResponseGroup{ErrorCode: kerr.GroupIDNotFound.Code}); err != nil {
		t.Errorf("for a group that is not classic: %v", err)
	}
	refused := kmsg.DescribeGroupsResponseGroup{ErrorCode: kerr.CoordinatorNotAvailable.Code, ErrorMessage: new("why")}
	if err := d.readBacklog(&refused); err == nil || err.Error() != "why" {
		t.Errorf("for a group that was not measured: %v", err)
	}
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	f.AddBacklogs(expired, d)
	if got := d.Retention().Failure; got != "the coordinator has not responded in time" {
		t.Errorf("after a timeout: %q", got)
	}
}
