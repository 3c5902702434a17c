package main

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestVerifyFindsLossAndDamage(t *testing.T) {
	bulk, err := buildBatch(7, 2, recordBytes)
	if err != nil {
		t.Fatal(err)
	}
	p := &producer{topic: "t", partitions: []int32{0, 1}, id: 7, bulk: bulk, acked: 4}
	stored := func(partition int, sequence int32, offset uint64) []byte {
		b := slices.Clone(p.encode(request{batch: bulk, sequence: sequence}).Topics[0].Partitions[partition].Records)
		binary.BigEndian.PutUint64(b, offset)
		return b
	}
	flipped := stored(0, 2, 2)
	flipped[100] ^= 1
	for name, c := range map[string]struct {
		second []byte
		end    int64
		offset int64
		err    string
	}{
		"whole":             {stored(0, 2, 2), 4, 4, ""},
		"a partial batch":   {stored(0, 2, 2)[:100], 4, 2, ""},
		"a lost end":        {nil, 2, 0, "4 were acknowledged"},
		"a flipped bit":     {flipped, 4, 2, "checksum"},
		"a duplicate":       {stored(0, 0, 2), 4, 2, "another offset"},
		"a gap":             {stored(0, 2, 3), 4, 2, "another offset"},
		"another partition": {stored(1, 2, 2), 4, 2, "another partition"},
	} {
		offsets := map[int32]int64{}
		err := p.verifyResponse(&kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{
			Partitions: []kmsg.FetchResponseTopicPartition{{HighWatermark: c.end, RecordBatches: append(stored(0, 0, 0), c.second...)}},
		}}}, offsets)
		if offsets[0] != c.offset || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: got offset %d and %v, want %d and %q", name, offsets[0], err, c.offset, c.err)
		}
	}
}
