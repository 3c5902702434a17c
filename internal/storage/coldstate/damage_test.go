package coldstate

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/base/metrics"
)

// volumeFS wraps a file system so that the Store treats it as a volume, a data directory kept in an object store.
type volumeFS struct{ disk.FS }

func (volumeFS) Ordered() bool { return true }

func (volumeFS) LocateDamage(name string, _, _ int64) string { return "object/" + filepath.Base(name) }

func writeByte(t *testing.T, fs disk.FS, name string, at int, b byte) {
	t.Helper()
	f, err := fs.OpenReadWrite(name, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{b}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

// TestFlippedBitsOnAVolume checks that corruption is reported with the object's name, is never fatal, and never reverts
// the store to an older state. Reads must succeed again once the file is restored.
func TestFlippedBitsOnAVolume(t *testing.T) {
	longtest.Slow(t)
	w := newWorkload(12)
	mem := damaged(t, w)
	found := map[string]int{}
	for _, name := range dataFiles(t, mem) {
		path := filepath.Join("data/cold", name)
		data, err := disk.ReadFile(mem, path, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(name, "MANIFEST") && !strings.HasSuffix(name, ".sst") {
			continue // other files have no checksum
		}
		for at := 0; at < len(data); at += 1 + len(data)/longtest.Or(8, 60) {
			synctest.Test(t, func(t *testing.T) {
				fs := volumeFS{mem.KillClone()}
				writeByte(t, fs, path, at, data[at]^1)
				if w.readAndRepair(t, fs, name, func() { writeByte(t, fs, path, at, data[at]) }) {
					found[filepath.Ext(name)]++
				}
			})
		}
	}
	if found[".sst"] == 0 || found[""] == 0 {
		t.Errorf("flips were not found in both tables and manifests: %v", found)
	}
}

// readAndRepair reads a store with a corrupt file, calls repair if that fails, and reads again.
func (w *workload) readAndRepair(t *testing.T, fs disk.FS, name string, repair func()) (failed bool) {
	o := Options{
		FS: fs, Dir: "data/cold", MemoryBytes: MemoryBytesMin, Metrics: metrics.New().Cold,
		OnFatal: func(err error) { t.Errorf("%s: fatal: %v", name, err) },
	}
	check := func(err error) {
		if err != nil && (!errors.Is(err, disk.ErrDamaged) || errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "object/"+name)) {
			t.Errorf("%s: %v", name, err)
		}
		failed = failed || err != nil
	}
	s, err := Open(o)
	if check(err); err != nil {
		repair()
		s = openTest(t, fs, MemoryBytesMin)
	}
	defer closeTest(t, s)
	_, readErr := w.held(s)
	check(readErr)
	verifyErr := s.Verify()
	if check(verifyErr); readErr != nil && verifyErr == nil {
		t.Errorf("%s: Verify missed %v", name, readErr)
	}
	if verifyErr != nil { // even if the read succeeded, Pebble may have hit the corruption in the background
		repair()
		// Wait until the cached error has expired and background reads have retried. Until then, new reads can get the
		// old error.
		<-time.After(damageRetryWait + 2*deadReadPause)
	}
	if n, err := w.held(s); err != nil || n != len(w.batches) {
		t.Errorf("%s: %d of %d batches, %v", name, n, len(w.batches), err)
	}
	return failed
}
