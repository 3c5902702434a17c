package membership

import (
	"fmt"
	"testing"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/storage/layout"
)

func TestErasureOfCluster(t *testing.T) {
	now := time.Now()
	// broker returns an entry whose promise is so many hours old. 0 is unknown, and -1 is an earlier version.
	broker := func(hours int, modulus uint32, numbers ...uint32) member.Entry {
		e := member.Entry{ID: 7, Splits: true}
		for _, n := range numbers {
			e.Volumes = append(e.Volumes, member.VolumeEntry{Share: layout.Share{Number: n, Modulus: modulus}})
		}
		if hours >= 0 {
			e.Erasure = &member.Erasure{LimitMillis: (10 * time.Hour).Milliseconds()}
		}
		if hours > 0 {
			e.Erasure.Before = now.Add(-time.Duration(hours) * time.Hour)
		}
		return e
	}
	for name, c := range map[string]struct {
		entries []member.Entry
		want    string // the age, whether it is overdue, and the number of problems
	}{
		"the earliest counts":         {[]member.Entry{broker(1, 3, 0, 1), broker(5, 3, 2), broker(0, 3)}, "5h0m0s false 0"},
		"overdue":                     {[]member.Entry{broker(1, 2, 0), broker(11, 2, 1)}, "11h0m0s true 0"},
		"a volume without owner":      {[]member.Entry{broker(1, 3, 0, 1)}, "unknown false 1"},
		"a new owner":                 {[]member.Entry{broker(1, 2, 0), broker(0, 2, 1)}, "unknown false 0"},
		"a dead owner's promise":      {[]member.Entry{broker(1, 2, 0), broker(0, 2, 1), broker(4, 2, 1)}, "4h0m0s false 0"},
		"a volume that is not split":  {[]member.Entry{broker(1, 4, 0, 2), broker(3, 2, 1)}, "3h0m0s false 0"},
		"an earlier version":          {[]member.Entry{broker(1, 2, 0), broker(-1, 2, 1)}, "unknown false 1"},
		"an earlier version, standby": {[]member.Entry{broker(1, 1, 0), broker(-1, 1)}, "1h0m0s false 0"},
		"no broker":                   {nil, "unknown false 1"},
	} {
		e, age := ErasureOf(c.entries, nil), "unknown"
		if e.Before != nil {
			age = now.Sub(*e.Before).String()
		}
		if got := fmt.Sprint(age, " ", e.Overdue, " ", len(e.Problems)); got != c.want {
			t.Errorf("%s: got %s, want %s: %+v", name, got, c.want, e)
		}
	}
	if e := ErasureOf(nil, []string{"log.retention.ms is 1", "num.partitions is 2", othersUnread}); len(e.Delays) != 2 {
		t.Errorf("the delays are %q", e.Delays)
	}
}
