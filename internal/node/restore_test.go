package node

import (
	"path/filepath"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

func TestRestoredIDs(t *testing.T) {
	fsys, current := disk.NewMem(), int64(100)
	// start opens the directory after an event, whose error is err, and reserves more ids.
	start := func(event string, err error, want int64) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		got, err := updateRestoredIDs(fsys, "data", current)
		if err != nil || got != want {
			t.Errorf("after %q, the restored ids end at %d, want %d: %v", event, got, want, err)
		}
		current += 100
	}
	start("the creation", fsys.MkdirAll("data"), 0)
	for range 2 {
		restored := current
		start("a restore", catalog.MarkRestored(fsys, "data"), restored)
		start("a restart", fsys.Remove(filepath.Join("data", catalog.RestoredName)), restored)
	}
	for _, damaged := range []string{"", "40", "4x0\n", "40000\n"} {
		replaced := current
		start(damaged, disk.WriteFileSynced(fsys, filepath.Join("data", RestoredIDsName), []byte(damaged)), replaced)
		start("a restart", nil, replaced)
	}
}
