package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"
)

// record returns an encoded record with one entry.
func record(run, generation, sequence uint64, data string) []byte {
	var r Builder
	r.reset(block)
	copy(r.Add([]byte("key"), len(data)), data)
	return bytes.Clone(r.seal(run, generation, sequence))
}

// TestFollowingRecords checks that decoding stops at the first record that is invalid or out of sequence.
func TestFollowingRecords(t *testing.T) {
	torn := record(1, 3, 8, "lost")
	clear(torn[54:])
	newer := record(1, 3, 8, "newer")
	newer[5]++
	for name, c := range map[string]struct {
		then    []byte
		want    int
		damaged bool
	}{
		"followed":         {record(1, 3, 8, "second"), 2, false},
		"torn":             {torn, 1, false},
		"torn in between":  {append(torn, record(1, 3, 9, "third")...), 1, true},
		"erased":           {make([]byte, block), 1, false},
		"a gap":            {record(1, 3, 9, "third"), 1, true},
		"older generation": {record(1, 1, 8, "old"), 1, false},
		"another run":      {record(2, 3, 8, "foreign"), 1, false},
		"another version":  {newer, 1, false},
		"cut":              {record(1, 3, 8, "second")[:50], 1, false},
	} {
		records, damaged, err := decodeFile(append(record(1, 3, 7, "first"), c.then...))
		if err != nil || len(records) != c.want || damaged != c.damaged {
			t.Errorf("%s: %d records, damaged %v, %v; expected %d, %v", name, len(records), damaged, err, c.want, c.damaged)
			continue
		}
		entries, err := records[0].Entries()
		if err != nil || len(entries) != 1 || string(entries[0].Key) != "key" || string(entries[0].Data) != "first" {
			t.Errorf("%s: %q, %v", name, entries, err)
		}
	}
	if _, _, err := decodeFile(newer); !errors.Is(err, ErrVersion) {
		t.Errorf("of a newer version: %v", err)
	}
}

func FuzzDecodeFile(f *testing.F) {
	f.Add([]byte{}, false)
	f.Add([]byte("\x4f\x4c\x4a\x31\x00\x01"), true)
	f.Add(record(1, 2, 3, "data"), false)
	f.Fuzz(func(t *testing.T, b []byte, sealed bool) {
		if sealed { // add a valid checksum, which random input would never have
			b = append(bytes.Clone(b), make([]byte, headBytes)...)
			binary.BigEndian.PutUint32(b, magic)
			binary.BigEndian.PutUint32(b[4:], Version<<16)
			binary.BigEndian.PutUint32(b[12:], uint32(len(b)))
			binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
		}
		records, _, err := decodeFile(b)
		if err != nil && !errors.Is(err, ErrVersion) {
			t.Fatal(err)
		}
		for _, r := range records {
			entries, err := r.Entries()
			size := 0
			for _, e := range entries {
				size += int(EntryBytes(int64(len(e.Key)), int64(len(e.Data))))
			}
			if err == nil && (size != len(r.Body) || len(entries) != int(r.Count)) {
				t.Fatalf("%d entries of %d bytes in a body of %d", len(entries), size, len(r.Body))
			}
		}
	})
}
