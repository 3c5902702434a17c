package cli

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/logdb/postgres"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/node/config"
)

// testDatabase is a clustertool.Database in memory.
type testDatabase struct {
	*logdb.Mem
	standby bool
}

func (d *testDatabase) Probe(ctx context.Context) error {
	_, _, err := d.Newest(ctx, logdb.Key{})
	return err
}

func (d *testDatabase) Server() (logdb.Server, bool) {
	s, ok := d.Mem.Server()
	s.Address, s.Version, s.SynchronousStandby = "db:5432", "15", d.standby
	return s, ok
}

func (d *testDatabase) Close() {}

// withDatabases makes "a" and "b" valid values of --log. Only the first has a synchronous standby.
func (s *testStore) withDatabases() (a, b *testDatabase) {
	a, b = &testDatabase{logdb.NewMem(), true}, &testDatabase{Mem: logdb.NewMem()}
	s.databases = map[string]*testDatabase{"a": a, "b": b}
	return a, b
}

func (s *testStore) openDatabase(url string, _ *slog.Logger) (clustertool.Database, error) {
	if db := s.databases[url]; db != nil {
		return db, nil
	}
	return nil, errors.New("invalid URL")
}

// stuckStore fails to create objects below a prefix.
type stuckStore struct {
	objects.Store
	prefix string
}

func (s stuckStore) Create(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, s.prefix) {
		return objects.ErrGaveUp
	}
	return s.Store.Create(ctx, name, data)
}

func TestMoveLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		a, _ := s.withDatabases()
		s.run("cluster move-log", 2, "--log postgres://")
		s.run("cluster move-log --log a --yes", 1, "contains no Ottla data")
		s.split(1)
		s.run("cluster move-log --log a --yes", 1, "ottla cluster upgrade")
		s.run("cluster upgrade --level 2 --yes", 0)
		s.split(2, 3)
		s.run("cluster move-log --log a --yes --accept-loss", 1, "no loss to accept")
		s.run("cluster move-log --log b", 2, "without a synchronous standby", "can lose up to a minute", "The way back", "add --yes")
		a.SetError(postgres.ErrStandbyAway)
		s.run("cluster move-log --log a --yes", 1, "ALTER SYSTEM SET synchronous_standby_names = ''", "nothing was changed")
		a.SetError(errors.New("the disk is full"))
		s.run("cluster move-log --log a --yes", 1, "the disk is full; nothing was changed")
		a.SetError(nil)
		var stop func()
		s.stdin = lateYes(func() { stop = s.beat(member.Entry{}) })
		s.run("cluster move-log --log a", 1, "with a synchronous standby", "broker 7 (at ) is running")
		s.run("cluster move-log --log a --yes", 1, "is running", "Stop all brokers")
		stop()
		s.run("cluster status --log a", 0, "log: in the store alone", "the log is not moved")

		if _, err := volume.MoveLog(t.Context(), stuckStore{s, "log/"}, a); err == nil {
			t.Fatal("the move was not interrupted")
		}
		s.run("cluster status", 0, "not moved: volume 0;", "synchronous standby: unknown")
		s.run("cluster move-log --log b --yes", 1, "is the wrong one", "Nothing was changed")
		s.run("cluster move-log --log a --yes", 0, "is now in the database")
		defer s.beat(member.Entry{})()
		s.run("cluster move-log --log a", 0, "already in this database")
		s.run("cluster move-log --log b --yes --accept-loss", 1, "is running")
		s.run("cluster status -o json", 0, `"in_database": true`, `"not_moved": []`, `"synchronous_standby": null`, `"check": null`)
		s.run("cluster drain 7", 0)
	})
}

func TestStatusOfDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		a, _ := s.withDatabases()
		s.split(2)
		s.run("cluster move-log --log a --yes", 0)
		s.run("cluster status --log a", 0, "PostgreSQL 15 at db:5432 accepts writes, and fits", "synchronous standby: yes")
		s.run("cluster status --log b", 0, "is the wrong one")
		a.SetError(errors.New("out of connections"))
		s.run("cluster status --log a", 0, "out of connections", "synchronous standby: unknown")
		for want, d := range map[string]*member.Database{
			"broker 7: has no store.log":                                        nil,
			"broker 7: u, server unknown\n  synchronous standby: unknown":       {Address: "u"},
			"broker 7: u works, PostgreSQL 15\n  synchronous standby: yes":      {Address: "u", Version: "15", SynchronousStandby: true},
			"broker 7: u works, PostgreSQL 15\n  warning: the database has no":  {Address: "u", Version: "15"},
			"broker 7: u fails: away\n  synchronous standby: unknown":           {Address: "u", Version: "15", SynchronousStandby: true, Problem: "away"},
			"broker 7: u responds, but volumes commit to the store: it is full": {Address: "u", Version: "15", Bypassed: "it is full"},
		} {
			stop := s.beat(member.Entry{Database: d})
			s.run("cluster status", 0, want)
			stop()
		}
		for synchronous, want := range map[bool]string{false: "synchronous_storage=true prevents that", true: "report a possible loss"} {
			stop := s.beat(member.Entry{Database: &member.Database{Version: "15", SynchronousStandby: synchronous, HiddenTimeline: true}})
			s.run("cluster status", 0, "hides its timeline", want)
			stop()
		}
		stop := s.beat(member.Entry{Splits: true, Database: &member.Database{Version: "15", SynchronousStandby: true}})
		s.run("cluster grow --volumes 2", 2, "$0.43 a day", "an upload every 2s")
		stop()
		s.run("cluster status", 0, "broker 7: unknown, without a heartbeat\n  synchronous standby: unknown",
			"waiting for a broker that can read that database: volume 0")
	})
}

// TestCommandsWithRows runs the commands on a store whose owner has committed a file, but cannot write its bundle.
func TestCommandsWithRows(t *testing.T) {
	source := splitStore(t)
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, source.fs)
		a, b := s.withDatabases()
		b.SetError(errors.New("read-only"))
		s.run("cluster import backup --log b", 1, "read-only; nothing was imported")
		b.SetError(nil)
		earlier := volume.Options{Store: s, Local: disk.NewMem(), Dir: "/copy", Level: 2, Interval: -1}
		if volume.ImportAll(t.Context(), earlier, 4, func(uint32, disk.FS, string) error { return context.Canceled }) == nil {
			t.Fatal("the import of an earlier version was not interrupted")
		}
		s.run("cluster import backup --log a", 0, "imported backup", "is at level 2")
		s.run("cluster import backup --log a", 1, "already contains data")
		store := &stuckStore{s, "none"}
		v, err := volume.Open(t.Context(), volume.Options{Store: store, Database: a, Local: disk.NewMem(), Dir: "/copy", Interval: -1, Number: 1})
		s.must(err)
		synctest.Wait()
		store.prefix = "v/1/log/"
		b.Restore(a.Mem)
		s.must(disk.WriteFileSynced(v.FS(), "/copy/row", nil))
		rows := member.Rows{}
		key, last, _ := v.Row()
		rows.Set(key, last)
		_ = v.Close(t.Context())
		s.beat(member.Entry{Rows: rows})()
		exports := func(args, dir string, hasRow bool, texts ...string) string {
			t.Helper()
			out := s.run("cluster export "+dir+" "+args, 0, texts...)
			if _, err := s.fs.Stat(dir + "/volume_1/row"); (err == nil) != hasRow {
				t.Errorf("%s: the file of the last row: %v", args, err)
			}
			return out
		}
		for _, command := range []string{"check", "dump catalog.log", "export copy"} {
			s.run("cluster "+command, 1, "--log")
			s.run("cluster "+command+" --log b", 1, "the database has lost rows", "volume 1 of log", "a broker has committed row")
		}
		s.run("cluster check --log a", 0, "4 batches", " 0 problems")
		exports("--log a", "whole", true)
		if out := exports("--log a --accept-loss", "salvaged", true); strings.Contains(out, "LOST") {
			t.Errorf("nothing is lost:\n%s", out)
		}
		exports("--accept-loss --log b", "behind", false, "LOST: any commits", "has lost its newest rows")
		exports("--accept-loss", "without", false, "LOST: any commits", "no --log was given")
		newTestStore(t, s.fs).run("cluster import without", 0)
		b.Restore(logdb.NewMem())
		exports("--accept-loss --log b", "wrong", false, "or is the wrong one")
		b.SetError(objects.ErrGaveUp)
		s.run("cluster export copy --accept-loss --log b", 1, "failed to read the database", "--accept-loss --log ''")
		b.SetError(nil)

		s.run("cluster move-log --log b --accept-loss", 2, "lacks the rows of volumes 0,1,2,3", "cannot be undone", "add --yes")
		s.run("cluster move-log --log a --accept-loss --yes", 0, "volume 1: saved the rows")
		exports("--log a", "saved", true)
		<-time.After(time.Minute)
		s.run("cluster move-log --log b --accept-loss --yes", 0, "volume 3: the database had no usable rows; commits from shortly before 20", "may be torn")
		exports("--log b", "changed", true)
		s.run("cluster check --log a", 1, "is the wrong one")
	})
}

// dieWithRow leaves a volume at level 3 with an open tail, and a file that only the database has. It calls the
// given functions just before it writes that file.
func (s *testStore) dieWithRow(db logdb.Database, number uint32, before ...func()) {
	store := &stuckStore{s, "none"}
	v, err := volume.Open(s.t.Context(), volume.Options{
		Store: store, Database: db, Number: number, Local: disk.NewMem(), Dir: "/copy", Interval: -1,
		Advise: func() volume.Advice { return volume.Advice{Open: true} },
	})
	s.must(err)
	synctest.Wait()
	store.prefix = ""
	for _, f := range before {
		f()
	}
	s.must(disk.WriteFileSynced(v.FS(), "/copy/row", nil))
	_ = v.Close(s.t.Context())
}

func TestMoveLogAtLevel3(t *testing.T) {
	source := splitStore(t)
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, source.fs)
		a, b := s.withDatabases()
		s.run("cluster import backup --log a", 0, "is at level 3")
		s.run("cluster move-log --log b --accept-loss", 0, "volume 3: the store is complete", "transactions are unchanged")
		s.dieWithRow(a, 1)
		s.dieWithRow(b, 2)
		s.run("cluster status", 0, "not complete without it for volumes 1,2", "the store is complete for volumes 0,3")
		s.run("cluster status -o json", 0, `"complete": false`, `"complete": true`, `"former_rows": []`)
		s.run("cluster move-log --log a", 1, "volume 0: the store is complete", "volume 1: saved the rows", "volume 2: the store is NOT complete")
		b.Promote()
		s.run("cluster move-log --log b --accept-loss --yes", 0, "has had a failover", "volume 2: saved the rows", "0 aborted")
		s.run("cluster export saved", 0)
		for _, name := range []string{"saved/volume_1/row", "saved/volume_2/row"} {
			_, err := s.fs.Stat(name)
			s.must(err)
		}

		s.dieWithRow(a, 3)
		s.stdin = lateYes(func() {
			_, err := volume.Save(t.Context(), volume.Options{Store: s, Database: a, Number: 3, Local: disk.NewMem(), Dir: "/copy"})
			s.must(err)
		})
		s.run("cluster move-log --log= --accept-loss", 1, "a moment ago; nothing was changed")
		s.stdin = strings.NewReader("")
		s.dieWithRow(a, 3)
		s.run("cluster move-log --accept-loss", 2, "add --log ''")
		s.run("cluster move-log --log= --accept-loss", 2, "lacks the rows of volume 3", "add --yes")
		s.run("cluster move-log --log= --accept-loss --yes", 0, "volume 1: the store is complete", "volume 3: the database had no usable rows")
		s.run("cluster status", 0, "the store is complete for each volume")
	})
}

func TestMoveLogAfterFailover(t *testing.T) {
	source := splitStore(t)
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, source.fs)
		standby, primary := s.withDatabases()
		s.run("cluster import backup", 0)
		s.dieWithRow(primary, 1, func() { standby.Restore(primary.Mem) })
		standby.Promote()

		// The command must not give up the row unasked, while the former primary still has it.
		s.run("cluster move-log --log a --yes", 1, "volume 1: the store is NOT complete, and this server may have lost",
			"with the former primary", "--accept-loss")
		s.run("cluster move-log --log a --accept-loss", 2, "run this command with that server instead", "add --yes")
		s.run("cluster check --log a", 0, "volume_1: the database has had a failover")

		// A success would invite the operator to discard the former primary.
		stop := s.beat(member.Entry{})
		s.run("cluster move-log --log b", 1, "not saved yet", "Stop all brokers")
		stop()

		s.run("cluster move-log --log b", 0, "without a synchronous standby", "volume 1: saved the rows that the database had; the store is complete")
		s.run("cluster export saved", 0)
		_, err := s.fs.Stat("saved/volume_1/row")
		s.must(err)
	})
}

// TestExportWarnsOfMissingCommits reads from a server that lacks the last row of a dead broker. Nothing proves that.
func TestExportWarnsOfMissingCommits(t *testing.T) {
	const warning = "the copy may lack the newest commits of volume "
	source := splitStore(t)
	source.run("cluster export backup", 0)
	for name, replace := range map[string]func(s *testStore, successor *testDatabase){
		"standby": func(_ *testStore, successor *testDatabase) { successor.Promote() },
		"clone":   (*testStore).startAsClone,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestStore(t, source.fs)
			successor, primary := s.withDatabases()
			s.run("cluster import backup", 0)
			s.dieWithRow(primary, 1, func() { successor.Restore(primary.Mem) })
			if out := s.run("cluster export whole-"+name+" --log b", 0); strings.Contains(out, warning) {
				t.Errorf("%s: the export from the primary warns:\n%s", name, out)
			}

			if out := s.run("cluster dump catalog.log --volume 1 --log b", 0); strings.Contains(out, "failover") {
				t.Errorf("%s: the dump from the primary warns:\n%s", name, out)
			}

			replace(s, successor)
			s.run("cluster check --log a", 0, "volume_1: the database has had a failover")
			s.run("cluster dump catalog.log --volume 1 --log a", 0, "the file may lack the newest commits of volume 1")
			s.run("cluster export salvaged-"+name+" --log a --accept-loss", 0, warning+"1")
			if out := s.run("cluster export behind-"+name+" --log a", 0, warning+"1"); strings.Count(out, warning) != 1 {
				t.Errorf("%s: want a warning only for the volume with an open tail:\n%s", name, out)
			}
		})
	}
}

// startAsClone gives db a start time at which, by the heartbeat of a dead broker, the server of volume 1 was running.
func (s *testStore) startAsClone(db *testDatabase) {
	last, err := volume.LastOf(s.t.Context(), s, 1)
	s.must(err)
	server, _ := db.Server()
	original := logdb.Instance{Timeline: server.Timeline, Started: 1_000, First: 1_000, Last: 60_000}
	s.beat(member.Entry{Servers: member.Servers{last.Database: original}})()
	server.Instance = logdb.Instance{Timeline: server.Timeline, Started: 30_000, First: 30_000, Last: 90_000}
	db.SetServer(server)
}

func TestOnlyVolumeContinuesAfterFailover(t *testing.T) {
	source := newTestStore(t, disk.NewMem())
	_, stop := source.serve()
	stop()
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, source.fs)
		_, db := s.withDatabases()
		s.run("cluster import backup", 0)
		s.dieWithRow(db, 0)
		db.Promote()
		s.run("cluster move-log --log b", 2, "with that server first", "add --yes")
		s.run("cluster move-log --log b --yes", 0, "may have lost later ones", "transactions are unchanged")
		s.run("cluster check", 0, "losses.txt: found at")
	})
}

// TestAcceptLossDoubtsSynchronousStandby covers an operator who knows that another standby was promoted.
func TestAcceptLossDoubtsSynchronousStandby(t *testing.T) {
	source := splitStore(t)
	source.run("cluster export backup", 0)
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, source.fs)
		db, _ := s.withDatabases()
		s.run("cluster import backup", 0)
		s.dieWithRow(db, 1)
		db.Promote()
		s.run("cluster move-log --log a --accept-loss --yes", 0, "has had a failover", "0 aborted")
	})
}

func TestMoveLogLeavesNoRowsOnTheStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		standby, primary := s.withDatabases()
		s.dieWithRow(primary, 0)
		standby.Restore(primary.Mem)
		standby.Promote()
		hasData := func(db *testDatabase) bool { return len(db.Data()) > 0 }
		s.run("cluster move-log --log b", 0, "saved the rows", "erasure waits")
		if hasData(primary) || !hasData(standby) {
			t.Fatalf("the former primary has data: %t, the standby: %t; want only the standby", hasData(primary), hasData(standby))
		}
		v, err := volume.Open(t.Context(), volume.Options{Store: s, Database: standby, Local: disk.NewMem(), Dir: "/copy"})
		s.must(err)
		s.must(v.Close(t.Context()))
		if hasData(standby) {
			t.Error("the next owner has not deleted the rows on the promoted standby")
		}
		s.run("cluster status -o json", 0, `"former_rows": []`)
	})
}

// openTail opens the first volume at level 3, and waits until it has opened its tail in db.
func (s *testStore) openTail(db logdb.Database) *volume.Volume {
	v, err := volume.Open(s.t.Context(), volume.Options{
		Store: s, Database: db, Local: disk.NewMem(), Dir: "/copy", Advise: func() volume.Advice { return volume.Advice{Open: true} },
	})
	s.must(err)
	synctest.Wait()
	return v
}

func TestMoveLogTestsTheNextDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		a, _ := s.withDatabases()
		v := s.openTail(a)
		stop := s.beat(member.Entry{Splits: true, Volumes: []member.VolumeEntry{{Epoch: v.Epoch()}}})
		s.run("cluster move-log --log a", 0, "already in this database")
		s.run("cluster move-log --log b", 0, "their broker is running", "no rows are missing")
		stop()
		s.run("cluster move-log --log b", 1, "the store is NOT complete", "--accept-loss")
		s.must(v.Close(t.Context()))
	})
}

func TestProbeTellsEffectOfRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		a, b := s.withDatabases()
		a.SetServer(logdb.Server{Timeline: logdb.HiddenTimeline("1")})
		b.SetServer(logdb.Server{Timeline: logdb.HiddenTimeline("2")})
		s.must(s.openTail(a).Close(t.Context()))
		s.run("cluster move-log --log a", 0, "each restart counts as a failover")
		s.run("cluster move-log --log b", 0, "even a restart can stop", "synchronous_storage=true prevents that")
		s.run("cluster status --log b -o json", 0, `"hidden_timeline": true`)
	})
}

func TestForgetDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		a, _ := s.withDatabases()
		s.run("cluster forget-database", 1, "contains no Ottla data")
		v := s.openTail(a)
		a.SetError(logdb.ErrNoResponse)
		s.must(v.Close(t.Context()))
		s.run("cluster status", 0, "former rows of volume 0", "forget-database")
		s.run("cluster forget-database", 2, "add --yes")
		s.run("cluster forget-database --yes", 0, "no longer hold up erasure")
		s.run("cluster forget-database", 0, "nothing was changed")
	})
}

func TestMoveLogRefusesUnfinishedImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		s.withDatabases()
		o := volume.Options{Store: s, Local: disk.NewMem(), Dir: "/copy", Level: 2, Interval: -1}
		if volume.ImportAll(t.Context(), o, 1, func(uint32, disk.FS, string) error { return context.Canceled }) == nil {
			t.Fatal("the import was not interrupted")
		}
		s.run("cluster move-log --log a --yes", 1, "unfinished import", "nothing was changed")
		s.must(volume.ImportAll(t.Context(), o, 1, func(uint32, disk.FS, string) error { return nil }))
	})
}

// TestDatabaseAheadOfStore uses a copy of a store whose original has since trimmed its rows.
func TestDatabaseAheadOfStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, old := newTestStore(t, disk.NewMem()), newTestStore(t, disk.NewMem())
		a, _ := s.withDatabases()
		old.databases = s.databases
		s.split(2)
		s.run("cluster move-log --log a --yes", 0)
		s.must(os.CopyFS(filepath.Join(old.dir, "log"), os.DirFS(filepath.Join(s.dir, "log"))))
		v, err := volume.Open(t.Context(), volume.Options{Store: s, Database: a, Local: disk.NewMem(), Dir: "/copy", Interval: -1})
		s.must(err)
		s.must(disk.WriteFileSynced(v.FS(), "/copy/row", nil))
		<-time.After(time.Minute)
		s.must(v.Close(t.Context()))
		s.run("cluster status --log a", 0, "and fits")
		old.run("cluster status --log a", 0, "the store may have been restored")
		old.run("cluster move-log --log a --accept-loss", 2, "lacks the rows of volume 0")
	})
}

func TestCheckAfterLossWithTransactions(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, disk.NewMem())
	s.withDatabases()
	n, err := node.Start(t.Context(), node.Options{FS: s.fs, Config: s.config("listeners=127.0.0.1:0")})
	s.must(err)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.TransactionalID("t"))
	s.must(err)
	_, _, err = client.ProducerID(t.Context())
	client.Close()
	s.must(errors.Join(err, n.Stop(t.Context())))
	s.split(2)
	s.run("cluster import data --log a", 0)
	s.run("cluster check --log a", 0, "2 group entries")
	s.run("cluster move-log --log b --accept-loss --yes", 0)
	s.run("cluster check --log b", 0, " 0 problems")
}

func TestSourcesOfTheURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if v, _ := config.Default().Lookup(logKey); config.EnvName(v.Key.Name) != logVariable {
			t.Errorf("brokers read %s", config.EnvName(v.Key.Name))
		}
		s, file := newTestStore(t, disk.NewMem()), filepath.Join(t.TempDir(), "ottla.properties")
		s.withDatabases()
		s.split(2)
		s.run("cluster move-log --yes --config "+file, 1, "configuration file")
		s.must(os.WriteFile(file, []byte("node.id=1\nstore.log = a\n"), 0o600))
		s.run("cluster move-log --yes --config "+file, 0, "is now in the database")
		s.environ = []string{logVariable + "=b"}
		s.run("cluster move-log --config "+file, 1, "is the wrong one")
		s.run("cluster move-log --log a", 0, "already")
		s.run("cluster move-log --log=", 2, "specify the database")
	})
}

// TestPasswordIsNotShown uses URLs that fail before a connection is attempted.
func TestPasswordIsNotShown(t *testing.T) {
	const url = "postgres://ottla:hunter2@127.0.0.1:port/ottla"
	for _, args := range []string{
		"move-log --store x --log " + url, "move-log --store x " + url, "check --store x " + url, "status --store x " + url,
		"status --store " + url, "export copy --store x", "grow --store x --log=" + url,
	} {
		var out strings.Builder
		env := Env{Args: strings.Fields("cluster " + args), Stdout: &out, Stderr: &out, Environ: []string{logVariable + "=" + url}}
		if code := Run(t.Context(), env); code != exitUsage || strings.Contains(out.String(), "hunter2") {
			t.Errorf("%s: exit code %d:\n%s", args, code, &out)
		}
	}
}
