package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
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
			if errs[i] = err; err != nil {
				return
			}
			defer c.Close()
			in := bufio.NewReader(c)
			errs[i] = c.SetDeadline(time.Now().Add(15 * time.Minute))
			for source := i; source < sourceCount && errs[i] == nil; source += connections {
				errs[i] = oneSource(c, in, fmt.Sprint("app", source), topic)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func oneSource(c net.Conn, in io.Reader, clientID, topic string) error {
	requests := make([]kmsg.Request, producersEach)
	for i := range requests {
		requests[i] = kmsg.NewPtrInitProducerIDRequest()
	}
	ids, err := exchange(c, in, clientID, requests)
	for i := 0; i < len(ids) && err == nil; i++ {
		var records []byte
		now := time.Now().UnixMilli()
		h := batch.Header{ProducerID: ids[i].(*kmsg.InitProducerIDResponse).ProducerID, RecordCount: 1, BaseTimestamp: now, MaxTimestamp: now}
		records, err = batch.Build(nil, h, batch.CodecNone, []batch.Record{{Value: []byte("x")}})
		requests[i] = &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}}
	}
	if err != nil {
		return err
	}
	responses, err := exchange(c, in, clientID, requests)
	for _, response := range responses {
		if code := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			return fmt.Errorf("a batch was rejected with error code %d", code)
		}
	}
	return err
}

// exchange sends all requests in one write, and reads their responses, whose headers must have no tagged fields.
func exchange(c net.Conn, in io.Reader, clientID string, requests []kmsg.Request) (responses []kmsg.Response, err error) {
	var out []byte
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))
	for _, req := range requests {
		out = append(out, format.AppendRequest(nil, req, 0)...)
	}
	if _, err := c.Write(out); err != nil {
		return nil, err
	}
	for _, req := range requests {
		var head [8]byte // size and correlation id
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return nil, err
		}
		body, response := make([]byte, binary.BigEndian.Uint32(head[:])-4), req.ResponseKind()
		if _, err = io.ReadFull(in, body); err == nil {
			if response.IsFlexible() {
				body = body[1:]
			}
			err = response.ReadFrom(body)
		}
		if err != nil {
			return nil, err
		}
		responses = append(responses, response)
	}
	return responses, nil
}
