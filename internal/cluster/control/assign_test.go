package control

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ottla/internal/storage/layout"
)

// fleet is a planner with brokers that carry out its orders in random steps.
type fleet struct {
	*testing.T
	planner
	random  *rand.Rand
	brokers map[int32]candidate
	stored  map[uint32]uint32 // the modulus of each volume in the store
	moves   int
}

func newFleet(t *testing.T, seed uint64) *fleet {
	f := &fleet{T: t, planner: newPlanner(1), random: rand.New(rand.NewPCG(seed, 0)), brokers: map[int32]candidate{}, stored: map[uint32]uint32{0: 1}}
	f.join(1)
	return f
}

func (f *fleet) join(id int32) {
	f.brokers[id] = candidate{Status: &Status{Broker: layout.Broker{ID: id}, Health: &Health{}}, profile: &Profile{}, reached: true}
}

func (f *fleet) change(id int32, change func(*candidate)) {
	b := f.brokers[id]
	change(&b)
	f.brokers[id] = b
}

// step makes one change that brings a broker closer to its orders, and reports whether there was one.
func (f *fleet) step(b candidate) bool {
	for i, v := range b.Volumes {
		switch a := f.assigned[v.Number]; {
		case a.owner != b.ID && v.Serves:
			b.Volumes[i].Serves = false
			f.moves++
		case a.owner != b.ID:
			b.Volumes = slices.Delete(b.Volumes, i, i+1)
		case !v.Serves:
			b.Volumes[i] = Held{Share: layout.Share{Number: v.Number, Modulus: f.stored[v.Number]}, Serves: true}
			f.observe(b.Volumes[i].Share)
		case a.modulus > v.Modulus:
			if a.modulus != f.growth[slices.Index(f.growth, v.Modulus)+1] {
				f.Fatalf("volume %+v is to skip a step of %v", v, f.growth)
			}
			for child := v.Number; child < a.modulus; child += v.Modulus {
				f.stored[child] = a.modulus
			}
			b.Volumes[i].Serves = false
		default:
			continue
		}
		return true
	}
	for _, order := range f.ordersFor(b.ID) {
		if _, held := b.held(order.Number); !held {
			b.Volumes = append(b.Volumes, Held{Share: layout.Share{Number: order.Number}})
			return true
		}
	}
	return false
}

// settle runs until nothing changes. It checks the volumes of each broker, the number of handovers, and the highest
// number of volumes that were paused together.
func (f *fleet) settle(counts []int, moves, pausedMax int) {
	f.Helper()
	ids := slices.Sorted(maps.Keys(f.brokers))
	for steps, more := 0, true; more; steps++ {
		if paused := f.plan(f.brokers); paused > pausedMax || steps > 10_000 {
			f.Fatalf("%d volumes are paused after %d steps, want at most %d", paused, steps, pausedMax)
		}
		more = slices.ContainsFunc(f.random.Perm(len(ids)), func(i int) bool { return f.step(f.brokers[ids[i]]) })
		f.checkHolders()
	}
	var got []int
	for _, id := range ids {
		got = append(got, len(f.brokers[id].Volumes))
	}
	if !slices.Equal(got, counts) || f.moves != moves {
		f.Fatalf("the brokers have %v volumes after %d handovers, want %v after %d", got, f.moves, counts, moves)
	}
	f.moves = 0
}

func (f *fleet) checkHolders() {
	held := map[uint32]bool{}
	for _, b := range f.brokers {
		for _, v := range b.Volumes {
			if held[v.Number] || f.stored[v.Number] == 0 {
				f.Fatalf("volume %d is held twice, or does not exist", v.Number)
			}
			held[v.Number] = true
		}
	}
}

func TestPlannerBalances(t *testing.T) {
	for seed := range uint64(20) {
		f := newFleet(t, seed)
		f.join(2)
		f.growth, f.complete = []uint32{1, 3, 12}, true
		f.settle([]int{6, 6}, 0, 4)
		f.join(3)
		f.settle([]int{4, 4, 4}, 8, 1) // only 4 of 12 volumes keep their place among two stripes and among three
		f.brokers[2].Drained = true
		f.settle([]int{6, 0, 6}, 4, 1)
		f.brokers[2].Drained = false
		f.change(2, func(b *candidate) { b.failures = map[uint32]time.Time{1: time.Now()} })
		f.settle([]int{6, 0, 6}, 0, 0) // an unreliable broker gets only volumes that have no owner
		delete(f.brokers, 3)
		f.settle([]int{6, 6}, 0, 6)

		f.planner = newPlanner(1) // a new controller changes nothing, even before it has read the growth
		for _, b := range f.brokers {
			f.adopt(b.Status)
		}
		f.settle([]int{6, 6}, 0, 0)
	}
}

func TestPlannerAvoidsBrokerThatFailed(t *testing.T) {
	f := newFleet(t, 0)
	f.join(2)
	f.growth = []uint32{1, 2}
	f.settle([]int{1, 1}, 0, 2)
	f.brokers[2].Volumes, f.brokers[2].Failed = nil, []uint32{1}
	f.settle([]int{2, 0}, 0, 1)
}

func TestDamagedVolumeDoesNotStopBalancing(t *testing.T) {
	f := newFleet(t, 0)
	f.growth = []uint32{1, 5}
	f.settle([]int{5}, 0, 5)
	f.join(2)
	f.brokers[1].Volumes[4].Serves = false // it is being opened once more
	for id := range f.brokers {
		f.change(id, func(b *candidate) { b.failures = map[uint32]time.Time{4: time.Now()} })
	}
	f.plan(f.brokers)
	if _, stays := f.assigned[3]; stays {
		t.Errorf("no intact volume moves to the new broker: %v", f.assigned)
	}
}

func TestAttemptOnDamagedVolumeMovesNoOther(t *testing.T) {
	f := newFleet(t, 0)
	f.growth, f.complete, f.moduli[0] = []uint32{1, 6}, true, 6
	for id, numbers := range map[int32][]uint32{1: {0, 4}, 2: {3, 5}, 3: {2}, 4: {1}} {
		f.join(id)
		for _, number := range numbers {
			f.observe(layout.Share{Number: number, Modulus: 6})
			f.brokers[id].Volumes = append(f.brokers[id].Volumes, Held{Share: layout.Share{Number: number, Modulus: 6}, Serves: number != 5})
		}
		f.change(id, func(b *candidate) { b.failures = map[uint32]time.Time{5: time.Now()} })
		f.adopt(f.brokers[id].Status)
	}
	before := maps.Clone(f.assigned)
	if f.plan(f.brokers); !maps.Equal(f.assigned, before) {
		t.Errorf("the assignments have changed from %v to %v", before, f.assigned)
	}
}

func TestRemovedElsewhere(t *testing.T) {
	own, reported := layout.Share{Modulus: 2}, map[layout.Share]uint64{}
	for _, step := range []struct {
		share          layout.Share
		revision, want uint64
	}{
		{layout.Share{Number: 1, Modulus: 4}, 9, 0}, // volume 3 has not reported
		{layout.Share{Number: 1, Modulus: 2}, 5, 5}, // its parent did, before the split
		{layout.Share{Number: 3, Modulus: 4}, 7, 7},
	} {
		reported[step.share] = step.revision
		if got := removedElsewhere(own, reported); got != step.want {
			t.Errorf("after %v: %d, want %d", reported, got, step.want)
		}
	}
}

func TestMissingGrowthIsReported(t *testing.T) {
	f := newFleet(t, 0)
	f.stored[0] = 3
	f.step(f.brokers[1])
	f.step(f.brokers[1])
	c := &Controller{options: ControllerOptions{Growth: func(_ context.Context, known []uint32) ([]uint32, error) { return known, nil }}}
	c.mu.planner = f.planner
	_, err := c.readGrowth(t.Context(), f.growth)
	if unserved := f.plan(f.brokers); unserved != 2 || err == nil {
		t.Errorf("%d volumes are unserved, and the error is %v", unserved, err)
	}
}
