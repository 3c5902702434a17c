package node

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

func TestLastRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := disk.NewMem()
		check := func(event string, err error, want time.Time) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			got, err := updateLastRestore(fsys, "data")
			if err != nil || !got.Equal(want) {
				t.Errorf("after %s, the last restore is at %v, want %v: %v", event, got, want, err)
			}
			<-time.After(time.Hour)
		}
		check("the first start", fsys.MkdirAll("data"), time.Time{})
		for range 2 {
			restored := time.Now()
			check("a restore", catalog.MarkRestored(fsys, "data"), restored)
			check("a restart", fsys.Remove(filepath.Join("data", catalog.RestoredName)), restored)
		}
		check("damage", disk.WriteFileSynced(fsys, filepath.Join("data", lastRestoreName), []byte("20")), time.Now())
	})
}
