package cli

import (
	"strings"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// batch implements the script command "batch TOPIC". It writes the input lines to partition 0 as one batch from a new
// idempotent producer. Scripts use it if their output depends on batch boundaries, which with `ottla produce` depend on
// goroutine scheduling in kgo.
func (w *world) batch(d *datadriven.TestData) string {
	must := func(err error) {
		if err != nil {
			d.Fatalf(w.t, "%v", err)
		}
	}
	ctx, topic := w.t.Context(), d.CmdArgs[0].Key
	client, err := kgo.NewClient(kgo.SeedBrokers(w.addr))
	must(err)
	defer client.Close()
	id, epoch, err := client.ProducerID(ctx)
	must(err)
	// Since version 13, Produce identifies a topic by its id.
	lookup := kmsg.NewPtrMetadataRequest()
	lookup.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	metadata, err := lookup.RequestWith(ctx, client)
	must(err)

	var records []batch.Record
	now := time.Now().UnixMilli()
	for line := range strings.SplitSeq(d.Input, "\n") {
		records = append(records, batch.Record{Timestamp: now, Value: []byte(line)})
	}
	raw, err := batch.Build(nil, batch.Header{ProducerID: id, ProducerEpoch: epoch}, batch.CodecNone, records)
	must(err)
	request := kmsg.NewPtrProduceRequest()
	request.Acks = -1
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: metadata.Topics[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	response, err := request.RequestWith(ctx, client)
	must(err)
	must(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	return ""
}
