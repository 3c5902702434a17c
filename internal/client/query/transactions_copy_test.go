package query

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
)

func TestTransactionsOfRunningCopyAreOmitted(t *testing.T) {
	p := &kmsg.DescribeProducersResponseTopicPartition{
		ActiveProducers: []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{{CurrentTxnStartOffset: 5}},
	}
	ordinary := openOf("a", p)
	p.UnknownTags.Set(migrate.Tag, []byte{1})
	if copied := openOf("a", p); len(ordinary) != 1 || len(copied) != 0 {
		t.Errorf("got %v for an ordinary topic, and %v for a copy", ordinary, copied)
	}
}
