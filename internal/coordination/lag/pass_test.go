package lag

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/coordinator"
)

// wideHome has groups with members, and counts the passes of its tracker.
type wideHome struct {
	fakeHome
	partitions map[string]int // in each topic of a group
	topics     map[string]int // 1 if absent
	volumes    int            // over which the partitions are spread
	passes     atomic.Int64
}

func (h *wideHome) Positions(id string, _ int) (*coordinator.Positions, error) {
	p := &coordinator.Positions{Type: "classic", Members: 1}
	for i := range max(h.topics[id], 1) {
		p.Topics = append(p.Topics, coordinator.TopicPositions{
			Name: fmt.Sprint("t", i), Partitions: make([]coordinator.Position, h.partitions[id]),
		})
	}
	return p, nil
}

// start runs a tracker, for which each probe needs a search if moving is set.
func (h *wideHome) start(t *testing.T, pool *Pool, m *metrics.Metrics, moving bool) {
	h.groups = map[string]fakeGroup{}
	for name := range h.partitions {
		h.groups[name] = fakeGroup{members: 1}
	}
	newProber := func() Prober {
		h.passes.Add(1)
		return func(_ context.Context, queries []Query) int {
			for _, q := range queries {
				for i := range q.Probes {
					q.Probes[i].Outcome, q.Probes[i].Searched = Measured, moving
				}
			}
			return h.volumes
		}
	}
	own, release := m.ForHome()
	tracker := New(Options{
		Groups: h, NewProber: newProber, IsOwner: func() bool { return true }, Pool: pool, Metrics: own.Lag,
	})
	done := make(chan struct{})
	go func() { tracker.Run(t.Context()); close(done) }()
	t.Cleanup(func() { <-done; release() })
	elapse(time.Second)
}

// TestMovingGroupsStayFresh has the most positions that get series, all in one of four homes.
func TestMovingGroupsStayFresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, pool := metrics.New(), NewPool(1000)
		for range 3 {
			startHome(t, pool, m, nil)
		}
		h := &wideHome{partitions: map[string]int{"a": partitionsMin / 2, "b": partitionsMin / 2}}
		h.start(t, pool, m, true)
		elapse(100 * time.Second)
		if n := h.passes.Load(); n != 4 { // The searches of the first one cause no pause.
			t.Errorf("%d passes in 100 s, want 4", n)
		}
	})
}

func TestRepeatedSearchesCauseAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &wideHome{partitions: map[string]int{"a": freeSearches / 10}}
		h.start(t, NewPool(1000), metrics.New(), true)
		elapse(40 * time.Second)
		if n := h.passes.Load(); n != 4 { // The first pause takes 5 s, and the others 16.5 s.
			t.Errorf("%d passes in 40 s, want 4", n)
		}
	})
}

func TestManyVolumesAreProbedLessOften(t *testing.T) {
	for volumes, want := range map[int]int64{12: 13, 48: 4, 256: 3} {
		synctest.Test(t, func(t *testing.T) {
			h := &wideHome{partitions: map[string]int{"a": chunkProbes, "b": volumes}, volumes: volumes}
			h.start(t, NewPool(1000), metrics.New(), false)
			elapse(time.Minute)
			if n := h.passes.Load(); n != want {
				t.Errorf("%d volumes: %d passes in a minute, want %d", volumes, n, want)
			}
		})
	}
}

func TestRefusedGroupsDoNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := metrics.New()
		h := &wideHome{partitions: map[string]int{"a": 1, "z": 1}, topics: map[string]int{}}
		for i := range 6 {
			name := fmt.Sprint("wide-", i)
			h.partitions[name], h.topics[name] = 10, groupTopicsMax+1
		}
		h.start(t, NewPool(1000), m, false)
		elapse(8 * passInterval)
		if n := h.passes.Load(); n != 9 {
			t.Errorf("%d passes in 40 s, want 9", n)
		}
		expectSeries(t, m, "a z", 6)
	})
}
