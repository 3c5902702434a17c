package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/convention"
	"ottla/internal/client/query"
)

// comparedMax limits the records that produce compares with those of the topic, so that bulk input is not slowed down.
const comparedMax = 100

// produceConventions warns about records that differ from the topic's. It changes no record, because scripts rely on
// the partitioner and on the bytes. A nil value does nothing.
type produceConventions struct {
	flags      *produceFlags
	topic      *convention.Topic
	partitions int
	note       func(string)
	compared   int
	warned     map[string]bool
}

// conventions reads the newest records of a topic. It returns nil if the topic is not known to exist, and for the
// command line of Kafka's script, whose output is imitated.
func (f *produceFlags) conventions(
	ctx context.Context, topic string, partitions int, parser *lineParser,
) *produceConventions {
	if partitions == 0 || f.script {
		return nil
	}
	c := &produceConventions{flags: f, partitions: partitions, note: parser.note, warned: map[string]bool{}}
	var failure error // not returned to f.query, which would retry
	err := f.Query(ctx, func(ctx context.Context, q *query.Client) error {
		// Producers commonly may only write. An attempt to read would appear as a denial in the broker's log.
		if q.Permissions(ctx, kmsg.ACLResourceTypeTopic, topic).Denies(kmsg.ACLOperationRead) {
			failure = kerr.TopicAuthorizationFailed
			return nil
		}
		c.topic = convention.Of(ctx, q, topic, partitions, parser.encoder.session, "")
		failure = c.topic.Err
		return nil
	})
	if err = cmp.Or(err, failure); err != nil {
		if !query.IsDenied(err) {
			parser.note(fmt.Sprintf("the records of %s cannot be read, so the new ones are not compared with them: %v", phrase.Typed(topic), err))
		}
		return nil
	}
	return c
}

func (c *produceConventions) check(r *kgo.Record) {
	if c == nil || c.compared == comparedMax {
		return
	}
	c.compared++
	if len(r.Key) > 0 && c.flags.partition < 0 && !c.flags.keepPartitions {
		partition := kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(r, c.partitions)
		c.warn("partition", c.topic.CheckPartition(r.Key, int32(partition)), " Use --partition to choose one.")
	}
	for i, name := range []string{"key", "value"} {
		// Text of all kinds is what this command is for, so only a missing or stray schema id is worth a warning.
		if e := c.topic.EncodingOf(r, i == 0); e.HasID || c.topic.UsesIDs(i == 0) {
			c.warn(name, c.topic.CheckEncoding(e, i == 0), "")
		}
	}
}

// warn prints the first warning about each subject.
func (c *produceConventions) warn(subject, warning, advice string) {
	if warning != "" && !c.warned[subject] {
		c.warned[subject] = true
		c.note(fmt.Sprintf("warning: record %d: %s%s", c.compared, warning, advice))
	}
}
