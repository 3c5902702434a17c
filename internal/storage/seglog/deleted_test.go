package seglog

import (
	"bytes"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
)

// openLoggingStore opens a store that logs to the returned buffer, at level INFO and above, without the attributes time
// and bytes.
func openLoggingStore(t *testing.T, fsys disk.FS) (*Store, *metrics.Metrics, *bytes.Buffer) {
	t.Helper()
	var out bytes.Buffer
	m := metrics.New()
	s, err := OpenStore(Options{FS: fsys, Dir: "data", FreeBytesMin: -1, Metrics: m.Log, Logger: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == "bytes" {
				return slog.Attr{}
			}
			return a
		},
	}))})
	if err != nil {
		t.Fatal(err)
	}
	return s, m, &out
}

// deletedFor returns "TOPIC by REASON" for each series of the deleted-bytes metric.
func deletedFor(t *testing.T, m *metrics.Metrics) (out []string) {
	t.Helper()
	families, err := m.Registry().Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "ottla_log_deleted_bytes_total" {
			for _, series := range f.GetMetric() { // sorted by label
				out = append(out, series.GetLabel()[1].GetValue()+" by "+series.GetLabel()[0].GetValue())
			}
		}
	}
	return out
}

// TestDeletionIsLogged checks that each deletion of segments logs one line with the partition, the count, the reason
// and the age.
func TestDeletionIsLogged(t *testing.T) {
	const hour = int64(time.Hour / time.Millisecond)
	for _, c := range []struct {
		name    string
		age     int64 // age of the records on arrival, in milliseconds
		millis  int64 // retention.ms
		bytes   int64 // retention.bytes
		wait    time.Duration
		again   bool  // whether to append a second set of records after the wait
		deletes int64 // offset for DeleteRecords
		want    string
		counted string
	}{
		{name: "nothing", millis: hour, bytes: -1, counted: "my-topic by topic_deletion"},
		{name: "age", millis: hour, bytes: -1, wait: 2 * time.Hour, counted: "my-topic by retention_time",
			want: `level=INFO msg="deleted segments" partition=my-topic-3 reason="retention.ms=3600000" segments=3 log_start=60 largest_timestamp=2000-01-01T00:00:00Z`},
		{name: "old when written", millis: hour, bytes: -1, age: 3 * hour, counted: "my-topic by old_when_written",
			want: `level=WARN msg="deleted segments" partition=my-topic-3 reason="retention.ms=3600000" segments=3 log_start=60 largest_timestamp=1999-12-31T21:00:00Z hint="` + copiedLate + `"`},
		{name: "dated in seconds", millis: hour, bytes: -1, age: 946_684_800_000 - 946_684_800, counted: "my-topic by old_when_written",
			want: `level=WARN msg="deleted segments" partition=my-topic-3 reason="retention.ms=3600000" segments=3 log_start=60 largest_timestamp=1970-01-11T22:58:04Z hint="` + datedInSeconds + `"`},
		{name: "late, and a topic that is emptied", millis: 1, bytes: -1, age: hour / 2, counted: "my-topic by retention_time",
			want: `level=INFO msg="deleted segments" partition=my-topic-3 reason="retention.ms=1" segments=3 log_start=60 largest_timestamp=1999-12-31T23:30:00Z`},
		{name: "size", millis: -1, bytes: 1000, counted: "my-topic by retention_size, my-topic by topic_deletion",
			want: `level=INFO msg="deleted segments" partition=my-topic-3 reason="retention.bytes=1000" segments=1 log_start=21`},
		{name: "age and size", millis: hour, bytes: 1000, wait: 2 * time.Hour, again: true, counted: "my-topic by retention_size, my-topic by retention_time, my-topic by topic_deletion",
			want: `level=INFO msg="deleted segments" partition=my-topic-3 reason="retention.ms=3600000, retention.bytes=1000" segments=4 log_start=84 largest_timestamp=2000-01-01T00:00:00Z`},
		{name: "request", millis: -1, bytes: -1, deletes: 30, counted: "my-topic by delete_records, my-topic by topic_deletion",
			want: `level=INFO msg="deleted segments" partition=my-topic-3 reason="a client moved the log start" segments=1 log_start=30`},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, m, out := openLoggingStore(t, disk.NewMem())
				cfg := testConfig()
				cfg.RetentionMillis, cfg.RetentionBytes = c.millis, c.bytes
				l := openLog(t, s, OpenOptions{Name: "my-topic-3", Config: cfg})
				write := func() {
					for i := range 20 {
						mustAppend(t, l, mkBatch(t, 3, time.Now().UnixMilli()-c.age-2, 20, int64(i)))
					}
				}
				write()
				<-time.After(c.wait)
				if c.again {
					write()
				}
				if c.deletes > 0 {
					if _, err := l.DeleteRecords(c.deletes); err != nil {
						t.Fatal(err)
					}
				}
				for range 2 { // the second call must log nothing
					if _, err := l.Retain(time.Now()); err != nil {
						t.Fatal(err)
					}
				}
				synctest.Wait() // background cleanup may be writing to the log buffer
				if got := strings.TrimSpace(out.String()); got != c.want {
					t.Errorf("got  %s\nwant %s", got, c.want)
				}
				if err := s.DeleteLog("my-topic-3", l); err != nil {
					t.Fatal(err)
				}
				if got := strings.Join(deletedFor(t, m), ", "); got != c.counted {
					t.Errorf("counted: %s, want %s", got, c.counted)
				}
				closeStore(t, s)
			})
		})
	}
}

// noRemoveFS is a file system on which Remove always fails.
type noRemoveFS struct{ disk.FS }

func (noRemoveFS) Remove(string) error { return fs.ErrPermission }

// TestFailedRemovalIsLogged checks that a file that cannot be removed is logged once, with its path.
func TestFailedRemovalIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, out := openLoggingStore(t, noRemoveFS{disk.NewMem()})
		l := openLog(t, s, OpenOptions{Name: "my-topic-3"})
		fill(t, l, 20)
		if _, err := l.DeleteRecords(30); err != nil {
			t.Fatal(err)
		}
		timer := time.NewTimer(3 * janitorTick)
		<-timer.C
		synctest.Wait() // background cleanup may be writing to the log buffer
		if want := `file=data/my-topic-3/00000000000000000000.log error="permission denied"`; strings.Count(out.String(), want) != 1 {
			t.Errorf("the log does not contain %s exactly once:\n%s", want, out)
		}
		_ = s.Close() // Close cannot remove the files either
	})
}

// TestHealthyLogIsQuiet checks that nothing is logged when an idle partition's files are closed and reopened, even on a
// disk with few inodes.
func TestHealthyLogIsQuiet(t *testing.T) {
	small := &fewInodes{FS: disk.NewMem()}
	small.free.Store(freeInodesMin / 2)
	for name, fsys := range map[string]disk.FS{"large disk": disk.NewMem(), "small disk": small} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _, out := openLoggingStore(t, fsys)
				l := openLog(t, s, OpenOptions{})
				for range 3 {
					fill(t, l, 1)
					timer := time.NewTimer(70 * time.Second)
					<-timer.C
				}
				closeStore(t, s)
				if out.Len() > 0 {
					t.Errorf("unexpected log output:\n%s", out)
				}
			})
		})
	}
}
