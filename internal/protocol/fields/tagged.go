// Package fields reads the fields of Kafka's messages: a tagged field of a decoded message, in which Ottla's extensions
// of the protocol travel, and the encoded values of the coordinators' records.
package fields

import "github.com/twmb/franz-go/pkg/kmsg"

// NotReadyTag is the tagged field of a group in a response to StreamsGroupDescribe with the reason why its state is
// NotReady, as text. Only Ottla sends it, and other clients skip it.
const NotReadyTag = 0x4f4e

// NoMemoryTag is an empty tagged field of a group in a response to ConsumerGroupDescribe, ShareGroupDescribe or
// StreamsGroupDescribe. The group lacks partitions or tasks, because the coordinator's memory for groups is exhausted.
const NoMemoryTag = 0x4f47

// Tagged returns the content of the tagged field with the given number. The content may be nil even if it is found.
func Tagged(tags *kmsg.Tags, number uint32) (content []byte, found bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == number {
			content = value
			found = true
		}
	})
	return content, found
}
