package logcheck

import (
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/seglog"
)

const testEpochTime = int64(1_700_000_000_000)

func openStore(t testing.TB, fsys disk.FS) *seglog.Store {
	t.Helper()
	s, err := seglog.OpenStore(seglog.Options{FS: fsys, Dir: "data", FreeBytesMin: -1})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func closeStore(t testing.TB, s *seglog.Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// openLog opens a log with small segments and dense indexes.
func openLog(t testing.TB, s *seglog.Store, o seglog.OpenOptions) *seglog.Log {
	t.Helper()
	o.Name, o.Config = "t-0", seglog.DefaultConfig()
	o.Config.SegmentBytes, o.Config.IndexIntervalBytes, o.Config.RetentionMillis = 1000, 100, -1
	l, err := s.OpenLog(o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// fill appends n batches of three records each.
func fill(t testing.TB, l *seglog.Log, n int) {
	t.Helper()
	for range n {
		recs := make([]batch.Record, 3)
		for i := range recs {
			recs[i] = batch.Record{Timestamp: testEpochTime + l.End() + int64(i), Value: make([]byte, 20)}
		}
		raw, err := batch.Build(nil, batch.Header{ProducerID: l.End()}, batch.CodecNone, recs)
		if err != nil {
			t.Fatal(err)
		}
		b, err := batch.ParseOne(raw)
		if err != nil {
			t.Fatal(err)
		}
		_, ticket, err := l.Append(b, seglog.AppendOptions{Hurry: true, Now: time.UnixMilli(testEpochTime)})
		if err != nil {
			t.Fatal(err)
		}
		<-ticket.Done()
		if err := ticket.Err(); err != nil {
			t.Fatal(err)
		}
	}
}

func put(t testing.TB, mem *disk.Mem, name string, data []byte) {
	t.Helper()
	if err := disk.WriteFileAtomic(mem, "data/t-0/"+name, data); err != nil {
		t.Fatal(err)
	}
}
