package txn

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reader decodes the value of a record. It replaces kmsg's decoder, which trusts the element and tag counts of a
// corrupt record, and so can allocate or loop excessively.
type reader struct {
	kbin.Reader
	flexible  bool  // whether the format has compact lengths and tagged fields
	lastEpoch int16 // the value of lastEpochTag
}

func (r *reader) list() int32 {
	if r.flexible {
		return r.CompactArrayLen()
	}
	return r.ArrayLen()
}

func (r *reader) name() string {
	if r.flexible {
		return r.CompactString()
	}
	return r.String()
}

// tags reads the tagged fields, and passes the number and the value of each to the callback.
func (r *reader) tags(known func(tag uint32, value *kbin.Reader)) {
	if !r.flexible {
		return
	}
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag := r.Uvarint()
		value := kbin.Reader{Src: r.Span(int(r.Uvarint()))}
		known(tag, &value)
		if !value.Ok() {
			r.Span(-1) // the field is truncated, so fail the outer reader too
		}
	}
}

func (r *reader) value() (v kmsg.TxnMetadataValue) {
	v = kmsg.NewTxnMetadataValue()
	v.Version = r.Int16()
	r.flexible = v.Version >= VersionFlexible
	v.ProducerID, v.ProducerEpoch = r.Int64(), r.Int16()
	v.TimeoutMillis, v.State = r.Int32(), kmsg.TransactionState(r.Int8())
	for n := r.list(); n > 0 && r.Ok(); n-- {
		t := kmsg.NewTxnMetadataValueTopic()
		t.Topic = r.name()
		for n := r.list(); n > 0 && r.Ok(); n-- {
			t.Partitions = append(t.Partitions, r.Int32())
		}
		r.tags(func(uint32, *kbin.Reader) {})
		v.Topics = append(v.Topics, t)
	}
	v.LastUpdateTimestamp, v.StartTimestamp = r.Int64(), r.Int64()
	r.tags(func(tag uint32, value *kbin.Reader) {
		switch tag {
		case 0:
			v.PreviousProducerID = value.Int64()
		case 1:
			v.NextProducerID = value.Int64()
		case 2:
			v.ClientTransactionVersion = value.Int16()
		case lastEpochTag:
			r.lastEpoch = value.Int16()
		}
	})
	return v
}
