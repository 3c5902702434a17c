package cli

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
)

// TestCheckFindsDamage corrupts single bytes in every kind of file. The check must report corruption in critical files.
// A successful repair must fix the problem, change no other file, and leave a directory on which a broker starts.
func TestCheckFindsDamage(t *testing.T) {
	t.Parallel()
	longtest.Slow(t)
	mem := disk.NewMem()
	n, err := startBusyNode(mem)
	if err != nil {
		t.Fatal(err)
	}
	l := startLoad(t, n.Addr())
	for range 300 {
		<-l.steps
	}
	killed := mem.KillClone()
	l.end()
	if err := n.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	assertHealthy(t, mem, "a clean stop")
	t.Run("clean", func(t *testing.T) { damageAll(t, mem, true) })
	t.Run("killed", func(t *testing.T) { damageAll(t, killed, false) })
}

// damageAll corrupts one file of each kind, at one or more positions. Each case uses a fresh copy of the disk.
func damageAll(t *testing.T, mem *disk.Mem, clean bool) {
	for i, name := range damageable(t, mem, "data") {
		if !clean && i%3 != 0 && longtest.Plain() {
			continue // The plain form has every kind of file after a clean stop, and a third of them after a kill.
		}
		info, err := mem.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range longtest.Or([]int64{info.Size / 2}, []int64{0, info.Size / 2, info.Size - 2}) {
			if at >= 0 {
				damageAt(t, mem.KillClone(), name, at, clean)
			}
		}
	}
}

// damageable returns the path of one non-empty file of each kind.
func damageable(t *testing.T, fsys disk.FS, dir string) []string {
	var names []string
	kinds := map[string]int{}
	digits := regexp.MustCompile(`[0-9]+`)
	var walk func(dir string)
	walk = func(dir string) {
		list, err := fsys.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range list {
			path := filepath.Join(dir, name)
			info, err := fsys.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			kind := digits.ReplaceAllString(name, "")
			if info.Dir {
				walk(path)
			} else if info.Size > 0 && kinds[kind] < 1 {
				kinds[kind]++
				names = append(names, path)
			}
		}
	}
	walk(dir)
	return names
}

// criticalFiles matches the files in which every corrupt byte must be detected. It omits .txnindex files, which Ottla
// writes for Kafka but never reads.
var criticalFiles = regexp.MustCompile(`\.ottla-clean$|catalog\.log$|\d{20}\.log$|\.(time)?index$|\.sst$|leader-epoch-checkpoint$|log-start-offset$|partition\.metadata$|cold-format$`)

// damageAt corrupts one byte, then checks and repairs the directory. After a clean shutdown, corruption of a file that
// matches criticalFiles must be reported. After a kill it need not be, because recovery may have another copy of the
// corrupt data, or may truncate that data as a torn write.
func damageAt(t *testing.T, fsys *disk.Mem, name string, at int64, clean bool) {
	t.Helper()
	f, err := fsys.OpenReadWrite(name, false)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
	before := content(t, fsys, "data")
	_, found := runCheck(fsys)
	if changed := changes(before, content(t, fsys, "data")); len(changed) > 0 {
		t.Errorf("%s at %d: the check has changed %q", name, at, changed)
	}
	// A Pebble store is reported by its directory, and the repair moves the whole directory aside.
	part := strings.TrimPrefix(name, "data/")
	if dir, _, _ := strings.Cut(part, "/"); dir == "producers" || dir == "groups" {
		part = dir
	}
	if clean && (found == nil && criticalFiles.MatchString(name) || found != nil && !strings.Contains(found.Error(), part)) {
		t.Errorf("%s at %d: unexpected check result: %v", name, at, found)
	}
	_, repaired := runCheck(fsys, "--repair")
	for _, changed := range changes(before, content(t, fsys, "data")) {
		if !strings.HasPrefix(changed, "data/"+part) {
			t.Errorf("%s at %d: the repair has changed %s", name, at, changed)
		}
	}
	out, again := runCheck(fsys)
	if repaired == nil && again != nil || again != nil && strings.Contains(again.Error(), "--repair can fix it") {
		t.Errorf("%s at %d: after the repair: %s%v", name, at, out, again)
	}
	next, err := startBusyNode(fsys)
	if err != nil {
		if again == nil {
			t.Errorf("%s at %d: the check passed, but startup failed: %v", name, at, err)
		}
		return
	}
	if err := next.Stop(context.Background()); err != nil {
		t.Errorf("%s at %d: stop: %v", name, at, err)
	}
	if _, last := runCheck(fsys); last != nil && again == nil {
		t.Errorf("%s at %d: after repair and restart: %v", name, at, last)
	}
}
