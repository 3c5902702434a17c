package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
)

// names returns the sorted names of the objects with a prefix.
func names(t *testing.T, store objects.Store, prefix string) (out []string) {
	t.Helper()
	list, err := store.List(t.Context(), prefix, "", 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range list {
		out = append(out, o.Name)
	}
	return out
}

// edit replaces the content of an object with the result of do. If do returns nil, the object is deleted.
func edit(t *testing.T, store objects.Store, object string, do func([]byte) []byte) {
	t.Helper()
	before, err := store.Get(t.Context(), object, 0, -1)
	if err != nil {
		t.Fatal(err)
	}
	after := do(bytes.Clone(before))
	if bytes.Equal(before, after) {
		t.Fatalf("the edit did not change %s", object)
	}
	if after == nil {
		err = store.Delete(t.Context(), []string{object})
	} else {
		err = store.Put(t.Context(), object, after)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func deleted([]byte) []byte { return nil }

func shortened(b []byte) []byte { return b[:len(b)-1] }

// replaced returns an edit that replaces the first match of pattern with a text of the same length. It updates the
// checksum, to simulate a bug in a broker.
func replaced(pattern, by string) func([]byte) []byte {
	return written(func(b []byte) []byte {
		at := regexp.MustCompile(pattern).FindIndex(b)
		return slices.Concat(b[:at[0]], []byte(by), b[at[1]:])
	})
}

func written(do func([]byte) []byte) func([]byte) []byte {
	return func(b []byte) []byte {
		b = do(b[:len(b)-4])
		return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	}
}

func otherOwner(b []byte) []byte {
	b[regexp.MustCompile(`"owner":\d+`).FindIndex(b)[1]-1] ^= 1 // change the owner's last digit to another digit
	return b
}

// flipped returns an edit that flips one bit, fromEnd bytes before the end.
func flipped(fromEnd int) func([]byte) []byte {
	return func(b []byte) []byte {
		b[len(b)-fromEnd] ^= 1
		return b
	}
}

// TestCorruption checks that each kind of corruption is reported with the right message.
func TestCorruption(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level int) {
		sound := objects.NewMem()
		fill(t, sound, level)
		log := names(t, sound, "log/") // the newest comes first
		first, fence, commit := log[len(log)-1], log[slices.IndexFunc(log, func(object string) bool {
			return strings.Contains(text(t, sound, object), `"fence":true`)
		})], log[1]
		for _, c := range []struct {
			name, object string
			damage       func([]byte) []byte
			want         string
		}{
			{"a commit is deleted", commit, deleted, "are missing"},
			{"a commit is shortened", commit, shortened, "checksum mismatch"},
			{"a byte of a commit is changed", commit, flipped(5), "checksum mismatch"},
			{"a byte of a head is changed", commit, func(b []byte) []byte { b[9] ^= 1; return b }, "checksum mismatch"},
			{"a commit ends within its head", commit, written(func(b []byte) []byte { return b[:20] }), "truncated header"},
			{"a commit ends within a change", commit, written(shortened), "truncated change"},
			{"an epoch goes back", commit, replaced(`"epoch":3`, `"epoch":2`), "epoch 2 comes after epoch 3"},
			{"an epoch begins without a fence", commit, replaced(`"epoch":3`, `"epoch":4`), "epoch 4 comes after epoch 3"},
			{"an owner comes without a fence", commit, written(otherOwner), "the owner is"},
			{"a newer format", commit, replaced(`"format":\d`, `"format":5`), "unsupported format 5"},
			{"a checkpoint goes back", commit, replaced(`"base":"base/\d+/`, `"base":"base/1/`), "comes after"},
			{"the newest fence is deleted", fence, deleted, "are missing"},
			{"the first fence is deleted", first, deleted, "a fence that the checkpoint lists is missing"},
			{"a fence loses its flag", first, replaced(`"fence":true`, `"fence":null`), "is not a fence"},
			{"a part is deleted", "part/", deleted, "the object is missing"},
			{"a part is shortened", "part/", shortened, "checksum mismatch"},
			{"a byte of a part is changed", "part/", flipped(100), "checksum mismatch"},
			{"a checkpoint is deleted", "base/", deleted, "is missing"},
			{"a checkpoint is shortened", "base/", shortened, "checksum mismatch"},
			{"a byte of a checkpoint is changed", "base/", flipped(100), "checksum mismatch"},
			{"a size in a checkpoint is changed", "base/", replaced(`"size":\d`, `"size":7`), "the pieces have"},
			{"a name in a checkpoint is changed", "base/", replaced(`"name":"\w`, `"name":"/`), "is not a valid file name"},
			{"pieces of files are deleted", "data/", deleted, "is missing"},
			{"pieces of files are shortened", "data/", shortened, "a piece is"},
		} {
			store := sound.Clone()
			edit(t, store, names(t, store, c.object)[0], c.damage)
			if found := check(t, store, "").faults; !strings.Contains(strings.Join(found, "\n"), c.want) {
				t.Errorf("%s: found %q, want %q", c.name, found, c.want)
			}
		}
	})
}

func text(t *testing.T, store objects.Store, object string) string {
	t.Helper()
	b, err := store.Get(t.Context(), object, 0, 4096)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestEachObjectIsNeeded checks that, in a store without unused objects, the loss of any object except the newest log
// object is detected.
func TestEachObjectIsNeeded(t *testing.T) {
	longtest.Slow(t)
	atEachLevel(t, func(t *testing.T, level int) {
		sound := objects.NewMem()
		fill(t, sound, level)
		all, newest := names(t, sound, ""), names(t, sound, "log/")[0]
		for _, object := range all {
			store := sound.Clone()
			edit(t, store, object, deleted)
			if found := check(t, store, "").faults; len(found) == 0 && object != newest {
				t.Errorf("the loss of %s was not detected", object)
			}
		}
		t.Logf("%d objects", len(all))
	})
}

// TestUnreferencedObjects checks that objects to which the log does not refer are validated too. Unused objects that a
// crashed broker left in the store must not be reported as faults.
func TestUnreferencedObjects(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level int) {
		sound := objects.NewMem()
		fill(t, sound, level)
		status := func(id, epoch int) string {
			return fmt.Sprintf(`{"format":1,"id":%d,"process":18446744073709551615,"beat":1,"state":"serves","epoch":%d}`, id, epoch)
		}
		log := names(t, sound, "log/")
		for _, c := range []struct {
			name     string
			objects  map[string]string
			unneeded int
			want     string // empty if no fault is expected
		}{
			{"unreferenced pieces, parts and checkpoint", map[string]string{"data/1/99": "x", "part/2/5/0": "x", "base/2/99": "x", "check/0123456789abcdef": "x"}, 4, ""},
			{"a fence that came too late", map[string]string{name{kind: "log", n: 2}.String(): text(t, sound, log[len(log)-1])}, 1, ""},
			{"pieces of a future epoch", map[string]string{"data/4/1": "x"}, 1, "the log ends with epoch 3"},
			{"a part of a future position", map[string]string{"part/3/9999/0": "x"}, 1, "the log ends at position"},
			{"an invalid name", map[string]string{"data/01/1": "x"}, 0, "invalid object name"},
			{"brokers", map[string]string{"b/1": status(1, 2), "b/1001": status(1001, 3), "id/fffffc16": "ff", "id/fffffc15": "1"}, 0, ""},
			{"two brokers with one epoch", map[string]string{"b/1": status(1, 3), "b/2": status(2, 3)}, 0, "brokers 1 and 2 both had epoch 3"},
			{"a log that was restored to an earlier state", map[string]string{"b/1": status(1, 4)}, 0, "broker 1 had epoch 4"},
			{"a truncated secret", map[string]string{"secret": "x"}, 0, "the secret has 1 bytes, want 32"},
			{"the id of another broker", map[string]string{"b/1": status(2, 1)}, 0, "the object describes broker 2"},
			{"a gap in the broker ids", map[string]string{"id/fffffc15": "1"}, 0, "1001 is missing"},
		} {
			store := sound.Clone()
			for object, text := range c.objects {
				if err := store.Create(t.Context(), object, []byte(text)); err != nil {
					t.Fatal(err)
				}
			}
			found := check(t, store, "")
			if text := strings.Join(found.faults, "\n"); !strings.Contains(text, c.want) || (text == "") != (c.want == "") || len(found.unneeded) != c.unneeded {
				t.Errorf("%s: found %q, want %q; unneeded %q", c.name, found.faults, c.want, found.unneeded)
			}
		}
	})
}
