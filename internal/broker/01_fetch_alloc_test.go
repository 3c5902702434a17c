package broker

import (
	"bytes"
	"testing"

	"ottla/internal/protocol/wire"
)

// fetchAllocationsMax is what one fetch of one partition may allocate between its decoded request and its encoded
// answer, however many records it carries: the request's state, the cursor of its answer and room for the encoding.
const fetchAllocationsMax = 8

// TestFetchAllocations holds the hot path of a fetch to a handful of allocations a request and none a record or batch.
func TestFetchAllocations(t *testing.T) {
	for _, c := range []struct {
		name    string
		batches int
		value   int // bytes
	}{
		{"one record", 1, 20},
		{"hundreds of small batches", 400, 100},
		{"a megabyte", 128, 8000},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStack(t)
			topic := s.topic("orders", 1)
			s.fill(topic, 0, c.batches, string(bytes.Repeat([]byte("x"), c.value)))
			r := s.request(fetchRequest(topic, 0, 0), 16)
			dst := make([]byte, 0, 4<<20)
			got := testing.AllocsPerRun(100, func() {
				resp, err := s.b.Handle(t.Context(), r).Wait(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if dst = resp.AppendTo(dst[:0]); len(dst) < c.batches*c.value {
					t.Fatalf("%d bytes: records are missing", len(dst))
				}
				resp.(wire.Releaser).Release()
			})
			if got > fetchAllocationsMax {
				t.Errorf("%v allocations a request, want at most %d", got, fetchAllocationsMax)
			}
		})
	}
}

// TestIncrementalFetchAllocations checks that a waiting fetch allocates nothing for each partition of its session.
func TestIncrementalFetchAllocations(t *testing.T) {
	const partitions, allocationsMax = 500, 150 // The count includes building the request.
	s := newStack(t)
	topic := s.topic("orders", partitions)
	indexes := make([]int32, partitions)
	for i := range indexes {
		indexes[i] = int32(i)
	}
	req := fetchRequest(topic, 0, indexes...)
	req.SessionEpoch = sessionInitialEpoch
	fetch := func() int32 {
		resp, err := s.b.Handle(t.Context(), s.request(req, 12)).Wait(t.Context())
		if err != nil || resp.(*fetch).use.code != codeNone {
			t.Fatalf("the fetch in epoch %d has failed: %v", req.SessionEpoch, err)
		}
		defer resp.(wire.Releaser).Release()
		req.SessionEpoch++
		return resp.(*fetch).sessionID
	}
	req.SessionID = fetch()
	req.Topics, req.MinBytes, req.MaxWaitMillis = nil, 1, 20
	if got := testing.AllocsPerRun(5, func() { fetch() }); got > allocationsMax {
		t.Errorf("%v allocations a request, want at most %d", got, allocationsMax)
	}
}
