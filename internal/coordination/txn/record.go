package txn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// ErrRecord is returned for bytes that are not a valid __transaction_state record.
var ErrRecord = errors.New("invalid transaction state record")

// Key returns the record key for a transactional id.
func Key(id string) []byte {
	k := kmsg.TxnMetadataKey{TransactionalID: id}
	return k.AppendTo(nil)
}

// ParseKey is the inverse of Key; known is false for kinds of records that a newer version may write.
func ParseKey(key []byte) (id string, known bool, err error) {
	if len(key) < 2 {
		return "", false, fmt.Errorf("%w: a key of %d bytes is too short", ErrRecord, len(key))
	}
	if version := binary.BigEndian.Uint16(key); version != 0 {
		return "", false, nil
	}
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return "", false, fmt.Errorf("%w: key %x: %w", ErrRecord, key, err)
	}
	return k.TransactionalID, true, nil
}

// lastEpochTag is the tagged field that holds LastEpoch after InitProducerId, where it cannot be derived. Without it, a
// coordinator that recovers from the log would fence a producer that retries. Kafka and earlier versions skip it.
const lastEpochTag = 10_000

// Value encodes t as a record value. level is the current level of the feature transaction.version.
func (t *Txn) Value(level int16) []byte {
	v := kmsg.NewTxnMetadataValue()
	v.Version = min(level, VersionFlexible)
	v.ProducerID = t.ProducerID
	v.ProducerEpoch = t.Epoch
	v.PreviousProducerID = t.PreviousID
	v.NextProducerID = t.NextID
	v.TimeoutMillis = t.TimeoutMillis
	v.State = kmsg.TransactionState(t.State)
	v.ClientTransactionVersion = t.Version
	v.LastUpdateTimestamp = t.UpdateMillis
	v.StartTimestamp = t.StartMillis
	if t.State != Empty {
		v.Topics = []kmsg.TxnMetadataValueTopic{} // empty rather than null, which Kafka cannot read here
	} else if t.LastEpoch != noEpoch {
		v.UnknownTags.Set(lastEpochTag, kbin.AppendInt16(nil, t.LastEpoch))
	}
	for i := 0; i < len(t.Partitions); {
		topic := kmsg.NewTxnMetadataValueTopic()
		topic.Topic = t.Partitions[i].Topic
		for ; i < len(t.Partitions) && t.Partitions[i].Topic == topic.Topic; i++ {
			topic.Partitions = append(topic.Partitions, t.Partitions[i].Index)
		}
		v.Topics = append(v.Topics, topic)
	}
	return v.AppendTo(nil)
}

// ParseValue is the inverse of Value. If the record lacks LastEpoch, that is derived from the other fields if
// possible, and is -1 otherwise.
func ParseValue(value []byte) (*Txn, error) {
	r := fields.NewReader(value, false)
	v, lastEpoch := readValue(&r)
	if !r.Ok() {
		return nil, fmt.Errorf("%w: the value is truncated after %d bytes", ErrRecord, len(value))
	}
	if v.Version > VersionFlexible || v.State < 0 || int(v.State) >= len(stateNames) {
		return nil, fmt.Errorf("%w: unsupported version %d or state %d", ErrRecord, v.Version, v.State)
	}
	t := &Txn{
		ProducerID:    v.ProducerID,
		PreviousID:    v.PreviousProducerID,
		NextID:        v.NextProducerID,
		Epoch:         v.ProducerEpoch,
		LastEpoch:     noEpoch,
		Version:       v.ClientTransactionVersion,
		State:         State(v.State),
		TimeoutMillis: v.TimeoutMillis,
		StartMillis:   v.StartTimestamp,
		UpdateMillis:  v.LastUpdateTimestamp,
	}
	for _, topic := range v.Topics {
		for _, index := range topic.Partitions {
			t.Partitions = append(t.Partitions, Partition{topic.Topic, index})
		}
	}
	slices.SortFunc(t.Partitions, ComparePartitions)
	switch {
	case t.State == Ongoing:
		t.PreviousID = t.ProducerID // older Ottla versions stored a stale PreviousID in this state
	case t.State == Empty:
		t.LastEpoch = lastEpoch
	case t.Version >= VersionBumps && t.Epoch == 0: // the previous producer id ran out of epochs
		t.LastEpoch = epochExhausted
	case t.Version >= VersionBumps: // the decision has bumped the epoch
		t.LastEpoch = t.Epoch - 1
	}
	return t, nil
}
