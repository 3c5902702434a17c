package node

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"

	"ottla/internal/coordination/transactor"
	"ottla/internal/storage/partition"
)

// TestLargestMarkFits checks the size limit, above which a transaction's markers could never be sent.
func TestLargestMarkFits(t *testing.T) {
	target := transactor.Target{
		Place: transactor.Place{Topic: strings.Repeat("a", 249), Index: math.MaxInt32, Number: math.MaxUint64},
		Since: partition.Point{Number: math.MaxUint64, LeaderEpoch: math.MaxInt32, Offset: math.MaxInt64},
	}
	text, err := json.Marshal(transactor.MarkRequest{
		ID: strings.Repeat("\x00", math.MaxInt16), Targets: slices.Repeat([]transactor.Target{target}, transactor.CallPartitionsMax),
	})
	if err != nil || int64(len(text)) > markCall.RequestBytesMax {
		t.Errorf("%d bytes, limit %d, error %v", len(text), markCall.RequestBytesMax, err)
	}
}
