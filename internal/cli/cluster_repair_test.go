package cli

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// edit takes a volume over, and commits the changes of change to its directory.
func (s *testStore) edit(number uint32, change func(fsys disk.FS, dir string)) {
	ctx := s.t.Context()
	v, err := volume.Open(ctx, volume.Options{Store: s, Number: number, Local: disk.NewMem(), Dir: "/copy", Interval: -1})
	s.must(err)
	change(v.FS(), "/copy")
	s.must(errors.Join(v.FS().SyncDir("/copy"), v.Close(ctx)))
}

// forkedStore returns a store whose volume 0 has lost the creation of the topic "a", and has used that name again.
func forkedStore(t *testing.T) *testStore {
	s := storeWithLostCreation(t)
	s.edit(0, func(fsys disk.FS, dir string) {
		c, err := catalog.Open(catalog.Options{FS: fsys, Dir: dir, Share: layout.Share{Modulus: 2}})
		s.must(err)
		s.must(c.BeginRun(false))
		_, err = c.CreateTopic(catalog.TopicSpec{Name: "a", Partitions: 1, ReplicationFactor: 1}, false)
		s.must(errors.Join(err, c.Close()))
	})
	return s
}

// storeWithLostCreation returns a store whose volume 0 has lost the creation of the topic "a", and has not continued.
func storeWithLostCreation(t *testing.T) *testStore {
	s, name := newTestStore(t, disk.NewMem()), filepath.Join("data", catalog.LogName)
	alone := func(use func(address string)) {
		n, err := node.Start(t.Context(), node.Options{Config: s.config("listeners=127.0.0.1:0"), FS: s.fs, Listen: listenOf(t)})
		s.must(err)
		use(n.Addr())
		s.must(n.Stop(t.Context()))
	}
	alone(func(address string) {
		_, _, err := s.client(address).ProducerID(t.Context())
		s.must(err)
	})
	before, err := disk.ReadFile(s.fs, name, 1<<20)
	s.must(err)
	alone(func(address string) {
		s.run("topic create a --partitions 4 -b "+address, 0)
		s.must(produceToAll(t.Context(), s.client(address), "payload"))
	})
	s.run("cluster import data", 0)
	s.split(3, 2)
	s.edit(0, func(fsys disk.FS, dir string) {
		for _, lost := range []string{"a-0", "a-1", "a-2", "a-3", node.ProducersDir} {
			s.must(fsys.RemoveAll(filepath.Join(dir, lost)))
		}
		s.must(disk.WriteFileAtomic(fsys, filepath.Join(dir, catalog.LogName), before))
		c, err := catalog.Open(catalog.Options{FS: fsys, Dir: dir, Share: layout.Share{Modulus: 2}})
		s.must(err)
		s.must(c.Close())
	})
	return s
}

func TestExportWhileVolumeZeroIsBehind(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const cure = "ottla cluster move-log --accept-loss"
		source := storeWithLostCreation(t)
		source.run("cluster export backup", 0, "the volumes differ", cure)
		source.run("check backup", 0, cure)
		imported := newTestStore(t, source.fs)
		imported.run("cluster import backup", 0, cure)
		imported.run("cluster move-log --accept-loss --yes", 0)
		imported.run("cluster check", 0, "4 partitions, 2 batches")

		// The same catalogs are refused if the export did not find them so.
		name := filepath.Join("backup", node.ManifestName)
		text, err := disk.ReadFile(source.fs, name, 1<<20)
		source.must(err)
		source.must(disk.WriteFileAtomic(source.fs, name, bytes.Replace(text, []byte("true"), []byte("false"), 1)))
		source.run("check backup", 1, "the catalog of volume 0 is older")
	})
}

func TestRepairOfForkedCatalogs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const cure, renamed = "ottla cluster move-log --accept-loss", `the earlier topic is restored as "a-recovered"`
		source := forkedStore(t)
		source.run("cluster check", 1, "volumes: the catalog of volume 1", cure)
		source.run("cluster export backup", 0, cure)
		source.run("check backup", 0, cure)
		imported := newTestStore(t, source.fs)
		imported.run("cluster import backup", 0, cure)
		for _, s := range []*testStore{source, imported} {
			s.run("cluster move-log --accept-loss", 2, renamed, "add --yes")
			s.run("cluster check", 1)
			s.run("cluster move-log --accept-loss --yes", 0, renamed)
			s.run("cluster check", 0, "2 topics, 5 partitions, 2 batches")
			s.run("cluster move-log --accept-loss", 0, "transactions are unchanged")
		}
	})
}

// TestSalvageOfForkedCatalogs exports without the database. The newest catalog must not replace that of volume 1.
func TestSalvageOfForkedCatalogs(t *testing.T) {
	source := forkedStore(t)
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s, imported := newTestStore(t, source.fs), newTestStore(t, source.fs)
		db, _ := s.withDatabases()
		s.run("cluster import backup", 0)
		s.dieWithRow(db, 0)
		s.dieWithRow(db, 1)
		s.run("cluster export salvaged --accept-loss", 0, "the volumes differ")
		imported.run("cluster import salvaged", 0)
		imported.run("cluster move-log --accept-loss --yes", 0, `restored as "a-recovered"`)
		imported.run("cluster check", 0, "2 topics, 5 partitions, 2 batches")
	})
}

// TestRepairOfForgottenTransaction empties the coordinators of a transaction that is open in both volumes.
func TestRepairOfForgottenTransaction(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	n, err := node.Start(t.Context(), node.Options{FS: s.fs, Config: s.config("listeners=127.0.0.1:0")})
	s.must(err)
	s.run("topic create a --partitions 4 -b "+n.Addr(), 0)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.TransactionalID("t"), kgo.DefaultProduceTopic("a"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.must(err)
	defer client.Close()
	s.must(errors.Join(client.BeginTransaction(), produceToAll(t.Context(), client, "payload"), n.Stop(t.Context())))
	s.run("cluster import data", 0)
	s.split(3, 2)
	s.run("cluster check", 0, " 0 problems")
	s.run("cluster move-log --accept-loss", 0, "transactions are unchanged")
	for number := range uint32(2) {
		s.edit(number, func(fsys disk.FS, dir string) {
			for _, lost := range []string{"-0", "-1", "-2"} {
				s.must(fsys.RemoveAll(filepath.Join(dir, node.TransactionsTopic+lost)))
			}
			s.must(errors.Join(fsys.RemoveAll(filepath.Join(dir, node.GroupsDir)), fsys.RemoveAll(filepath.Join(dir, node.ProducersDir))))
		})
	}
	s.run("cluster check", 1, "in a-3 at offset 0 is open, but its coordinator", "--accept-loss", " 4 problems")
	s.run("cluster move-log --accept-loss --yes", 0, "0 committed, 4 aborted")
	s.run("cluster check", 0, " 0 problems")
}

// TestFormerPrimaryAfterAnotherVolumeHasContinued saves only one of two volumes from the standby. The owner of
// the other has kept using the former primary; with earlier evidence of its rows, neither would have continued.
func TestFormerPrimaryAfterAnotherVolumeHasContinued(t *testing.T) {
	source := splitStore(t)
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, source.fs)
		primary, standby := s.withDatabases()
		s.run("cluster import backup", 0)
		s.dieWithRow(primary, 1)
		standby.Restore(primary.Mem)
		standby.Promote()
		s.run("cluster move-log --log b", 0, "volume 1: saved the rows")
		s.dieWithRow(primary, 2)
		s.run("cluster move-log --log b", 1, "volume 2: the store is NOT complete")
		s.run("cluster move-log --log a", 1, "volume 1 has already continued", "--accept-loss")
		s.run("cluster move-log --log a --accept-loss --yes", 0, "except for those of volume 1", "volume 2: saved the rows", "0 aborted")
		s.run("cluster export saved", 0)
		_, err := s.fs.Stat("saved/volume_2/row")
		s.must(err)
	})
}
