package console

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
)

func atStep(n int) time.Time { return time.Unix(1_800_000_000, 0).Add(time.Duration(n) * historyStep) }

func wantLatest(t *testing.T, c *curve, want ...float64) {
	t.Helper()
	if got := c[historySteps-len(want):]; slices.Compare(got, want) != 0 {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHistoryOfCounter(t *testing.T) {
	var h history
	key, gap := topicKey("t"), math.NaN()
	for i, count := range []int64{1 << 40, 1<<40 + 300, 30, 90, query.Unknown, 900, 900} {
		h.counter(key, "old", count, atStep(i))
	}
	h.counter(key, "recreated", 9000, atStep(7))
	values := h.sum(atStep(8), key)
	wantLatest(t, values, gap, 10, gap, 2, gap, gap, 0, gap, gap)
	c := newChart("", values, perSecond)
	if c.Top != "10/s" || c.Line != "M112,0 113,0M114,80 115,80M117,100 118,100" {
		t.Errorf("%+v", c)
	}
	h.counter(key, "recreated", 9000, atStep(historySteps+6))
	if c := newChart("", h.sum(atStep(historySteps+6), key), perSecond); c.Line != "" {
		t.Errorf("an hour later: %+v", c)
	}
}

func TestHistorySum(t *testing.T) {
	var h history
	a, b, gap := lagKey("g", "a"), lagKey("g", "b"), math.NaN()
	for i := range 4 {
		if h.gauge(a, 1, atStep(i)); i == 2 {
			h.gauge(b, 10, atStep(i))
		}
		if i > 0 {
			h.markComplete(atStep(i))
		}
	}
	wantLatest(t, h.sum(atStep(3), a, b), gap, 1, 11, gap)
	wantLatest(t, h.sum(atStep(3)), gap)
}

func TestHistoryLimits(t *testing.T) {
	var h history
	sizes := map[string]int{}
	for i := range seriesMax + 1 {
		h.gauge(topicKey(fmt.Sprint(i)), 1, atStep(0))
		sizes[fmt.Sprint(i)] = 1
	}
	if len(h.series) != seriesMax || len(smallestTopics(sizes)) != sampledTopicsMax {
		t.Errorf("%d series, %d sampled topics", len(h.series), len(smallestTopics(sizes)))
	}
	if h.gauge(topicKey("new"), 1, atStep(historySteps)); len(h.series) != 1 {
		t.Errorf("%d series after an hour", len(h.series))
	}
	if got := smallestTopics(map[string]int{"large": sampledPartitionsMax, "small": 1}); !slices.Equal(got, []string{"small"}) {
		t.Errorf("sampled %v", got)
	}
}

func TestLagHistoryOmitsHiddenTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &request{console: &Console{}}
		positions := []query.Position{
			{TopicPartition: query.TopicPartition{Topic: "open"}, End: 1}, {TopicPartition: query.TopicPartition{Topic: "secret"}, End: 10},
		}
		all, _ := r.lagHistory("g", positions)
		wantLatest(t, all, 11)
		<-time.After(historyStep)
		positions[1].Err = kerr.TopicAuthorizationFailed
		for _, visible := range [][]query.Position{positions, positions[:1]} {
			past, _ := r.lagHistory("g", visible)
			wantLatest(t, past, 1, 1)
		}
	})
}
