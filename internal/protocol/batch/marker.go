package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Marker is the content of the control record that ends a transaction.
type Marker struct {
	Commit           bool // false for an abort
	CoordinatorEpoch int32
}

// The types of control records (ControlRecordType).
const (
	controlAbort  = 0
	controlCommit = 1

	markerKeyBytes   = 4 // an int16 version and an int16 control record type
	markerValueBytes = 6 // an int16 version and an int32 coordinator epoch
)

// BuildMarker appends to dst the control batch that ends a transaction of a producer.
func BuildMarker(dst []byte, producerID int64, producerEpoch int16, m Marker, timestamp int64) ([]byte, error) {
	kind := uint16(controlAbort)
	if m.Commit {
		kind = controlCommit
	}
	key := binary.BigEndian.AppendUint16(make([]byte, 2, markerKeyBytes), kind)
	value := binary.BigEndian.AppendUint32(make([]byte, 2, markerValueBytes), uint32(m.CoordinatorEpoch))
	h := Header{
		ProducerID:    producerID,
		ProducerEpoch: producerEpoch,
		BaseSequence:  NoSequence,
		LeaderEpoch:   -1,
		Attributes:    AttributeControl | AttributeTransactional,
	}
	return Build(dst, h, CodecNone, []Record{{Timestamp: timestamp, Key: key, Value: value}})
}

// Marker decodes the transaction marker in b. found is false if b is another kind of batch, or if compaction has
// removed its record.
func (b Batch) Marker() (m Marker, found bool, err error) {
	if !b.Header().Control() {
		return m, false, nil
	}
	err = b.Records(func(r Record) error {
		if len(r.Key) < markerKeyBytes {
			return fmt.Errorf("control record key has %d bytes, needs at least %d: %w",
				len(r.Key), markerKeyBytes, ErrInvalidRecord)
		}
		kind := binary.BigEndian.Uint16(r.Key[2:])
		if kind != controlAbort && kind != controlCommit {
			return errOneRecord
		}
		if len(r.Value) < markerValueBytes {
			return fmt.Errorf("transaction marker has %d bytes, needs at least %d: %w",
				len(r.Value), markerValueBytes, ErrInvalidRecord)
		}
		m = Marker{Commit: kind == controlCommit, CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}
		found = true
		return errOneRecord
	})
	if errors.Is(err, errOneRecord) {
		err = nil
	}
	return m, found, err
}

// errOneRecord stops an iteration after the first record.
var errOneRecord = errors.New("stop after the first record")
