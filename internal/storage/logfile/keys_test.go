package logfile

import (
	"bytes"
	"strconv"
	"testing"
)

func TestKeyFilter(t *testing.T) {
	const keys = 8000
	filter := NewKeyFilter(7, 64<<20)
	for i := range keys {
		filter.Add([]byte(strconv.Itoa(i)))
	}
	data := filter.Encode(&Summary{SummaryFields: SummaryFields{Base: 7, Size: 1 << 20}, Open: []int64{3}})
	f := bytes.NewReader(data)
	s, err := ReadSummary(f)
	if err != nil || len(data) > 4*keys || len(s.Open) != 1 {
		t.Fatalf("%+v in %d bytes, %v", s, len(data), err)
	}
	falsePositives := 0
	for i := range 3 * keys {
		found, err := s.MayHold(f, []uint64{KeyHash([]byte(strconv.Itoa(i)))})
		if err != nil || i < keys && !found {
			t.Fatalf("key %d: %v, %v", i, found, err)
		}
		if found && i >= keys {
			falsePositives++
		}
	}
	if falsePositives > 2*keys/1000 {
		t.Errorf("%d false positives", falsePositives)
	}
}
