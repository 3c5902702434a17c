package txn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// Kafka's tagged fields of a record's value.
const (
	previousIDTag    = 0
	nextIDTag        = 1
	clientVersionTag = 2
)

// readValue decodes the value of a record. lastEpoch is the content of lastEpochTag, or noEpoch. The caller must check
// r.Ok.
func readValue(r *fields.Reader) (v kmsg.TxnMetadataValue, lastEpoch int16) {
	v = kmsg.NewTxnMetadataValue()
	v.Version = r.Int16()
	r.Flexible = v.Version >= VersionFlexible
	v.ProducerID = r.Int64()
	v.ProducerEpoch = r.Int16()
	v.TimeoutMillis = r.Int32()
	v.State = kmsg.TransactionState(r.Int8())
	for n := r.ListLen(); n > 0 && r.Ok(); n-- {
		t := kmsg.NewTxnMetadataValueTopic()
		t.Topic = r.Text()
		for n := r.ListLen(); n > 0 && r.Ok(); n-- {
			t.Partitions = append(t.Partitions, r.Int32())
		}
		r.SkipTags()
		v.Topics = append(v.Topics, t)
	}
	v.LastUpdateTimestamp = r.Int64()
	v.StartTimestamp = r.Int64()
	lastEpoch = noEpoch
	for tag, content := range r.Tags() {
		field := fields.NewReader(content, true)
		switch tag {
		case previousIDTag:
			v.PreviousProducerID = field.Int64()
		case nextIDTag:
			v.NextProducerID = field.Int64()
		case clientVersionTag:
			v.ClientTransactionVersion = field.Int16()
		case lastEpochTag:
			lastEpoch = field.Int16()
		}
		if !field.Ok() {
			r.Fail()
		}
	}
	return v, lastEpoch
}
