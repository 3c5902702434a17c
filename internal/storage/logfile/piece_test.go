package logfile

import (
	"errors"
	"testing"

	"ottla/internal/storage/journal"
)

// TestOldRecords decodes journal records in formats 1 and 2. Format 2 also marks segments whose file may be missing.
func TestOldRecords(t *testing.T) {
	const place = "\x00\x03t-0" + "\x00\x00\x00\x00\x00\x00\x00\x28" + "\x00\x00\x00\x00\x00\x00\x00\x05" + "\x00\x00\x00\x04"
	for _, c := range []struct {
		version uint16
		body    string
		create  bool
		fails   bool
	}{
		{version: 1, body: place + "data"},
		{version: 2, body: place + "\x00\x00" + "data"},
		{version: 2, body: place + "\x00\x18" + "sixteen bytes id" + "0\n1\n5 0\n" + "data", create: true},
		{version: 2, body: place + "\x00\x18" + "data", fails: true},
	} {
		pieces, err := DecodePieces(journal.Record{Version: c.version, Count: 1, Body: []byte(c.body)})
		if c.fails {
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("%q: error %v, expected %v", c.body, err, ErrCorrupt)
			}
			continue
		}
		if err != nil || len(pieces) != 1 {
			t.Fatalf("%q: %+v, %v", c.body, pieces, err)
		}
		if p := pieces[0]; p.Log != "t-0" || p.Base != 40 || p.Position != 5 || string(p.Data) != "data" || p.Create != c.create || !p.Old {
			t.Errorf("%q: %+v", c.body, p)
		}
	}
}
