package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

// sample describes a store by the text of its objects, without checksums. The tests of this file follow the
// specification, and use no code of the broker.
type sample map[string]string

func logOf(volume, n uint64) string { return name{kind: "log", volume: volume, n: n}.String() }

// listBytes is the length to which the list of a sample is padded.
const listBytes = 300

// grown returns a store that was upgraded and split in two. Volume 1 was split again, and its child has no log yet.
func grown() sample {
	const (
		f = `{"id":1,"name":"f","size":10,"pieces":[{"object":"data/1/1","at":1,"bytes":2},` +
			`{"object":"data/3/2","bytes":8,"block":4,"list":300,"from":6}]}`
		g = `{"id":2,"name":"g","size":2,"pieces":[{"object":"v/1/data/2/1","bytes":2,"block":4}]}`
	)
	return sample{
		"grow/1":    `{"format":2,"volumes":2}`,
		"grow/2":    `{"format":2,"volumes":4}`,
		"level/2":   `{"format":1,"epoch":1}`,
		"b/1":       `{"format":1,"formats":2,"level":2,"splits":true,"id":1,"process":1,"beat":1,"state":"serves","epoch":3,"volumes":[{"number":1,"modulus":4,"epoch":2,"run":3}]}`,
		logOf(0, 1): `{"format":1,"epoch":1,"owner":7,"fence":true}`,
		logOf(0, 2): `{"format":2,"epoch":2,"fence":true}`,
		logOf(0, 3): `{"format":2,"epoch":3,"owner":8,"fence":true}`,
		logOf(0, 4): `{"format":2,"epoch":3,"owner":8,"base":"base/3/3","covered":3,"modulus":2}`,
		logOf(0, 5): `{"format":2,"epoch":3,"owner":8,"base":"base/3/3","covered":3,"modulus":2}` + "\x02\x01\x0a\x01!",
		"data/1/1":  "old",
		"data/3/1":  "0123456789",
		"data/3/2": `[{"object":"data/1/8","bytes":5},{"object":"data/3/1","at":1,"bytes":8,"block":4,"skip":1,"rest":1},` +
			`{"object":"data/1/1","bytes":3},{"object":"data/1/9","bytes":1}]`,
		"base/3/3":     `{"format":2,"covered":3,"fences":[1,2,3],"modulus":2,"children":[1],"files":[` + f + `]}`,
		logOf(1, 1):    `{"format":2,"epoch":1,"fence":true,"base":"base/3/3","modulus":2}`,
		logOf(1, 2):    `{"format":2,"epoch":2,"owner":9,"fence":true,"base":"base/3/3","modulus":2}`,
		logOf(1, 4):    `{"format":2,"epoch":2,"owner":9,"base":"v/1/base/2/2","covered":3,"modulus":4}`,
		"v/1/data/2/1": "v1",
		"v/1/base/2/2": `{"format":2,"covered":3,"fences":[1,2],"modulus":4,"children":[3],"files":[` + f + "," + g + `]}`,
	}
}

// headLength returns the length of the JSON with which text starts.
func headLength(text string) int64 {
	d := json.NewDecoder(strings.NewReader(text))
	_ = d.Decode(new(any))
	return d.InputOffset()
}

func (s sample) store(t *testing.T) objects.Store {
	t.Helper()
	store := objects.NewMem()
	seal := func(b []byte) []byte { return written(slices.Clip[[]byte])(append(b, 0, 0, 0, 0)) }
	for object, text := range s {
		data := []byte(text)
		switch n, _ := parseName(object); {
		case text == "":
			continue
		case n.kind == "log":
			data = seal(append(binary.AppendUvarint(nil, uint64(headLength(text))), text...))
		case n.kind == "base", n.kind == "grow":
			data = seal(data)
		case n.kind == "data" && n.epoch > 1:
			if data = nil; text[0] == '[' {
				text = fmt.Sprintf("%-*s", listBytes, text)
			}
			for block := range slices.Chunk([]byte(text), 4) {
				data = binary.BigEndian.AppendUint32(append(data, block...), blockSum(object, int64(len(data)), block))
			}
		}
		if err := store.Create(t.Context(), object, data); err != nil {
			t.Fatal(err)
		}
	}
	return store
}

func TestBlockOfTheSpecification(t *testing.T) {
	if got, err := unblock("data/1/1", 6, 4096, []byte("cde\x4f\x7c\xde\x5a")); string(got) != "cde" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestSeveralVolumes(t *testing.T) {
	for _, fence := range []string{"", `{"format":2,"epoch":1,"fence":true,"base":"v/1/base/2/2","modulus":4}`} {
		s, out := grown(), t.TempDir()
		s[logOf(3, 1)] = fence
		if c := check(t, s.store(t), out); len(c.faults) > 0 || len(c.unneeded) > 0 {
			t.Errorf("faults %q, unneeded %q", c.faults, c.unneeded)
		}
		const f = "ld2345678o"
		want := map[string]string{
			"volume_0/": "", "volume_0/f": f + "!", "volume_1/": "", "volume_1/f": f, "volume_1/g": "v1",
			"volume_3/": "", "volume_3/f": f, "volume_3/g": "v1",
		}
		if got := files(t, disk.OS(), out); !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func wantFault(t *testing.T, store objects.Store, want string) {
	t.Helper()
	if found := check(t, store, "").faults; !strings.Contains(strings.Join(found, "\n"), want) {
		t.Errorf("found %q, want %q", found, want)
	}
}

func TestImportedVolumes(t *testing.T) {
	const fence = `{"format":2,"epoch":1,"owner":1,"fence":true,"modulus":2}`
	s := sample{"grow/1": `{"format":2,"volumes":2}`, logOf(0, 1): fence, logOf(1, 1): fence}
	if c := check(t, s.store(t), ""); len(c.faults) > 0 || len(c.volumes) != 2 {
		t.Errorf("faults %q in %d volumes", c.faults, len(c.volumes))
	}
	delete(s, logOf(1, 1))
	wantFault(t, s.store(t), "volume 1: the log is missing")
}

func TestEveryByteOfABlockIsChecked(t *testing.T) {
	store := grown().store(t)
	for _, object := range []string{"data/3/1", "data/3/2", "v/1/data/2/1"} {
		for i := range len(text(t, store, object)) {
			edit(t, store, object, flipped(i+1))
			wantFault(t, store, object+": checksum mismatch")
			edit(t, store, object, flipped(i+1))
		}
	}
	edit(t, store, "data/3/1", func(b []byte) []byte { return slices.Concat(b[8:16], b[:8], b[16:]) })
	wantFault(t, store, "data/3/1: checksum mismatch")
}

// TestRulesOfFormat2 breaks one rule at a time, with valid checksums.
func TestRulesOfFormat2(t *testing.T) {
	// If old is empty, by is the whole object. An empty object is deleted.
	for _, c := range []struct{ object, old, by, want string }{
		{"data/3/1", "", "", "the list in data/3/2: data/3/1 is missing"},
		{"data/3/2", "", "", "data/3/2 is missing"},
		{"data/3/2", `"skip":1,"rest":1`, `"list":1`, "a list contains a list"},
		{"data/3/2", `"rest":1`, `"rest":4`, "a field out of range"},
		{"data/3/2", `"block":4,`, ``, "fields that exclude each other"},
		{"data/3/2", `,"block":4,"skip":1,"rest":1`, ``, "data/3/1: the object is used in format 1"},
		{"data/3/2", `,{"object":"data/1/1","bytes":3},{"object":"data/1/9","bytes":1}`, ``, "1 bytes too short"},
		{"base/3/3", `"from":6`, `"from":4`, "data/1/8 is missing"},
		{"base/3/3", `"from":6`, `"from":9`, "data/1/9 is missing"},
		{"base/3/3", `data/1/1`, `v/1/data/2/1`, "volume 1 is not an ancestor"},
		{"base/3/3", `"format":2`, `"format":1`, "has fields of format 2"},
		{"base/3/3", `"modulus":2`, `"modulus":4`, "the checkpoint has modulus 4"},
		{"base/3/3", `[1],`, `[],`, "partition number 1 is in the volumes []"},
		{"base/3/3", `[1],`, `[1,2],`, "partition number 2 is in the volumes [0 2]"},
		{"base/3/3", `[1],`, `[1,1],`, "listed twice"},
		{"v/1/base/2/2", `[3]`, `[]`, "the children are [], want [3]"},
		{logOf(0, 1), `"owner":7`, `"owner":7,"modulus":1`, "has fields of format 2"},
		{logOf(0, 2), `"fence"`, `"owner":5,"fence"`, "format 2 comes after format 1"},
		{logOf(0, 3), `"format":2`, `"format":1`, "format 1 comes after format 2"},
		{logOf(0, 3), "", `{"format":2,"epoch":2}`, "only a fence of format 2 can be vacant"},
		{logOf(0, 3), `"fence"`, `"modulus":2,"fence"`, "modulus 2 comes after modulus 1"},
		{logOf(1, 1), `"fence"`, `"owner":5,"fence"`, "a child must start with a vacant fence"},
		{logOf(1, 4), `}`, "}\x07\x01d", "volume 3: the log is missing"},
		{logOf(1, 4), `v/1/base/2/2`, `base/2/2`, "is not a checkpoint of this volume"},
		{logOf(3, 1), "", `{"format":2,"epoch":1,"fence":true,"base":"base/3/3","modulus":2}`, "a checkpoint of volume 1"},
		{logOf(3, 1), "", `{"format":2,"epoch":1,"fence":true,"base":"v/1/base/2/1","modulus":4}`, "v/1/base/2/1 is missing"},
		{logOf(2, 1), "", `{"format":2,"epoch":1,"fence":true,"base":"base/3/3","modulus":4}`, "no split or import has created volume 2"},
		{"v/1/data/3/1", "", "x", "the log ends with epoch 2"},
		{"v/0/data/1/1", "", "x", "invalid object name"},
		{"v/1/secret", "", "x", "invalid object name"},
		{"grow/2", "", "", "but the chain is [1 2]"},
		{"grow/2", `4`, `5`, "5 volumes cannot follow 2"},
		{"grow/3", "", `{"format":2,"volumes":6}`, "not part of the chain"},
		{"b/1", `"epoch":2`, `"epoch":3`, "broker 1 had epoch 3 of volume 1"},
	} {
		s := grown()
		if c.old != "" {
			c.by = strings.Replace(s[c.object], c.old, c.by, 1)
		}
		s[c.object] = c.by
		wantFault(t, s.store(t), c.want)
	}
}

func TestListOfLossesHasValidName(t *testing.T) {
	for _, object := range []string{"losses.txt", "v/1/losses.txt"} {
		if n, err := parseName(object); err != nil || !slices.Contains(standaloneKinds, n.kind) {
			t.Errorf("%s is parsed as %+v, %v; want a standalone object", object, n, err)
		}
	}
}
