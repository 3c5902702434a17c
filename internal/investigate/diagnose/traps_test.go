package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/evidence"
)

// healthyBase is a cluster as most are: some topics, long-lived producers for a month.
func healthyBase(seed uint64) (*history, []event) {
	h := newHistory(seed, 3)
	h.topic("orders", 6)
	h.topic("clicks", 12)
	ev := h.singletons("orders", 20, ago(30*calc.Day), time.Hour, 10*365*calc.Day)
	return h, append(ev, h.singletons("clicks", 8, ago(3*calc.Day), time.Minute, 10*365*calc.Day)...)
}

// transactional producers of the second version bump their epoch each time and begin at sequence 0.
func (h *history) transactionsV2(topic string, n int, from time.Time, every time.Duration) (out []event) {
	for range n {
		out = append(out, event{from.Add(time.Duration(h.rng.Int64N(int64(every)))), func(at time.Time) {
			pid, epoch := h.id(at), int16(0)
			for t := at; t.Before(h.now.Add(time.Minute)); t = t.Add(every) {
				h.write(topic, h.rng.IntN(len(h.logs[topic])), stored{at: t, pid: pid, epoch: epoch % 30000, txn: true, records: 5})
				epoch++
			}
		}})
	}
	return out
}

// transactional producers of the first version keep their epoch, 0 where no process used the id before, and their sequences run on.
func (h *history) transactionsV1(topic string, n int, from time.Time, every time.Duration) (out []event) {
	for range n {
		out = append(out, event{from.Add(time.Duration(h.rng.Int64N(int64(every)))), func(at time.Time) {
			pid, sequence := h.id(at), int32(0)
			for t := at; t.Before(h.now.Add(time.Minute)); t = t.Add(every) {
				h.write(topic, h.rng.IntN(len(h.logs[topic])), stored{at: t, pid: pid, sequence: sequence, txn: true, records: 5})
				sequence += 5
			}
		}})
	}
	return out
}

// restart replaces the singletons of a fleet one after the other; the old ones have written until then.
func (h *history) restart(topic string, pods int, begins time.Time, lasting, every, older time.Duration) (out []event) {
	for i := range pods {
		at := begins.Add(lasting * time.Duration(i) / time.Duration(pods))
		part := h.rng.IntN(len(h.logs[topic]))
		life := func(start, end time.Time) func(time.Time) {
			return func(time.Time) {
				pid, sequence := h.id(start), int32(0)
				for t := start; t.Before(end); t = t.Add(every) {
					h.write(topic, part, stored{at: t, pid: pid, sequence: sequence, records: 1})
					sequence++
				}
			}
		}
		old := ago(older).Add(time.Duration(h.rng.Int64N(int64(every))))
		out = append(out, event{old, life(old, at)}, event{at, life(at, h.now.Add(time.Minute))})
	}
	return out
}

// traps are healthy clusters that look like a leak to a careless rule.
var traps = map[string]func(seed uint64) *evidence.Scan{
	"plain": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.run(ev)
		return h.scan()
	},
	"transactions v2": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("ledger", 4)
		h.run(append(ev, h.transactionsV2("ledger", 10, ago(5*time.Hour), 5*time.Second)...))
		s := h.scan()
		s.Cluster.TransactionVersion = 2
		return s
	},
	"transactions v1, in a tail of seconds": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("ledger", 4)
		h.tail = 300
		h.run(append(ev, h.transactionsV1("ledger", 60, ago(2*time.Hour), time.Second)...))
		return h.scan()
	},
	"transactions v1, begun in the tail": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("ledger", 4)
		h.run(append(ev, h.transactionsV1("ledger", 60, ago(20*time.Second), 2*time.Second)...))
		return h.scan()
	},
	"fan-out over 100 partitions": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("wide", 100)
		for range 6 {
			at := ago(time.Duration(h.rng.Int64N(int64(time.Hour))))
			ev = append(ev, event{at, func(at time.Time) {
				pid := h.id(at)
				for p := range 100 {
					h.write("wide", p, stored{at: at.Add(time.Duration(p) * time.Second), pid: pid, records: 1})
				}
			}})
		}
		h.run(ev)
		return h.scan()
	},
	"rolling restart, over an hour ago": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("pods", 4)
		h.run(append(ev, h.restart("pods", 500, ago(70*time.Minute), 10*time.Minute, 20*time.Minute, 2*calc.Day)...))
		return h.scan()
	},
	"rolling restart, running now, busy": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("pods", 4)
		h.tail = 5000
		h.run(append(ev, h.restart("pods", 300, ago(5*time.Minute), 10*time.Minute, 10*time.Second, 3*time.Hour)...))
		return h.scan()
	},
	"rolling restart, running now, rare writers": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("pods", 4)
		h.run(append(ev, h.restart("pods", 500, ago(5*time.Minute), 10*time.Minute, 30*time.Minute, 2*calc.Day)...))
		return h.scan()
	},
	"streams and connect: few long-lived": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("app-changelog", 8)
		h.topics[len(h.topics)-1].Configs["cleanup.policy"] = evidence.Value{Value: "compact"}
		h.run(append(ev, h.singletons("app-changelog", 8, ago(20*time.Hour), 10*time.Second, 10*365*calc.Day)...))
		return h.scan()
	},
	"mirrored by a client: the mirror's ids": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("eu.payments.audit", 4)
		h.run(append(ev, h.singletons("eu.payments.audit", 2, ago(10*time.Hour), time.Second, 10*365*calc.Day)...))
		return h.scan()
	},
	"mirrored byte by byte from singletons: ids above the counter": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("linked", 4)
		for i := range 40 {
			pid := int64(7_000_000 + 1000*i)
			for j := range 300 {
				h.write("linked", i%4, stored{at: ago(time.Hour).Add(time.Duration(j) * 12 * time.Second), pid: pid, sequence: int32(1_000_000 + j), records: 1})
			}
		}
		h.run(ev)
		return h.scan()
	},
	"compacted: only last batches are left": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("profiles", 2)
		h.topics[len(h.topics)-1].Configs["cleanup.policy"] = evidence.Value{Value: "compact"}
		for i := range 400 {
			h.write("profiles", i%2, stored{at: ago(20 * calc.Day).Add(time.Duration(i) * time.Hour), pid: int64(i), sequence: int32(1 + i*3), records: 1})
		}
		h.run(ev)
		return h.scan()
	},
	"a young topic: the tail holds every producer's beginning": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("young", 6)
		h.run(append(ev, h.singletons("young", 80, ago(50*time.Minute), 5*time.Minute, 10*365*calc.Day)...))
		return h.scan()
	},
	"daily jobs": func(seed uint64) *evidence.Scan {
		h, ev := healthyBase(seed)
		h.topic("reports", 2)
		for d := range 25 {
			for range 10 {
				at := ago(time.Duration(d)*calc.Day + 6*time.Hour + time.Duration(h.rng.Int64N(int64(time.Hour))))
				ev = append(ev, event{at, func(at time.Time) { h.write("reports", 0, stored{at: at, pid: h.id(at), records: 1}) }})
			}
		}
		h.run(ev)
		return h.scan()
	},
}

func TestTrapsAreNotFound(t *testing.T) {
	for name, make := range traps {
		for seed := range longtest.Or[uint64](1, 4) {
			v := Diagnose(make(seed + 1))
			if got := judge.StatusOf(v.Horsemen, "H1"); got == Found {
				t.Errorf("%s, seed %d: H1 is found: %s", name, seed, v.Sentence)
			}
			want := Healthy
			if name == "rolling restart, running now, rare writers" {
				want = Armed // nothing tells it from a leak that has just begun: the verdict says to look again
				if slices.ContainsFunc(v.Remedies, func(r Remedy) bool { return strings.Contains(r.Command, "--delete ") }) {
					t.Errorf("%s, seed %d: something is to be deleted: %+v", name, seed, v.Remedies)
				}
			}
			if v.Level != want {
				t.Errorf("%s, seed %d: %s, want %s: %s %+v", name, seed, v.Level, want, v.Sentence, v.Horsemen[0])
			}
		}
	}
}

// A leak of half a minute is no healthy cluster: its producers are used once, so that the verdict says to look again.
func TestALeakThatHasJustBegun(t *testing.T) {
	for seed := range longtest.Or[uint64](2, 8) {
		h, ev := healthyBase(seed + 1)
		h.topic("young", 4)
		h.run(append(ev, h.leak("young", 0.7, ago(30*time.Second), 1, 1)...))
		v := Diagnose(h.scan())
		if v.Level != Armed || !strings.Contains(strings.Join(v.Details, " "), "Too few new producers have appeared so far to distinguish a leak from a rolling restart. Scan again in 15 minutes") {
			t.Errorf("seed %d: %s: %s %+v", seed, v.Level, v.Sentence, v.Horsemen[0])
		}
	}
}
