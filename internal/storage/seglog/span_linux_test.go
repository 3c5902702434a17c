package seglog

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

const spanBatches = 200

// spanLog returns a log on the real disk, with large and small batches of three records.
func spanLog(t *testing.T) (*Store, *Log) {
	t.Helper()
	s, l := openSpanLog(t, t.TempDir())
	t.Cleanup(func() { closeStore(t, s) })
	fillSpanLog(t, l)
	return s, l
}

func openSpanLog(t *testing.T, dir string) (*Store, *Log) {
	t.Helper()
	s, err := OpenStore(Options{FS: disk.OS(), Dir: dir, FreeBytesMin: -1, Metrics: storeMetrics(), OpenFilesMax: 4})
	if err != nil {
		t.Fatal(err)
	}
	c := testConfig()
	c.SegmentBytes = 1 << 20
	return s, openLog(t, s, OpenOptions{Config: c})
}

func fillSpanLog(t *testing.T, l *Log) {
	t.Helper()
	for i := range int64(spanBatches) {
		mustAppend(t, l, mkBatch(t, 3, testEpochTime, []int{10, 20_000, 3000, 10, 500}[i%5], i))
	}
}

// sent sends a span to a file in two parts, releases the span, and returns the bytes that arrived.
func sent(t *testing.T, p *Span) []byte {
	t.Helper()
	defer p.Release()
	f, err := os.Create(filepath.Join(t.TempDir(), "sent"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	raw, _ := f.SyscallConn()
	for _, part := range [][2]int64{{0, 100}, {100, p.Len() - 100}} {
		if n, err := p.SendTo(raw, part[0], part[1]); n != part[1] || err != nil {
			t.Fatalf("sent %d of %d bytes: %v", n, part[1], err)
		}
	}
	data, _ := os.ReadFile(f.Name())
	return data
}

func TestSpanEqualsRead(t *testing.T) {
	_, l := spanLog(t)
	compareSpans(t, l)
}

func TestSpanEqualsReadInACopy(t *testing.T) {
	s, l := openSpanLog(t, t.TempDir())
	defer closeStore(t, s)
	var batches []batch.Batch
	for i := range int64(spanBatches) {
		b := mkBatch(t, 3, testEpochTime, []int{10, 20_000, 3000, 10, 500}[i%5], i)
		b.Patch(7*i+4, 0)
		batches = append(batches, b)
	}
	if err := errors.Join(l.Import(batches, 0, func(int) {}), l.sync()); err != nil {
		t.Fatal(err)
	}
	compareSpans(t, l)
}

func compareSpans(t *testing.T, l *Log) {
	t.Helper()
	spans := 0
	for offset := int64(0); offset <= l.End(); offset += 13 {
		const bytesMax = 300_000
		want, err := l.Read(nil, offset, bytesMax, true)
		if err != nil {
			t.Fatal(err)
		}
		p := l.Locate(offset, math.MaxInt64, bytesMax)
		if p == nil {
			if len(want) >= SpanBytesMin+unwrittenTailMax {
				t.Errorf("offset %d: no span for %d bytes", offset, len(want))
			}
			continue
		}
		spans++
		got := sent(t, p)
		whole, last, _ := wholeBatches(got, true)
		if !bytes.HasPrefix(want, got) || len(want)-len(got) > unwrittenTailMax || whole != len(got) || p.Next != last+1 {
			t.Errorf("offset %d: sent %d bytes up to offset %d, and Read returns %d", offset, len(got), p.Next, len(want))
		}
	}
	if spans == 0 {
		t.Error("no span was tested")
	}
}

func TestSpanStops(t *testing.T) {
	s, l := spanLog(t)
	p := l.Locate(0, 60, 1<<20)
	size := int64(len(sent(t, p)))
	if p.Next != 60 {
		t.Errorf("a span before offset 60 ends at %d", p.Next)
	}
	// Corrupt the base offset of the next batch. Spans must end before that batch, because no checksum covers the base
	// offset, so a client could not detect the corruption.
	f, err := os.OpenFile(l.mu.segments[0].path(logfile.LogSuffix), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 8), size); err != nil {
		t.Fatal(err)
	}
	// The first span starts with a small batch and uses the index. The second reads every header.
	for offset, bytesMax := range map[int64]int{0: int(size) + 200, 3: 900_000} {
		p := l.Locate(offset, math.MaxInt64, bytesMax)
		if sent(t, p); p.pos+p.size != size {
			t.Errorf("a span from offset %d ends at %d, and the corrupt batch starts at %d", offset, p.pos+p.size, size)
		}
	}
	p = l.Locate(0, 60, 1<<20)
	if err := f.Truncate(size - 1); err != nil {
		t.Fatal(err)
	}
	null, _ := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	defer null.Close()
	raw, _ := null.SyscallConn()
	if _, err := p.SendTo(raw, 0, p.Len()); err == nil {
		t.Error("a truncated file was sent")
	}
	p.Release()
	if l.Locate(0, 45, 1<<20) != nil || s.spans.Load() != 0 {
		t.Errorf("a file that has failed gets a span, or %d spans were not released", s.spans.Load())
	}
}

// TestSpanChecksAllHeadersAfterRestart checks that a span ends before a batch header that was corrupted while the log
// was closed. The first batch is small, so if Locate trusted the file, it would use the index and skip that header.
func TestSpanChecksAllHeadersAfterRestart(t *testing.T) {
	dir := t.TempDir()
	s, l := openSpanLog(t, dir)
	fillSpanLog(t, l)
	size := int64(len(sent(t, l.Locate(0, 60, 1<<20))))
	name := l.mu.segments[0].path(logfile.LogSuffix)
	closeStore(t, s)
	data, _ := os.ReadFile(name)
	clear(data[size : size+8])
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	s, l = openSpanLog(t, dir)
	defer closeStore(t, s)
	for range 2 {
		if got := sent(t, l.Locate(0, math.MaxInt64, 900_000)); int64(len(got)) != size {
			t.Errorf("a span has %d bytes, and the corrupt batch starts at %d", len(got), size)
		}
	}
}

func TestSpanOutlivesItsLog(t *testing.T) {
	s, l := spanLog(t)
	want, _ := l.Read(nil, 0, 1<<19, true)
	first, second := l.Locate(0, math.MaxInt64, 1<<19), l.Locate(0, math.MaxInt64, 1<<19)
	if l.Locate(0, math.MaxInt64, 1<<19) != nil {
		t.Error("spans hold more than half of the files that may be open")
	}
	if _, err := l.DeleteRecords(l.Committed()); err != nil {
		t.Fatal(err)
	}
	afterTrim := sent(t, first)
	if err := s.DeleteLog(l.Name(), l); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(afterTrim, want) || !bytes.Equal(sent(t, second), want) {
		t.Error("the deletion has changed a span")
	}
}

// A sequential reader searches the index only for its first span, and still gets spans of the maximum length.
func TestSpansOfOneReaderShareASearch(t *testing.T) {
	s, l := openSpanLog(t, t.TempDir())
	defer closeStore(t, s)
	for i := range int64(400) { // enough to roll the first segment, which writes its index to disk
		mustAppend(t, l, mkBatch(t, 3, testEpochTime, 1000, i))
	}
	const bytesMax = SpanBytesMin + 10_000
	first := l.Locate(0, math.MaxInt64, bytesMax)
	size, offset := int64(len(sent(t, first))), first.Next
	for range 5 {
		v, _, err := l.viewAt(offset)
		if err != nil {
			t.Fatal(err)
		}
		v.s.release()
		p := l.Locate(offset, math.MaxInt64, bytesMax)
		if len(v.stops) == 0 || int64(v.stops[0].Pos) < p.pos+size-stopSlackBytes || int64(v.stops[0].Pos) >= p.pos+size {
			t.Errorf("the span at %d of %d bytes had the stops %v", p.pos, p.size, v.stops)
		}
		if got := sent(t, p); int64(len(got)) != size {
			t.Errorf("the span from offset %d has %d bytes, want %d", offset, len(got), size)
		}
		offset = p.Next
	}
}
