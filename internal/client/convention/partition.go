package convention

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// explainedPercentMin is the share of keys that a partitioner must explain. A few records may be placed by hand.
const explainedPercentMin = 80

type partitioner struct {
	name string
	hash kgo.PartitionerHasher
}

// partitioners lists the defaults of common clients. The first wins if several explain the keys equally well.
var partitioners = []partitioner{
	{"the Java client (murmur2)", func(key []byte, n int) int {
		return kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, n)
	}},
	{"librdkafka and kcat (CRC32)", func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) }},
	{"Sarama (FNV-1a)", kgo.SaramaCompatHasher(func(key []byte) uint32 {
		h := fnv.New32a()
		h.Write(key)
		return h.Sum32()
	})},
}

func (t *Topic) findPartitioner() (best *partitioner) {
	bestCount := -1
	for i, p := range partitioners {
		count := 0
		for key, found := range t.keys {
			if slices.Contains(found, int32(p.hash([]byte(key), t.partitions))) {
				count++
			}
		}
		if count > bestCount && 100*count >= explainedPercentMin*len(t.keys) {
			best = &partitioners[i]
			bestCount = count
		}
	}
	return best
}

// Place returns the partition for a key that is not nil, and the reason as a phrase.
func (t *Topic) Place(key []byte) (partition int32, reason string) {
	p := t.usual
	if p == nil {
		p = &partitioners[0]
	}
	partition = int32(p.hash(key, t.partitions))
	switch found := t.keys[string(key)]; {
	case len(found) > 0 && (t.usual == nil || !slices.Contains(found, partition)):
		return found[0], "where the newest record with this key is"
	case t.usual == nil || len(t.keys) == 0 || t.partitions == 1:
		return partition, "by key, as in " + p.name
	}
	return partition, "by key, as in " + p.name + ", which fits the topic's records"
}

// CheckPartition returns a warning if the topic's records suggest another partition for a key, and otherwise "".
func (t *Topic) CheckPartition(key []byte, partition int32) string {
	if len(key) == 0 || len(t.keys) == 0 { // Clients disagree on whether an empty key is hashed.
		return ""
	}
	const effect = " Records of a key in several partitions lose their order, and compaction keeps one in each."
	usual, _ := t.Place(key)
	switch isKnown := len(t.keys[string(key)]) > 0; {
	case !isKnown && t.usual == nil:
		return fmt.Sprintf("The keys of %s follow no known partitioner, so this key may belong in another partition.", t.name) + effect
	case usual == partition:
		return ""
	case isKnown:
		return fmt.Sprintf("This key has records in partition %d of %s, but this one goes to partition %d.", usual, t.name, partition) + effect
	}
	return fmt.Sprintf("The keys of %s are placed as in %s, so this key belongs in partition %d, not %d.",
		t.name, t.usual.name, usual, partition) + effect
}

// IsElsewhere reports whether the newest record with a key is known to be in another partition.
func (t *Topic) IsElsewhere(key []byte, partition int32) bool {
	found := t.keys[string(key)]
	return len(found) > 0 && found[0] != partition
}
