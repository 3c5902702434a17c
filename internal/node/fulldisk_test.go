package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// TestStopOnAFullDisk: the store of producer entries waits for room, the stop does not.
func TestStopOnAFullDisk(t *testing.T) {
	t.Parallel()
	mem := disk.NewMem()
	n := start(t, mem, "producer.state.memory.bytes=1048576")
	createTopic(t, n, "t", 1)
	p, err := n.catalog.Partition("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	n.faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite, Path: ".sst", Times: disk.Forever})
	acked := int32(0)
	for {
		pid, err := n.home.ids.Next()
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err = p.Append(ctx, oneRecord(t, pid), partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0)})
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			if n.faults.Fired() == 0 {
				continue // the machine is slow
			}
			break // the overlay is full
		} else if err != nil {
			t.Fatal(err)
		}
		if acked++; acked > 1_000_000 {
			t.Fatal("appends never wait for the full disk")
		}
	}
	over, end := context.WithCancel(t.Context())
	end()
	if err := n.Stop(over); err == nil {
		t.Error("a stop that could not write everything says it was clean")
	}
	if exists(t, mem, cleanName) {
		t.Error("a stop that could not write everything left the clean marker")
	}

	n = start(t, mem)
	if p, err = n.catalog.Partition("t", 0); err != nil {
		t.Fatal(err)
	}
	s, err := p.State(t.Context())
	if err != nil || s.End != int64(acked) {
		t.Errorf("log ends at %d, want %d: %v", s.End, acked, err)
	}
	stop(t, n)
}

func oneRecord(t *testing.T, pid int64) batch.Batch {
	t.Helper()
	raw, err := batch.Build(nil, batch.Header{ProducerID: pid, LeaderEpoch: -1}, 0, []batch.Record{{Value: []byte("v")}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := batch.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
