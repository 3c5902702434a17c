package lag

import (
	"encoding/base64"
	"testing"

	"ottla/internal/coordination/coordinator"
)

// seeUncommitted measures a group that is current in partition 0, and has no commit in partition 1. It returns the
// request for the latter.
func (o *observer) seeUncommitted(now, committed int64, response Probe) Probe {
	partitions := []coordinator.Position{{Offset: 10, Committed: committed}, {Offset: -1}}
	o.positions.Topics = []coordinator.TopicPositions{{Name: "t", Partitions: partitions}}
	m := newMeasurement(now, "g", &o.positions, o.state)
	request := m.queries[0].Probes[1]
	copy(m.queries[0].Probes, Probes{unread(10, 10, 0), response})
	o.report = m.finish(now, epoch)
	o.state = m.state
	return request
}

func TestLagWithoutCommit(t *testing.T) {
	o := &observer{}
	if p := o.seeUncommitted(epoch, epoch-hour, unread(100, 100, 0)); p.Since != epoch-hour || p.Position != -1 {
		t.Errorf("the first request is %+v", p)
	}
	if got := o.report.Topics[0]; got.Lag != nil || got.AgeSeconds != nil || got.Uncounted != 100 || *got.StalledSeconds != 0 {
		t.Errorf("a current consumer has %+v", got)
	}
	// The group repeats its commit, and backdated records arrive.
	if p := o.seeUncommitted(epoch+minute, epoch+minute, unread(100, 103, epoch-day)); p.Position != 100 {
		t.Errorf("the origin has moved: %+v", p)
	}
	o.seeUncommitted(epoch+2*minute, epoch+2*minute, unread(100, 103, epoch-day))
	if got := o.report.Topics[0]; *got.Lag != 3 || *got.StalledSeconds != 60 || *got.Partitions[1].CountedFrom != 100 {
		t.Errorf("a stuck consumer has %+v", got)
	}

	// After a restart, the assignment is older than the repeated commit.
	o = &observer{positions: coordinator.Positions{Assigned: epoch - day}}
	if p := o.seeUncommitted(epoch, epoch, unread(100, 103, epoch-hour)); p.Since != epoch-day {
		t.Errorf("the request after a restart is %+v", p)
	}
	if got := o.report.Topics[0]; *got.Lag != 3 || *got.StalledSeconds != 3600 {
		t.Errorf("after a restart, a stuck consumer has %+v", got)
	}
}

func TestOriginOfTopicWithoutCommits(t *testing.T) {
	topic := coordinator.TopicPositions{Name: "t", Uncommitted: true, Partitions: []coordinator.Position{{Offset: -1}}}
	positions := &coordinator.Positions{Assigned: epoch - day, Topics: []coordinator.TopicPositions{topic}}
	m := newMeasurement(epoch, "g", positions, nil)
	m.queries[0].Probes[0] = unread(100, 103, epoch-hour)
	got := m.finish(epoch, epoch).Topics[0]
	if from := got.Partitions[0].CountedFrom; got.Lag != nil || from == nil || *from != 100 {
		t.Errorf("a consumer that is stuck at its first record has %+v", got)
	}
}

func TestProbeOfVersion07(t *testing.T) {
	encoded := append([]byte{numbersMin}, make([]byte, numbersMin)...)
	var list Probes
	if err := list.UnmarshalText(base64.StdEncoding.AppendEncode(nil, encoded)); err != nil || len(list) != 1 {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestKeepsUp(t *testing.T) {
	// A record arrives every second, with a timestamp that leaves one day of the retention.
	for name, c := range map[string]struct {
		position func(end int64) int64
		after    int64
		want     bool
	}{
		"commits every minute": {func(end int64) int64 { return (end - 1) / 60 * 60 }, hour, true},
		"an hour behind":       {func(end int64) int64 { return end - 3600 }, 3 * hour, true},
		"days behind":          {func(end int64) int64 { return end - 500_000 }, hour, false},
		"stuck":                {func(end int64) int64 { return min(end-1, 1_000_600) }, 13 * minute, false},
		"slow":                 {func(end int64) int64 { return 1_000_000 + (end-1_000_000)/10 }, day, false},
	} {
		o := &observer{}
		for now := epoch; now <= epoch+c.after; now += 10 * second {
			end := 1_000_000 + (now-epoch)/second
			o.see(now, unread(c.position(end), end, now-6*day))
		}
		if got := o.report.Topics[0]; got.KeepsUp != c.want || *got.RetentionLeftSeconds != 86400 {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
