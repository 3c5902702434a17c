//go:build e2e

package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func sample() view {
	return view{start: 10, stable: 20, end: 20, records: []record{
		{offset: 10, value: "a"}, {offset: 14, value: "b"}, {offset: 19, marker: true}}}
}

func TestCompareViews(t *testing.T) {
	insert := func(i int, r record) func(*view) {
		return func(v *view) { v.records = slices.Insert(v.records, i, r) }
	}
	aborted := insert(1, record{offset: 12, headers: abortedHeader})
	for _, c := range []struct {
		name      string
		change    func(*view)
		level     isolation
		compacted bool
		want      string
	}{
		{"equal", func(*view) {}, committed, false, "<nil>"},
		{"first missing", func(v *view) { v.records = v.records[1:] }, committed, true, "lacks {offset:10"},
		{"last missing", func(v *view) { v.records = v.records[:2] }, committed, true, "lacks {offset:19"},
		{"moved up", func(v *view) { v.records[1].offset++ }, committed, true, "lacks {offset:14"},
		{"moved down", func(v *view) { v.records[1].offset-- }, committed, true, "lacks {offset:14"},
		{"other value", func(v *view) { v.records[1].value = "c" }, committed, true, "instead of"},
		{"other producer", func(v *view) { v.records[1].producerID++ }, committed, true, "instead of"},
		{"repeated", insert(1, sample().records[0]), committed, true, "follows"},
		{"aborted and visible", aborted, committed, true, "aborted record is visible"},
		{"aborted and compacted on the source", aborted, uncommitted, true, "<nil>"},
		{"extra", insert(1, record{offset: 12}), committed, false, "only the copy"},
		{"expired on the source", insert(0, record{offset: 9}), committed, false, "<nil>"},
		{"shorter", func(v *view) { v.end-- }, committed, true, "ends at 19"},
		{"later start", func(v *view) { v.start++ }, committed, true, "starts at 11"},
		{"open transaction", func(v *view) { v.stable = 14 }, uncommitted, true, "open transaction"},
	} {
		target := sample()
		c.change(&target)
		if err := compareViews(sample(), target, c.level, c.compacted); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestCheckDeliveries(t *testing.T) {
	for _, c := range []struct {
		offsets []int64
		left    int
		wrong   bool
	}{
		{[]int64{10, 14}, 0, false},
		{[]int64{10}, 1, false},
		{[]int64{14}, 0, true},
		{[]int64{10, 10}, 0, true},
		{[]int64{10, 14, 14}, 0, true},
	} {
		var got []delivery
		for _, offset := range c.offsets {
			got = append(got, delivery{offset: offset})
		}
		if left, err := checkDeliveries(got, []view{sample()}); left != c.left || (err != nil) != c.wrong {
			t.Errorf("%v: got %d left and the error %v", c.offsets, left, err)
		}
	}
}
