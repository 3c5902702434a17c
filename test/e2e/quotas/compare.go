package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/test/kit/rawkafka"
)

// scenario is one kind of client under one quota. Its name is also used as the client id and as the topic name.
type scenario struct {
	name, client string
	key          string
	limit        float64
	run          func(c *client) []float64 // runs the scenario, and returns one value per element of figures
	figures      []figure
}

// figure describes one measured value of a scenario, and the range that is acceptable for Ottla.
type figure struct {
	what     string
	min, max float64
}

// compare runs all scenarios against both brokers at the same time, and prints a table in Markdown.
func compare(ottla, kafka string) error {
	results := make([][2][]float64, len(scenarios))
	failures := make([]error, 2*len(scenarios))
	var all sync.WaitGroup
	for i, s := range scenarios {
		for j, broker := range []string{ottla, kafka} {
			all.Go(func() {
				c := &client{scenario: s, broker: broker}
				values := s.run(c)
				if c.err == nil {
					results[i][j] = values
				} else {
					failures[2*i+j] = fmt.Errorf("%s on %s: %w", s.name, broker, c.err)
				}
			})
		}
	}
	all.Wait()
	fmt.Println("| Quota | Client | Figure | Ottla | Kafka |\n|---|---|---|---:|---:|")
	for i, s := range scenarios {
		head := fmt.Sprintf("`%s=%g` | %s", s.key, s.limit, s.client)
		for k, f := range s.figures {
			cells := []string{head, f.what, "-", "-"}
			for j, values := range results[i] {
				if values != nil {
					cells[2+j] = fmt.Sprintf("%.4g", values[k])
				}
			}
			fmt.Println("|", strings.Join(cells, " | "), "|")
			if values := results[i][0]; values != nil && (values[k] < f.min || values[k] > f.max) {
				failures = append(failures,
					fmt.Errorf("%s, %s: %g, want %g to %g", s.name, f.what, values[k], f.min, f.max))
			}
			head = "|"
		}
	}
	return errors.Join(failures...)
}

// client sends raw requests, and ignores throttle times. It records its first error, which invalidates its results.
type client struct {
	scenario
	broker string
	conn   net.Conn // if nil, each request uses a new connection

	mu  sync.Mutex
	err error
}

func (c *client) check(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = cmp.Or(c.err, err)
}

// try sends one request from a source address, which may be nil.
func (c *client) try(source net.Addr, clientID string, req kmsg.Request) (kmsg.Response, error) {
	conn := c.conn
	if conn == nil {
		var err error
		if conn, err = (&net.Dialer{LocalAddr: source, Timeout: time.Minute}).Dial("tcp", c.broker); err != nil {
			return req.ResponseKind(), err
		}
		defer conn.Close()
	}
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // If this fails, the request below fails too.
	resp, err := (&rawkafka.Client{Conn: conn, ClientID: clientID}).Request(req)
	if err != nil {
		return req.ResponseKind(), err
	}
	return resp, nil
}

// request sends a request. After an error, it returns an empty response.
func (c *client) request(req kmsg.Request) kmsg.Response {
	resp, err := c.try(nil, c.name, req)
	c.check(err)
	return resp
}

// keepConnection makes the client use one connection, until the returned function is called.
func (c *client) keepConnection() (leave func()) {
	conn, err := net.Dial("tcp", c.broker)
	c.check(err)
	if err != nil {
		return func() {}
	}
	c.conn = conn
	return func() { _ = conn.Close() }
}

// setQuota sets the quota of the scenario, and gives Kafka time to apply it.
func (c *client) setQuota(kind, name string) {
	resp := c.request(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: &name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: c.key, Value: c.limit}},
	}}})
	for _, e := range resp.(*kmsg.AlterClientQuotasResponse).Entries {
		c.check(kerr.ErrorForCode(e.ErrorCode))
	}
	<-time.After(3 * time.Second)
}

// prepare creates the topic, writes batches of the given size to it, and sets the quota for the client id.
func (c *client) prepare(batches, bytes int) {
	c.create(false, 1, c.name)
	<-time.After(5 * time.Second) // Wait for a leader, which Kafka elects only after it responds to CreateTopics.
	for range batches {
		c.produce(bytes)
	}
	c.setQuota("client-id", c.name)
}

// create sends one CreateTopics request. It returns the number of accepted topics, and the throttle time in seconds.
func (c *client) create(validateOnly bool, partitions int32, names ...string) (accepted, throttle float64) {
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000, ValidateOnly: validateOnly}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic:             name,
			NumPartitions:     partitions,
			ReplicationFactor: 1,
		})
	}
	resp := c.request(req).(*kmsg.CreateTopicsResponse)
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err == nil {
			accepted++
		} else if !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
			c.check(err)
		}
	}
	return accepted, float64(resp.ThrottleMillis) / 1000
}

// produce sends one record. It returns the throttle time in seconds.
func (c *client) produce(bytes int) (throttle float64) {
	now := time.Now().UnixMilli()
	h := batch.Header{
		ProducerID:    -1,
		ProducerEpoch: -1,
		BaseSequence:  -1,
		RecordCount:   1,
		BaseTimestamp: now,
		MaxTimestamp:  now,
	}
	records, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: now, Value: make([]byte, bytes)}})
	c.check(err)
	resp := c.request(&kmsg.ProduceRequest{
		Version:       7,
		Acks:          -1,
		TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: c.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
		}},
	}).(*kmsg.ProduceResponse)
	for _, t := range resp.Topics {
		c.check(kerr.ErrorForCode(t.Partitions[0].ErrorCode))
	}
	return float64(resp.ThrottleMillis) / 1000
}

// fetch reads the topic from its start, and returns the megabytes of records and the throttle time in seconds.
func (c *client) fetch() (megabytes, throttle float64) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 50 << 20
	resp := c.request(&kmsg.FetchRequest{
		Version:       11,
		ReplicaID:     -1,
		MaxWaitMillis: 500,
		MinBytes:      1,
		MaxBytes:      50 << 20,
		SessionEpoch:  -1,
		Topics: []kmsg.FetchRequestTopic{
			{Topic: c.name, Partitions: []kmsg.FetchRequestTopicPartition{p}},
		},
	}).(*kmsg.FetchResponse)
	for _, t := range resp.Topics {
		c.check(kerr.ErrorForCode(t.Partitions[0].ErrorCode))
		megabytes += float64(len(t.Partitions[0].RecordBatches)) / 1e6
	}
	return megabytes, float64(resp.ThrottleMillis) / 1000
}

// metadata requests the metadata of a topic, and allows its creation if create is set. It returns whether the topic
// exists, and the throttle time in seconds.
func (c *client) metadata(topic string, create bool) (exists bool, throttle float64) {
	req := &kmsg.MetadataRequest{
		Version:                8,
		AllowAutoTopicCreation: create,
		Topics:                 []kmsg.MetadataRequestTopic{{Topic: &topic}},
	}
	resp := c.request(req).(*kmsg.MetadataResponse)
	return len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == 0, float64(resp.ThrottleMillis) / 1000
}
