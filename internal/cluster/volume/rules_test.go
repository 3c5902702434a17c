package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

// The tests in this file check that the implementation follows the protocol rules that TestProtocol shows to be
// necessary.

// slowStore runs a hook during the first Create of a name with the given prefix. The hook normally runs before the
// request takes effect. If lost is set, it runs afterwards, and the response is lost.
type slowStore struct {
	objects.Store
	prefix string
	lost   bool
	hook   func()
}

func (s *slowStore) pause(name string) (paused bool) {
	do := s.hook
	if do == nil || !strings.HasPrefix(name, s.prefix) {
		return false
	}
	s.hook = nil
	do()
	return true
}

func (s *slowStore) Create(ctx context.Context, name string, data []byte) error {
	if !s.lost {
		s.pause(name)
		return s.Store.Create(ctx, name, data)
	}
	err := s.Store.Create(ctx, name, data)
	if s.pause(name) {
		return objects.ErrNoResponse
	}
	return err
}

func writeText(v *Volume, text string) error {
	return disk.WriteFileAtomic(v.FS(), filepath.Join(dir, "a"), []byte(text))
}

// writeMuch writes enough for the volume to create checkpoints and delete obsolete objects.
func writeMuch(t *testing.T, v *Volume) {
	t.Helper()
	for i := range 40 {
		if err := writeText(v, strings.Repeat(string(rune('a'+i%26)), 100)); err != nil {
			t.Error(err)
		}
	}
	<-time.After(time.Second)
}

func mustWrite(t *testing.T, v *Volume, text string) {
	t.Helper()
	if err := writeText(v, text); err != nil {
		t.Fatal(err)
	}
}

// mustRead takes over the volume and checks the content of the file that writeText writes.
func mustRead(t *testing.T, store objects.Store, want string) {
	t.Helper()
	v := openAt(t, store, disk.NewMem())
	defer kill(v)
	if got, err := disk.ReadFile(v.FS(), filepath.Join(dir, "a"), 1<<30); string(got) != want {
		t.Errorf("the next owner reads %.100q, %v; want %.100q", got, err, want)
	}
}

// mustBeGone checks that log position n has been deleted, which the calling test depends on.
func mustBeGone(t *testing.T, store objects.Store, n uint64) {
	t.Helper()
	if _, err := store.Get(t.Context(), logName(n), 0, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("position %d is not deleted: %v", n, err)
	}
}

// TestSlowFence covers a takeover whose write to the log is delayed until the owner has used that log position and
// deleted its object again.
func TestSlowFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		owner := openAt(t, store, disk.NewMem())
		next := openAt(t, &slowStore{Store: store, prefix: logPrefix, hook: func() {
			writeMuch(t, owner)
			mustBeGone(t, store, 2)
		}}, disk.NewMem())
		mustWrite(t, next, "next")
		if err := writeText(owner, "owner"); !errors.Is(err, ErrLost) {
			t.Errorf("the former owner writes: %v", err)
		}
		_ = owner.Close(t.Context())
		if err := next.Close(t.Context()); err != nil {
			t.Error(err)
		}
		mustRead(t, store, "next")
	})
}

// TestWakesLate checks that a paused owner is still fenced after several later owners have deleted their obsolete
// objects.
func TestWakesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		first := openAt(t, store, disk.NewMem())
		mustWrite(t, first, "first")
		for range 2 {
			next := openAt(t, store, disk.NewMem())
			writeMuch(t, next)
			if err := next.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := writeText(first, "late"); !errors.Is(err, ErrLost) {
			t.Errorf("the first owner writes: %v", err)
		}
		_ = first.Close(t.Context())
	})
}

// TestConfirmDuringCommit checks that ConfirmOwnership is not misled by a retried commit. The owner creates a log
// object, but the response is lost. Another broker takes over and later deletes that object, so the former owner's
// retry succeeds in creating it again. A ConfirmOwnership call made before the retry must still return ErrLost.
func TestConfirmDuringCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, proof := objects.NewMem(), make(chan error, 1)
		slow := &slowStore{Store: store, prefix: logPrefix, lost: true}
		owner := openAt(t, slow, disk.NewMem())
		slow.hook = func() {
			next := openAt(t, store, disk.NewMem())
			writeMuch(t, next)
			mustBeGone(t, store, 2)
			kill(next)
			go func() { proof <- owner.ConfirmOwnership(t.Context()) }()
			<-time.After(time.Second)
		}
		_ = writeText(owner, "last") // the write may or may not succeed
		if err := <-proof; !errors.Is(err, ErrLost) {
			t.Errorf("the former owner's ConfirmOwnership returned %v, want ErrLost", err)
		}
		_ = owner.Close(t.Context())
	})
}

// slowSweep is a store that blocks listings of data/ until resume is closed.
type slowSweep struct {
	objects.Store
	resume chan struct{}
}

func (s slowSweep) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if prefix == "data/" {
		<-s.resume
	}
	return s.Store.List(ctx, prefix, after, limit)
}

// TestSlowSweep checks that a former owner's delayed garbage collection does not delete the new owner's objects.
func TestSlowSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, resume := objects.NewMem(), make(chan struct{})
		owner := openAt(t, slowSweep{store, resume}, disk.NewMem())
		text := strings.Repeat("long enough for a checkpoint", 30)
		mustWrite(t, owner, text)
		<-time.After(time.Second)
		next := openAt(t, store, disk.NewMem())
		mustWrite(t, next, text+text)
		<-time.After(time.Second)
		if err := next.Close(t.Context()); err != nil {
			t.Error(err)
		}
		close(resume)
		<-time.After(time.Second)
		mustRead(t, store, text+text)
		_ = owner.Close(t.Context())
	})
}

// lateParts is a store that takes an hour to create each part of a commit.
type lateParts struct{ objects.Store }

func (s lateParts) Create(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "part/") {
		select {
		case <-time.After(time.Hour):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.Store.Create(ctx, name, data)
}

// TestLargeCommit checks that a commit that is split into several objects completes only when all of them exist. It
// also checks that the garbage collection after the preceding checkpoint keeps them.
func TestLargeCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		v := openAt(t, lateParts{store}, disk.NewMem())
		large := strings.Repeat("large", partBytes/4)
		for _, f := range []struct{ name, text string }{{"b", strings.Repeat("long enough for a checkpoint", 30)}, {"a", large}} {
			if err := disk.WriteFileSynced(v.FS(), filepath.Join(dir, f.name), []byte(f.text)); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(time.Second)
		kill(v)
		mustRead(t, store, large)
	})
}

// TestChangedObject checks that a takeover detects a flipped bit in a checkpoint, a log object or a part.
func TestChangedObject(t *testing.T) { atEachLevel(t, testChangedObject) }

func testChangedObject(t *testing.T, level int) {
	synctest.Test(t, func(t *testing.T) {
		const mark = "marked"
		sound := objects.NewMem()
		// These sizes put the text "marked" into a checkpoint, a log object and a part of a large commit, respectively.
		for i, size := range []int{600, 1, partBytes / 4} {
			o := Options{Level: level, Store: sound, Local: disk.NewMem(), Dir: dir, CheckpointBytes: -1, Keep: -1}
			if i == 0 {
				o.CheckpointBytes = 500
			}
			v, err := Open(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			if err := disk.WriteFileSynced(v.FS(), filepath.Join(dir, fmt.Sprint(mark, i)), []byte(strings.Repeat(mark, size))); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
			kill(v)
		}
		list, err := sound.List(t.Context(), "", "", 1000)
		if err != nil {
			t.Fatal(err)
		}
		kinds := map[string]int{}
		for _, o := range list {
			data, err := sound.Get(t.Context(), o.Name, 0, -1)
			if err != nil {
				t.Fatal(err)
			}
			at := bytes.LastIndex(data, []byte(mark))
			if kind, _, _ := strings.Cut(o.Name, "/"); at >= 0 && kind != "data" {
				kinds[kind]++
				data[at] ^= 1
				store := sound.Clone()
				if err = store.Put(t.Context(), o.Name, data); err != nil {
					t.Fatal(err)
				}
				v, err := Open(t.Context(), Options{Store: store, Local: disk.NewMem(), Dir: dir})
				if !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s is changed, and opens: %v", o.Name, err)
				}
				if err == nil {
					kill(v)
				}
			}
		}
		if len(kinds) != 3 {
			t.Errorf("corrupted kinds of objects: %v, want 3", kinds)
		}
	})
}
