package cli

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
)

// readOnlyFS is a file system in which only TMPDIR is writable. As on a real disk, an existing file can be locked.
type readOnlyFS struct{ disk.FS }

func (readOnlyFS) check(name string) error {
	if strings.HasPrefix(name, os.TempDir()) {
		return nil
	}
	return &fs.PathError{Op: "write", Path: name, Err: syscall.EROFS}
}

func (r readOnlyFS) MkdirAll(dir string) error {
	if err := r.check(dir); err != nil {
		return err
	}
	return r.FS.MkdirAll(dir)
}

func (r readOnlyFS) Lock(name string) (io.Closer, error) {
	if _, err := r.Stat(name); err != nil && r.check(name) != nil {
		return nil, r.check(name)
	}
	return r.FS.Lock(name)
}

// unlistableFS denies the listing of one directory.
type unlistableFS struct {
	disk.FS
	dir string
}

func (u unlistableFS) List(dir string) ([]string, error) {
	if dir == u.dir {
		return nil, fs.ErrPermission
	}
	return u.FS.List(dir)
}

func TestCommandsLeaveOtherFilesAlone(t *testing.T) {
	t.Parallel()
	s := splitStore(t)
	s.run("cluster export backup", 0)
	others := []string{"backup.import/notes", "backup.import-1/volume-cache", "data/.ottla-check/notes", "hidden/volume_0/notes"}
	for _, name := range others {
		s.must(errors.Join(s.fs.MkdirAll(filepath.Dir(name)), disk.WriteFileSynced(s.fs, name, nil)))
	}
	before, err := s.fs.List("backup")
	s.must(err)
	noTemp := disk.NewFaulty(s.fs, disk.NewFaults(disk.Fault{Ops: disk.OpCreate, Path: os.TempDir(), Times: disk.Forever}))
	for _, fsys := range []disk.FS{s.fs, readOnlyFS{s.fs}, noTemp} {
		restored := newTestStore(t, fsys)
		restored.run("check data", 0)
		restored.run("cluster import backup", 0)
	}
	s.fs = unlistableFS{s.fs, "hidden"}
	s.run("cluster export hidden", 1, "failed to check that hidden is empty")
	for _, name := range others {
		if _, err := s.fs.Stat(name); err != nil {
			t.Error(err)
		}
	}
	if after, err := s.fs.List("backup"); err != nil || !slices.Equal(before, after) {
		t.Errorf("the backup had %q, and now has %q: %v", before, after, err)
	}
	s.dir = "backup/store"
	s.run("cluster import backup", 1, "is inside backup")
}

func TestRestoreRaisesLeaderEpochs(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	// write adds a record to each partition, and returns the leader epoch.
	write := func(address string) int32 {
		c := s.client(address)
		s.must(produceToAll(t.Context(), c, "record"))
		topics, err := kadm.NewClient(c).ListTopics(t.Context(), "a")
		s.must(err)
		return topics["a"].Partitions[0].LeaderEpoch
	}
	address, stop := s.serve()
	s.run("topic create a --partitions 4 -b "+address, 0)
	write(address)
	s.run("cluster export data", 0)
	stop()
	address, stop = s.serve()
	known := write(address)
	stop()

	wantRestored := func(name, address string) {
		if epoch := write(address); epoch <= known {
			t.Errorf("%s has the leader epoch %d, but clients know %d", name, epoch, known)
		}
		var req kadm.OffsetForLeaderEpochRequest
		req.Add("a", 0, known)
		ends, err := kadm.NewClient(s.client(address)).OffsetForLeaderEpoch(t.Context(), req)
		if end := ends["a"][0]; err != nil || end.Err != nil || end.EndOffset != 1 {
			t.Errorf("%s: a consumer of the lost records gets %+v, want the end of the backup: %v", name, end, err)
		}
	}
	restored := newTestStore(t, s.fs)
	restored.run("cluster import data", 0)
	address, stop = restored.serve()
	wantRestored("the imported cluster", address)
	stop()
	n, err := node.Start(t.Context(), node.Options{Config: s.config("listeners=127.0.0.1:0"), FS: s.fs})
	s.must(err)
	wantRestored("a single broker", n.Addr())
	s.must(n.Stop(t.Context()))
	if _, err := s.fs.Stat(filepath.Join("data", catalog.RestoredName)); err == nil {
		t.Error("the next start would raise the epochs again")
	}
	s.run("check data", 0, " 0 problems")
}

// TestIncompleteBackup changes an export as a failed copy would. Recovery alone takes each change for a crash.
func TestIncompleteBackup(t *testing.T) {
	t.Parallel()
	const segment = "a-0/00000000000000000000.log"
	single := newTestStore(t, disk.NewMem())
	address, stop := single.serve()
	single.run("topic create a --partitions 4 -b "+address, 0)
	single.must(produceToAll(t.Context(), single.client(address), "payload"))
	stop()
	for _, export := range []struct {
		from       *testStore
		flag, path string
	}{{single, "", ""}, {single, "--accept-loss", ""}, {splitStore(t), "", "volume_1"}, {splitStore(t), "--accept-loss", "volume_1"}} {
		s, dir := export.from, filepath.Join("backup", export.path)
		s.must(s.fs.RemoveAll("backup"))
		s.run("cluster export backup "+export.flag, 0)
		s.run("check backup", 0)
		name := filepath.Join(dir, segment)
		intact, err := disk.ReadFile(s.fs, name, 1<<20)
		s.must(err)
		restored := newTestStore(t, s.fs)
		refused := func(problem string) {
			t.Helper()
			s.run("check backup", 1, segment, problem)
			restored.run("cluster import backup", 1, name, problem, "Nothing was imported")
		}
		short := intact[:len(intact)-1]
		s.must(disk.WriteFileSynced(s.fs, name, short))
		refused("bytes, but the file has")
		s.must(disk.WriteFileSynced(s.fs, name, append(short, ^intact[len(short)])))
		refused("has changed since the export")
		s.must(s.fs.RemoveAll(filepath.Dir(name)))
		refused("it is missing")
		s.must(s.fs.Remove(filepath.Join(dir, catalog.RestoredName))) // as the message advises
		restored.run("cluster import backup", 0)
	}
}

// TestRestoreOfCopy follows the manual's restore of a single broker, which had stopped cleanly before the backup.
func TestRestoreOfCopy(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	o := node.Options{Config: s.config("listeners=127.0.0.1:0"), FS: s.fs}
	n, err := node.Start(t.Context(), o)
	s.must(err)
	s.run("topic create a --partitions 4 -b "+n.Addr(), 0)
	s.must(errors.Join(produceToAll(t.Context(), s.client(n.Addr()), "kept"), n.Stop(t.Context())))
	s.must(disk.WriteFileSynced(s.fs, "data/.ottla-restored", nil))
	n, err = node.Start(t.Context(), o)
	s.must(err)
	c := s.client(n.Addr())
	s.must(produceToAll(t.Context(), c, "new"))
	topics, err := kadm.NewClient(c).ListTopics(t.Context(), "a")
	if epoch := topics["a"].Partitions[0].LeaderEpoch; err != nil || epoch < 1000 {
		t.Errorf("the leader epoch is %d, which a few crashes since the backup exceed: %v", epoch, err)
	}
	s.must(n.Stop(t.Context()))
	s.run("check data", 0, "8 batches", " 0 problems")
}
