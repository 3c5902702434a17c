package catalog

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// volumeOf is the catalog of one volume, with the stores below it.
type volumeOf struct {
	*Catalog
	fs      *disk.Mem
	deleted []string
	close   func()
}

// openVolume opens a share of the directory in fs.
func openVolume(t *testing.T, fs *disk.Mem, share layout.Share) *volumeOf {
	t.Helper()
	v, m, logger := &volumeOf{fs: fs}, metrics.New(), slog.New(slog.DiscardHandler)
	var err error
	v.Catalog, err = Open(Options{FS: fs, Dir: testDir, Share: share, Metrics: m.Partitions,
		OnTopicDeleted: func(name string, _ [16]byte) { v.deleted = append(v.deleted, name) }})
	noErrors(t, err)
	noErrors(t, v.BeginRun(false), fs.MkdirAll("/cold"))
	cold, err := coldstate.Open(coldstate.Options{FS: fs, Dir: "/cold", MemoryBytes: 1 << 20, OnFatal: func(error) {}, Metrics: m.Cold})
	noErrors(t, err)
	logs, err := seglog.OpenStore(seglog.Options{FS: fs, Dir: testDir, TopicID: v.TopicID, JournalBytes: -1, Metrics: m.Log, Logger: logger})
	noErrors(t, err)
	producers, err := pidstore.Open(pidstore.Options{Cold: cold, MemoryBytes: 1 << 18, Issuer: noIssuer{}, SyncLog: v.RequestSync, Metrics: m.Producers})
	noErrors(t, err)
	noErrors(t, v.Attach(logs, producers, true))
	v.close = sync.OnceFunc(func() { noErrors(t, v.Close(), logs.Close(), producers.Close(), cold.Close()) })
	t.Cleanup(v.close)
	return v
}

type noIssuer struct{ pidstore.Issuer }

func (noIssuer) Limit() int64 { return 0 }

// splitInTwo returns both volumes of a directory with a user, and with the topic "a" of four partitions.
func splitInTwo(t *testing.T) (parent, child *volumeOf) {
	t.Helper()
	whole := openVolume(t, disk.NewMem(), layout.Whole)
	_, err := whole.CreateTopic(TopicSpec{Name: "a", Partitions: 4, ReplicationFactor: 1}, false)
	noErrors(t, err, whole.SetEntries(TableUsers, []Entry{{Key: "user u", Value: "secret"}}))
	whole.close()
	log, err := disk.ReadFile(whole.fs, filepath.Join(testDir, LogName), logBytesMax)
	noErrors(t, err)
	var both [2]*volumeOf
	for i := range both {
		fs := disk.NewMem()
		for index := range 4 {
			noErrors(t, fs.MkdirAll(filepath.Join(testDir, fmt.Sprint("a-", index))))
		}
		noErrors(t, disk.WriteFileSynced(fs, filepath.Join(testDir, LogName), log))
		both[i] = openVolume(t, fs, layout.Share{Number: uint32(i), Modulus: 2})
	}
	return both[0], both[1]
}

func TestSplitDividesPartitions(t *testing.T) {
	parent, child := splitInTwo(t)
	for _, v := range []*volumeOf{parent, child} {
		topic, _ := v.Topic("a")
		for index := range int32(4) {
			own := topic.Number(index)%2 == uint64(v.o.Share.Number)
			_, err := v.Partition("a", index)
			if own != (err == nil) || own != v.isDir(fmt.Sprint("a-", index)) || own != v.KnownPartitions()(topic.Number(index)) {
				t.Errorf("volume %d, partition %d: own is %v, but its files or keys differ; error: %v", v.o.Share.Number, index, own, err)
			}
		}
	}
	if len(parent.Entries(TableUsers)) != 1 || len(child.Entries(TableUsers)) != 0 {
		t.Error("only the parent must keep the users")
	}
	if child.DeleteTopic("a") == nil {
		t.Error("a stored copy has made a change of its own")
	}
	child.close()
	names, err := child.fs.List(testDir)
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "-delete") }) {
		t.Errorf("the parent's directories were only renamed: %v, %v", names, err)
	}
	for _, share := range []layout.Share{layout.Whole, {Number: 0, Modulus: 2}, {Number: 2, Modulus: 4}} {
		if _, err := Open(Options{FS: child.fs, Dir: testDir, Share: share}); err == nil {
			t.Errorf("volume 1 of 2 opened as %+v", share)
		}
	}
}

func TestRecreatedTopicKeepsItsVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, child := splitInTwo(t)
		for _, partitions := range []int32{1, 3, 2} {
			old, _ := parent.Topic("a")
			noErrors(t, parent.DeleteTopic("a"), child.Apply(since(t, parent.Catalog, child.Revision())))
			synctest.Wait()
			parent.RemovedElsewhere(child.Removed())
			_, err := parent.CreateTopic(TopicSpec{Name: "a", Partitions: partitions, ReplicationFactor: 1}, false)
			noErrors(t, err, child.Apply(since(t, parent.Catalog, child.Revision())))
			if now, _ := child.Topic("a"); now.Number(0) <= old.Number(0) || now.Number(0)%2 != old.Number(0)%2 {
				t.Errorf("partition 0 had the number %d, and now has %d", old.Number(0), now.Number(0))
			}
		}
	})
}

func TestPurgeWaitsForAllVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, child := splitInTwo(t)
		again := TopicSpec{Name: "a", Partitions: 2, ReplicationFactor: 1}
		noErrors(t, parent.DeleteTopic("a"))
		parent.RemovedElsewhere(child.Removed())
		if _, err := parent.CreateTopic(again, false); !errors.Is(err, ErrDeletionsPending) {
			t.Fatalf("creating the topic before the child has removed it: %v", err)
		}
		noErrors(t, child.Apply(since(t, parent.Catalog, child.Revision())))
		synctest.Wait()
		if !child.IsDeleting("a") || child.isDir("a-0") || child.isDir("a-1") || !slices.Equal(child.deleted, []string{"a"}) {
			t.Fatalf("the child must remove the files, report the deletion, and keep the name; it reported %v", child.deleted)
		}
		parent.RemovedElsewhere(child.Removed())
		created, err := parent.CreateTopic(again, false)
		noErrors(t, err)

		before, run := child.Revision(), child.Run()
		child.close()
		child = openVolume(t, child.fs, layout.Share{Number: 3, Modulus: 4})
		if child.Revision() != before {
			t.Errorf("after another split, the revision is %d, want %d", child.Revision(), before)
		}
		noErrors(t, child.Apply(since(t, parent.Catalog, 0)))
		if got, _ := child.Topic("a"); got == nil || got.ID != created.ID || child.Revision() != parent.Revision() || child.Run() != run+1 {
			t.Errorf("the copy has %+v at revision %d in run %d", got, child.Revision(), child.Run())
		}
	})
}
