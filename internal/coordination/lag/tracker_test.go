package lag

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/group"
	"ottla/internal/coordination/share"
)

// fakeGroup has the same offset in the only partition of its topics, which are named t0, t1 and so on.
type fakeGroup struct {
	members, topics   int
	offset, committed int64
	subscribed        int  // further topics without an offset, named u0, u1 and so on
	unloaded          bool // its shard is not loaded
}

// fakeHome implements Groups. Its partitions end at offset 100, plus grown.
type fakeHome struct {
	*Tracker
	stop    func()
	mu      sync.Mutex
	groups  map[string]fakeGroup
	changes uint64
	scans   atomic.Int64
	grown   atomic.Int64
	steps   int // the result of EachStored
	lost    bool
}

var topicID = [16]byte{1}

func startHome(t *testing.T, pool *Pool, m *metrics.Metrics, groups map[string]fakeGroup) *fakeHome {
	h := &fakeHome{groups: groups}
	own, release := m.ForHome()
	probe := func(_ context.Context, queries []Query) int {
		for _, q := range queries {
			q.Probes[0] = unread(q.Probes[0].Position, 100+h.grown.Load(), 0)
		}
		return 1
	}
	isOwner := func() bool { return !h.lost }
	h.Tracker = New(Options{Groups: h, NewProber: func() Prober { return probe }, IsOwner: isOwner, Pool: pool, Metrics: own.Lag})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { h.Run(ctx) })
	h.stop = func() { cancel(); running.Wait() }
	t.Cleanup(func() { h.stop(); release() })
	elapse(time.Second)
	return h
}

func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// set replaces a group, or removes it if it has no topics and no members.
func (h *fakeHome) set(name string, g fakeGroup) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.groups[name] = g
	if g.topics == 0 && g.members == 0 {
		delete(h.groups, name)
	}
	h.changes++
}

func (h *fakeHome) watchedCount() int {
	h.Tracker.mu.Lock()
	defer h.Tracker.mu.Unlock()
	return len(h.watched)
}

func (*fakeHome) Loaded() <-chan struct{} {
	loaded := make(chan struct{})
	close(loaded)
	return loaded
}

func (h *fakeHome) Changes() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.changes
}

func (*fakeHome) Coordinates(id string) bool { return id != "elsewhere" }

func (h *fakeHome) WithMembers() map[string]bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	names := map[string]bool{}
	for name, g := range h.groups {
		if g.members > 0 {
			names[name] = true
		}
	}
	return names
}

func (h *fakeHome) Positions(id string, sizeMax int) (*coordinator.Positions, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.groups[id]
	p := &coordinator.Positions{Type: "classic", Members: g.members, Committed: g.committed, SubscriptionKnown: g.members > 0}
	if g.unloaded {
		return &coordinator.Positions{}, coordinator.ErrLoading
	}
	if g.topics > sizeMax {
		return p, errors.New("too large")
	}
	for i := range g.topics {
		p.Topics = append(p.Topics, coordinator.TopicPositions{
			Name: fmt.Sprint("t", i), ID: [16]byte{byte(i + 1)}, Partitions: []coordinator.Position{{Offset: g.offset}},
		})
	}
	var subscribed []group.TopicInfo
	for i := range g.subscribed {
		subscribed = append(subscribed, group.TopicInfo{Name: fmt.Sprint("u", i), Partitions: 1})
	}
	p.AddUncommitted(subscribed, sizeMax)
	return p, nil
}

func (h *fakeHome) EachStored(_ context.Context, offset func(*coordinator.StoredOffset), _ func(string, int64)) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.scans.Add(1)
	for name, g := range h.groups {
		if g.unloaded || g.topics == 0 {
			continue
		}
		offset(&coordinator.StoredOffset{
			Group: []byte(name), Topic: []byte("t0"), TopicID: topicID,
			Position: coordinator.Position{Offset: g.offset, Committed: g.committed},
		})
	}
	return h.steps, nil
}

// values returns the samples of a metric by their first label.
func values(t *testing.T, m *metrics.Metrics, name string) map[string]float64 {
	families, err := m.Registry().Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]float64{}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, s := range f.Metric {
			label := ""
			if len(s.Label) > 0 {
				label = s.Label[0].GetValue()
			}
			found[label] += s.GetGauge().GetValue() + s.GetCounter().GetValue()
		}
	}
	return found
}

func expectSeries(t *testing.T, m *metrics.Metrics, want string, omitted float64) {
	t.Helper()
	got := strings.Join(slices.Sorted(maps.Keys(values(t, m, "ottla_group_abandoned"))), " ")
	if n := values(t, m, "ottla_metrics_omitted")["groups"]; got != want || n != omitted {
		t.Errorf("got %q with %v omitted, want %q with %v", got, n, want, omitted)
	}
}

func TestBoundPrefersGroupsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, now := metrics.New(), time.Now().UnixMilli()
		h := startHome(t, NewPool(3), m, map[string]fakeGroup{
			"members": {members: 1, topics: 1}, "nightly": {topics: 1, committed: now - day},
			"old": {topics: 1, committed: now - 8*day}, "older": {topics: 1, committed: now - 9*day},
			"wide": {members: 1, topics: groupTopicsMax + 1}, "\xff": {members: 1, topics: 1},
		})
		expectSeries(t, m, "members nightly old", 3)
		for i := range 50 {
			h.set(fmt.Sprint("leak-", i), fakeGroup{topics: 1, committed: now + int64(i)})
		}
		elapse(2 * passInterval)
		expectSeries(t, m, "leak-49 members nightly", 53)

		// A group that commits once displaces none. One that commits again does, and one that has stopped remains.
		h.set("members", fakeGroup{topics: 1, committed: now + 100})
		h.set("job", fakeGroup{topics: 1, committed: now + 200})
		elapse(2 * passInterval)
		expectSeries(t, m, "leak-49 members nightly", 54)
		h.set("job", fakeGroup{topics: 1, committed: now + 300})
		elapse(2 * passInterval)
		expectSeries(t, m, "job leak-49 members", 54)

		h.scans.Store(0)
		if elapse(time.Minute); h.scans.Load() > 0 {
			t.Errorf("%d scans without a change", h.scans.Load())
		}
		h.lost = true
		expectSeries(t, m, "", 0)
	})
}

func TestHomesShareTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, pool, now := metrics.New(), NewPool(2), time.Now().UnixMilli()
		first := startHome(t, pool, m, map[string]fakeGroup{"a": {topics: 1, committed: now}, "b": {topics: 1, committed: 1}})
		second := startHome(t, pool, m, map[string]fakeGroup{"c": {members: 1, topics: 1}, "d": {topics: 1, committed: now}})
		expectSeries(t, m, "a c", 2)
		elapse(2 * passInterval)
		expectSeries(t, m, "a c", 2)
		if n := first.watchedCount() + second.watchedCount(); n != 2 {
			t.Errorf("%d groups are watched", n)
		}
		first.stop()
		elapse(passInterval)
		expectSeries(t, m, "c d", 0)
	})
}

// TestLosses delays the census, so that the watched group skips ahead before it.
func TestLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := metrics.New()
		h := startHome(t, NewPool(2), m, map[string]fakeGroup{
			"skips": {members: 1, topics: 1, offset: 10}, "stuck": {members: 1, topics: 1, offset: 20},
			"omitted": {topics: 1, offset: 0, committed: 1}, "ahead": {topics: 1, offset: 50, committed: 1},
		})
		h.steps = 500_000
		h.set("ahead", fakeGroup{topics: 1, offset: 60, committed: 1})
		elapse(2 * passInterval)
		h.Deleted([]*Deletion{
			{Topic: "t0", TopicID: topicID, From: 5, To: 50, Shares: []ShareLoss{{[]byte("elsewhere"), 9}}},
			{Topic: "t0", TopicID: [16]byte{9}, From: 0, To: 99}, // an earlier topic of that name
		})
		elapse(time.Second)
		h.set("skips", fakeGroup{members: 1, topics: 1, offset: 100})
		if got := values(t, m, "ottla_group_all_lost_records_total")[""]; got != 40+30 {
			t.Errorf("before the census, %v records are lost", got)
		}
		elapse(5 * time.Minute)
		if got := values(t, m, "ottla_group_all_lost_records_total")[""]; got != 40+30+45 {
			t.Errorf("after the census, %v records are lost", got)
		}
		lost := func(group string) int64 {
			r, err := h.Reporter(func(string) bool { return true })(t.Context(), group)
			if err != nil {
				t.Fatal(err)
			}
			return r.Topics[0].Lost
		}
		if got := [3]int64{lost("skips"), lost("omitted"), lost("ahead")}; got != [3]int64{40, 45, 0} {
			t.Errorf("the reports have %v", got)
		}
		if r, err := h.Reporter(func(string) bool { return false })(t.Context(), "skips"); err != nil || len(r.Topics) > 0 {
			t.Errorf("without permission: %+v, %v", r, err)
		}
		h.set("omitted", fakeGroup{topics: 1, unloaded: true})
		elapse(5 * time.Minute)
		if !h.losses.groups()["omitted"] {
			t.Error("a group is forgotten while its shard is not loaded")
		}
		h.set("omitted", fakeGroup{})
		elapse(5 * time.Minute)
		if h.losses.groups()["omitted"] {
			t.Error("a deleted group is remembered")
		}
		h.losses.forget(time.Now().UnixMilli()+historyMillis, nil)
		elapse(2 * passInterval)
		want := map[string]float64{"skips": 40, "stuck": 30}
		if got := values(t, m, "ottla_group_lost_records_total"); !maps.Equal(got, want) || lost("skips") != 0 {
			t.Errorf("a week later, the counters are %v, and the report has %d", got, lost("skips"))
		}
	})
}

func TestStallBeforeFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, running := metrics.New(), fakeGroup{members: 1, subscribed: 1}
		h := startHome(t, NewPool(2), m, map[string]fakeGroup{
			"new": running, "wide": {members: 1, topics: 1, offset: 100, subscribed: groupTopicsMax},
			"omitted": {topics: 1, committed: 1},
		})
		expectStall := func(when string, least, most float64) {
			t.Helper()
			if got := values(t, m, "ottla_group_stalled_seconds")["new"]; got < least || got > most {
				t.Errorf("%s: stalled for %v s, want %v to %v", when, got, least, most)
			}
			for _, name := range []string{"ottla_group_lag_offsets", "ottla_group_lag_seconds"} {
				if got := slices.Collect(maps.Keys(values(t, m, name))); !slices.Equal(got, []string{"wide"}) {
					t.Errorf("%s: %v have %s", when, got, name)
				}
			}
		}
		elapse(time.Minute)
		expectStall("on an idle topic", 0, 0)
		h.grown.Store(1)
		elapse(time.Minute)
		expectStall("after a new record", 50, 60)
		h.set("new", fakeGroup{})
		elapse(5 * time.Minute)
		h.set("new", running)
		elapse(time.Minute)
		expectStall("after a crash", 410, 420)
		h.set("new", fakeGroup{})
		elapse(lingerMillis*time.Millisecond + 2*passInterval)
		expectSeries(t, m, "omitted wide", 0)
	})
}

func TestHistoryIsBounded(t *testing.T) {
	var h history
	for i := range int64(2 * historyMax) {
		h.add(i, lossKey{group: fmt.Sprint(i)}, 1, i >= historyMax)
	}
	last := h.get(lossKey{group: fmt.Sprint(2*historyMax - 1)})
	if len(h.losses) > historyMax || last.records != 1 || h.get(lossKey{group: "0"}).records != 0 {
		t.Errorf("%d losses are remembered, the last as %v", len(h.losses), last)
	}
}

func TestAddShare(t *testing.T) {
	d, unlisted := Deletion{From: 5, To: 50}, int64(0)
	for _, start := range append([]int64{share.Unresolved, 50, 0}, slices.Repeat([]int64{40}, sharesMax)...) {
		unlisted += d.AddShare([]byte("g"), share.New(share.Stamp{}, start))
	}
	if len(d.Shares) != sharesMax || d.Shares[0].Records != 45 || unlisted != 10 {
		t.Errorf("%d groups are listed, the first with %d, and %d offsets are not", len(d.Shares), d.Shares[0].Records, unlisted)
	}
}

// TestOutbox has one home that is unavailable for ten seconds, and one that never is available.
func TestOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var counts [3]atomic.Int64
		received := func() [3]int64 { return [3]int64{counts[0].Load(), counts[1].Load(), counts[2].Load()} }
		start := time.Now()
		o := &Outbox{Send: func(_ context.Context, to uint64, deletions []*Deletion) bool {
			retry := to == 2 || (to == 1 && time.Since(start) < 10*time.Second)
			if !retry {
				counts[to].Add(int64(len(deletions)))
			}
			return retry
		}}
		for i := range uint64(3 * (sendWeightMax + 1)) {
			o.Add(t.Context(), i%3, &Deletion{})
		}
		if elapse(time.Second); received() != [3]int64{sendWeightMax + 1} {
			t.Errorf("after a second: %v", received())
		}
		if o.Wait(); received() != [3]int64{sendWeightMax + 1, sendWeightMax + 1} || len(o.queues) > 0 {
			t.Errorf("in the end: %v, with %d queues", received(), len(o.queues))
		}
	})
}
