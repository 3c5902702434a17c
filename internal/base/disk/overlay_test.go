package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"ottla/internal/base/longtest"
)

// TestOverlayBehaves runs the common file system checks on an overlay of an empty directory.
func TestOverlayBehaves(t *testing.T) {
	m := NewMem()
	check(t, m.MkdirAll("/base"))
	conversation(t, NewOverlay(m, "/base", 1<<20), "/base")
	if names, err := m.List("/base"); err != nil || len(names) > 0 {
		t.Errorf("the file system below has %q, %v", names, err)
	}
}

// TestOverlayAgainstMem applies the same random operations to a Mem and to an overlay of its copy. Both must have the
// same contents, and the underlying copy must not change.
func TestOverlayAgainstMem(t *testing.T) {
	longtest.Slow(t)
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := NewMem()
		check(t, m.MkdirAll("d/a"))
		for range 30 {
			_ = changeSomething(t, r, m) // a failed operation changes nothing
		}
		below := m.KillClone()
		before := tree(t, below, "d")
		o := NewOverlay(below, "d", 1<<30)
		for i := range 60 {
			step := r.Uint64()
			wantErr := changeSomething(t, rand.New(rand.NewPCG(step, 0)), m)
			gotErr := changeSomething(t, rand.New(rand.NewPCG(step, 0)), o)
			if (wantErr == nil) != (gotErr == nil) {
				t.Fatalf("seed %d step %d: %v, want %v", seed, i, gotErr, wantErr)
			}
			if got, want := tree(t, o, "d"), tree(t, m, "d"); got != want {
				t.Fatalf("seed %d step %d:\n%s\nwant\n%s", seed, i, got, want)
			}
		}
		if after := tree(t, below, "d"); after != before {
			t.Fatalf("seed %d: the underlying file system has changed:\n%s\nbefore\n%s", seed, after, before)
		}
	}
}

func changeSomething(t *testing.T, r *rand.Rand, y FS) error {
	t.Helper()
	name := func() string { return fmt.Sprintf("d/%s%c", []string{"", "a/", "b/"}[r.IntN(3)], 'p'+rune(r.IntN(3))) }
	switch r.IntN(12) {
	case 0:
		return y.Remove(name())
	case 1:
		return y.Rename(name(), name())
	case 2:
		return y.RemoveAll([]string{"d/a", "d/b"}[r.IntN(2)])
	case 3, 4:
		return y.MkdirAll([]string{"d/a", "d/b"}[r.IntN(2)])
	case 5:
		f, err := y.Create(name())
		if err != nil {
			return err
		}
		return f.Close()
	}
	f, err := y.OpenReadWrite(name(), r.IntN(2) == 0)
	if err != nil {
		return err
	}
	at, size := int64(r.IntN(3*overlayPage)), r.IntN(2*overlayPage)
	if r.IntN(3) == 0 {
		err = f.Truncate(at)
	} else {
		_, err = f.WriteAt(bytes.Repeat([]byte{byte('a' + r.IntN(3))}, size), at)
	}
	return errors.Join(err, f.Close())
}

// TestOverlayIsBounded checks that a write of identical bytes uses no memory, that a write over the limit fails, and
// that removing a file frees its memory.
func TestOverlayIsBounded(t *testing.T) {
	m := NewMem()
	content := bytes.Repeat([]byte("content "), 10_000)
	check(t, m.MkdirAll("d"))
	check(t, WriteFileAtomic(m, "d/f", content))
	o := NewOverlay(m, "d", 3*overlayPage)
	f, err := o.OpenReadWrite("d/f", false)
	check(t, err)
	write(t, f, 0, content)
	write(t, f, 9, []byte("!"))
	write(t, f, int64(len(content)), bytes.Repeat([]byte("x"), overlayPage))
	if _, err := f.WriteAt(bytes.Repeat([]byte("x"), overlayPage), 10*overlayPage); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write over the limit: %v", err)
	}
	check(t, f.Close())
	check(t, o.Remove("d/f"))
	g, err := o.Create("d/g")
	check(t, err)
	write(t, g, 0, bytes.Repeat([]byte("x"), 3*overlayPage))
	check(t, g.Close())
	if got, err := ReadFile(m, "d/f", 1<<20); err != nil || !slices.Equal(got, content) {
		t.Errorf("the underlying file system has changed: %v", err)
	}
}
