package batch

import (
	"bytes"
	"testing"
)

func TestJoin(t *testing.T) {
	var buffer []byte
	for offset := range int64(4) {
		buffer = AppendEmpty(buffer, Header{BaseOffset: offset, ProducerID: NoProducerID})
	}
	original := bytes.Clone(buffer)
	for order, shares := range map[string]bool{"0": true, "12": true, "0123": true, "02": false, "013": false, "301": false, "11": false} {
		var batches []Batch
		var want []byte
		for _, digit := range order {
			b, err := Parse(buffer[(digit-'0')*HeaderSize:])
			if err != nil {
				t.Fatal(err)
			}
			batches, want = append(batches, b), append(want, b.Bytes()...)
		}
		got, first := Join(batches), batches[0].Bytes()
		if !bytes.Equal(got, want) || (&got[0] == &first[0]) != shares {
			t.Errorf("%s: got %x, want %x, sharing the buffer: %v", order, got, want, shares)
		}
		if _, _ = append(got, 0xff), append(first, 0xff); !bytes.Equal(buffer, original) {
			t.Fatalf("%s: the buffer was overwritten", order)
		}
	}
}
