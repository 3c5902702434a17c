package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cli/inspect"
)

// withSingleQueue runs test on a single broker. The group starts at the latest offset, so it must drain before records
// are produced. A start offset that a crash undoes then shows as lost records.
func withSingleQueue(t *testing.T, seed uint64, settings []string, test func(q *queueClient)) {
	settings = slices.Concat(queueSettings, []string{"offsets.topic.num.partitions=1", "log.journal.bytes=65536"}, settings)
	simulate(t, simOptions{brokers: 1, single: true, seed: seed, settings: settings}, func(_ *testing.T, c *simCluster) {
		q := (&ledger{c: c}).queue("workers", &ledgerTopic{name: "jobs", partitions: 2})
		q.run(q.ensureTopic)
		test(q)
	})
}

// restart starts the broker, and checks that the queue is intact and works.
func (q *queueClient) restart() {
	q.c.t.Helper()
	q.c.start(1)
	q.run(q.rejoin, q.drain, q.work)
}

// TestQueueFaultAtEveryOperation covers the first use of share groups, acknowledgements, a reset, the deletion of the
// group, and a shutdown.
func TestQueueFaultAtEveryOperation(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for i, x := range []struct {
		name         string
		fault        disk.Fault
		keepUnsynced float64
		settings     []string
	}{
		{"power loss", disk.Fault{Kind: disk.FaultCrash}, 0, nil},
		{"torn writes", disk.Fault{Kind: disk.FaultCrash}, 0.5, nil},
		{"no journal", disk.Fault{Kind: disk.FaultCrash}, 0.5, []string{"log.journal.bytes=0"}},
		{"one error", disk.Fault{Kind: disk.FaultError}, 0, nil},
		{"short writes", disk.Fault{Kind: disk.FaultShortWrite, Times: 3}, 1, []string{"log.journal.bytes=0"}},
		{"no space", disk.Fault{Kind: disk.FaultNoSpace, Times: disk.Forever}, 0.5, nil},
	} {
		t.Run(x.name, func(t *testing.T) {
			x.fault.At = longtest.Or(int64(5+10*i), 0)
			// The number of operations varies between runs, so one run without a fault does not mark the end.
			for missed := 0; missed < longtest.Or(1, 20); x.fault.At += longtest.Or(longtest.IfPlain[int64](120, 60), 1) {
				withSingleQueue(t, uint64(x.fault.At), x.settings, func(q *queueClient) {
					if !q.survive(x.fault, x.keepUnsynced) {
						missed++
					}
				})
			}
			t.Logf("tried faults before operation %d", x.fault.At)
		})
	}
}

// survive runs a workload until the fault stops it, and checks the queue after a power loss.
func (q *queueClient) survive(fault disk.Fault, keepUnsynced float64) (fired bool) {
	c, faults, k := q.c, q.c.process(1).faults, q.another()
	c.note("inject %+v", fault)
	faults.Add(fault)
	k.patience = 3 * time.Second
	err := inOrder(k.join, k.drain, k.work, k.work, k.reset, k.work, k.fromEarliest, k.deleteGroup, k.join, k.work)
	if c.note("the workload has ended: %v", err); err == nil {
		c.stop(1)
	}
	if fired = faults.Fired() > 0; !fired {
		q.l.report("without a fault", err)
	}
	c.losePower(1, keepUnsynced)
	q.restart()
	return fired
}

// TestQueueOnFullDisk checks that acknowledgements fail while the disk is full, and work again without a restart.
func TestQueueOnFullDisk(t *testing.T) {
	t.Parallel()
	for _, recovers := range []bool{true, false} {
		withSingleQueue(t, 0, []string{"log.journal.bytes=0"}, func(q *queueClient) {
			q.run(q.join, q.drain, q.work, q.fill)
			k, local := q.consumer(0), q.c.diskOf(1)
			q.run(k.hold)
			local.SetCapacity(local.UsedBytes())
			if k.acknowledge() == nil {
				q.c.t.Error("an acknowledgement is confirmed on a full disk")
			}
			if elapse(10 * time.Second); recovers {
				local.SetCapacity(1 << 30)
				q.run(q.drain, q.work)
			}
			q.c.losePower(1, 0)
			q.c.diskOf(1).SetCapacity(1 << 30)
			q.restart()
		})
	}
}

// TestQueueWithoutColdStore rebuilds the states from their logs. In the long form, these are first compacted.
func TestQueueWithoutColdStore(t *testing.T) {
	t.Parallel()
	withSingleQueue(t, 0, nil, func(q *queueClient) {
		if q.run(q.fromEarliest, q.join, q.work); longtest.Enabled() {
			q.compactStates()
		}
		for _, last := range []func() error{q.fill, q.reset, q.deleteOffsets, q.recreate} {
			q.run(last)
			q.c.stop(1)
			if report, err := inspect.Check(q.c.t.Context(), q.c.diskOf(1), "/data", false); err != nil || len(report.Problems) > 0 {
				q.c.t.Errorf("check: %v, %+v", err, report)
			}
			q.l.report("lose the cold store", q.c.diskOf(1).Rename("/data/groups", fmt.Sprint("/lost-", q.l.now().UnixNano())))
			q.restart()
		}
	})
}

// compactStates waits until the first segment of a state topic has been rolled and compacted.
func (q *queueClient) compactStates() {
	size := func() int64 {
		info, err := q.c.diskOf(1).Stat(fmt.Sprintf("/data/__share_state_%x-0/%020d.log", q.topicID, 0))
		q.l.report("the first segment", err)
		return info.Size
	}
	before := size()
	if elapse(25 * time.Hour); size() >= before {
		q.c.t.Errorf("the segment had %d bytes, and has %d after the compaction", before, size())
	}
}

// TestQueueOnTopicWithoutFsync loses accepted records in a power loss. The records that reuse their offsets must be
// delivered, whether the group returns before them, after them, or only after another crash.
func TestQueueOnTopicWithoutFsync(t *testing.T) {
	t.Parallel()
	for _, durable := range []int{0, 1} {
		for _, returns := range []string{"before", "after", "after a crash"} {
			t.Run(fmt.Sprint(durable, " durable batches, ", returns), func(t *testing.T) {
				withSingleQueue(t, 0, nil, func(q *queueClient) { q.loseDeliveredRecords(durable, returns) })
			})
		}
	}
}

func (q *queueClient) loseDeliveredRecords(durable int, returns string) {
	flushAfter := func(messages string) func() error {
		return func() error {
			return q.configure(kmsg.ConfigResourceTypeTopic, q.topic.name, "flush.messages", messages)
		}
	}
	q.run(q.join, q.drain)
	for range durable {
		q.run(q.fill)
	}
	elapse(time.Millisecond) // The background flush of the new logs would also sync the next batch.
	q.run(flushAfter("1000000"), q.fill, q.drain, q.work)
	q.c.losePower(1, 0)
	for _, r := range q.topic.records {
		r.excused = true
	}
	q.c.start(1)
	if left := len(q.batches(q.topic.name, 0)); left != durable {
		q.c.t.Fatalf("%d batches have survived, want %d", left, durable)
	}
	if returns == "before" {
		q.run(q.drain)
		elapse(time.Minute) // the states leave memory
	}
	q.run(flushAfter("1"), q.fill, q.fill, q.fill)
	if returns == "after a crash" {
		q.c.losePower(1, 0)
	}
	q.restart()
	q.c.losePower(1, 0)
	q.restart()
}
