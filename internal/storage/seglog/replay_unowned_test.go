package seglog

import (
	"log/slog"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// TestCrashDuringDeletionIsNoLoss crashes after the catalog has dropped a topic, and before its directory is renamed.
// Only the journal has the newest segment.
func TestCrashDuringDeletionIsNoLoss(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	appendHeld(t, openHeld(t, s), 20)
	after := mem.CrashClone(0, 1)
	closeStore(t, s)
	segment := "data/t-0/" + logfile.SegmentName(0, logfile.LogSuffix)
	if _, err := after.Stat(segment); err == nil {
		t.Fatal("the segment has a file before the replay")
	}
	if err := after.MkdirAll("data/t-0"); err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	s, err := OpenStore(Options{
		FS:           after,
		Dir:          "data",
		FreeBytesMin: -1,
		Metrics:      storeMetrics(),
		Logger:       slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})),
		TopicID:      func(string) (id [16]byte, owned bool) { return id, false },
	})
	if err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	if log.Len() > 0 {
		t.Errorf("the startup reports a loss: %s", &log)
	}
	if _, err := after.Stat(segment); err != nil {
		t.Errorf("the directory lacks the journal's records: %v", err)
	}
}
