package batch

import (
	"encoding/hex"
	"errors"
	"testing"
)

// TestMarkerBytes checks that markers are encoded as in Kafka 4.3, with version 0 in both key and value.
func TestMarkerBytes(t *testing.T) {
	for _, m := range []Marker{{true, 7}, {false, 0}, {true, 1<<31 - 1}} {
		raw, err := BuildMarker(nil, 5, 3, m, 1234)
		if err != nil {
			t.Fatal(err)
		}
		b, err := ParseOne(raw)
		if err != nil {
			t.Fatal(err)
		}
		got, found, err := b.Marker()
		if err != nil || !found || got != m {
			t.Fatalf("got %+v, %v, %v, want %+v", got, found, err, m)
		}
		if h := b.Header(); h.ProducerID != 5 || h.ProducerEpoch != 3 || h.BaseSequence != NoSequence || !h.Transactional() || h.MaxTimestamp != 1234 {
			t.Fatalf("got header %+v", h)
		}
	}
	raw, err := BuildMarker(nil, 5, 3, Marker{true, 7}, 1234)
	if err != nil {
		t.Fatal(err)
	}
	// length, attributes, timestamp delta, offset delta, key length and key, value length and value, headers
	if got, want := hex.EncodeToString(raw[HeaderSize:]), "20000000"+"08"+"00000001"+"0c"+"000000000007"+"00"; got != want {
		t.Fatalf("got the record %s, want %s", got, want)
	}
}

func TestMarkerOfOthers(t *testing.T) {
	build := func(attributes int16, recs ...Record) Batch {
		raw, err := Build(nil, Header{ProducerID: 1, Attributes: attributes, BaseSequence: NoSequence}, CodecNone, recs)
		if err != nil {
			t.Fatal(err)
		}
		b, err := ParseOne(raw)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	control := AttributeControl | AttributeTransactional
	for name, c := range map[string]struct {
		b    Batch
		want error
	}{
		"data":             {build(0, Record{Key: []byte{0, 0, 0, 1}, Value: make([]byte, 6)}), nil},
		"lost its record":  {build(control), nil},
		"a leader changed": {build(control, Record{Key: []byte{0, 0, 0, 2}, Value: []byte{1}}), nil},
		"short key":        {build(control, Record{Key: []byte{0}}), ErrInvalidRecord},
		"short value":      {build(control, Record{Key: []byte{0, 0, 0, 1}, Value: []byte{0}}), ErrInvalidRecord},
	} {
		if _, found, err := c.b.Marker(); found || !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, %v, want error %v", name, found, err, c.want)
		}
	}
}
