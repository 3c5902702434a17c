package sim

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

	"ottla/internal/protocol/batch"
	"ottla/test/kit/rawkafka"
)

const (
	// simBackoff is the first pause before a retry. It doubles up to simBackoffMax, as in the Java client.
	simBackoff, simBackoffMax = 100 * time.Millisecond, time.Second
	// simLookupMax is how long a client waits for a route before it asks another broker.
	simLookupMax = 2 * time.Second
)

// simClient is a Kafka client without goroutines or random numbers. It sends each request in the version that the
// request specifies. It is not safe for concurrent use.
type simClient struct {
	c              *simCluster
	timeout        time.Duration // of one attempt, like request.timeout.ms
	patience       time.Duration // of all attempts, like delivery.timeout.ms
	user, password string        // if set, the client authenticates with PLAIN
	conns          map[int32]net.Conn
	routes         map[simRoute]int32 // each is kept until a request on it fails
	lookups        int                // selects the broker that is asked next
}

func (c *simCluster) client() *simClient {
	return &simClient{c: c, timeout: 30 * time.Second, patience: 2 * time.Minute, conns: map[int32]net.Conn{}, routes: map[simRoute]int32{}}
}

func (k *simClient) disconnect(id int32) {
	if conn := k.conns[id]; conn != nil {
		_ = conn.Close()
		delete(k.conns, id)
	}
}

func (k *simClient) close() {
	for id := range k.conns {
		k.disconnect(id)
	}
}

func (k *simClient) connect(id int32) error {
	if k.conns[id] != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	defer cancel()
	conn, err := k.c.dial(ctx, "tcp", simHost(id)+":9092")
	if err != nil {
		return err
	}
	if k.conns[id] = conn; k.user == "" {
		return nil
	}
	if _, err = k.at(id, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}); err == nil {
		_, err = k.at(id, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + k.user + "\x00" + k.password)})
	}
	if err != nil {
		k.disconnect(id)
	}
	return err
}

func rawClient(conn net.Conn) *rawkafka.Client { return &rawkafka.Client{Conn: conn, ClientID: "sim"} }

// pipeline sends requests to a broker without waiting for responses in between. It returns the responses that arrived
// before the connection failed, whatever their error codes.
func (k *simClient) pipeline(id int32, requests ...kmsg.Request) (responses []kmsg.Response, err error) {
	if err := k.connect(id); err != nil {
		return nil, err
	}
	conn := k.conns[id]
	_ = conn.SetDeadline(time.Now().Add(k.timeout)) // fails only if the connection is closed, and then Write does too
	responses, err = rawClient(conn).Pipeline(requests...)
	if errors.Is(err, rawkafka.ErrMalformed) {
		k.c.t.Errorf("broker %d: %v", id, err)
	}
	if err != nil {
		k.disconnect(id)
	}
	return responses, err
}

// at sends a request to one broker, once. If the response has an error code at any depth, it returns the response and
// the first such code as a *kerr.Error. After a failure of the connection, the response is nil.
func (k *simClient) at(id int32, req kmsg.Request) (kmsg.Response, error) {
	responses, err := k.pipeline(id, req)
	if err != nil {
		return nil, err
	}
	return responses[0], errorIn(responses[0])
}

func errorIn(resp kmsg.Response) error {
	return kerr.ErrorForCode(firstCode(reflect.ValueOf(resp).Elem()))
}

func firstCode(v reflect.Value) (code int16) {
	if field := v.FieldByName("ErrorCode"); field.IsValid() {
		code = int16(field.Int())
	}
	for i := range v.NumField() {
		if list := v.Field(i); list.Kind() == reflect.Slice && list.Type().Elem().Kind() == reflect.Struct {
			for j := 0; j < list.Len() && code == codeNone; j++ {
				code = firstCode(list.Index(j))
			}
		}
	}
	return code
}

// simRoute selects the broker for a request.
type simRoute struct {
	kind   string
	name   string
	number int32
}

func toAnyBroker() simRoute                           { return simRoute{kind: "any"} }
func toController() simRoute                          { return simRoute{kind: "controller"} }
func toBroker(id int32) simRoute                      { return simRoute{"broker", "", id} }
func toLeader(topic string, partition int32) simRoute { return simRoute{"leader", topic, partition} }
func toGroup(group string) simRoute                   { return simRoute{"coordinator", group, 0} }
func toTransaction(id string) simRoute                { return simRoute{"coordinator", id, 1} }

// lookUp asks the next broker in turn where a route leads. It neither retries nor uses the cache.
func (k *simClient) lookUp(to simRoute) (int32, error) {
	ids := k.c.ids()
	k.lookups++
	defer func(timeout time.Duration) { k.timeout = timeout }(k.timeout)
	k.timeout = min(k.timeout, simLookupMax)
	return k.lookUpAt(ids[k.lookups%len(ids)], to)
}

// lookUpAt asks one broker where a route leads.
func (k *simClient) lookUpAt(asked int32, to simRoute) (int32, error) {
	req := metadataRequest()
	switch to.kind {
	case "any":
		return asked, nil
	case "broker":
		return to.number, nil
	case "coordinator":
		resp, err := k.at(asked, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: to.name, CoordinatorType: int8(to.number)})
		if err != nil {
			return -1, err
		}
		found := resp.(*kmsg.FindCoordinatorResponse)
		return k.c.idAt(found.NodeID, found.Host), nil
	case "leader":
		req = metadataRequest(to.name)
	}
	resp, err := k.at(asked, req)
	if resp == nil { // the errors of other partitions do not matter
		return -1, err
	}
	m := resp.(*kmsg.MetadataResponse)
	id := m.ControllerID
	if to.kind == "leader" {
		partitions := m.Topics[0].Partitions
		i := slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == to.number })
		if i < 0 {
			return -1, errors.Join(err, kerr.UnknownTopicOrPartition)
		}
		id = partitions[i].Leader
	}
	if id = k.c.idIn(m, id); id < 0 {
		return -1, kerr.LeaderNotAvailable
	}
	return id, nil
}

// try is like at, for the broker to which a route leads.
func (k *simClient) try(to simRoute, req kmsg.Request) (resp kmsg.Response, err error) {
	id, known := k.routes[to]
	if !known {
		if id, err = k.lookUp(to); err != nil {
			return nil, err
		}
		k.routes[to] = id
	}
	if resp, err = k.at(id, req); err != nil && !errors.Is(err, kerr.ConcurrentTransactions) {
		delete(k.routes, to)
	}
	return resp, err
}

// mayRetry reports whether err is a retriable error code, or the failure of a connection.
func mayRetry(err error) bool {
	code, is := errors.AsType[*kerr.Error](err)
	return err != nil && (!is || isRetriable(code.Code))
}

// do repeats try until it succeeds, fails permanently, or the client's patience ends. It returns the last result.
func (k *simClient) do(to simRoute, req kmsg.Request) (kmsg.Response, error) {
	for start, backoff := time.Now(), simBackoff; ; backoff = min(2*backoff, simBackoffMax) {
		resp, err := k.try(to, req)
		if !mayRetry(err) || time.Since(start) >= k.patience {
			return resp, err
		}
		elapse(backoff)
	}
}

// must is like do, but an error ends the test.
func (k *simClient) must(to simRoute, req kmsg.Request) kmsg.Response {
	k.c.t.Helper()
	resp, err := k.do(to, req)
	if err != nil {
		k.c.t.Fatalf("%s to %v: %v", kmsg.NameForKey(req.Key()), to, err)
	}
	return resp
}

// locate returns the broker to which a route now leads. It retries until it gets one.
func (k *simClient) locate(to simRoute) (id int32) {
	k.c.t.Helper()
	k.c.within(k.patience, fmt.Sprint("locate ", to), func() (err error) {
		id, err = k.lookUp(to)
		return err
	})
	return id
}

// awaitServing waits until the brokers accept clients. Volumes may still be opening or moving.
func (c *simCluster) awaitServing(ids ...int32) {
	c.t.Helper()
	k := c.client()
	defer k.close()
	for _, id := range ids {
		k.must(toBroker(id), &kmsg.ApiVersionsRequest{})
	}
}

func metadataRequest(topics ...string) *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return req
}

func createTopicRequest(name string, partitions int32) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: -1}}}
}

func deleteTopicRequest(name string) *kmsg.DeleteTopicsRequest {
	return &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 30_000, TopicNames: []string{name}}
}

// appendRequest returns a Produce request with acks=all.
func appendRequest(topic string, partition int32, records []byte) *kmsg.ProduceRequest {
	req := produceRequest(topic, -1, records)
	req.Version, req.Topics[0].Partitions[0].Partition = 11, partition
	return req
}

// readRequest returns a Fetch request that does not wait, and includes uncommitted records.
func readRequest(topic string, partition int32, offset int64) *kmsg.FetchRequest {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	req.Version, req.Topics = 12, []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

// createTopic returns the id of the new topic.
func (k *simClient) createTopic(name string, partitions int32) [16]byte {
	k.c.t.Helper()
	return k.must(toController(), createTopicRequest(name, partitions)).(*kmsg.CreateTopicsResponse).Topics[0].TopicID
}

// newProducer returns the id of a new idempotent producer.
func (k *simClient) newProducer() int64 {
	k.c.t.Helper()
	req := &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
	return k.must(toAnyBroker(), req).(*kmsg.InitProducerIDResponse).ProducerID
}

// produce appends a batch, and returns its offset.
func (k *simClient) produce(topic string, partition int32, records []byte) int64 {
	k.c.t.Helper()
	resp := k.must(toLeader(topic, partition), appendRequest(topic, partition, records))
	return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
}

// batches returns all batches of a partition that starts at offset 0, including markers and aborted ones.
func (k *simClient) batches(topic string, partition int32) (all []batch.Batch) {
	k.c.t.Helper()
	for offset := int64(0); ; {
		p := k.must(toLeader(topic, partition), readRequest(topic, partition, offset)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		for rest := p.RecordBatches; len(rest) > 0; {
			b, err := batch.Parse(rest)
			if err != nil {
				k.c.t.Fatalf("%s-%d at offset %d: %v", topic, partition, offset, err)
			}
			all, rest, offset = append(all, b), rest[b.Size():], b.Header().LastOffset()+1
		}
		if offset >= p.HighWatermark {
			return all
		}
		if len(p.RecordBatches) == 0 {
			k.c.t.Fatalf("%s-%d has no batch at offset %d, below its end at %d", topic, partition, offset, p.HighWatermark)
		}
	}
}
