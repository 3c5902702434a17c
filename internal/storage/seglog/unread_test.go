package seglog

import (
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
		l.appendMu.Lock()
		l.releaseFilesLocked()
		l.appendMu.Unlock()
		check("while idle")
		l.mu.Lock()
		loaded := l.mu.tail != nil
		l.mu.Unlock()
		if loaded {
			t.Error("Expiry has loaded the state for appends")
		}
	}
}
