package volume

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
)

// appendRun appends content to an object as a new piece.
func appendRun(object, content []byte, block int32) ([]byte, piece) {
	p := piece{Object: "data/1/1", At: int64(len(object)), Bytes: int64(len(content)), Block: block}
	object = slices.Concat(object, make([]byte, p.stored().bytes()-p.Bytes), content)
	p.encode(object[p.At:])
	return object, p
}

// TestDocumentedBlocks checks the example in the description of the format.
func TestDocumentedBlocks(t *testing.T) {
	object, _ := appendRun(nil, []byte("ab"), storedBlockBytes)
	object, p := appendRun(object, []byte("cde"), storedBlockBytes)
	if got := fmt.Sprintf("% x", object); got != "61 62 b2 21 5f d9 63 64 65 4f 7c de 5a" {
		t.Errorf("the object is %s", got)
	}
	if got := p.slice(span{1, 2}); got != (piece{Object: "data/1/1", At: 7, Bytes: 1, Block: 4096, Skip: 1, Rest: 1}) {
		t.Errorf("the piece is %+v", got)
	}
}

// TestSlicedBlocks reads every slice of every slice of a piece.
func TestSlicedBlocks(t *testing.T) {
	for block := range int32(6) {
		content := randomBytes(1, 12)
		object, whole := appendRun([]byte("before"), content, block)
		var check func(p piece, want []byte, depth int)
		check = func(p piece, want []byte, depth int) {
			stored, salvaged := object[p.stored().from:p.stored().to], make([]byte, p.Bytes)
			got, err := p.decode(slices.Clone(stored))
			must(t, err, p.salvage(salvaged, slices.Clone(stored)))
			if !p.valid() || !bytes.Equal(got, want) || !bytes.Equal(salvaged, want) {
				t.Fatalf("%+v reads as %x and is salvaged as %x, want %x", p, got, salvaged, want)
			}
			for to := p.Bytes; to > 0 && depth < 2; to-- {
				for from := range to {
					check(p.slice(span{from, to}), want[from:to], depth+1)
				}
			}
		}
		check(whole, content, 0)
	}
}

// wantDamageFound checks that a read, a check and an export name a damaged object, and that a salvage replaces at most
// lossMax bytes of the file closedName, all with zeros.
func wantDamageFound(t *testing.T, store objects.Store, object string, content []byte, lossMax int) {
	t.Helper()
	o, accept := Options{Store: store, Local: disk.NewMem(), Dir: dir}, func(disk.FS) error { return nil }
	fsys, end, err := Inspect(t.Context(), o)
	must(t, err)
	var checkErr error
	must(t, fsys.(directory).VerifyUnread(func(_ string, err error) { checkErr = err }))
	_, readErr := disk.ReadFile(fsys, closedName, 1<<20)
	must(t, end())
	for use, err := range map[string]error{"read": readErr, "check": checkErr, "export": Export(t.Context(), o, accept)} {
		if !errors.Is(err, disk.ErrDamaged) || !strings.Contains(err.Error(), object+" ") {
			t.Fatalf("%s: got %v, want damage to %s", use, err, object)
		}
	}
	o.ZeroMissing = true
	must(t, Export(t.Context(), o, accept))
	got, err := disk.ReadFile(o.Local, closedName, 1<<20)
	must(t, err)
	for i := range content {
		if got[i] != content[i] {
			if lossMax--; got[i] != 0 || lossMax < 0 {
				t.Fatalf("with damage to %s, byte %d is salvaged as %d", object, i, got[i])
			}
		}
	}
}

// TestDamagedBlocks changes each byte of a data object and of a list, shortens them there, and misplaces intact bytes.
// The store was upgraded, so the file also has pieces without checksums.
func TestDamagedBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sound, content, list := listedStore(t, 0)
		read := func(name string) []byte {
			data, err := sound.Get(t.Context(), name, 0, -1)
			must(t, err)
			return data
		}
		try := func(name string, data []byte, lossMax int) {
			store := sound.Clone()
			must(t, store.Put(t.Context(), name, data))
			wantDamageFound(t, store, name, content, lossMax)
		}
		for name, lossMax := range map[string]int{listedObject: storedBlockBytes, list.Object: int(list.Bytes)} {
			size := len(read(name))
			for at := size - 1; at >= 0; at -= longtest.Or(size/12, 1) {
				data := read(name)
				try(name, data[:at], lossMax+size-at)
				data[at] ^= 1 << (at % 8)
				try(name, data, lossMax)
			}
		}
		const step = storedBlockBytes + 4
		data := read(listedObject)
		try(listedObject, slices.Concat(data[step:2*step], data[:step], data[2*step:]), 2*storedBlockBytes)
		try(listedObject, read("data/5/1"), len(data))
	})
}

// FuzzPieces checks that no list or checkpoint makes a reader panic, or return the wrong number of bytes.
func FuzzPieces(f *testing.F) {
	object, _ := appendRun(nil, []byte("abcdefg"), 3)
	for _, seed := range []string{
		`[{"object":"data/1/1","at":1,"bytes":4,"block":3,"skip":1,"rest":1},{"object":"data/1/1","bytes":2}]`,
		`[{"object":"data/1/1","bytes":9223372036854775807,"block":1}]`, `[{"object":"x","bytes":1,"skip":-1}]`,
		`{"format":2,"files":[{"size":1,"pieces":[{"object":"data/1/1","bytes":1,"block":3,"list":7,"from":2}]}]}`,
	} {
		f.Add([]byte(seed), object)
	}
	f.Fuzz(func(t *testing.T, text, object []byte) {
		pieces, ok := decodeList(text)
		if b, err := decodeBase("base/1/2", text); err == nil && len(b.Files) > 0 {
			pieces = b.Files[0].Pieces
		} else if !ok {
			return
		}
		for _, p := range slicePieces(pieces, span{0, 1000}) {
			if p.isList() {
				p = p.text()
			}
			stored := object[min(p.stored().from, int64(len(object))):]
			got, err := p.decode(slices.Clone(stored))
			if int64(len(got)) > p.Bytes || (err == nil) != (int64(len(got)) == p.Bytes) {
				t.Errorf("%+v has %d bytes, %v", p, len(got), err)
			}
		}
	})
}
