package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
)

const dir = "/d"

// user is a test helper that writes, renames and removes files in a volume.
type user struct {
	t *testing.T
	v *volume.Volume
}

// own opens the volume in a store as its new owner. checkpoints is the number of bytes written between two checkpoints.
func own(t *testing.T, store objects.Store, level int, checkpoints int64) user {
	t.Helper()
	v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: dir, Level: level, CheckpointBytes: checkpoints, Keep: -1})
	if err != nil {
		t.Fatal(err)
	}
	return user{t, v}
}

func (u user) do(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

func (u user) write(file string, data []byte) {
	u.t.Helper()
	u.do(u.v.FS().MkdirAll(filepath.Dir(filepath.Join(dir, file))))
	u.do(disk.WriteFileAtomic(u.v.FS(), filepath.Join(dir, file), data))
}

func (u user) rename(from, to string) {
	u.t.Helper()
	u.do(u.v.FS().Rename(filepath.Join(dir, from), filepath.Join(dir, to)))
}

func (u user) close() {
	u.t.Helper()
	u.do(u.v.Close(u.t.Context()))
}

// fill writes test data to a store through three writers, each of which takes over from the previous one. The data
// includes checkpoints, a log entry that spans several objects, and files and directories that were renamed, replaced
// or removed.
func fill(t *testing.T, store objects.Store, level int) {
	first := own(t, store, level, 1000)
	for i := range 30 {
		first.write("topic-0/log", bytes.Repeat([]byte{byte(i)}, 200+i))
		first.write("topic-1/log", []byte("removed by the next owner"))
	}
	second := own(t, store, level, 1000) // this fences the first owner
	if err := first.v.ConfirmOwnership(t.Context()); !errors.Is(err, volume.ErrLost) {
		t.Fatalf("the former owner got %v, want ErrLost", err)
	}
	_ = first.v.Close(t.Context())
	second.do(second.v.FS().RemoveAll(filepath.Join(dir, "topic-1")))
	second.write("large", bytes.Repeat([]byte("checkpoint"), 100_000))
	second.write("topic-2/a/b", []byte("renamed with its directory"))
	second.rename("topic-2", "topic-3")
	<-time.After(time.Second) // wait for the checkpoint, and for the deletion of the objects it replaces
	second.close()
	third := own(t, store, level, -1)
	third.write("parts", bytes.Repeat([]byte("part"), 3<<20))
	third.rename("topic-3/a/b", "topic-0/log")
	third.do(third.v.FS().Remove(filepath.Join(dir, "topic-3/a")))
	third.write("last", []byte("last"))
	third.close()
}

func check(t *testing.T, store objects.Store, out string) *checker {
	t.Helper()
	c := &checker{store: store}
	if out != "" {
		var err error
		if c.export, err = newOutput(out); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// files returns the contents of all files below root, by name. Directories are included, with a trailing slash.
func files(t *testing.T, y disk.FS, root string) map[string]string {
	t.Helper()
	out := map[string]string{}
	var walk func(name string)
	walk = func(name string) {
		names, err := y.List(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range names {
			n = filepath.Join(name, n)
			info, err := y.Stat(filepath.Join(root, n))
			if err != nil {
				t.Fatal(err)
			}
			if info.Dir {
				out[n+"/"] = ""
				walk(n)
				continue
			}
			data, err := disk.ReadFile(y, filepath.Join(root, n), 1<<30)
			if err != nil {
				t.Fatal(err)
			}
			out[n] = string(data)
		}
	}
	walk("")
	return out
}

func atEachLevel(t *testing.T, test func(t *testing.T, level int)) {
	for _, level := range []int{1, 2, 3} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, level) })
		})
	}
}

// TestValidStore checks that a store written by volumes has no faults, and that the exported directory equals the
// volume's.
func TestValidStore(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level int) {
		store, out := objects.NewMem(), t.TempDir()
		fill(t, store, level)
		c := check(t, store, out)
		if len(c.faults) > 0 || len(c.unneeded) > 0 {
			t.Errorf("faults %q, unneeded %q", c.faults, c.unneeded)
		}
		if h := c.volumes[0].newest; h.Epoch != 3 || h.Covered == 0 || h.level != level {
			t.Errorf("the newest object has %+v", h)
		}
		next := own(t, store, level, -1)
		want, got := files(t, next.v.FS(), dir), files(t, disk.OS(), out)
		next.close()
		if len(want) != 6 {
			t.Errorf("the volume has %d names", len(want))
		}
		if !maps.Equal(got, want) {
			t.Errorf("written out: %q, want %q", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
		}
	})
}

// TestUnfinishedImport checks that an interrupted import is a fault, because no broker would serve the directory.
func TestUnfinishedImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		u := own(t, store, 2, -1)
		u.write("import-unfinished", nil)
		u.close()
		if found := check(t, store, "").faults; len(found) != 1 {
			t.Errorf("found %q", found)
		}
	})
}

// server is a member.Server that does nothing.
type server struct{}

func (server) Stop(context.Context) error { return nil }
func (server) Offline() <-chan struct{}   { return nil }

// TestBrokers checks that the objects that brokers write outside the volume cause no faults.
func TestBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		if _, err := peers.Secret(t.Context(), store); err != nil {
			t.Fatal(err)
		}
		if err := member.Drain(t.Context(), store, 7); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		err := member.Run(ctx, member.Options{
			Store: store, Local: disk.NewMem(), Path: dir, Level: 2, Logger: slog.New(slog.DiscardHandler),
			Host: host{},
		})
		if err != nil {
			t.Fatal(err)
		}
		c := check(t, store, "")
		if len(c.faults) > 0 || len(c.unneeded) > 0 || len(c.brokers) != 1 || c.brokers[0].ID != firstAssignedID || c.brokers[0].Epoch != 1 {
			t.Errorf("faults %q, unneeded %q, brokers %+v", c.faults, c.unneeded, c.brokers)
		}
	})
}

// TestUpgradedStore reads the lists that a volume writes, with pieces of both levels, and one that ends within a block.
func TestUpgradedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, want := objects.NewMem(), []byte(nil)
		u := own(t, store, 1, 1000)
		u.write("log", nil)
		for i := range 13 { // A checkpoint does not merge the pieces of earlier owners.
			data := make([]byte, 300_000)
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(data)
			want = want[:max(len(want)-5000, 0)]
			f, err := u.v.FS().OpenReadWrite(filepath.Join(dir, "log"), false)
			u.do(err)
			_, err = f.WriteAt(data, int64(len(want)))
			u.do(errors.Join(err, f.Sync(), f.Close()))
			want = append(want, data...)
			<-time.After(time.Second) // wait for the checkpoint
			if u.close(); i == 3 {
				u.do(volume.Upgrade(t.Context(), store, int32(i+1), 2))
			}
			if found := check(t, store, "").faults; len(found) > 0 {
				t.Fatalf("after owner %d: %q", i+1, found)
			}
			u = own(t, store, 0, 1000)
		}
		u.write("other", make([]byte, 2000))
		<-time.After(time.Second)
		u.close()
		out := t.TempDir()
		if c := check(t, store, out); len(c.faults) > 0 || c.lists == 0 || c.pieces[1] == 0 || c.pieces[2] == 0 {
			t.Errorf("faults %q, %d lists, pieces by format %v", c.faults, c.lists, c.pieces)
		}
		if files(t, disk.OS(), out)["log"] != string(want) {
			t.Error("the exported file differs from the one that was written")
		}
	})
}

// host is a broker that only writes heartbeats.
type host struct{ member.NoController }

func (host) Describe() member.Entry {
	return member.Entry{Version: "1", Address: "a:1", Listeners: map[string]string{"A": "a:2"}, Rack: "r", Settings: map[string]string{"broker.rack": "r"}, Requests: map[string]int64{"get": 1}, Seconds: 1}
}

func (host) Joined(int32, uint64, *member.View) (func(), error)              { return func() {}, nil }
func (host) StandBy(*member.View) (func(), error)                            { return func() {}, nil }
func (host) Serve(context.Context, member.Assignment) (member.Server, error) { return server{}, nil }
func (host) Started()                                                        {}
func (host) Blocked() bool                                                   { return false }
func (host) Probe(context.Context, string, int64) error                      { return nil }
func (host) Listens(context.Context, string) error                           { return nil }
