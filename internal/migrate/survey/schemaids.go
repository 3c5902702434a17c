package survey

import (
	"encoding/binary"
	"slices"
	"time"

	"ottla/internal/protocol/batch"
)

const (
	// schemaIDsMax limits the schema ids that a sample keeps for a topic. Binary data can look like any number of them.
	schemaIDsMax = 20
	// scanTimeMax limits the search for them, in addition to sampleTimeMax.
	scanTimeMax = 2 * time.Second
)

// scan adds the schema ids in the keys and values of b to SchemaIDs. It must follow measure, so that it does not hold
// a batch in memory that expands beyond the usual limit.
func (s *Sample) scan(topic string, b batch.Batch) {
	_, expands := s.Expanding[topic]
	unmeasured := s.measuring > measureTimeMax
	if b.Header().Control() || expands || unmeasured || s.scanning > scanTimeMax {
		return
	}
	start := time.Now()
	ids := s.SchemaIDs[topic]
	_ = b.Records(func(r batch.Record) error { // Like measure, it ignores a batch that does not decompress.
		ids = withSchemaID(withSchemaID(ids, r.Key), r.Value)
		return nil
	})
	s.scanning += time.Since(start)
	if len(ids) > 0 {
		s.SchemaIDs[topic] = ids
	}
}

// withSchemaID adds the id that follows a zero byte at the start of data. It keeps the lowest ids, because a registry
// issues those first.
func withSchemaID(ids []int32, data []byte) []int32 {
	if len(data) < 5 || data[0] != 0 {
		return ids
	}
	id := int32(binary.BigEndian.Uint32(data[1:]))
	at, known := slices.BinarySearch(ids, id)
	if known || id <= 0 {
		return ids
	}
	ids = slices.Insert(ids, at, id)
	return ids[:min(len(ids), schemaIDsMax)]
}
