package node

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/storage/partition"
)

// series returns the value of a series at /metrics. name must include the labels, if there are any.
func series(t *testing.T, n *Node, name string) float64 {
	t.Helper()
	_, page := get(t, n, "/metrics")
	_, rest, found := strings.Cut(page, "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	if !found || err != nil {
		t.Fatalf("%s: %q, %v", name, text, err)
	}
	return value
}

// TestStuckLSO checks that the reported time is the longest for which any partition's last stable offset has been
// stuck.
func TestStuckLSO(t *testing.T) {
	a, b := new(partition.Partition), new(partition.Partition)
	var s standstills
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	for _, step := range []struct {
		now  int64
		a, b int64 // last stable offsets; 0 means no open transaction
		want time.Duration
	}{
		{now: 100, a: 7, want: 0},
		{now: 160, a: 7, b: 3, want: time.Minute},
		{now: 170, a: 8, b: 3, want: 10 * time.Second}, // partition a has advanced
		{now: 200, a: 8, want: 30 * time.Second},
		{now: 210, want: 0},
		{now: 220, a: 8, want: 0}, // stuck again at the same offset, so the time restarts
	} {
		found := map[*partition.Partition]standstill{}
		for p, stable := range map[*partition.Partition]int64{a: step.a, b: step.b} {
			if stable != 0 {
				found[p] = standstill{stable: stable, since: at(step.now)}
			}
		}
		if got := s.replace(at(step.now), found); got != step.want {
			t.Errorf("at %d: %v, want %v", step.now, got, step.want)
		}
	}
}

// TestOpenTransactionIsMeasured checks that the metrics show how many offsets an open transaction hides from consumers,
// and for how long.
func TestOpenTransactionIsMeasured(t *testing.T) {
	n := start(t, disk.NewMem())
	createTopic(t, n, "orders", 1)
	c := client(t, n, kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("copier"))
	const lag, stuck = "ottla_transaction_stable_lag_max_offsets", "ottla_transaction_stable_stuck_seconds"
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := c.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if got := series(t, n, lag); got != 3 {
		t.Errorf("with three records in an open transaction %v offsets wait", got)
	}
	if got := series(t, n, stuck); got <= 0 || got > 60 {
		t.Errorf("at the second scrape, consumers wait for %v s", got)
	}
	if err := c.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	reader := client(t, n, kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err := reader.PollFetches(t.Context()).Err(); err != nil { // blocks until the commit marker is in the log
		t.Fatal(err)
	}
	for _, name := range []string{lag, stuck} {
		if got := series(t, n, name); got != 0 {
			t.Errorf("after the commit %s is %v", name, got)
		}
	}
	stop(t, n)
}
