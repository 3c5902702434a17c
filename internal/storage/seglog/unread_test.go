package seglog

import (
	"slices"
	"testing"

	"ottla/internal/base/disk"
)

func TestExpiryLeavesALogIdle(t *testing.T) {
	s := openStore(t, disk.NewMem())
	defer closeStore(t, s)
	l := openLog(t, s, OpenOptions{TopicID: [16]byte{1}})
	check := func(when string) {
		t.Helper()
		newest, byBatch, err := l.Expiry(t.Context(), Run{Timestamp: testEpochTime})
		if want := testEpochTime + l.End() - 1; newest != want || byBatch || err != nil {
			t.Errorf("%s: Expiry returns %d, %t, %v; want the timestamp %d", when, newest, byBatch, err, want)
		}
	}
	for range 2 {
		fill(t, l, 1)
		check("after an append")
		l.ReleaseFiles()
		check("while idle")
		l.mu.Lock()
		loaded := l.mu.tail != nil
		l.mu.Unlock()
		if loaded {
			t.Error("Expiry has loaded the state for appends")
		}
	}
}

func TestEachRunOpensNoIndexOfAShortSegment(t *testing.T) {
	fsys := &openingFS{FS: disk.NewMem()}
	s := openStore(t, fsys)
	defer closeStore(t, s)
	l := openLog(t, s, OpenOptions{TopicID: [16]byte{1}})
	fill(t, l, 3)
	l.ReleaseFiles()
	fsys.opened.Store(0)

	last := l.End() - 1
	var runs []Run
	_, err := l.EachRun(t.Context(), RunSearch{From: last, To: l.End(), Visit: func(r Run) bool {
		runs = append(runs, r)
		return true
	}})
	want := []Run{{First: last, Last: last, Timestamp: testEpochTime + last}}
	if err != nil || !slices.Equal(runs, want) {
		t.Errorf("EachRun visits %v, and returns %v; want %v", runs, err, want)
	}
	if n := fsys.opened.Load(); n != 1 {
		t.Errorf("%d files were opened, want only the segment", n)
	}
}
