package seglog

import (
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
)

// TestClaimsKeepToTheirPartOfTheReserve appends without a pause, so the periodic check of the free space never runs.
func TestClaimsKeepToTheirPartOfTheReserve(t *testing.T) {
	const reserve, batchBytes = 4 << 20, 32 << 10
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		mem.SetCapacity(reserve + 1<<20)
		s, err := OpenStore(Options{FS: mem, Dir: "data", FreeBytesMin: reserve, JournalBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		l := openLog(t, s, OpenOptions{Config: DefaultConfig()})
		for claim, limit := range []int64{ClaimNone: reserve, ClaimLetters: 3 << 20, ClaimState: 2 << 20} {
			o := AppendOptions{Hurry: true, Now: now(), Claim: Claim(claim)}
			for err = nil; err == nil; synctest.Wait() {
				_, _, err = l.Append(mkBatch(t, 1, testEpochTime, batchBytes, 1), o)
			}
			wantErr(t, err, ErrDiskFull)
			if free, _ := mem.FreeBytes("data"); free >= limit || free < limit-freeCheckBytesMin-2*batchBytes {
				t.Errorf("claim %d stopped with %d free bytes, want a little less than %d", claim, free, limit)
			}
			if s.Full() == nil || (s.Exhausted() != nil) != (o.Claim == ClaimState) {
				t.Errorf("after claim %d: full: %v; exhausted: %v", claim, s.Full(), s.Exhausted())
			}
		}
		closeStore(t, s)
	})
}
