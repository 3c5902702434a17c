package cli

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/storage/catalog"
)

// writeExpired writes five records of last month. The group "slow" has read two of them, and "done" all.
func (s *testStore) writeExpired(address string) {
	s.run("topic create audit -b "+address, 0)
	c := s.client(address)
	for range 5 {
		record := &kgo.Record{Topic: "audit", Timestamp: time.Now().AddDate(0, -1, 0)}
		s.must(c.ProduceSync(s.t.Context(), record).FirstErr())
	}
	for _, reset := range []string{"done --to-offset 1", "done --to-offset 5", "slow --to-offset 2"} {
		s.run("group reset-offsets "+reset+" --topic audit --execute -b "+address, 0)
	}
}

var expiredDecisions = []string{
	"offsets 0 to 4 of audit-0 (all its records)", "slow has not read 3 of", "--set log.removal.hold=true",
	"groups that are newer", "erasures and revocations", "consumers without a group",
}

func TestRestoreCommand(t *testing.T) {
	t.Parallel()
	mem := disk.NewMem()
	s := newTestStore(t, mem)
	address, stop := s.serveSingle(mem)
	defer stop()
	s.writeExpired(address)
	snapshot := newTestStore(t, mem.KillClone())
	s.must(disk.CopyTree(mem, "other", snapshot.fs, "data", func(string) bool { return false }))
	for _, args := range []string{"data --in-place", "data --data new", "other --data data"} {
		s.run("restore "+args, 1, "data belongs to a running broker")
	}
	stop()

	before := content(t, mem, "data")
	s.run("restore data", 2, "either --data")
	s.run("restore missing --data new", 1, "not an Ottla data directory")
	s.run("restore other --data data", 1, "not empty")
	s.run("restore data --data data/new", 1, "inside")
	s.run("restore data --in-place --dry-run", 0, expiredDecisions...)
	s.run("restore data --data new --dry-run --set log.retention.ms=-1", 0, "delete nothing")
	if out := s.run("restore data --data new", 0, expiredDecisions...); strings.Contains(out, "group done") {
		t.Errorf("a group that has read everything is listed:\n%s", out)
	}
	s.run("dump new/"+catalog.RestoredName, 0)
	s.run("check new", 0)
	if changed := changes(before, content(t, mem, "data")); len(changed) > 0 {
		t.Errorf("the backup has changed: %q", changed)
	}

	snapshot.run("restore data --in-place", 0, expiredDecisions...)
	snapshot.run("dump data/"+catalog.RestoredName, 0)
	snapshot.environ = []string{"OTTLA_LOG_RETENTION_HOURS=8760"}
	snapshot.run("restore data --in-place", 0, "delete nothing")

	s.must(disk.WriteFileSynced(mem, "data/audit-0/00000000000000000000.log", []byte("corrupt")))
	s.run("restore data --data third", 1, "Nothing was changed")
	s.run("restore data --in-place", 1, "is marked as restored")
	s.run("dump data/"+catalog.RestoredName, 0)
}

func TestImportListsDecisionsOfAllVolumes(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	address, stop := s.serve()
	s.writeExpired(address)
	stop()
	s.split(3, 2)
	s.run("cluster export backup", 0)
	s.run("restore backup --data new", 1, "ottla cluster import")
	newTestStore(t, s.fs).run("cluster import backup", 0, expiredDecisions...)
}

func TestRestoreRejectsLinkIntoBackup(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.OS())
	backup, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	s.must(disk.WriteFileSynced(s.fs, filepath.Join(backup, catalog.LogName), nil))
	s.must(os.Symlink(backup, link))
	s.run("restore "+backup+" --data "+link+"/new", 1, "inside")
}

func TestRestoreInterruptedAtEveryOperation(t *testing.T) {
	t.Parallel()
	original, _ := withOlderCatalog(t)
	s := newTestStore(t, original)
	restore := func(fsys disk.FS) error {
		backup, err := clustertool.OpenBackup(fsys, "data")
		if err != nil {
			return err
		}
		return errors.Join(backup.CopyTo("new"), backup.Close())
	}
	// The journal is empty after a clean stop, and its size would slow the test.
	s.must(errors.Join(original.RemoveAll("data/journal-0.log"), original.RemoveAll("data/journal-1.log")))
	s.must(original.SyncFS("data"))
	files := content(t, original, "data")
	for at, finished := int64(0), false; !finished; at++ {
		mem := original.KillClone()
		faults := disk.NewFaults(disk.Fault{At: at, Kind: disk.FaultCrash})
		err := restore(disk.NewFaulty(mem, faults))
		if finished = !faults.Crashed(); finished {
			s.must(err)
			t.Logf("%d operations", at)
		}
		for _, kept := range []float64{0, 0.5, 1} {
			left := mem.CrashClone(kept, at)
			if _, err := left.Stat("new/" + catalog.LogName); err != nil && !finished {
				names, _ := left.List("new")
				isEmpty := len(names) == 0 || (len(names) == 1 && names[0] == node.LockName)
				// Earlier versions have only this guard.
				if !isEmpty && !errors.Is(catalog.CheckDirectory(left, "new"), catalog.ErrForeignDirectory) {
					t.Fatalf("operation %d: a broker would start on %q", at, names)
				}
				if !isEmpty {
					s.fs = left
					s.run("check new", 1, "unfinished restore")
				}
				s.must(restore(left))
			}
			_, err := left.Stat("new/" + catalog.RestoredName)
			s.must(err)
			for name := range files {
				want, wantErr := disk.ReadFile(original, name, math.MaxInt32)
				got, err := disk.ReadFile(left, "new"+strings.TrimPrefix(name, "data"), math.MaxInt32)
				if string(got) != string(want) || (err == nil) != (wantErr == nil) {
					t.Fatalf("operation %d: the copy of %s differs: %v", at, name, err)
				}
			}
		}
	}
}
