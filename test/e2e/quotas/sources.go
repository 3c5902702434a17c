package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/test/kit/rawkafka"
)

const (
	sourceCount, producersEach = 100_000, 100
	connections                = 16
)

// manySources creates ten million producers, which write one record each. It sends raw requests, because a franz-go
// client has only one client id.
func manySources(broker, topic string) error {
	errs := make([]error, connections)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			c, err := net.Dial("tcp", broker)
			errs[i] = err
			if err != nil {
				return
			}
			defer c.Close()
			client := &rawkafka.Client{Conn: struct {
				io.Reader
				io.Writer
			}{bufio.NewReader(c), c}}
			errs[i] = c.SetDeadline(time.Now().Add(15 * time.Minute))
			for source := i; source < sourceCount && errs[i] == nil; source += connections {
				client.ClientID = fmt.Sprint("app", source)
				errs[i] = oneSource(client, topic)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func oneSource(client *rawkafka.Client, topic string) error {
	requests := make([]kmsg.Request, producersEach)
	for i := range requests {
		requests[i] = kmsg.NewPtrInitProducerIDRequest()
	}
	ids, err := client.Pipeline(requests...)
	for i := 0; i < len(ids) && err == nil; i++ {
		var records []byte
		now := time.Now().UnixMilli()
		h := batch.Header{
			ProducerID:    ids[i].(*kmsg.InitProducerIDResponse).ProducerID,
			RecordCount:   1,
			BaseTimestamp: now,
			MaxTimestamp:  now,
		}
		records, err = batch.Build(nil, h, batch.CodecNone, []batch.Record{{Value: []byte("x")}})
		requests[i] = &kmsg.ProduceRequest{
			Version:       7,
			Acks:          -1,
			TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{
				{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}},
			},
		}
	}
	if err != nil {
		return err
	}
	responses, err := client.Pipeline(requests...)
	for _, response := range responses {
		if code := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			return fmt.Errorf("a batch was rejected with error code %d", code)
		}
	}
	return err
}
