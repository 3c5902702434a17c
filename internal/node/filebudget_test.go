package node

import (
	"math"
	"testing"

	"ottla/internal/storage/seglog"
)

func TestDivideFiles(t *testing.T) {
	defaults := fileDemand{connections: 10_000}
	for _, c := range []struct {
		limit                 int
		demand                fileDemand
		connections, segments int
	}{
		{math.MaxInt32, defaults, 10_000, seglog.OpenFilesMaxDefault},
		{32768, defaults, 10_000, seglog.OpenFilesMaxDefault},
		{32768, fileDemand{connections: 10_000, hasRegistry: true, hasStore: true}, 10_000, 13_576},
		{4096, defaults, 2624, 512},
		{1024, defaults, 512, 256},
		{1024, fileDemand{connections: 100}, 100, 668},
		{1024, fileDemand{connections: 10_000, segments: 10}, 758, 10},
		{1024, fileDemand{connections: 10_000, segments: 16384}, 384, 384},
		{256, defaults, 84, 64},
		{0, defaults, 8, 1}, // 0 would select the defaults of the server and the log
	} {
		if b := divideFiles(c.limit, c.demand); b.connections != c.connections || b.segments != c.segments {
			t.Errorf("%d files for %+v: %+v, want %d and %d", c.limit, c.demand, b, c.connections, c.segments)
		}
	}
}

func TestFileBudgetLeavesAReserve(t *testing.T) {
	for limit := 256; limit < 1<<21; limit += limit / 7 {
		for _, segments := range []int{0, 1, 1 << 20} {
			d := fileDemand{connections: math.MaxInt32, segments: segments, hasRegistry: true, hasStore: true}
			b := divideFiles(limit, d)
			listeners := b.http + b.registry + b.peerHellos
			serving := listeners + b.connections + b.delayed + b.segments + 2*b.tables
			if free := limit - max(serving, listeners+2*b.relayed); free < 64 {
				t.Errorf("%+v leaves %d files", b, free)
			}
		}
	}
}
