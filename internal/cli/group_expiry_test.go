package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"ottla/internal/client/query"
	"ottla/internal/protocol/backlog"
)

func TestEarlierDeadlineComesFirst(t *testing.T) {
	const week = 7 * 86400
	for _, c := range []struct {
		retention, expiry int64
		want              string // the first word of each deadline
	}{{week, 10, "the retention"}, {week, week - 5, "retention"}, {60, 3600, "retention the"}, {60, week, "retention"}} {
		d := describedGroup(&query.GroupDetail{
			Positions: []query.Position{{TopicPartition: query.TopicPartition{Topic: "t"}, Committed: 60, End: 100}},
			Backlog: &backlog.Report{Topics: []backlog.Topic{{
				Name: "t", RetentionLeftSeconds: &c.retention, ExpiryLeftSeconds: &c.expiry, ExpirySeconds: new(int64(week)),
			}}},
		})
		var out strings.Builder
		if err := d.print(&out); err != nil {
			t.Fatal(err)
		}
		_, deadlines, _ := strings.Cut(out.String(), "total lag 40\n")
		var got []string
		for line := range strings.Lines(deadlines) {
			got = append(got, strings.Fields(line)[0])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v:\n%s", c, deadlines)
		}
		text, _ := json.Marshal(d)
		var fields struct {
			Retention int64 `json:"retention_left_seconds"`
			Expiry    int64 `json:"expiry_left_seconds"`
		}
		if err := json.Unmarshal(text, &fields); err != nil || fields.Retention != c.retention || fields.Expiry != c.expiry {
			t.Errorf("%+v: %s, %v", c, text, err)
		}
	}
}

func TestResetAfterLoss(t *testing.T) {
	at := func(partition int32, committed int64) query.Position {
		return query.Position{TopicPartition: query.TopicPartition{Topic: "t", Partition: partition}, Committed: committed, Start: 10, End: 100}
	}
	g := &query.GroupDetail{
		Group: query.Group{Name: "-a; $(b)"},
		// The group has skipped ahead, has lost nothing, is before the start, and has been reset.
		Positions: []query.Position{at(0, 100), at(1, 100), at(2, 0), at(3, 10)},
		Backlog: &backlog.Report{Topics: []backlog.Topic{{
			Name: "t", Lost: 30, Partitions: []backlog.Partition{{HasLost: true}, {}, {HasLost: true}, {HasLost: true}},
		}}},
	}
	got := new(clientFlags).skipOfGroup(g)
	want := "ottla group reset-offsets --topic t:0,2 --to-earliest --execute -- '-a; $(b)'"
	if got.MaybeSkipped != 90 || got.RereadCommand != want || !strings.Contains(got.advice, "may have skipped more") {
		t.Errorf("got %+v, want 90 records and %s", got, want)
	}
	g.Positions = []query.Position{at(1, 100), at(3, 10)}
	if got := new(clientFlags).skipOfGroup(g); got != (groupSkip{}) {
		t.Errorf("nothing can be skipped, but got %+v", got)
	}
}
