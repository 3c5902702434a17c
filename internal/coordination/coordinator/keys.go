package coordinator

import (
	"encoding/binary"
	"fmt"

	"ottla/internal/coordination/group"
)

// Keys in the cold store. A group's records are together, so that one seek finds what there is of it. Lengths are big-endian, and
// names that are not in memory are visited by length and then by bytes.
//
//	'g' len(2) group version(2) rest   -> value of a metadata record whose key is version, group, rest
//	'o' len(2) group rest              -> value of an offset record whose key is version 1, group, rest: topic and partition
//	'p' len(2) group rest producer(8)  -> value of an offset that a transaction of the producer has committed and that is undecided
//	't' producer(8) len(2) group rest  -> the same value again
//	'l' len(2) group                   -> empty: the group may have members or pending changes
//	'e', 'r'                           -> which group is to be looked at when: due.go
//
// Offset records of key version 0, of which Kafka still reads some, are the same key as those of version 1.
const (
	spaceGroup   = 'g'
	spaceOffset  = 'o'
	spacePending = 'p'
	spaceTxn     = 't'
	spaceLive    = 'l'

	versionBytes = 2
	lengthBytes  = 2

	partitionBytes = 4 // the end of an offset's key
	producerBytes  = 8 // the end of a pending offset's key

	offsetKeyVersion = 1
)

// groupPrefix is what all keys of a group in a space begin with.
func groupPrefix(space byte, id string) []byte {
	k := make([]byte, 0, 1+lengthBytes+len(id)+32)
	k = append(k, space)
	k = binary.BigEndian.AppendUint16(k, uint16(len(id)))
	return append(k, id...)
}

// coldKey translates the key of a record. An unknown kind is not kept.
func coldKey(record []byte) (key []byte, kind group.Kind, id string, err error) {
	kind, id, err = group.RecordGroup(record)
	if err != nil || kind == group.KindUnknown {
		return nil, kind, "", err
	}
	rest := record[versionBytes+lengthBytes+len(id):]
	if kind == group.KindOffset {
		if _, _, err := splitOffsetKey(rest); err != nil {
			return nil, kind, "", err
		}
		return append(groupPrefix(spaceOffset, id), rest...), kind, id, nil
	}
	key = append(groupPrefix(spaceGroup, id), record[:versionBytes]...)
	return append(key, rest...), kind, id, nil
}

// splitCold returns the group of a key in any space, and what follows it.
func splitCold(key []byte) (id string, rest []byte, err error) {
	const head = 1 + lengthBytes
	if len(key) < head || len(key) < head+int(binary.BigEndian.Uint16(key[1:])) {
		return "", nil, fmt.Errorf("coordinator: invalid key %x in the cold store", key)
	}
	end := head + int(binary.BigEndian.Uint16(key[1:]))
	return string(key[head:end]), key[end:], nil
}

// metadataRecordKey is the inverse of coldKey for metadata; rest is what splitCold returned.
func metadataRecordKey(id string, rest []byte) ([]byte, error) {
	if len(rest) < versionBytes {
		return nil, fmt.Errorf("coordinator: a key of group %q in the cold store has the invalid suffix %x", id, rest)
	}
	k := make([]byte, 0, versionBytes+lengthBytes+len(id)+len(rest))
	k = append(k, rest[:versionBytes]...)
	k = binary.BigEndian.AppendUint16(k, uint16(len(id)))
	k = append(k, id...)
	return append(k, rest[versionBytes:]...), nil
}

// offsetRecordKey is the key of the record that commits an offset.
func offsetRecordKey(id, topic string, partition int32) []byte {
	return appendOffsetRecordKey(make([]byte, 0, offsetRecordKeyBytes(id, topic)), id, topic, partition)
}

func offsetRecordKeyBytes(id, topic string) int {
	return versionBytes + 2*lengthBytes + len(id) + len(topic) + 4
}

func appendOffsetRecordKey(k []byte, id, topic string, partition int32) []byte {
	k = binary.BigEndian.AppendUint16(k, offsetKeyVersion)
	k = binary.BigEndian.AppendUint16(k, uint16(len(id)))
	k = append(k, id...)
	return appendTopicPartition(k, topic, partition)
}

// appendOffsetColdKey is coldKey for a key that offsetRecordKey made.
func appendOffsetColdKey(k, record []byte) []byte {
	return append(append(k, spaceOffset), record[versionBytes:]...)
}

// offsetColdKey is where the offset is in the cold store.
func offsetColdKey(id, topic string, partition int32) []byte {
	return appendTopicPartition(groupPrefix(spaceOffset, id), topic, partition)
}

// pendingPrefix is what the keys of a pending offset begin with, one for each producer; key is that of the committed offset.
func pendingPrefix(key []byte) []byte {
	k := append(make([]byte, 0, len(key)+producerBytes), key...)
	k[0] = spacePending
	return k
}

// pendingKey is where the offset is that a transaction of a producer has committed.
func pendingKey(key []byte, producer int64) []byte {
	return binary.BigEndian.AppendUint64(pendingPrefix(key), uint64(producer))
}

// splitPending is the inverse of pendingKey.
func splitPending(pending []byte) (key []byte, producer int64, err error) {
	split := len(pending) - producerBytes
	if split < 1 {
		return nil, 0, fmt.Errorf("coordinator: invalid key %x in the cold store", pending)
	}
	key = append([]byte(nil), pending[:split]...)
	key[0] = spaceOffset
	return key, int64(binary.BigEndian.Uint64(pending[split:])), nil
}

// txnPrefix is what the keys begin with that name the pending offsets of a producer. What follows is the offset's key without its space.
func txnPrefix(producer int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{spaceTxn}, uint64(producer))
}

func txnKey(key []byte, producer int64) []byte { return append(txnPrefix(producer), key[1:]...) }

func appendTopicPartition(k []byte, topic string, partition int32) []byte {
	return binary.BigEndian.AppendUint32(appendTopic(k, topic), uint32(partition))
}

func appendTopic(k []byte, topic string) []byte {
	return append(binary.BigEndian.AppendUint16(k, uint16(len(topic))), topic...)
}

// topicInKey returns what appendTopic has written into the key of an offset in the cold store.
func topicInKey(key []byte) (topic []byte, ok bool) {
	const head = 1 + lengthBytes
	if len(key) < head {
		return nil, false
	}
	from, end := head+int(binary.BigEndian.Uint16(key[1:])), len(key)-partitionBytes
	if from > end {
		return nil, false
	}
	return key[from:end], true
}

// splitOffsetKey reads what follows the group in the key of an offset.
func splitOffsetKey(rest []byte) (topic string, partition int32, err error) {
	if len(rest) < lengthBytes || len(rest) != lengthBytes+int(binary.BigEndian.Uint16(rest))+4 {
		return "", 0, fmt.Errorf("%w: offset key has the invalid suffix %x", group.ErrRecord, rest)
	}
	end := len(rest) - 4
	return string(rest[lengthBytes:end]), int32(binary.BigEndian.Uint32(rest[end:])), nil
}
