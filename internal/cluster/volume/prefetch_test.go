package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/seglog"
)

const distantLatency = 25 * time.Millisecond

// distantStore delays and counts the reads of data objects. Those of the object hanging wait until they are cancelled.
type distantStore struct {
	objects.Store
	requests, bytes, running atomic.Int64
	hanging                  atomic.Pointer[string]
}

func (s *distantStore) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if strings.HasPrefix(name, dataPrefix) {
		s.requests.Add(1)
		s.bytes.Add(n)
		s.running.Add(1)
		defer s.running.Add(-1)
		delay := distantLatency + time.Duration(n)*12*time.Millisecond>>20
		if hanging := s.hanging.Load(); hanging != nil && *hanging == name {
			delay = time.Hour
		}
		if !timing.Sleep(ctx, delay) {
			return nil, ctx.Err()
		}
	}
	return s.Store.Get(ctx, name, off, n)
}

// openCold opens a volume that reads no file in advance, and resets the counts.
func (s *distantStore) openCold(t *testing.T) *Volume {
	v, err := Open(t.Context(), Options{Store: s, Local: disk.NewMem(), Dir: dir, wholeBytes: -1, CacheBytes: 1 << 20})
	must(t, err)
	s.requests.Store(0)
	s.bytes.Store(0)
	return v
}

// withLog runs use on a log whose files are only in the store, and then saves its changes in a checkpoint.
func (s *distantStore) withLog(t *testing.T, segmentBytes int64, use func(*seglog.Log)) {
	v := s.openCold(t)
	defer kill(v)
	logs, err := seglog.OpenStore(seglog.Options{FS: v.FS(), Dir: dir, FreeBytesMin: -1, JournalBytes: -1})
	must(t, err)
	defer logs.Close()
	config := seglog.DefaultConfig()
	config.SegmentBytes, config.RetentionMillis = segmentBytes, -1
	l, err := logs.OpenLog(seglog.OpenOptions{Name: "t-0", Config: config})
	must(t, err)
	s.requests.Store(0)
	s.bytes.Store(0)
	use(l)
	must(t, logs.Close(), v.PrepareSplit(t.Context()), v.Close(t.Context()))
}

func appendRecord(t *testing.T, l *seglog.Log, timestamp int64, size int) {
	data, err := batch.Build(nil, batch.Header{ProducerID: -1}, batch.CodecNone, []batch.Record{{Timestamp: timestamp, Value: make([]byte, size)}})
	must(t, err)
	b, err := batch.ParseOne(data)
	must(t, err)
	_, _, err = l.Append(b, seglog.AppendOptions{Now: time.Now()})
	must(t, err)
}

func TestReplayReadsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segmentBytes, batches, batchBytes, fetchBytes = 5 << 20, 480, 100_000, 1 << 20
		s := &distantStore{Store: objects.NewMem()}
		s.withLog(t, segmentBytes, func(l *seglog.Log) {
			for range batches {
				appendRecord(t, l, 1, batchBytes)
			}
		})
		s.withLog(t, segmentBytes, func(l *seglog.Log) {
			var data []byte
			var half time.Time
			for offset := int64(0); offset < batches; offset += int64(len(data) / batchBytes) {
				var err error
				data, err = l.ReadContext(t.Context(), data[:0], offset, fetchBytes, true)
				must(t, err)
				if synctest.Wait(); offset == 0 && s.bytes.Load() > fetchBytes*11/10 {
					t.Errorf("the first read requested %d bytes", s.bytes.Load())
				}
				if half.IsZero() && offset >= batches/2 {
					half = time.Now()
				}
			}
			rate, ratio := batches/2*batchBytes/1e6/time.Since(half).Seconds(), float64(s.bytes.Load())/(batches*batchBytes)
			t.Logf("%.0f MB/s in the second half, %.3f bytes read for each byte, %d requests", rate, ratio, s.requests.Load())
			if rate < 200 || ratio > 1.05 {
				t.Fail()
			}
		})
	})
}

func TestLookupByTimeOnColdLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segments = 200
		s := &distantStore{Store: objects.NewMem()}
		s.withLog(t, 1000, func(l *seglog.Log) {
			for i := range int64(segments) {
				appendRecord(t, l, 1000+i, 800)
			}
		})
		lookUp := func(l *seglog.Log, offset, roundsMax, requestsMax int64) {
			t.Helper()
			start := time.Now()
			at, _, err := l.OffsetForTimestamp(t.Context(), 1000+offset)
			rounds, requests := int64(time.Since(start)/distantLatency), s.requests.Swap(0)
			if err != nil || at.Offset != offset || rounds > roundsMax || requests > requestsMax {
				t.Errorf("offset %d: got %d, %v, after %d requests, %d in a row", offset, at.Offset, err, requests, rounds)
			}
		}
		s.withLog(t, 1000, func(l *seglog.Log) {
			lookUp(l, 0, 4, 5)
			lookUp(l, segments-2, 12, segments+3)
			l.Summarize(t.Context())
		})
		s.withLog(t, 1000, func(l *seglog.Log) { lookUp(l, segments-2, 4, 4) })
	})
}

// withDownloads runs test on a volume with the cold files 0 and 1, which are in different objects.
func withDownloads(t *testing.T, test func(t *testing.T, s *distantStore, v *Volume, files []*openFile)) {
	synctest.Test(t, func(t *testing.T) {
		s := &distantStore{Store: objects.NewMem()}
		v := s.openCold(t)
		for i := range 2 {
			must(t, writeAt(v.FS(), fmt.Sprint(dir, "/", i), randomBytes(1, 100_000), 0), v.PrepareSplit(t.Context()), v.Close(t.Context()))
			v = s.openCold(t)
		}
		defer kill(v)
		var files []*openFile
		for i := range 2 {
			f, err := v.FS().OpenReadWrite(fmt.Sprint(dir, "/", i), false)
			must(t, err)
			defer f.Close()
			files = append(files, f.(*openFile))
		}
		test(t, s, v, files)
		<-time.After(downloadTimeMax + downloadKeep)
		synctest.Wait()
		if ds := &v.downloads; ds.count != 0 || ds.running != 0 || ds.bytes != 0 || len(ds.queue)+len(ds.byFile) > 0 || s.running.Load() > 0 {
			t.Errorf("%d downloads with %d bytes and %d requests remain", ds.count, ds.bytes, s.running.Load())
		}
	})
}

func TestHangingDownloadsDelayNoOtherFile(t *testing.T) {
	withDownloads(t, func(t *testing.T, s *distantStore, v *Volume, files []*openFile) {
		s.hanging.Store(&files[0].file.pieces[0].Object)
		for at := range int64(downloadsMax - 1) {
			files[0].Prefetch(t.Context(), at, at+1)
		}
		if synctest.Wait(); s.running.Load() != runningDownloadsMax || files[1].ReadAhead(0, 10) {
			t.Errorf("%d requests are running, or reading ahead has no limit", s.running.Load())
		}
		if files[1].Prefetch(t.Context(), 0, 10) != disk.Requested || files[1].Prefetch(t.Context(), 10, 20) != disk.Remote {
			t.Error("the limit of downloads does not apply")
		}
		ctx, cancel := context.WithTimeout(t.Context(), slotTimeMax+time.Second)
		defer cancel()
		_, err := files[1].ReadAtContext(ctx, make([]byte, 20), 0)
		must(t, err)
	})
}

func TestDownloadEndsWithRequestReaderOrVolume(t *testing.T) {
	withDownloads(t, func(t *testing.T, s *distantStore, v *Volume, files []*openFile) {
		f := files[0]
		s.hanging.Store(&f.file.pieces[0].Object)
		wantRunning := func(n int64) {
			t.Helper()
			if synctest.Wait(); s.running.Load() != n {
				t.Errorf("%d requests are running, want %d", s.running.Load(), n)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f.Prefetch(ctx, 0, 10)
		f.ReadAhead(10, 20)
		f.ReadAhead(20, 30)
		wantRunning(3)
		if _, err := f.ReadAtContext(ctx, make([]byte, 10), 10); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		wantRunning(1)
		kill(v)
		wantRunning(0)
	})
}

func TestOutdatedDownloadIsIgnored(t *testing.T) {
	withDownloads(t, func(t *testing.T, _ *distantStore, v *Volume, files []*openFile) {
		f, want, got := files[0], []byte("newer"), make([]byte, 5)
		f.ReadAhead(0, 100)
		_, err := f.WriteAt(want, 0)
		must(t, err, v.PrepareSplit(t.Context()), v.evictFile(f.file))
		if d, _ := v.downloads.find(f.file, span{0, 1}); d == nil {
			t.Fatal("the download has expired")
		}
		if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
