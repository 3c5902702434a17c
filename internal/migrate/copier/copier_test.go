package copier

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/configkey"
	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func TestCopy(t *testing.T) {
	for _, kind := range []string{"current", "old", "without ids"} {
		scenario(t, kind, 1, func(r *rig) {
			if r.old = kind == "old"; kind == "without ids" {
				r.id = [16]byte{}
			}
			r.src.add(plain(0, 2), plain(5, 2), inTxn(10, 7))
			r.src.unstable = 1
			r.start()
			r.expect("0 [0 5 9E] 10", "")
			got := must(r.topic().Partitions[0].Read(r.t.Context(), nil, 0, 1<<20, true)).Data
			want, p := r.src.read(0, 7, 1<<20, true), r.copier.Progress()[0]
			if !bytes.HasPrefix(got, want) || p.Bytes != int64(len(want)) || p.SourceStable != 10 || p.SourceEnd != 11 {
				r.t.Errorf("got %x and %+v, want %x", got, p, want)
			}
			r.start()
			r.then(func() {
				r.src.leader, r.src.epoch, r.src.unstable = 1, 4, 0
				r.src.add(commit(11, 7))
				r.src.end = 20
				r.logs = append(r.logs, &fakeLog{start: 4, end: 4})
			})
			r.expect("0 [0 5 9E 10 11C7 19E] 20", "")
			r.check(r.catalog.FollowSource(r.topic().ID, 2, nil))
			r.pass(time.Second)
			if p := r.copier.Progress()[1]; p.Start != 4 || p.End != 4 || r.warnings.Load() != 0 {
				r.t.Errorf("the new partition is %+v, after %d warnings", p, r.warnings.Load())
			}
		})
	}
}

func TestRedirectionIsNoHole(t *testing.T) {
	scenario(t, "replica selector", 1, func(r *rig) {
		r.redirects = true
		r.src.add(plain(0, 2), plain(2, 2))
		r.start()
		r.expect("0 [0 2] 4", "")
		r.edit(func() { r.src.replace(plain(0, 2), sized(2, 2, 9)) })
		r.verify()
		r.expect("0 [0 2] 4", "diverged: differs")
	})
}

// TestCorruptBaseOffsetIsNoHole cuts a response at every position after the corrupt batch.
func TestCorruptBaseOffsetIsNoHole(t *testing.T) {
	good, corrupt, next := plain(0, 2).Bytes(), plain(2+64, 2).Bytes(), plain(4, 2).Bytes()
	for cut := range len(next) + 1 {
		r := read{first: true, data: slices.Concat(good, corrupt, next[:cut]), route: route{part: &part{epochBase: 100}}}
		if batches, _ := r.parse(100); len(batches) != 1 {
			t.Fatalf("with %d bytes of the next batch, %d batches are accepted, want 1", cut, len(batches))
		}
		r.offset, r.data = 2, slices.Concat(corrupt, next)
		if batches, err := r.parse(100); len(batches) != 0 || !errors.Is(err, batch.ErrCorrupt) {
			t.Fatalf("the next read returns %d batches, and %v", len(batches), err)
		}
	}
}

func TestLogStart(t *testing.T) {
	scenario(t, "moves", 1, func(r *rig) {
		r.src.add(plain(10, 5), plain(15, 5))
		r.src.start = 12
		r.start()
		r.expect("12 [10 15] 20", "")
		r.then(func() { r.src.start = 16 })
		r.expect("16 [15] 20", "")
		r.edit(func() { r.src.start = 20 })
		r.verify()
		r.expect("20 [] 20", "")
		r.then(func() {
			r.src.add(plain(30, 5))
			r.src.start, r.src.unstable = 32, 3
		})
		r.expect("30 [] 30", "")
		r.then(func() { r.src.unstable = 0 })
		r.expect("32 [30] 35", "")
		r.then(func() { r.src.start, r.src.end = 1e15, 1e15 })
		r.start()
		r.expect("1000000000000000 [] 1000000000000000", "")
	})
}

func TestClosingFollowsTheLastKnownStart(t *testing.T) {
	scenario(t, "just after a deletion", 1, func(r *rig) {
		r.src.add(plain(0, 5), plain(5, 5))
		r.start()
		r.edit(func() { r.src.start = 5 })
		for r.copier.Progress()[0].SourceStart != 5 {
			r.pass(10 * time.Millisecond)
		}
		r.setState(migrate.Closing)
		r.pass(100 * time.Millisecond)
		if p := r.copier.Progress()[0]; !p.Closed || p.Start != 5 {
			r.t.Errorf("got %+v, want a closed log that starts at 5", p)
		}
	})
}

func TestReportSaysThatRemovalIsHeld(t *testing.T) {
	scenario(t, "after a deletion", 1, func(r *rig) {
		r.static = []catalog.StaticConfig{{Name: catalog.HoldKey, Value: "true", Type: configkey.Boolean}}
		r.src.add(plain(0, 5), plain(5, 5))
		r.start()
		r.then(func() { r.src.start = 5 })
		if p := r.copier.Progress()[0]; !p.RemovalHeld || p.Start != 0 {
			r.t.Errorf("got %+v, want a held log that starts at 0", p)
		}
	})
}

func TestHeldCopyStartsInsideBatch(t *testing.T) {
	scenario(t, "first delivery", 1, func(r *rig) {
		r.static = []catalog.StaticConfig{{Name: catalog.HoldKey, Value: "true", Type: configkey.Boolean}}
		r.src.add(plain(0, 5), plain(5, 5))
		r.src.start = 7
		r.start()
		r.pass(time.Minute)
		if p := r.copier.Progress()[0]; p.RemovalHeld || p.Start != 7 {
			r.t.Errorf("got %+v, want a log that starts at 7, like the source's", p)
		}
		r.then(func() {
			r.src.add(plain(10, 5))
			r.src.start = 12
		})
		if p := r.copier.Progress()[0]; !p.RemovalHeld || p.Start != 7 {
			r.t.Errorf("got %+v, want a held log that keeps the records from 7 on", p)
		}
	})
}

// The end of the log moves before its start. A crash in between leaves an empty batch, which a hold need not keep.
func TestHeldCopyContinuesAfterCrashInMoveOfStart(t *testing.T) {
	scenario(t, "first delivery", 1, func(r *rig) {
		r.static = []catalog.StaticConfig{{Name: catalog.HoldKey, Value: "true", Type: configkey.Boolean}}
		r.src.add(plain(5, 5))
		r.src.start = 5
		r.topicErr = kerr.UnknownTopicOrPartition.Code
		r.start()
		must(r.topic().Partitions[0].ImportEnd(r.t.Context(), 5))
		r.start()
		r.then(func() { r.topicErr = 0 })
		r.expect("5 [5] 10", "")
	})
}

// TestPassingFaults checks that no fault skips a record or stops the copy.
func TestPassingFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault   func(r *rig)
		problem string
	}{
		"throttled":      {func(r *rig) { r.throttled = true }, "quota"},
		"tiered":         {func(r *rig) { r.src.localStart = 6 }, "tiered storage"},
		"unknown tier":   {func(r *rig) { r.src.fetchErr = kerr.OffsetOutOfRange.Code }, "OFFSET_OUT_OF_RANGE"},
		"lagging leader": {func(r *rig) { r.src.leader, r.src.epoch, r.src.uncommitted = 1, 4, 4 }, "not yet committed"},
		"former leader":  {func(r *rig) { r.src.leader, r.src.epoch, r.src.end = 1, 2, 2 }, "older leader epoch"},
		"no leader":      {func(r *rig) { r.src.leader = -1 }, "LEADER_NOT_AVAILABLE"},
		"unknown topic":  {func(r *rig) { r.topicErr = kerr.UnknownTopicOrPartition.Code }, "does not have the partition"},
		"other cluster":  {func(r *rig) { r.clusterID, r.id = "other", [16]byte{2} }, "another cluster"},
		"permission":     {func(r *rig) { r.src.fetchErr = kerr.TopicAuthorizationFailed.Code }, "needs READ"},
		"full disk": {func(r *rig) {
			r.faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite, Path: "t-0", Times: disk.Forever})
		}, "partition 0, offset 4: failed to store the copied batches: the disk of this Ottla is full"},
	} {
		scenario(t, name, 1, func(r *rig) {
			r.src.add(plain(0, 2), plain(2, 2))
			r.start()
			var healthy fakeLog
			r.then(func() {
				r.src.add(sized(4, 2, 100<<10))
				healthy = *r.src
				c.fault(r)
			})
			r.expect("0 [0 2] 4", c.problem)
			if p := r.verify()[0]; p.Problem == "" || p.Diverged {
				r.t.Errorf("Verify returned %+v", p)
			}
			r.faults.Clear()
			r.then(func() {
				healthy.epoch = 5
				*r.src, r.throttled, r.topicErr, r.clusterID, r.id = healthy, false, 0, "source", [16]byte{1}
			})
			r.expect("0 [0 2 4] 6", "")
		})
	}
}

func TestRetries(t *testing.T) {
	scenario(t, "offsets ahead of the records", 1, func(r *rig) {
		r.start()
		r.then(func() { r.src.end, r.src.afterFetch = 2, func() { r.src.add(plain(0, 2)) } })
		r.expect("0 [0] 2", "")
	})
	scenario(t, "verify before the next retry", 1, func(r *rig) {
		r.src.fetchErr = kerr.TopicAuthorizationFailed.Code
		r.start()
		r.expect("0 [] 0", "needs READ")
		r.edit(func() { r.src.fetchErr = 0 })
		r.verify()
		r.expect("0 [] 0", "")
	})
	scenario(t, "tiered from the start", 1, func(r *rig) {
		r.src.add(plain(0, 2))
		r.src.localStart = 2
		r.start()
		r.pass(3 * retryMax)
		r.expect("0 [] 0", "tiered storage")
	})
	scenario(t, "new credentials", 20, func(r *rig) {
		r.password = "new"
		r.src.add(plain(0, 1))
		r.start()
		r.pass(time.Minute)
		r.expect("0 [] 0", "unreachable")
		r.then(func() { r.settings.Connection.Secrets = migrate.Secrets{"password": "new"} })
		r.expect("0 [0] 1", "")
		if n := r.warnings.Load(); n != 1 {
			r.t.Errorf("%d warnings, want 1", n)
		}
	})
}

func TestUnreadableBatch(t *testing.T) {
	for name, c := range map[string]struct {
		at      int
		value   byte
		problem string
	}{
		"checksum":    {batch.HeaderSize, 0xff, corruptBatch},
		"base offset": {7, 3, corruptBatch},
		"old format":  {16, 1, oldBatch},
	} {
		scenario(t, name, 2, func(r *rig) {
			r.src.add(plain(0, 2), plain(2, 2), plain(4, 2), plain(6, 2))
			r.src.batches[1].Bytes()[c.at] = c.value
			r.start()
			r.then(func() { r.logs[1].add(plain(0, 1)) })
			r.expect("0 [0] 2", "partition 0, offset 2: "+c.problem)
			if p := r.copier.Progress()[1]; p.End != 1 || p.Problem != "" {
				r.t.Errorf("the other partition is %+v", p)
			}
			r.then(func() { r.src.start = 6 })
			r.expect("6 [6] 8", "")
		})
	}
}

func TestDivergence(t *testing.T) {
	refill := func(r *rig) { r.src.replace(plain(0, 2), sized(2, 2, 9), plain(4, 2)) }
	for name, c := range map[string]struct {
		change func(r *rig)
		reason string
	}{
		"other id":   {func(r *rig) { r.id = [16]byte{2} }, "its id is 02"},
		"shorter":    {func(r *rig) { r.src.replace(plain(0, 3)) }, "ends at offset 3"},
		"overlap":    {func(r *rig) { r.src.replace(plain(0, 6)) }, "overlaps"},
		"high epoch": {func(r *rig) { r.src.epoch = testEpochBase }, "has reached"},
		"regrown": {func(r *rig) {
			r.src.batches, r.src.epoch = r.src.batches[:1], 4
			r.src.add(plain(2, 1), plain(6, 2))
		}, "epoch 3 ends at offset 2"},
		"regrown in one epoch": {func(r *rig) { refill(r); r.src.epoch++ }, "differs"},
		"no id, same epoch":    {refill, "differs"},
		"no id, lower epoch":   {func(r *rig) { r.src.epoch = 0; refill(r) }, "went back to 0"},
	} {
		scenario(t, name, 1, func(r *rig) {
			if strings.HasPrefix(name, "no id") {
				r.id = [16]byte{}
			}
			r.src.add(plain(0, 2), plain(2, 2))
			r.start()
			r.then(func() { c.change(r) })
			r.pass(oldEpochMax)
			r.expect("0 [0 2] 4", "diverged: "+c.reason)
		})
	}
	for name, notice := range map[string]func(*rig){"restart": (*rig).start, "verify": func(r *rig) { r.verify() }} {
		scenario(t, name, 1, func(r *rig) {
			r.src.add(plain(0, 2))
			r.start()
			for _, compacted := range [][]batch.Batch{{emptied(r.src.batches[0])}, nil} {
				r.edit(func() { r.src.batches = compacted })
				notice(r)
				r.expect("0 [0] 2", "")
			}
			r.edit(func() { r.src.replace(sized(0, 2, 9)) })
			notice(r)
			r.expect("0 [0] 2", "diverged: differs")
		})
	}
}

func TestLostMarkers(t *testing.T) {
	type log = []batch.Batch
	// The copy has open transactions of the producers 1 and 2 when the source changes.
	for name, c := range map[string]struct {
		source, later log
		want, problem string
	}{
		"emptied":       {source: log{inTxn(1, 2), emptied(commit(2, 1)), commit(3, 2), emptied(commit(4, 2))}, want: "2A1 3C2 4E] 5"},
		"removed":       {source: log{inTxn(1, 2), inTxn(4, 1), commit(5, 1), commit(6, 2)}, want: "2A1 4 5C1 6C2] 7"},
		"not lost":      {source: log{commit(2, 1), commit(3, 2), plain(6, 1)}, want: "2C1 3C2 6] 7"},
		"at the end":    {want: "2A1 3A2 4E] 5"},
		"urgent first":  {source: log{commit(3, 1), inTxn(4, 2), commit(5, 2)}, want: "2A2 3A1 4 5C2] 6"},
		"later hole":    {source: log{plain(3, 2)}, later: log{plain(6, 1)}, want: "2A1 3 5A2 6] 7"},
		"later marker":  {source: log{plain(3, 2)}, later: log{commit(5, 2)}, want: "2A1 3 5A2] 6"},
		"later records": {source: log{plain(3, 2)}, later: log{inTxn(5, 2)}, want: "2A1 3] 5", problem: "no offset is free"},
	} {
		for _, cause := range []string{"age", "restart"} {
			scenario(t, name+"/"+cause, 1, func(r *rig) {
				r.configs = map[string]string{"cleanup.policy": "compact"}
				if cause == "age" {
					r.configs["delete.retention.ms"] = "3000"
				}
				r.src.add(inTxn(0, 1), inTxn(1, 2))
				r.start()
				step := func(change func()) {
					if cause == "restart" {
						r.start()
					}
					r.then(change)
				}
				step(func() {
					r.src.replace(c.source...)
					r.src.end = max(r.src.end, 5)
				})
				if c.later != nil {
					step(func() { r.src.add(c.later...) })
				}
				r.expect("0 [0 1 "+c.want, c.problem)
				if p := r.copier.Progress()[0]; (p.Stable == p.End) != (c.problem == "") {
					r.t.Errorf("the last stable offset is %d of %d", p.Stable, p.End)
				}
			})
		}
	}
}

func TestRestore(t *testing.T) {
	scenario(t, "past an open transaction", 1, func(r *rig) {
		r.settings.Restore = migrate.FromStandby
		r.src.add(plain(0, 1), inTxn(1, 7), plain(2, 1))
		r.src.unstable = 2
		r.start()
		r.expect("0 [0 1 2] 3", "")
		if p := r.verify()[0]; p.Problem != "" || p.Stable != 1 || p.Size == 0 || p.Oldest == 0 {
			r.t.Errorf("got %+v", p)
		}
	})
}

func TestClosing(t *testing.T) {
	scenario(t, "without the source", 2, func(r *rig) {
		r.src.add(inTxn(0, 7), inTxn(1, 9), inTxn(2, 8), commit(3, 9))
		r.start()
		r.then(func() { r.frozen = map[int32]bool{0: true} })
		r.setState(migrate.Closing)
		r.pass(100 * time.Millisecond)
		for range 2 {
			all := r.copier.Progress()
			if p := all[0]; !p.Closed || p.End != 4 || p.Stable != 4 || p.AbortedTransactions != 2 || p.HighestProducerID != 9 ||
				!all[1].Closed || all[1].AbortedTransactions != 0 {
				r.t.Errorf("got %+v", all)
			}
			r.then(func() {
				r.frozen = nil
				r.src.add(plain(r.src.end, 5))
			})
			r.start()
		}
		if r.setState(migrate.Aborted); len(r.copier.Progress()) != 0 {
			r.t.Error("an ended copy is still reported")
		}
	})
}
