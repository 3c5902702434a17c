package cli

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
)

// serveSingle starts a single broker on the directory "data" of fsys.
func (s *testStore) serveSingle(fsys disk.FS) (address string, stop func()) {
	n, err := node.Start(s.t.Context(), node.Options{Config: s.config("listeners=127.0.0.1:0"), FS: fsys})
	s.must(err)
	return n.Addr(), sync.OnceFunc(func() { s.must(n.Stop(s.t.Context())) })
}

func TestDumpPrintsLargeRestoreMark(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	text := strings.Repeat("orders-0/00000000000000000000.log\n", 50_000)
	s.must(disk.WriteFileAtomic(s.fs, catalog.RestoredName, []byte(text)))
	if got := s.run("dump "+catalog.RestoredName, 0); got != text {
		t.Errorf("dump printed %d bytes, want the file's %d", len(got), len(text))
	}
}

// A topic from a later backup knows higher epochs of a producer than the restored coordinator does.
func TestTopicFromLaterBackupAcceptsTransactions(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	// commit starts a new instance of the producer, and returns its producer id.
	commit := func(address string) int64 {
		c := s.client(address, kgo.TransactionalID("billing"))
		s.must(commitToAll(t.Context(), c, "record"))
		id, _, err := c.ProducerID(t.Context())
		s.must(err)
		return id
	}
	earlier, later := s.fs, disk.NewMem()
	address, stop := s.serveSingle(later)
	s.run("topic create a --partitions 4 -b "+address, 0)
	commit(address)
	stop()
	s.must(disk.CopyTree(earlier, "data", later, "data", func(string) bool { return false }))
	source, stopSource := s.serveSingle(later)
	defer stopSource()
	for range 4 {
		commit(source)
	}

	s.must(catalog.MarkRestored(earlier, "data"))
	address, stop = s.serveSingle(earlier)
	s.run("topic delete a -b "+address, 0)
	stop() // The next run must still know of the restore.
	address, stop = s.serveSingle(earlier)
	defer stop()
	s.run("migrate start --topics a --from "+source+" -b "+address, 0)
	s.run("migrate finish --topics a -b "+address, 0)
	s.run("dump data/"+node.RestoredIDsName, 0)
	first := commit(address)
	if second := commit(address); second != first {
		t.Errorf("the second instance after the restore has the producer id %d, want %d", second, first)
	}
}

// The later backup has the end of a transaction that is still open in the restored cluster.
func TestTopicFromLaterBackupIsNoLoss(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	source, stopSource := s.serve()
	defer stopSource()
	s.run("topic create a --partitions 4 -b "+source, 0)
	open := s.client(source, kgo.TransactionalID("billing"), kgo.TransactionTimeout(15*time.Minute))
	s.must(open.BeginTransaction())
	s.must(produceToAll(t.Context(), open, "record"))
	s.run("cluster export backup", 0)
	s.must(commitToAll(t.Context(), s.client(source, kgo.TransactionalID("billing")), "record"))

	restored := newTestStore(t, s.fs)
	restored.run("cluster import backup", 0)
	address, stop := restored.serve()
	restored.run("topic delete a -b "+address, 0)
	restored.run("migrate start --topics a --from "+source+" -b "+address, 0)
	restored.run("migrate finish --topics a -b "+address, 0)
	stop()
	restored.split(3, 2)
	restored.run("cluster check", 0, "2 volumes", " 0 problems")
}
