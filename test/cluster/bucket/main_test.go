package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/disk"
)

const dir = "/d"

// user is a test helper that writes, renames and removes files in a volume.
type user struct {
	t *testing.T
	v *volume.Volume
}

// own opens the volume in a store as its new owner. The last argument is the number of bytes written between two
// checkpoints.
func own(t *testing.T, store objects.Store, checkpoints int64) user {
	t.Helper()
	v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: dir, CheckpointBytes: checkpoints, Keep: -1})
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
func fill(t *testing.T, store objects.Store) {
	first := own(t, store, 1000)
	for i := range 30 {
		first.write("topic-0/log", bytes.Repeat([]byte{byte(i)}, 200+i))
		first.write("topic-1/log", []byte("removed by the next owner"))
	}
	second := own(t, store, 1000) // this fences the first owner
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
	third := own(t, store, -1)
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
		if c.out, err = newOutput(out); err != nil {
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

// TestValidStore checks that a store written by volumes has no faults, and that the exported directory equals the
// volume's.
func TestValidStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, out := objects.NewMem(), t.TempDir()
		fill(t, store)
		c := check(t, store, out)
		if len(c.faults) > 0 || len(c.unneeded) > 0 {
			t.Errorf("faults %q, unneeded %q", c.faults, c.unneeded)
		}
		if c.newest.Epoch != 3 || c.newest.Covered == 0 {
			t.Errorf("the newest object has %+v", c.newest)
		}
		next := own(t, store, -1)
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
		u := own(t, store, -1)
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
			Store: store, Local: disk.NewMem(), Path: dir, Logger: slog.New(slog.DiscardHandler),
			Describe: func() member.Entry {
				return member.Entry{Version: "1", Address: "a:1", Listeners: map[string]string{"A": "a:2"}, Rack: "r", Settings: map[string]string{"broker.rack": "r"}, Requests: map[string]int64{"get": 1}, Seconds: 1}
			},
			Serve:   func(context.Context, member.Assignment) (member.Server, error) { return server{}, nil },
			StandBy: func(*member.View) (func(), error) { return func() {}, nil },
			Listens: func(context.Context, string) error { return nil },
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
