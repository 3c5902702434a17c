package seglog

import (
	"errors"
	"io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// TestSummaryChangesNoResult compares lookups with a scan, after summaries that are current, outdated and corrupt.
func TestSummaryChangesNoResult(t *testing.T) {
	rng, fsys := rand.New(rand.NewPCG(1, 2)), &volumeFS{FS: disk.NewMem()}
	s := openStoreWith(t, fsys, -1)
	l := openLog(t, s, OpenOptions{Config: cleanConfig()})
	name := l.path(logfile.TimesFileName)
	restart := func(when string) {
		closeStore(t, s)
		s = openStoreWith(t, fsys, -1)
		l = openLog(t, s, OpenOptions{Config: cleanConfig()})
		checkTimes(t, l, when)
	}
	summarize := func() []byte {
		for range 200 {
			r := keyedRecord{timestamp: testEpochTime + l.End()*10 + rng.Int64N(2000), key: string(rune('a' + rng.IntN(26))), value: "v"}
			mustAppend(t, l, keyedBatch(t, batch.CodecNone, plainHeader(), []keyedRecord{r}))
		}
		restart("after appends") // which also ends the background work that could hold trimMu
		l.Summarize(t.Context())
		data, err := disk.ReadFile(fsys, name, logfile.TimesBytesMax)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	replace := func(data []byte) {
		if err := disk.WriteFileSynced(fsys, name, data); err != nil {
			t.Fatal(err)
		}
	}
	data := summarize()
	restart("with a summary")
	entries, _ := logfile.DecodeSegmentTimes(data)
	for i := range entries {
		entries[i].Size++
		entries[i].Max.Timestamp = 0
	}
	replace(logfile.EncodeSegmentTimes(entries))
	restart("with the summary of other segments")
	data[len(data)/2] ^= 1
	replace(data)
	restart("with a corrupt summary")
	summarize()
	mustClean(t, l, time.UnixMilli(testEpochTime), 0)
	if _, err := fsys.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the summary has outlived a compaction: %v", err)
	}
	restart("after a compaction")
	summarize()
	if _, err := l.DeleteRecords(l.End() - 100); err != nil {
		t.Fatal(err)
	}
	restart("after a deletion")
	closeStore(t, s)
}

func TestSummaryFormat(t *testing.T) {
	want := []logfile.SegmentTime{
		{Base: 3, Size: 100, Max: logfile.NoMaximum},
		{Base: 9, Size: 1, Max: batch.TimestampOffset{Offset: 9, LeaderEpoch: -1}},
		{Base: 1 << 60, Size: math.MaxInt32, Max: batch.TimestampOffset{Offset: 1<<60 + 7, Timestamp: math.MaxInt64, LeaderEpoch: -1}},
	}
	data := logfile.EncodeSegmentTimes(want)
	if got, err := logfile.DecodeSegmentTimes(data); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	for i := range data {
		_, err := logfile.DecodeSegmentTimes(data[:i])
		wantErr(t, err, ErrCorrupt)
		data[i] ^= 1
		_, err = logfile.DecodeSegmentTimes(data)
		wantErr(t, err, ErrCorrupt)
		data[i] ^= 1
	}
}
