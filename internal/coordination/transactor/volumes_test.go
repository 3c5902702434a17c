package transactor

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
)

// expect checks the number of committed records with each value, and that no transaction is open.
func (x *cluster) expect(want map[string]int) {
	x.t.Helper()
	got := map[string]int{}
	for i := range x.owners {
		values, open, err := x.at(i).visible()
		if open || err != nil {
			x.t.Errorf("volume %d: open transaction %v, error %v", i, open, err)
		}
		for value, n := range values {
			got[value] += n
		}
	}
	if !maps.Equal(got, want) {
		x.t.Errorf("committed records: got %v, want %v", got, want)
	}
}

// once passes the next call with the given name to fault. All other calls are reliable.
func (x *cluster) once(name string, fault func(deliver func()) bool) {
	var used atomic.Bool
	x.setNetwork(func(called string, to int, deliver func()) bool {
		if called == name && !used.Swap(true) {
			return fault(deliver)
		}
		return reliable(called, to, deliver)
	})
}

func (x *cluster) cutOff(number int) {
	x.setNetwork(func(name string, to int, deliver func()) bool { return to != number && reliable(name, to, deliver) })
}

// TestLostAndRepeatedCalls loses a request or a response in each transaction, and repeats all earlier calls while the
// next transaction is open.
func TestLostAndRepeatedCalls(t *testing.T) {
	inBothVersions(t, func(t *testing.T, x *cluster) {
		p, want := x.client("\xff"), map[string]int{}
		var mu sync.Mutex
		var calls []func()
		for i, lose := range []string{"begin", "look", "mark", "begin", "look", "mark", "none"} {
			var lost atomic.Bool
			x.setNetwork(func(name string, _ int, deliver func()) bool {
				mu.Lock()
				calls = append(calls, deliver)
				mu.Unlock()
				responds := name != lose || lost.Swap(true)
				if responds || i >= 3 {
					deliver()
				}
				return responds
			})
			must(0, p.write(fmt.Sprint(i), 0, 1, 2))
			for _, deliver := range calls {
				deliver()
			}
			if p.end(i%2 == 0); i%2 == 0 {
				want[fmt.Sprint(i)] = 3
			}
			pass(3 * time.Second)
			x.expect(want)
		}
	})
}

func TestAbortOvertakesFirstBatch(t *testing.T) {
	inBothVersions(t, func(t *testing.T, x *cluster) {
		p := x.client("x")
		twin := *p
		x.once("begin", func(deliver func()) bool { deliver(); twin.end(false); pass(time.Second); return true })
		if err := p.write("late", 1); !errors.Is(err, kerr.TransactionAbortable) && !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("got %v, want the coordinator's rejection", err)
		}
		x.expect(nil)
	})
}

func TestFormerCoordinatorGivesNoVerdict(t *testing.T) {
	inBothVersions(t, func(t *testing.T, x *cluster) {
		p, former := x.client("x"), x.at(0)
		must(0, p.write("a", 1))
		verdicts := func() (n int) {
			for _, who := range []txn.Producer{p.who, {ID: p.who.ID, Epoch: p.who.Epoch + 1}} {
				req := &BeginRequest{ID: []byte("x"), Producer: who, Add: x.version == 2, Places: []Place{{"a", 1, 11}}}
				n += len(must(former.service().Begin(t.Context(), req)).Codes)
			}
			return n
		}
		before := verdicts()
		if x.takeOver(0); before != 2 || verdicts() != 0 {
			t.Errorf("%d verdicts before the takeover and %d after it, want 2 and 0", before, verdicts())
		}
	})
}

// TestFormerCoordinatorSendsNoMarker delays a look until another coordinator has started the next transaction.
func TestFormerCoordinatorSendsNoMarker(t *testing.T) {
	inBothVersions(t, func(t *testing.T, x *cluster) {
		p, resume := x.client("x"), make(chan struct{})
		must(0, p.write("committed", 1))
		x.cutOff(1)
		p.end(true)
		pass(time.Second)
		x.once("look", func(deliver func()) bool { <-resume; deliver(); return true })
		pass(CallTimeout)
		x.takeOver(0)
		pass(2 * time.Second)
		must(0, p.write("aborted", 1))
		close(resume)
		pass(time.Second)
		p.end(false)
		pass(time.Second)
		x.expect(map[string]int{"committed": 1})
	})
}

// TestSlowCommit checks that a marker is written once and awaited, even if its commit outlasts the call, and that it is
// written again if a takeover loses it.
func TestSlowCommit(t *testing.T) {
	inCluster(t, 3, 1, func(t *testing.T, x *cluster) {
		p := x.client("x")
		for i, takeover := range []bool{false, true} {
			must(0, p.write("a", 1))
			x.stores[1].extra.Store(int64(8 * time.Second))
			p.end(true)
			if pass(3 * time.Second); p.state() != txn.PrepareCommit {
				t.Errorf("the state is %v before the marker is durable", p.state())
			}
			if x.stores[1].extra.Store(0); takeover {
				x.takeOver(1)
			}
			pass(7 * time.Second)
			x.expect(map[string]int{"a": i + 1})
			if end := must(x.data(1).EndPoint(t.Context())).Offset; end != int64(2*i+2) || p.state() != txn.CompleteCommit {
				t.Errorf("the log ends at %d, and the state is %v", end, p.state())
			}
		}
	})
}

func TestVolumeDown(t *testing.T) {
	inCluster(t, 3, 2, func(t *testing.T, x *cluster) {
		for i := range 6 {
			must(0, x.client(fmt.Sprint("stuck", i)).write("a", 0, 1, 2))
		}
		x.cutOff(1)
		pass(3 * checkInterval)
		must(0, x.client("other").write("a", 2))
		if pass(timeoutMillis*time.Millisecond + checkInterval); !decided(x.data(0)) || !decided(x.data(2)) || decided(x.data(1)) {
			t.Error("the timeouts must end the transactions in exactly the reachable volumes")
		}
		c, start := x.at(0).c, time.Now()
		for _, s := range c.host.All() {
			c.handleDeadlines(s, must(c.enter(t.Context(), s)), start)
		}
		if waited := time.Since(start); waited > 0 {
			t.Errorf("a check of the deadlines waits %v for undelivered markers", waited)
		}
		x.setNetwork(reliable)
		pass(3 * time.Second)
		x.expect(nil)
	})
}

func TestFencingAcrossVolumes(t *testing.T) {
	inBothVersions(t, func(t *testing.T, x *cluster) {
		old := x.client("x")
		must(0, old.write("old", 0, 1))
		p := x.client("x")
		x.expect(nil)
		if _, err := old.append("old", 2); !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("the old producer got %v", err)
		}
		// An administrator's markers, with a higher coordinator or producer epoch, must not block the completion.
		must(x.at(1).c.WriteMarker(t.Context(), txn.Partition{Topic: "a", Index: 1}, p.who, batch.Marker{CoordinatorEpoch: 99}, 0))
		must(0, p.write("new", 1, 2))
		must(x.at(2).c.WriteMarker(t.Context(), txn.Partition{Topic: "a", Index: 2}, txn.Producer{ID: p.who.ID, Epoch: 99}, batch.Marker{}, 0))
		p.end(true)
		if pass(2 * time.Second); p.state() != txn.CompleteCommit {
			t.Errorf("the state is %v", p.state())
		}
		x.expect(map[string]int{"new": 1})
	})
}

func TestCatalogOfCoordinator(t *testing.T) {
	inCluster(t, 3, 2, func(t *testing.T, x *cluster) {
		p := x.client("x")
		x.shift.Store(3)
		if err := p.write("a", 1); !IsTemporary(err) {
			t.Fatalf("with another topic of the same name in the coordinator's catalog: %v", err)
		}
		x.shift.Store(0)
		must(0, p.write("a", 1))
		x.at(1).swap(txn.Partition{Topic: "a", Index: 1}, nil)
		p.end(true)
		for i, missing := range []*error{nil, &ErrDeleting, &ErrGone} {
			x.missing.Store(missing)
			if pass(2 * time.Second); (p.state() == txn.CompleteCommit) != (missing == &ErrGone) {
				t.Errorf("step %d: the state is %v", i, p.state())
			}
		}
	})
}

// TestLatencyAcrossVolumes limits the time until EndTxn returns, with a commit every 100 ms. One partition stands for
// the single volume, where a single request would carry all batches.
func TestLatencyAcrossVolumes(t *testing.T) {
	const rounds = 5
	pauses := []time.Duration{0, time.Second}
	measure := func(version int16, indexes ...int) (took [2]time.Duration) {
		inCluster(t, len(indexes), version, func(t *testing.T, x *cluster) {
			p := x.client("x")
			must(0, p.write("warm-up", indexes...))
			p.end(true)
			for i, pause := range pauses {
				x.at(0).checks.Store(0)
				for range rounds {
					pass(pause)
					start := time.Now()
					must(0, p.write("a", indexes...))
					p.end(true)
					took[i] += time.Since(start) / rounds
				}
			}
			// Without a pause, a first batch may overtake the previous marker, and then has to ask a second time.
			if n := x.at(0).checks.Load(); version == 2 && n > 0 {
				t.Errorf("%d ownership checks, although commits prove everything", n)
			}
		})
		return took
	}
	for _, version := range []int16{1, 2} {
		one, three := measure(version, 0), measure(version, 0, 1, 2)
		t.Logf("version %d with pauses %v: %v on one volume, %v on three", version, pauses, one, three)
		const commit = volume.IntervalDefault
		if limit := time.Duration(4-version) * commit; max(one[0], one[1]) > limit {
			t.Errorf("one volume takes more than %v", limit)
		}
		if three[0] > 4*commit || three[1] > 3*commit {
			t.Error("three volumes take more than three commits, and one for the previous markers")
		}
	}
}
