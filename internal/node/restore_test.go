package node

import (
	"io/fs"
	"path/filepath"
	"testing"
	"time"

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
		if err := recordRestore(fsys, "data", current); err != nil {
			t.Fatal(err)
		}
		r, err := readRewind(fsys, "data", current, time.Now())
		got := r.restoredIDs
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

func TestTimeOfRewind(t *testing.T) {
	fsys, now := disk.NewMem(), time.Unix(1_800_000_000, 0)
	// start opens the directory an hour after an event, whose error is err, and restarts it an hour later.
	start := func(event string, err error, want time.Time) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := recordRestore(fsys, "data", 100); err != nil {
				t.Fatal(err)
			}
			got, err := readRewind(fsys, "data", 100, now)
			if err != nil || !got.last.Equal(want) {
				t.Errorf("after %s, the last rewind is at %v, want %v: %v", event, got.last, want, err)
			}
			if err := fsys.RemoveAll(filepath.Join("data", catalog.RestoredName)); err != nil {
				t.Fatal(err)
			}
			now = now.Add(time.Hour)
		}
	}
	start("the creation", fsys.MkdirAll("data"), time.Time{})
	start("a restore by 0.7", writeRestoredIDs(fsys, "data", 0), now)
	start("another restore by 0.7", writeRestoredIDs(fsys, "data", 50), now)
	for range 2 {
		start("a restore", catalog.MarkRestored(fsys, "data"), now)
	}
	failedOver := now.Add(-time.Minute)
	start("a failover", failover{Time: failedOver}.write(fsys, "data"), failedOver)
	start("an accepted catalog", MarkRewind(fsys, "data"), now)
	start("corruption", disk.WriteFileSynced(fsys, filepath.Join("data", RewindName), []byte("{")), now)
}

// rootsMark is a file system in which RewindName belongs to another user.
type rootsMark struct{ disk.FS }

func (r rootsMark) Open(name string) (disk.File, error) {
	if filepath.Base(name) == RewindName {
		return nil, fs.ErrPermission
	}
	return r.FS.Open(name)
}

func TestRewindMarkedByRoot(t *testing.T) {
	fsys, now := disk.NewMem(), time.Now()
	if err := fsys.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	if r, err := readRewind(rootsMark{fsys}, "data", 0, now); err != nil || !r.last.Equal(now) {
		t.Errorf("an unreadable mark gives the rewind %+v: %v", r, err)
	}
}
