package batch

import (
	"math"
	"slices"
	"testing"
)

// anyRecord accepts every record.
var anyRecord = constraints{earliest: math.MinInt64, latest: math.MaxInt64}

// encodeRaw encodes records, followed by the padding that skim needs to accept the last one.
func encodeRaw(records ...rawRecord) (b []byte) {
	for i := range records {
		b = appendRaw(b, &records[i])
	}
	return append(b, make([]byte, shortVarintMax)...)
}

// checkSkim returns the number of records that skim accepts. It fails the test unless walker.next accepts them too.
func checkSkim(t *testing.T, records []byte, first, count int, d constraints) int {
	t.Helper()
	fast, careful := walker{b: records}, walker{b: records}
	index, got := fast.skim(first, count, &d)
	want := NoTimestamp
	for i := first; i < index; i++ {
		var r rawRecord
		if !careful.next(&r) {
			t.Fatalf("skim accepted %v in %x", careful.err(i), records)
		}
		timestamp := d.baseTimestamp + r.timestampDelta
		// Avoid d.allowsTimestamp, so that this check is independent of skim.
		outOfRange := (timestamp < d.earliest || timestamp > d.latest) && timestamp != NoTimestamp
		if int(r.offsetDelta) != i || outOfRange || d.key && r.key == nil {
			t.Fatalf("skim accepted record %d, %+v, with constraints %+v", i, r, d)
		}
		want = max(want, timestamp)
	}
	if index > count || got != want || fast.pos != careful.pos {
		t.Fatalf("record %d of %d, timestamp %d at byte %d; want timestamp %d at byte %d", index, count, got, fast.pos, want, careful.pos)
	}
	return index - first
}

func TestSkimStopsAtOtherRecords(t *testing.T) {
	const largest = 1<<20 - 1 // the largest three-byte varint
	key := []byte("k")
	between := constraints{baseTimestamp: 100, earliest: 90, latest: 110, key: true}
	for name, c := range map[string]struct {
		second rawRecord
		d      constraints
		passes bool
	}{
		"null key and value":      {rawRecord{offsetDelta: 1}, anyRecord, true},
		"integers of two bytes":   {rawRecord{offsetDelta: 1, timestampDelta: -65, key: make([]byte, 64), value: make([]byte, 64)}, anyRecord, true},
		"integers of three bytes": {rawRecord{offsetDelta: 1, timestampDelta: largest, key: make([]byte, 8192), value: make([]byte, 8192)}, anyRecord, true},
		"timestamp of four bytes": {rawRecord{offsetDelta: 1, timestampDelta: largest + 1}, anyRecord, false},
		"size of four bytes":      {rawRecord{offsetDelta: 1, value: make([]byte, largest)}, anyRecord, false},
		"unexpected offset delta": {rawRecord{offsetDelta: 2}, anyRecord, false},
		"a header":                {rawRecord{offsetDelta: 1, headerCount: 1, headers: []byte{0, 0}}, anyRecord, false},
		"earliest timestamp":      {rawRecord{offsetDelta: 1, timestampDelta: -10, key: key}, between, true},
		"latest timestamp":        {rawRecord{offsetDelta: 1, timestampDelta: 10, key: key}, between, true},
		"too early":               {rawRecord{offsetDelta: 1, timestampDelta: -11, key: key}, between, false},
		"too late":                {rawRecord{offsetDelta: 1, timestampDelta: 11, key: key}, between, false},
		"no timestamp":            {rawRecord{offsetDelta: 1, timestampDelta: NoTimestamp - 100, key: key}, between, true},
		"empty key":               {rawRecord{offsetDelta: 1, key: []byte{}}, between, true},
		"missing key":             {rawRecord{offsetDelta: 1}, between, false},
	} {
		t.Run(name, func(t *testing.T) {
			want := 1
			if c.passes {
				want = 3
			}
			records := encodeRaw(rawRecord{key: key}, c.second, rawRecord{offsetDelta: 2, key: key}, rawRecord{offsetDelta: 3, key: key})
			if got := checkSkim(t, records, 0, 3, c.d); got != want {
				t.Fatalf("skim accepted %d records, want %d", got, want)
			}
		})
	}
}

// TestSkimOfCorruptRecords truncates the records at each byte, and sets each byte to every possible value.
func TestSkimOfCorruptRecords(t *testing.T) {
	const first = 8191 // the next offset delta takes three bytes
	valid := encodeRaw(rawRecord{offsetDelta: first, timestampDelta: 70, key: []byte("k"), value: make([]byte, 64)}, rawRecord{offsetDelta: first + 1})
	if got := checkSkim(t, valid, first, first+3, anyRecord); got != 2 {
		t.Fatalf("skim accepted %d valid records, want 2", got)
	}
	for i := range valid {
		checkSkim(t, valid[:i], first, first+3, anyRecord)
		damaged := slices.Clone(valid)
		for value := range 256 {
			damaged[i] = byte(value)
			checkSkim(t, damaged, first, first+3, anyRecord)
		}
	}
}

// TestSkimStaysInsideRecords checks that skim rejects a record whose varint runs past the record's declared size or the
// end of the input.
func TestSkimStaysInsideRecords(t *testing.T) {
	for _, records := range []string{"\x00\x00\x80\x80", "\x04\x00\x80", "\x0e\x00\x00\x80\x80\x80\x00\x01\x00\x00\x00"} {
		if checkSkim(t, []byte(records), 0, 1, anyRecord) != 0 {
			t.Errorf("skim accepted %x", records)
		}
	}
}

// TestSkimOfLongInteger checks that skim rejects a record that would be valid if its timestamp varint ended after three
// bytes.
func TestSkimOfLongInteger(t *testing.T) {
	if checkSkim(t, []byte("\x10\x00\x80\x80\x80\x00\x01\x01\x00\x00\x00\x00"), 0, 1, anyRecord) != 0 {
		t.Error("skim accepted the record")
	}
}

// FuzzSkim checks that walker.next accepts every record that skim accepts.
func FuzzSkim(f *testing.F) {
	seeds(f, func(raw []byte) {
		if len(raw) > HeaderSize {
			f.Add(raw[HeaderSize:], uint16(0), uint8(100), int32(math.MaxInt32), false)
		}
	})
	f.Add(encodeRaw(rawRecord{offsetDelta: 70, timestampDelta: -3, key: []byte("k")}, rawRecord{offsetDelta: 71}), uint16(70), uint8(2), int32(3), true)
	f.Fuzz(func(t *testing.T, records []byte, first uint16, count uint8, deltaMax int32, key bool) {
		checkSkim(t, records, int(first), int(first)+int(count), constraints{earliest: -int64(deltaMax), latest: int64(deltaMax), key: key})
	})
}
