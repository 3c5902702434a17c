package seglog

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
)

// everyFifth aborts a transaction at every fifth offset.
func everyFifth(from, to int64, fn func(logfile.AbortedTxn) error) error {
	for at := (from + 4) / 5 * 5; at < to; at += 5 {
		if err := fn(logfile.AbortedTxn{ProducerID: 1 << 40, First: max(at-2, 0), Last: at, Stable: at + 1}); err != nil {
			return err
		}
	}
	return nil
}

// wantTxnIndexes checks that a log has exactly the .txnindex files expected for segments, using the output of ottla
// dump.
func wantTxnIndexes(t *testing.T, mem *disk.Mem, segments []SegmentInfo) (files int) {
	t.Helper()
	names, err := mem.List("data/t-0")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, logfile.TxnIndexSuffix) {
			files++
		}
	}
	for _, s := range segments {
		var want bytes.Buffer
		_ = everyFifth(s.Base, s.End, func(a logfile.AbortedTxn) error {
			fmt.Fprintf(&want, "version: 0 producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d\n", a.ProducerID, a.First, a.Last, a.Stable)
			return nil
		})
		if want.Len() == 0 {
			continue
		}
		files--
		var got bytes.Buffer
		if err := logcheck.Dump(mem, "data/t-0/"+logfile.SegmentName(s.Base, logfile.TxnIndexSuffix), &got); err != nil || got.String() != want.String() {
			t.Errorf("segment %+v: %v, got\n%swant\n%s", s, err, got.String(), want.String())
		}
	}
	if files != 0 {
		t.Errorf("%d files too many of %v", files, names)
	}
	return files
}

// TestTxnIndexes checks that each closed segment has an index of the transactions aborted in it, and that the active
// segment has one after a clean shutdown.
func TestTxnIndexes(t *testing.T) {
	mem := disk.NewMem()
	o := OpenOptions{Config: cleanConfig(), AbortedTxns: everyFifth}
	s := openStore(t, mem)
	l := openLog(t, s, o)
	write := func() {
		t.Helper()
		for i := range 120 {
			mustAppend(t, l, keyedBatch(t, batch.CodecNone, plainHeader(), []keyedRecord{{timestamp: testEpochTime, key: fmt.Sprint(i % 7), value: "some value"}}))
		}
	}
	write()
	all := l.Segments()
	if len(all) < 4 {
		t.Fatalf("only %d segments", len(all))
	}
	closed := all[:len(all)-1]
	s.janitor.movePoints()
	wantTxnIndexes(t, mem, closed)
	closeStore(t, s)
	wantTxnIndexes(t, mem, all)

	s = openStore(t, mem)
	l = openLog(t, s, o)
	wantTxnIndexes(t, mem, closed) // the last segment is active again
	write()
	mustClean(t, l, now(), 0)
	all = l.Segments()
	wantTxnIndexes(t, mem, all[:len(all)-1])
	if _, err := l.DeleteRecords(all[len(all)-1].Base); err != nil {
		t.Fatal(err)
	}
	survivor := mem.KillClone()
	closeStore(t, s)
	wantTxnIndexes(t, mem, l.Segments())

	o.Unclean = true
	s = openStore(t, survivor)
	l = openLog(t, s, o)
	wantTxnIndexes(t, survivor, nil) // recovery removes all .txnindex files after a crash
	closeStore(t, s)
	wantTxnIndexes(t, survivor, l.Segments())
	if p, err := logcheck.Check(survivor, "data/t-0"); err != nil || len(p) > 0 {
		t.Error(p, err)
	}
}
