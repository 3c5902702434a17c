package cli

import (
	"strings"
	"testing"

	"ottla/internal/client/query"
	"ottla/internal/protocol/backlog"
)

func TestDescribeShowsFaustChangelog(t *testing.T) {
	d := describedGroup(&query.GroupDetail{
		Positions: []query.Position{
			{TopicPartition: query.TopicPartition{Topic: "counts"}, Committed: query.Unknown, End: 9},
			{TopicPartition: query.TopicPartition{Topic: "orders"}, Committed: 9, End: 9},
		},
		Backlog: &backlog.Report{Topics: []backlog.Topic{{Name: "counts", FaustChangelog: true}, {Name: "orders"}}},
	})
	var out strings.Builder
	if err := d.print(&out); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "never committed in counts") || strings.Contains(got, "in orders") {
		t.Errorf("got %s", got)
	}
}
