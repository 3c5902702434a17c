package ledger

import (
	"slices"
	"testing"

	"ottla/internal/protocol/batch"
)

func TestSearchFindsCompressedMarks(t *testing.T) {
	first, second := &Record{Number: 1}, &Record{Number: 2}
	content := []batch.Record{{Value: first.value()}, {Offset: 1, Value: second.value()}}
	for _, codec := range []int8{batch.CodecGzip, batch.CodecSnappy, batch.CodecLZ4, batch.CodecZstd} {
		found := FoundMarks{}
		found.Search("the file", slices.Concat([]byte("\x02 other bytes"), mustBuild(batch.Header{}, codec, content)))
		if found[first.mark()] == "" || found[second.mark()] == "" {
			t.Errorf("the search has found %v in a batch of %s", found, batch.CodecName(codec))
		}
	}
}
