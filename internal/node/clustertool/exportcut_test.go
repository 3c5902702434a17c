package clustertool

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
)

// busyStore calls change before it lists the log of volume 1.
type busyStore struct {
	objects.Store
	change func() error
}

func (s busyStore) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if strings.HasPrefix(prefix, "v/1/log") {
		if err := s.change(); err != nil {
			return nil, err
		}
	}
	return s.Store.List(ctx, prefix, after, limit)
}

// TestConsistentCut checks that a cut fails with its cause if the brokers cannot be held, and that it includes the
// children of a split between two readings.
func TestConsistentCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), objects.NewMem()
		v, err := volume.Open(ctx, volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Interval: -1})
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(volume.Grow(ctx, store, 1, 2), v.Split(ctx, 2), v.Close(ctx), store.Put(ctx, "b/7", []byte(`{"format":1,"id":7}`)))
		if err != nil {
			t.Fatal(err)
		}
		if v, err = volume.Open(ctx, volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Interval: membership.PauseTime, Number: 1}); err != nil {
			t.Fatal(err)
		}
		defer v.Close(ctx)
		busy := busyStore{store, func() error { return disk.WriteFileAtomic(v.FS(), "/copy/file", []byte("x")) }}
		for want, transport := range map[string]peers.Transport{`failed to read the object "secret"`: nil, `broker 7: call "hold"`: &peers.Mux{}} {
			if _, err := consistentCut(ctx, logReader{store: busy, rows: true}, transport); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
		readings := 0
		busy.change = func() error {
			if readings++; readings != 2 {
				return nil
			}
			return errors.Join(volume.Grow(ctx, store, 2, 4), v.Split(ctx, 4))
		}
		if all, err := consistentCut(ctx, logReader{store: busy, rows: true}, nil); err != nil || len(all) != 3 || all[2].Number != 3 {
			t.Errorf("got %v and %v, want the volumes 0, 1 and 3", all, err)
		}
	})
}

// memDatabase is a Database in memory that calls change before it reads the rows of volume 1.
type memDatabase struct {
	*logdb.Mem
	change func()
}

func (memDatabase) Probe(context.Context) error    { return nil }
func (memDatabase) Server() (DatabaseServer, bool) { return DatabaseServer{}, false }
func (memDatabase) Close()                         {}

func (db memDatabase) Read(ctx context.Context, k logdb.Key, from uint64) ([]logdb.Row, error) {
	if k.Volume == 1 {
		db.change()
	}
	return db.Mem.Read(ctx, k, from)
}

// TestCutOfRows checks that a cut notices commits that change no position, and outlasts the deletion of its rows.
func TestCutOfRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store, mem := t.Context(), objects.NewMem(), logdb.NewMem()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Error(err)
			}
		}
		var owners [2]*volume.Volume
		for n := range owners {
			v, err := volume.Open(ctx, volume.Options{
				Store: store, Database: mem, Level: 2, Local: disk.NewMem(), Dir: "/copy", Interval: -1, Number: uint32(n),
			})
			if err != nil {
				t.Fatal(err)
			}
			defer v.Close(ctx)
			if owners[n] = v; n == 0 {
				must(errors.Join(volume.Grow(ctx, store, 1, 2), v.Split(ctx, 2)))
			}
		}
		count := byte('0')
		write := func() {
			synctest.Wait() // until the rows of volume 0 are read
			count++
			for _, v := range owners {
				must(disk.WriteFileSynced(v.FS(), "/copy/file", []byte{count}))
			}
		}
		db := memDatabase{mem, func() {
			if count < '2' {
				write()
			}
		}}
		var got []byte
		must(Export(ctx, ExportOptions{
			FS: disk.NewMem(), Store: store, Database: db, Dir: "/backup", Logger: slog.New(slog.DiscardHandler),
			Finish: func(copied disk.FS, dir string) error {
				text, err := disk.ReadFile(copied, dir+"/file", 1)
				got = append(got, text...)
				write()
				<-time.After(10 * time.Second)
				return err
			},
		}))
		if string(got) != "22" {
			t.Errorf("the volumes have %q, want 22", got)
		}
	})
}
