package node

import (
	"errors"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// TestReadyOnAFullDisk checks that /readyz fails while the disk is full, and recovers without a restart.
func TestReadyOnAFullDisk(t *testing.T) {
	t.Parallel()
	n := start(t, disk.NewMem(), "log.free.disk.min.bytes=0")
	createTopic(t, n, "t", 1)
	p, err := n.catalog.Partition("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	n.faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite | disk.OpCreate, Path: "t-0", Times: disk.Forever})
	for code := 0; code != http.StatusServiceUnavailable; code, _ = get(t, n, "/readyz") {
		if _, err := p.Append(t.Context(), oneRecord(t, batch.NoProducerID), partition.AppendOptions{Hurry: true, Now: time.Unix(1, 0)}); err == nil {
			t.Fatal("appended")
		}
	}
	if code, text := get(t, n, "/readyz?reads"); code != http.StatusOK || !strings.HasPrefix(text, "ready for reads: writes are") {
		t.Errorf("/readyz?reads responds with %d %q, want 200 and the reason", code, text)
	}
	if series(t, n, "ottla_log_appends_refused") != 1 {
		t.Error("the metrics do not report rejected appends")
	}
	n.faults.Clear()
	for code := 0; code != http.StatusOK; {
		code, _ = get(t, n, "/readyz")
	}
	if _, err := p.Append(t.Context(), oneRecord(t, batch.NoProducerID), partition.AppendOptions{Hurry: true, Now: time.Unix(1, 0)}); err != nil {
		t.Error(err)
	}
	if series(t, n, "ottla_log_appends_refused") != 0 {
		t.Error("the metrics still report rejected appends")
	}
	stop(t, n)
}

// TestReadyNamesWhatHasStopped checks both stages of a full disk.
func TestReadyNamesWhatHasStopped(t *testing.T) {
	t.Parallel()
	for capacity, want := range map[int64]string{
		900 << 20: "consumer groups, queues and transactions stop below 536870912",
		400 << 20: "consumer groups, queues and transactions have stopped",
	} {
		mem := disk.NewMem()
		mem.SetCapacity(capacity)
		n := start(t, mem, "log.free.disk.min.bytes=1073741824")
		statuses := map[string]int{"/readyz": http.StatusServiceUnavailable, "/readyz?reads": http.StatusOK}
		for path, status := range statuses {
			if code, text := get(t, n, path); code != status || !strings.Contains(text, want) {
				t.Errorf("%s responds with %d %q, want %d and %q", path, code, text, status, want)
			}
		}
		stop(t, n)
	}
}

// TestNotReadyForReadsWhileOffline checks that the parameter "reads" excuses only a full disk.
func TestNotReadyForReadsWhileOffline(t *testing.T) {
	t.Parallel()
	n := start(t, disk.NewMem(), "log.free.disk.min.bytes=1152921504606846976")
	n.home.goOffline(errors.New("the disk has failed"))
	if code, text := get(t, n, "/readyz?reads"); code != http.StatusServiceUnavailable || !strings.Contains(text, "offline") {
		t.Errorf("/readyz?reads responds with %d %q, want 503 because the directory is offline", code, text)
	}
	n.Kill()
}

// TestLimitsAreExported checks that configured limits are exported as metrics, so that alert rules can use them.
func TestLimitsAreExported(t *testing.T) {
	n := start(t, disk.NewMem(), "log.free.disk.min.bytes=1048576", "transaction.max.timeout.ms=60000")
	for name, want := range map[string]float64{"ottla_log_free_min_bytes": 1 << 20, "ottla_transaction_timeout_max_seconds": 60, "ottla_log_offline": 0} {
		if got := series(t, n, name); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	stop(t, n)
}

// TestStartOnAFullDisk checks that startup on a full disk fails with a one-line error, and succeeds once there is
// space.
func TestStartOnAFullDisk(t *testing.T) {
	mem := disk.NewMem()
	stop(t, start(t, mem))
	mem.SetCapacity(mem.UsedBytes())
	_, err := Start(t.Context(), Options{Config: testConfig(t), FS: mem})
	if err == nil || !strings.HasPrefix(err.Error(), "the disk is full") || strings.Contains(err.Error(), "\n") {
		t.Errorf("%v", err)
	}
	mem.SetCapacity(1 << 40)
	stop(t, start(t, mem))
}

// TestStopWhileAppendsWaitForSpace checks that shutdown on a full disk returns a one-line error instead of hanging,
// even without a deadline.
func TestStopWhileAppendsWaitForSpace(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem, "log.journal.bytes=16384")
	createTopic(t, n, "t", 1)
	p, err := n.catalog.Partition("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	n.faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite | disk.OpCreate, Path: "t-0", Times: disk.Forever})
	raw, err := batch.Build(nil, batch.Header{ProducerID: batch.NoProducerID, LeaderEpoch: -1}, 0, []batch.Record{{Value: make([]byte, 9000)}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := batch.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	a, err := p.Append(t.Context(), b, partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Unix(1, 0)})
	if err != nil {
		t.Fatal(err)
	}
	for n.home.logs.Writable() == nil {
		runtime.Gosched()
	}
	err = n.Stop(t.Context())
	if err == nil || !strings.Contains(err.Error(), "the disk is full") || strings.Contains(err.Error(), "\n") {
		t.Errorf("stop: %v", err)
	}
	<-a.Ticket.Done()
	if a.Ticket.Err() == nil {
		t.Error("an unwritten batch was acknowledged")
	}
	stop(t, start(t, mem))
}

// TestRetentionOnAFullDisk checks that retention reports that it has no space to work, and continues once it has.
func TestRetentionOnAFullDisk(t *testing.T) {
	t.Parallel()
	var log lockedBuffer
	c := testConfig(t, "log.retention.check.interval.ms=10", "log.retention.ms=1")
	n, err := Start(t.Context(), Options{Config: c, FS: disk.NewMem(), Killable: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	await := func(text string) {
		for start := time.Now(); !strings.Contains(log.String(), text); <-time.After(10 * time.Millisecond) {
			if time.Since(start) > time.Minute {
				t.Fatalf("the log lacks %q:\n%s", text, &log)
			}
		}
	}
	createTopic(t, n, "t", 1)
	n.faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite | disk.OpCreate, Path: "log-start-offset", Times: disk.Forever})
	produce(t, n, "t", "expired")
	await("the disk is too full for retention")
	n.faults.Clear()
	await("deleted segments")
	stop(t, n)
}
