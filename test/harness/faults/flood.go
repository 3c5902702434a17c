package faults

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	floodRecordBytes = 512 << 10
	// floodStall is the time without an acknowledgement after which the broker is taken to hold the flood back.
	floodStall = 3 * time.Second
	// floodedBytesMax is the documented limit for the rows of one volume, and room for its last row and the other load.
	floodedBytesMax = (64 + 8) << 20
)

// flood writes large records to a topic with one partition, one at a time.
type flood struct {
	client *kgo.Client
	value  []byte
	sent   int64
	result chan error // of the record in flight
}

func (f *flood) send(ctx context.Context) {
	f.sent++
	f.client.Produce(ctx, &kgo.Record{Value: f.value}, func(_ *kgo.Record, err error) { f.result <- err })
}

// untilStalled returns when a record has waited for floodStall. That record remains in flight.
func (f *flood) untilStalled(ctx context.Context) error {
	for f.sent*floodRecordBytes <= floodedBytesMax {
		f.send(ctx)
		select {
		case err := <-f.result:
			if err != nil {
				return err
			}
		case <-time.After(floodStall):
			return nil
		}
	}
	return fmt.Errorf("%d MiB were acknowledged without the bucket", f.sent*floodRecordBytes>>20)
}

// floodWithoutBucket kills the S3 server, and writes to one volume until its broker stops acknowledging. The table must
// stay bounded, and no record may be lost or doubled. The outage is measured from the return of the bucket.
func (c *cluster) floodWithoutBucket() (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	topic := fmt.Sprint(c.Probes, "-flood-", time.Now().UnixMilli())
	client, err := c.newDirect(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		return 0, err
	}
	f := &flood{client: client, value: make([]byte, floodRecordBytes), result: make(chan error, 1)}
	_, _ = rand.Read(f.value) // never fails
	f.send(ctx)
	if err := <-f.result; err != nil {
		return 0, err
	}
	c.store.Interrupt()
	if err := errors.Join(f.untilStalled(ctx), c.checkTable(ctx), c.store.Restart(ctx)); err != nil {
		return 0, err
	}
	outage, err := c.promptOutage(time.Now())
	if err == nil {
		err = <-f.result
	}
	if err != nil {
		return 0, err
	}
	var ends kadm.ListedOffsets
	listEnds := func(ctx context.Context) (err error) {
		ends, err = admin.ListEndOffsets(ctx, topic)
		return errors.Join(err, ends.Error())
	}
	if err := Retry(ctx, c.Settle, listEnds); err != nil {
		return 0, err
	}
	if end := ends[topic][0].Offset; end != f.sent {
		return 0, fmt.Errorf("%s has %d records, but %d were acknowledged", topic, end, f.sent)
	}
	_, err = admin.DeleteTopic(ctx, topic)
	return outage, err
}

// checkTable fails if the rows in the database have more data than one flooded volume may leave there.
func (c *cluster) checkTable(ctx context.Context) error {
	value, err := c.database.Query(ctx, "SELECT coalesce(sum(octet_length(data)), 0) FROM ottla_log")
	if err != nil {
		return err
	}
	size, err := strconv.ParseInt(value, 10, 64)
	c.note("the table held %.1f MiB", float64(size)/(1<<20))
	if err == nil && size > floodedBytesMax {
		err = fmt.Errorf("the table exceeds its limit of %d MiB", floodedBytesMax>>20)
	}
	return err
}
