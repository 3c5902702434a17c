package cases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cli/inspect"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// withSingleQueue runs test on a single broker. The group starts at the latest offset, so it must drain before records
// are produced. A start offset that a crash undoes then shows as lost records.
func withSingleQueue(t *testing.T, seed uint64, settings []string, test func(q *ledger.QueueClient)) {
	settings = slices.Concat(ledger.QueueSettings, []string{"offsets.topic.num.partitions=1", "log.journal.bytes=65536"}, settings)
	world.Simulate(t, world.Options{Brokers: 1, Single: true, Seed: seed, Settings: settings}, func(_ *testing.T, c *world.Cluster) {
		q := (&ledger.Ledger{C: c}).QueueClient("workers", &ledger.Topic{Name: "jobs", Partitions: 2})
		q.Run(q.EnsureTopic)
		test(q)
	})
}

// restartQueue starts the broker, and checks that the queue is intact and works.
func restartQueue(q *ledger.QueueClient) {
	q.C.T.Helper()
	q.C.Start(1)
	q.Run(q.Rejoin, q.Drain, q.Work)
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
				withSingleQueue(t, uint64(x.fault.At), x.settings, func(q *ledger.QueueClient) {
					if !survive(q, x.fault, x.keepUnsynced) {
						missed++
					}
				})
			}
			t.Logf("tried faults before operation %d", x.fault.At)
		})
	}
}

// survive runs a workload until the fault stops it, and checks the queue after a power loss.
func survive(q *ledger.QueueClient, fault disk.Fault, keepUnsynced float64) (fired bool) {
	c, faults, k := q.C, q.C.Process(1).Faults, q.Another()
	c.Note("inject %+v", fault)
	faults.Add(fault)
	k.Patience = 3 * time.Second
	err := ledger.InOrder(k.Join, k.Drain, k.Work, k.Work, k.Reset, k.Work, k.FromEarliest, k.DeleteGroup, k.Join, k.Work)
	if c.Note("the workload has ended: %v", err); err == nil {
		c.Stop(1)
	}
	if fired = faults.Fired() > 0; !fired {
		q.L.Report("without a fault", err)
	}
	c.LosePower(1, keepUnsynced)
	restartQueue(q)
	return fired
}

// TestQueueOnFullDisk checks that acknowledgements fail while the disk is full, and work again without a restart.
func TestQueueOnFullDisk(t *testing.T) {
	t.Parallel()
	for _, recovers := range []bool{true, false} {
		withSingleQueue(t, 0, []string{"log.journal.bytes=0"}, func(q *ledger.QueueClient) {
			q.Run(q.Join, q.Drain, q.Work, q.Fill)
			k, local := q.Consumer(0), q.C.DiskOf(1)
			q.Run(k.Hold)
			local.SetCapacity(local.UsedBytes())
			if k.Acknowledge() == nil {
				q.C.T.Error("an acknowledgement is confirmed on a full disk")
			}
			if world.Elapse(10 * time.Second); recovers {
				local.SetCapacity(1 << 30)
				q.Run(q.Drain, q.Work)
			}
			q.C.LosePower(1, 0)
			q.C.DiskOf(1).SetCapacity(1 << 30)
			restartQueue(q)
		})
	}
}

// TestQueueWithoutColdStore rebuilds the states from their logs. In the long form, these are first compacted.
func TestQueueWithoutColdStore(t *testing.T) {
	t.Parallel()
	withSingleQueue(t, 0, nil, func(q *ledger.QueueClient) {
		if q.Run(q.FromEarliest, q.Join, q.Work); longtest.Enabled() {
			compactStates(q)
		}
		for _, last := range []func() error{q.Fill, q.Reset, q.DeleteOffsets, q.Recreate} {
			q.Run(last)
			q.C.Stop(1)
			if report, err := inspect.Check(q.C.T.Context(), q.C.DiskOf(1), "/data", false); err != nil || len(report.Problems) > 0 {
				q.C.T.Errorf("check: %v, %+v", err, report)
			}
			q.L.Report("lose the cold store", q.C.DiskOf(1).Rename("/data/groups", fmt.Sprint("/lost-", q.L.Now().UnixNano())))
			restartQueue(q)
		}
	})
}

// compactStates waits until the first segment of a state topic has been rolled and compacted.
func compactStates(q *ledger.QueueClient) {
	size := func() int64 {
		info, err := q.C.DiskOf(1).Stat(fmt.Sprintf("/data/__share_state_%x-0/%020d.log", q.TopicID, 0))
		q.L.Report("the first segment", err)
		return info.Size
	}
	before := size()
	if world.Elapse(25 * time.Hour); size() >= before {
		q.C.T.Errorf("the segment had %d bytes, and has %d after the compaction", before, size())
	}
}

// TestQueueOnTopicWithoutFsync loses accepted records in a power loss. The records that reuse their offsets must be
// delivered, whether the group returns before them, after them, or only after another crash.
func TestQueueOnTopicWithoutFsync(t *testing.T) {
	t.Parallel()
	for _, durable := range []int{0, 1} {
		for _, returns := range []string{"before", "after", "after a crash"} {
			t.Run(fmt.Sprint(durable, " durable batches, ", returns), func(t *testing.T) {
				withSingleQueue(t, 0, nil, func(q *ledger.QueueClient) { loseDeliveredRecords(q, durable, returns) })
			})
		}
	}
}

func loseDeliveredRecords(q *ledger.QueueClient, durable int, returns string) {
	flushAfter := func(messages string) func() error {
		return func() error {
			return q.Configure(kmsg.ConfigResourceTypeTopic, q.Topic.Name, "flush.messages", messages)
		}
	}
	q.Run(q.Join, q.Drain)
	for range durable {
		q.Run(q.Fill)
	}
	world.Elapse(time.Millisecond) // The background flush of the new logs would also sync the next batch.
	q.Run(flushAfter("1000000"), q.Fill, q.Drain, q.Work)
	q.C.LosePower(1, 0)
	for _, r := range q.Topic.Records {
		r.Excused = true
	}
	q.C.Start(1)
	if left := len(q.Batches(q.Topic.Name, 0)); left != durable {
		q.C.T.Fatalf("%d batches have survived, want %d", left, durable)
	}
	if returns == "before" {
		q.Run(q.Drain)
		world.Elapse(time.Minute) // the states leave memory
	}
	q.Run(flushAfter("1"), q.Fill, q.Fill, q.Fill)
	if returns == "after a crash" {
		q.C.LosePower(1, 0)
	}
	restartQueue(q)
	q.C.LosePower(1, 0)
	restartQueue(q)
}
