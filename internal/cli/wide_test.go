package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"ottla/internal/client/query"
	"ottla/internal/protocol/backlog"
)

func TestWideLists(t *testing.T) {
	simulate(t, func(t *testing.T) {
		run := agedTopic(t)
		run(false, "topic create u --set cleanup.policy=compact")
		run(false, "group reset-offsets both --topic t --to-offset 1 --execute")
		run(false, "group reset-offsets both --topic u --to-earliest --execute")
		run(false, "group reset-offsets only --topic u --to-earliest --execute")
		const narrow = "GROUP TYPE PROTOCOL STATE both classic - Empty only classic - Empty"
		const wide = "GROUP TYPE PROTOCOL STATE MEMBERS LAG both classic - Empty 0 2 only classic - Empty 0 0"
		for _, c := range []struct {
			terminal   bool
			line, ends string
		}{
			{false, "group list", narrow},
			{true, "group list --wide=false", narrow},
			{true, "group list", wide},
			{false, "group list --wide", wide},
			{false, "group list --topic t", "STATE both classic - Empty"},
			{true, "group list --topic u", "both classic - Empty 0 0 only classic - Empty 0 0"},
			{true, "group list -o json", `"state": "Empty" } ]`},
			{false, "group list --topic t --wide -o json", `"members": 0, "lag": 2 } ]`},
			{true, "topic list", " 0 B compacted"},
			{true, "topic list -o json", `"internal": false } ]`},
			{
				false, "topic list --wide -o json",
				`"size_bytes": 0, "retention": { "cleanup_policy": "compact", "ms": 604800000, "bytes": -1 } } ]`,
			},
		} {
			out, errs := run(c.terminal, c.line)
			if !strings.HasSuffix(strings.Join(strings.Fields(out), " "), c.ends) || errs != "" {
				t.Errorf("%s, terminal %v: want the end %q in:\n%s%s", c.line, c.terminal, c.ends, out, errs)
			}
		}
	})
}

func TestStallOfGroup(t *testing.T) {
	age, stall := new(int64(10800)), new(int64(120))
	d := describedGroup(&query.GroupDetail{
		Members:   []query.Member{{}},
		Positions: []query.Position{{TopicPartition: query.TopicPartition{Topic: "t"}, Committed: 4, End: 100}},
		Backlog: &backlog.Report{Topics: []backlog.Topic{{
			Name: "t", AgeSeconds: age, StalledSeconds: stall, Partitions: []backlog.Partition{{StalledSeconds: stall}},
		}}},
	})
	var out strings.Builder
	if err := d.print(&out); err != nil {
		t.Fatal(err)
	}
	if err := json.NewEncoder(&out).Encode(d); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"no progress for 2 min\n", "written 3 hours ago", "stalled for 2 minutes: the group has members",
		`"lag_seconds":10800,"stalled_seconds":120`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}
