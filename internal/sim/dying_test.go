package sim

import (
	"fmt"
	"sync"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/sim/fixture"
)

// In this test, many clients write concurrently to several partitions while the disk fails permanently. Several parts
// of the broker then get an error while others are still handling theirs. Tests such as TestCrashAtEveryOperation
// cannot reach these states, because they run one client at a time.

// dyingClient is a producer that sends batches in bursts, and retries each failed batch once.
type dyingClient struct {
	topic   string
	pid     int64
	batches []dyingBatch
}

type dyingBatch struct {
	base, records int64
	offset        int64 // -1 if never acknowledged
}

// burst is the number of requests that a client has in flight, as in Kafka's clients.
const burst = 5

func (c *dyingClient) run(w *world, bursts int) {
	next := int64(0)
	for n := range bursts {
		var sent [burst]dyingBatch
		for i := range sent {
			sent[i] = dyingBatch{next, int64(1 + i%2), -1}
			next += sent[i].records
		}
		failed := false
		for range 2 { // the second iteration retries the failed batches
			var flights [burst]flight
			for i, b := range sent {
				if b.offset < 0 {
					pad := 0
					if (n+i)%8 == 7 {
						pad = 20_000 // too large for the journal
					}
					flights[i] = w.launch(c.topic, -1, fixture.PaddedBatch(c.pid, 0, b.base, int(b.records), pad))
				}
			}
			failed = false
			for i := range sent {
				if sent[i].offset >= 0 {
					continue
				}
				if out, err := flights[i].land(); err == nil && out.code == codeNone {
					sent[i].offset = out.offset
				} else {
					failed = true
				}
			}
		}
		if c.batches = append(c.batches, sent[:]...); failed {
			return
		}
	}
}

// updateModel records the client's acknowledged and unacknowledged batches in the model.
func (c *dyingClient) updateModel(r *loopRun) {
	for _, b := range c.batches {
		if b.offset >= 0 {
			r.models[c.topic].acknowledge(c.pid, 0, b.base, b.records, b.offset)
		} else {
			r.maybe = append(r.maybe, maybeBatch{c.topic, c.pid, 0, b.base, b.records})
		}
	}
}

// runDyingDisk runs clients until the fault has stopped them all, and then verifies the data after a kill and after a
// power loss.
func runDyingDisk(t *testing.T, fault disk.Fault) error {
	t.Helper()
	const topics, clients, bursts = 3, 6, 12
	r := newLoopRun(t, disk.NewMem(), disk.NewFaults(), nil)
	b, err := startBroker(r.fs(), r.settings)
	if err != nil {
		t.Fatal(err)
	}
	r.b = b
	all := make([]*dyingClient, clients)
	for i := range all {
		name := fmt.Sprint("t", i%topics)
		r.create(name)
		all[i] = &dyingClient{topic: name, pid: r.init()}
	}
	r.faults.Add(fault)
	var wg sync.WaitGroup
	for _, c := range all {
		wg.Go(func() { c.run(r.world, bursts) })
	}
	wg.Wait()
	for _, c := range all {
		c.updateModel(r)
	}
	killed, lost := r.mem.KillClone(), r.mem.CrashClone(0, fault.At)
	r.b.kill(t)
	for name, survivor := range map[string]*disk.Mem{"kill -9": killed, "power loss": lost} {
		if err := r.verify(survivor); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// TestDyingDisk checks that acknowledged batches survive a crash, even if several parts of the broker hit disk errors
// concurrently.
func TestDyingDisk(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for at := int64(0); at < 60; at += longtest.Or(longtest.IfPlain[int64](13, 5), 1) {
		for what, ops := range map[string]disk.OpKind{
			"all": disk.OpMutating, "fsyncs": disk.OpSync | disk.OpSyncDir | disk.OpSyncFS, "fsyncs of files": disk.OpSync,
		} {
			if err := runDyingDisk(t, disk.Fault{At: at, Times: disk.Forever, Ops: ops}); err != nil {
				t.Fatalf("%s fail from operation %d on, then %v", what, at, err)
			}
		}
	}
}
