package cases

import (
	"bytes"
	"encoding/binary"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cli/inspect"
	"ottla/internal/sim/fixture"
)

// filledDirectories returns the disk of a single broker after a kill, and after a clean shutdown at the same point.
// After the kill, the newest topic exists only in the catalog's last frame, and its records only in the journal.
func filledDirectories(t *testing.T) (killed, stopped *disk.Mem, a *acked) {
	synctest.Test(t, func(t *testing.T) {
		stopped = disk.NewMem()
		n := startSingleNode(t, stopped)
		a = n.createAcked()
		n.work(a, 1)
		n.stop()
		n = startSingleNode(t, stopped)
		n.work(a, 2)
		created := n.request(&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: "newest", NumPartitions: 1, ReplicationFactor: 1},
		}})
		n.must("create a topic", created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		for range 3 {
			n.must("produce", n.add(a, shard{"newest", 0}, fixture.BatchOf(-1, -1, -1, 1, 0)))
		}
		synctest.Wait()
		killed = stopped.KillClone()
		n.stop()
	})
	return killed, stopped, a
}

// directoryCorruptions returns the corruptions to try for each file. Those that resemble a torn write, an erasure or
// retention are returned separately, so that a short run does not omit them.
func directoryCorruptions(files map[string][]byte) (subtle, others []corruption) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		b := files[name]
		others = append(others, removeAndShorten(name)...)
		if len(b) == 0 {
			continue
		}
		positions := []int{0, len(b) / 2, len(b) - 1}
		switch base := path.Base(name); {
		case strings.HasPrefix(base, "journal-"):
			last := -1
			for at := 0; at < len(b); at += disk.DirectAlignment {
				if b[0] != 0 && bytes.Equal(b[at+16:at+32], b[16:32]) { // a record of the current generation
					last = at
					positions = append(positions, at+5, at+14, at+31, at+int(binary.BigEndian.Uint32(b[at+12:]))-1)
				}
			}
			if last >= 0 {
				subtle = append(subtle, flipAt(name, " in the first record", 60), flipAt(name, " in the last record", last+60))
			}
		case base == "catalog.log":
			subtle = append(subtle, flipAt(name, " in the last frame", len(b)-2))
		case strings.HasSuffix(name, "/orders-0/00000000000000000009.log"):
			subtle = append(subtle, flipAt(name, " in the last batch", len(b)-2))
		case strings.HasSuffix(name, "/txn-0/00000000000000000000.log"):
			subtle = append(subtle, removeAndShorten(name)[0])
		default:
			positions = append(positions, coveredBytes(name, b)...)
		}
		for _, at := range slices.Compact(slices.Sorted(slices.Values(positions))) {
			others = append(others, flipAt(name, "", at))
		}
	}
	return subtle, others
}

// TestDamagedDirectory corrupts each file of a single broker in turn. Either the check reports a problem that it cannot
// repair, or a broker then serves all acknowledged data.
func TestDamagedDirectory(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	killed, stopped, a := filledDirectories(t)
	t.Run("killed", func(t *testing.T) { testDamagedDirectory(t, killed, a, true) })
	t.Run("stopped", func(t *testing.T) { testDamagedDirectory(t, stopped, a, false) })
}

func testDamagedDirectory(t *testing.T, filled *disk.Mem, before *acked, killed bool) {
	passesCheck := func(t *testing.T, local *disk.Mem, repair bool) bool {
		report, err := inspect.Check(t.Context(), local, wholeNodeDir, repair)
		return err == nil && report.Left() == 0
	}
	inBubble(t, "intact", func(t *testing.T) {
		if !passesCheck(t, filled.KillClone(), false) {
			t.Error("the check rejects the intact directory")
		}
		startSingleNode(t, filled.KillClone()).wantAllServed(before.clone(), "without damage")
	})
	outcomes := map[string]int{}
	files := localFiles(t, filled, wholeNodeDir)
	subtle, others := directoryCorruptions(files)
	others = slices.DeleteFunc(others, func(h corruption) bool { return killed && looksUnwritten(files, h) })
	for _, h := range append(subtle, sample(others, 6)...) {
		inBubble(t, h.name, func(t *testing.T) {
			local, a := filled.KillClone(), before.clone()
			h.applyToFile(t, local)
			if !passesCheck(t, local, true) {
				outcomes["reported"]++
				return
			}
			outcomes["served"]++
			n := startSingleNode(t, local)
			// This state cannot be rebuilt from the logs. The broker must report its loss.
			n.fetch(trimmedShard, 0)
			if strings.Contains(h.target, "/producers/") && n.logged("producer state for deleted records is lost") {
				n.must("produce", n.add(a, trimmedShard, a.trimmed.bytes))
				a.trimmed = a.batches[trimmedShard][len(a.batches[trimmedShard])-1]
			}
			n.wantAllServed(a, "after a check that left no problem")
		})
	}
	t.Log(outcomes)
}

// looksUnwritten reports whether h cuts off the end of the journal or of a partition's log. After a crash, no other
// file records where they ended, so the result is a valid, older directory.
func looksUnwritten(files map[string][]byte, h corruption) bool {
	dir, base := path.Split(h.target)
	if strings.HasPrefix(base, "journal-") {
		return strings.HasPrefix(h.name, "shorten")
	}
	for name := range files {
		if strings.HasPrefix(name, dir) && path.Ext(name) == ".log" && name > h.target {
			return false
		}
	}
	return path.Ext(base) == ".log" && !strings.HasPrefix(h.name, "flip")
}
