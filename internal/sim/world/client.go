package world

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/backoff"
	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
	"ottla/test/kit/rawkafka"
)

const (
	// Backoff is the first pause before a retry. It doubles up to BackoffMax, as in the Java client.
	Backoff    = 100 * time.Millisecond
	BackoffMax = time.Second
	// simLookupMax is how long a client waits for a route before it asks another broker.
	simLookupMax = 2 * time.Second
)

// Client is a Kafka client without goroutines or random numbers. It sends each request in the version that the
// request specifies. It is not safe for concurrent use.
type Client struct {
	C              *Cluster
	Timeout        time.Duration // of one attempt, like request.timeout.ms
	Patience       time.Duration // of all attempts, like delivery.timeout.ms
	User, Password string        // if set, the client authenticates with PLAIN
	Conns          map[int32]net.Conn
	Routes         map[Route]int32 // each is kept until a request on it fails
	Lookups        int             // selects the broker that is asked next
}

// Client returns a new client with the timeouts of Java's producer.
func (c *Cluster) Client() *Client {
	return &Client{
		C:        c,
		Timeout:  30 * time.Second,
		Patience: 2 * time.Minute,
		Conns:    map[int32]net.Conn{},
		Routes:   map[Route]int32{},
	}
}

func (k *Client) disconnect(id int32) {
	if conn := k.Conns[id]; conn != nil {
		_ = conn.Close()
		delete(k.Conns, id)
	}
}

// Close closes all connections. The next request opens another.
func (k *Client) Close() {
	for id := range k.Conns {
		k.disconnect(id)
	}
}

func (k *Client) connect(id int32) error {
	if k.Conns[id] != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), k.Timeout)
	defer cancel()
	conn, err := k.C.Dial(ctx, "tcp", Host(id)+":9092")
	if err != nil {
		return err
	}
	k.Conns[id] = conn
	if k.User == "" {
		return nil
	}
	if _, err = k.At(id, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}); err == nil {
		_, err = k.At(id, &kmsg.SASLAuthenticateRequest{
			Version:       1,
			SASLAuthBytes: []byte("\x00" + k.User + "\x00" + k.Password),
		})
	}
	if err != nil {
		k.disconnect(id)
	}
	return err
}

// RawClient returns a client for one connection, without routes or retries.
func RawClient(conn net.Conn) *rawkafka.Client { return &rawkafka.Client{Conn: conn, ClientID: "sim"} }

// Pipeline sends requests to a broker without waiting for responses in between. It returns the responses that arrived
// before the connection failed, whatever their error codes.
func (k *Client) Pipeline(id int32, requests ...kmsg.Request) (responses []kmsg.Response, err error) {
	if err := k.connect(id); err != nil {
		return nil, err
	}
	conn := k.Conns[id]
	_ = conn.SetDeadline(time.Now().Add(k.Timeout)) // fails only if the connection is closed, and then Write does too
	responses, err = RawClient(conn).Pipeline(requests...)
	if errors.Is(err, rawkafka.ErrMalformed) {
		k.C.T.Errorf("broker %d: %v", id, err)
	}
	if err != nil {
		k.disconnect(id)
	}
	return responses, err
}

// At sends a request to one broker, once. If the response has an error code at any depth, it returns the response and
// the first such code as a *kerr.Error. After a failure of the connection, the response is nil.
func (k *Client) At(id int32, req kmsg.Request) (kmsg.Response, error) {
	responses, err := k.Pipeline(id, req)
	if err != nil {
		return nil, err
	}
	return responses[0], ErrorIn(responses[0])
}

// ErrorIn returns the first error in a response, at any depth.
func ErrorIn(resp kmsg.Response) error {
	return kerr.ErrorForCode(firstCode(reflect.ValueOf(resp).Elem()))
}

func firstCode(v reflect.Value) (code int16) {
	if field := v.FieldByName("ErrorCode"); field.IsValid() {
		code = int16(field.Int())
	}
	for i := range v.NumField() {
		if list := v.Field(i); list.Kind() == reflect.Slice && list.Type().Elem().Kind() == reflect.Struct {
			for j := 0; j < list.Len() && code == 0; j++ {
				code = firstCode(list.Index(j))
			}
		}
	}
	return code
}

// Route selects the broker for a request.
type Route struct {
	Kind   string
	Name   string
	Number int32
}

// ToAnyBroker is the route of requests that each broker serves.
func ToAnyBroker() Route { return Route{Kind: "any"} }

// ToController is the route to the controller.
func ToController() Route { return Route{Kind: "controller"} }

// ToBroker is the route to one broker.
func ToBroker(id int32) Route { return Route{"broker", "", id} }

// ToLeader is the route to the leader of a partition.
func ToLeader(topic string, partition int32) Route { return Route{"leader", topic, partition} }

// ToGroup is the route to the coordinator of a group.
func ToGroup(group string) Route { return Route{"coordinator", group, 0} }

// ToTransaction is the route to the coordinator of a transactional id.
func ToTransaction(id string) Route { return Route{"coordinator", id, 1} }

// LookUp asks the next broker in turn where a route leads. It neither retries nor uses the cache.
func (k *Client) LookUp(to Route) (int32, error) {
	ids := k.C.IDs()
	k.Lookups++
	defer func(timeout time.Duration) { k.Timeout = timeout }(k.Timeout)
	k.Timeout = min(k.Timeout, simLookupMax)
	return k.LookUpAt(ids[k.Lookups%len(ids)], to)
}

// LookUpAt asks one broker where a route leads.
func (k *Client) LookUpAt(asked int32, to Route) (int32, error) {
	req := MetadataRequest()
	switch to.Kind {
	case "any":
		return asked, nil
	case "broker":
		return to.Number, nil
	case "coordinator":
		resp, err := k.At(asked, &kmsg.FindCoordinatorRequest{
			Version:         3,
			CoordinatorKey:  to.Name,
			CoordinatorType: int8(to.Number),
		})
		if err != nil {
			return -1, err
		}
		found := resp.(*kmsg.FindCoordinatorResponse)
		return k.C.idAt(found.NodeID, found.Host), nil
	case "leader":
		req = MetadataRequest(to.Name)
	}
	resp, err := k.At(asked, req)
	if resp == nil { // the errors of other partitions do not matter
		return -1, err
	}
	m := resp.(*kmsg.MetadataResponse)
	id := m.ControllerID
	if to.Kind == "leader" {
		partitions := m.Topics[0].Partitions
		i := slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Partition == to.Number
		})
		if i < 0 {
			return -1, errors.Join(err, kerr.UnknownTopicOrPartition)
		}
		id = partitions[i].Leader
	}
	id = k.C.IDIn(m, id)
	if id < 0 {
		return -1, kerr.LeaderNotAvailable
	}
	return id, nil
}

// Try is like at, for the broker to which a route leads.
func (k *Client) Try(to Route, req kmsg.Request) (resp kmsg.Response, err error) {
	id, known := k.Routes[to]
	if !known {
		if id, err = k.LookUp(to); err != nil {
			return nil, err
		}
		k.Routes[to] = id
	}
	if resp, err = k.At(id, req); err != nil && !errors.Is(err, kerr.ConcurrentTransactions) {
		delete(k.Routes, to)
	}
	return resp, err
}

// MayRetry reports whether err is a retriable error code, or the failure of a connection.
func MayRetry(err error) bool {
	code, is := errors.AsType[*kerr.Error](err)
	return err != nil && (!is || fixture.IsRetriable(code.Code))
}

// Do repeats try until it succeeds, fails permanently, or the client's patience ends. It returns the last result.
func (k *Client) Do(to Route, req kmsg.Request) (kmsg.Response, error) {
	start := time.Now()
	pauses := backoff.Doubling(Backoff, BackoffMax)
	for {
		resp, err := k.Try(to, req)
		if !MayRetry(err) || time.Since(start) >= k.Patience {
			return resp, err
		}
		Elapse(pauses.Next())
	}
}

// Must is like do, but an error ends the test.
func (k *Client) Must(to Route, req kmsg.Request) kmsg.Response {
	k.C.T.Helper()
	resp, err := k.Do(to, req)
	if err != nil {
		k.C.T.Fatalf("%s to %v: %v", kmsg.NameForKey(req.Key()), to, err)
	}
	return resp
}

// Locate returns the broker to which a route now leads. It retries until it gets one.
func (k *Client) Locate(to Route) (id int32) {
	k.C.T.Helper()
	k.C.Within(k.Patience, fmt.Sprint("locate ", to), func() (err error) {
		id, err = k.LookUp(to)
		return err
	})
	return id
}

// AwaitServing waits until the brokers accept clients. Volumes may still be opening or moving.
func (c *Cluster) AwaitServing(ids ...int32) {
	c.T.Helper()
	k := c.Client()
	defer k.Close()
	for _, id := range ids {
		k.Must(ToBroker(id), &kmsg.ApiVersionsRequest{})
	}
}

// MetadataRequest returns a request for the metadata of some topics.
func MetadataRequest(topics ...string) *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return req
}

// CreateTopicRequest returns a request for one topic with the default settings.
func CreateTopicRequest(name string, partitions int32) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{
		Version:       7,
		TimeoutMillis: 30_000,
		Topics:        []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: -1}},
	}
}

// DeleteTopicRequest returns a request that deletes one topic.
func DeleteTopicRequest(name string) *kmsg.DeleteTopicsRequest {
	return &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 30_000, TopicNames: []string{name}}
}

// AppendRequest returns a Produce request with acks=all.
func AppendRequest(topic string, partition int32, records []byte) *kmsg.ProduceRequest {
	req := fixture.ProduceRequest(topic, -1, records)
	req.Version = 11
	req.Topics[0].Partitions[0].Partition = partition
	return req
}

// ReadRequest returns a Fetch request that does not wait, and includes uncommitted records.
func ReadRequest(topic string, partition int32, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 << 20
	req.Version = 12
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}},
	}
	return req
}

// CreateTopic returns the id of the new topic.
func (k *Client) CreateTopic(name string, partitions int32) [16]byte {
	k.C.T.Helper()
	return k.Must(ToController(), CreateTopicRequest(name, partitions)).(*kmsg.CreateTopicsResponse).Topics[0].TopicID
}

// NewProducer returns the id of a new idempotent producer.
func (k *Client) NewProducer() int64 {
	k.C.T.Helper()
	req := &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
	return k.Must(ToAnyBroker(), req).(*kmsg.InitProducerIDResponse).ProducerID
}

// Produce appends a batch, and returns its offset.
func (k *Client) Produce(topic string, partition int32, records []byte) int64 {
	k.C.T.Helper()
	resp := k.Must(ToLeader(topic, partition), AppendRequest(topic, partition, records))
	return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
}

// Batches returns all batches of a partition that starts at offset 0, including markers and aborted ones.
func (k *Client) Batches(topic string, partition int32) (all []batch.Batch) {
	k.C.T.Helper()
	for offset := int64(0); ; {
		p := k.Must(ToLeader(topic, partition),
			ReadRequest(topic, partition, offset)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		for rest := p.RecordBatches; len(rest) > 0; {
			b, err := batch.Parse(rest)
			if err != nil {
				k.C.T.Fatalf("%s-%d at offset %d: %v", topic, partition, offset, err)
			}
			all = append(all, b)
			rest = rest[b.Size():]
			offset = b.Header().LastOffset() + 1
		}
		if offset >= p.HighWatermark {
			return all
		}
		if len(p.RecordBatches) == 0 {
			k.C.T.Fatalf("%s-%d has no batch at offset %d, below its end at %d", topic, partition, offset,
				p.HighWatermark)
		}
	}
}
