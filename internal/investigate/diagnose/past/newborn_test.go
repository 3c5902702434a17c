package past

import (
	"slices"
	"testing"
	"time"

	"ottla/internal/investigate/evidence"
)

func TestLeakedIDsAreTheLatestShortLivedOnes(t *testing.T) {
	producers := []Producer{
		{PID: 1, batches: 1, first: 90}, // began before the sample
		{PID: 2, batches: 40, first: 90, Born: true},
		{PID: 3, batches: 1, first: 90, Born: true, Txn: true},
	}
	for n := range int64(8) { // Brokers issue ids from blocks, so a later producer may have a lower id.
		producers = append(producers, Producer{PID: 20 - n, batches: 1, first: 10 + n, Born: true})
	}
	sample := &topicSample{Producers: producers}
	got := LeakedIDsOf(factsOf(sample, 100, true))
	if !slices.Equal(got.IDs, []int64{14, 16, 18, 20}) || got.Since.UnixMilli() != 10 || got.Copied {
		t.Errorf("got %+v", got)
	}
	if got := LeakedIDsOf(factsOf(sample, 5, true)); !got.Copied {
		t.Errorf("ids above the counter: got %+v", got)
	}
	for i := range producers {
		producers[i].Txn = !producers[i].Txn
	}
	if got := LeakedIDsOf(factsOf(sample, 100, true)); !slices.Equal(got.IDs, []int64{14, 16, 18, 20}) {
		t.Errorf("transactional producers: got %+v", got)
	}
}

func TestLeakedIDsOmitARestart(t *testing.T) {
	const leaked = 1000
	var producers []Producer
	for n := range int64(leaked + 24) { // The last ones are healthy, and have written only once so far.
		producers = append(producers, Producer{PID: n, batches: 1, first: 1000 * n, Born: true})
	}
	got := LeakedIDsOf(factsOf(&topicSample{Producers: producers}, 0, true))
	if len(got.IDs) != searchedIDsMax || slices.Max(got.IDs) >= leaked || got.Span != 99*time.Second {
		t.Errorf("got %+v", got)
	}
}

// TestRateByTheEndsOfPartitions: a fetch of the second round may stop early, at the end of a segment; the rate is that
// of the partition.
func TestRateByTheEndsOfPartitions(t *testing.T) {
	at := time.Date(2026, 11, 3, 14, 10, 0, 0, time.UTC)
	tails := []*evidence.Tail{{From: 1900, To: 2200, End: 2200, At: at}, {From: 2600, To: 2610, End: 3000, At: at.Add(10 * time.Second)}}
	var sample topicSample
	sample.addPart(tails[0], tails[1], 300, 10, false)
	if got := sample.Watched; got.Seen/got.length().Seconds() != 80 {
		t.Errorf("%+v, want 80 a second by offsets", got)
	}
}
