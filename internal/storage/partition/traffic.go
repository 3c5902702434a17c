package partition

import (
	"sync/atomic"

	"ottla/internal/base/metrics"
	"ottla/internal/protocol/batch"
)

// traffic counts the data of a partition since the last call of TakeTraffic. A request already holds its partition, so
// counting here needs neither a lookup nor a lock.
type traffic struct {
	bytesIn, recordsIn, bytesOut, recordsOut atomic.Int64
}

func (t *traffic) countAppended(h batch.Header) {
	t.bytesIn.Add(h.Size())
	if !h.Control() {
		t.recordsIn.Add(int64(h.RecordCount))
	}
}

// CountFetched counts batches that are sent to a consumer. Their records are counted as offsets, because batches that
// are sent from their file are not read.
func (p *Partition) CountFetched(bytes, offsets int64) {
	p.traffic.bytesOut.Add(bytes)
	p.traffic.recordsOut.Add(offsets)
}

// TakeTraffic returns the traffic since its last call.
func (p *Partition) TakeTraffic() metrics.Traffic {
	t := &p.traffic
	return metrics.Traffic{
		BytesIn:    t.bytesIn.Swap(0),
		RecordsIn:  t.recordsIn.Swap(0),
		BytesOut:   t.bytesOut.Swap(0),
		RecordsOut: t.recordsOut.Swap(0),
	}
}
