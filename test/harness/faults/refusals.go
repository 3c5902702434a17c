package faults

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/batch"
	"ottla/test/cluster/flaky"
)

// This file has the faults in which the store refuses some or all requests.

const (
	// longOutage exceeds the lease of 30 seconds.
	longOutage = 35 * time.Second
	// archiveReadMin is the length from which a read of a cluster at rest is that of the archive's consumer.
	archiveReadMin = 200_000
	archiveRecords = 10
)

// refusal is an error of the store, and the requests that get it.
type refusal struct {
	status  int
	code    string // on S3
	matches func(*http.Request) bool
}

// handler passes all other requests to the server at target. It keeps their Host header, which S3 signs. The
// service is nil for S3.
func (x refusal) handler(service flaky.Service, target string, transport http.RoundTripper) http.Handler {
	pass := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = target
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		Transport:    transport,
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !x.matches(r) {
			pass.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // The broker would otherwise see a closed connection.
		if service != nil {
			service.WriteError(w, x.status)
			return
		}
		w.WriteHeader(x.status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected</Message></Error>", x.code)
	})
}

// whileRefusing applies a refusal to the requests of some brokers while during runs.
func (c *cluster) whileRefusing(
	x refusal, links []*link, during func() (time.Duration, error),
) (outage time.Duration, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	transport := &http.Transport{DialContext: Dial, MaxIdleConnsPerHost: 64, DisableCompression: true}
	defer transport.CloseIdleConnections()
	server := &http.Server{Handler: x.handler(c.store.Service, links[0].store.target, transport)}
	defer server.Close()
	go func() { _ = server.Serve(l) }() // Serve returns when the server is closed.
	for _, k := range links {
		err = errors.Join(err, k.store.divert(l.Addr().String()))
	}
	if err == nil {
		outage, err = during()
	}
	for _, k := range links {
		err = errors.Join(err, k.store.divert(""))
	}
	return outage, err
}

func (c *cluster) victimLink() []*link { return c.links[c.victim : c.victim+1] }

// failCreates lets the victim write its heartbeats, but no commit.
func (c *cluster) failCreates() (time.Duration, error) {
	creates := refusal{http.StatusInternalServerError, "InternalError", func(r *http.Request) bool {
		return (r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "") ||
			r.URL.Query().Has("ifGenerationMatch")
	}}
	furtherVolumes := (c.volumes - 1) / len(c.Brokers)
	limit := recoveryMax + time.Duration(furtherVolumes)*nextProofMax
	return c.whileRefusing(creates, c.victimLink(), func() (time.Duration, error) {
		return c.endureWithin(limit, true)
	})
}

// hideDrainMarker keeps a drained broker from reading its marker.
func (c *cluster) hideDrainMarker() (outage time.Duration, err error) {
	undo, err := c.startDrain(c.victim)
	if err != nil {
		return 0, err
	}
	marker := refusal{http.StatusServiceUnavailable, "SlowDown", func(r *http.Request) bool {
		return strings.Contains(r.URL.Path, "/drain/")
	}}
	if err = c.awaitDrained(); err == nil {
		outage, err = c.whileRefusing(marker, c.victimLink(), func() (time.Duration, error) { return c.endure(true) })
	}
	return outage, errors.Join(err, undo())
}

// outlastLease fails all requests to the store, while each partition gets records with acks=1. No broker fails, so
// those that are acknowledged must survive. The outage is measured from the return of the store.
func (c *cluster) outlastLease() (time.Duration, error) {
	var acknowledged map[string]bool
	all := refusal{http.StatusServiceUnavailable, "SlowDown", func(*http.Request) bool { return true }}
	write := func() (time.Duration, error) {
		acknowledged = c.writeHastily(longOutage)
		return 0, nil
	}
	if _, err := c.whileRefusing(all, c.links, write); err != nil {
		return 0, err
	}
	c.note("%d records with acks=1 were acknowledged", len(acknowledged))
	outage, err := c.endure(false)
	if err != nil {
		return 0, err
	}
	return outage, c.findValues(acknowledged)
}

// writeHastily sends records with acks=1 to the leaders of the probe topic, and returns the acknowledged values.
func (c *cluster) writeHastily(d time.Duration) map[string]bool {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	// A client replaces the acks of a request with its own.
	client, err := c.newDirect(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		panic("BUG: " + err.Error())
	}
	defer client.Close()
	var mu sync.Mutex
	var writers sync.WaitGroup
	acknowledged := map[string]bool{}
	for p, leader := range c.view.leaders {
		writers.Go(func() {
			for timing.Sleep(ctx, 4*probeInterval) {
				value := rand.Text()
				resp, err := c.hastyRequest(int32(p), value).RequestWith(ctx, client.SeedBrokers()[leader])
				if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
					mu.Lock()
					acknowledged[value] = true
					mu.Unlock()
				}
			}
		})
	}
	writers.Wait()
	return acknowledged
}

func (c *cluster) hastyRequest(partition int32, value string) *kmsg.ProduceRequest {
	h := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: batch.NoSequence, LeaderEpoch: -1}
	records, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{
		{Timestamp: time.Now().UnixMilli(), Value: []byte(value)},
	})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	topic := kmsg.ProduceRequestTopic{
		Topic:      c.Probes,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}},
	}
	return &kmsg.ProduceRequest{
		Acks:          1,
		TimeoutMillis: int32(probeMax.Milliseconds()),
		Topics:        []kmsg.ProduceRequestTopic{topic},
	}
}

// findValues reads the probe topic until it has removed all values from missing.
func (c *cluster) findValues(missing map[string]bool) error {
	if len(missing) == 0 {
		return errors.New("no record with acks=1 was acknowledged, so none was tested")
	}
	client, err := c.newDirect(kgo.ConsumeTopics(c.Probes))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), c.Settle)
	defer cancel()
	for len(missing) > 0 {
		if ctx.Err() != nil {
			return fmt.Errorf("%d acknowledged records are lost, although no broker has failed", len(missing))
		}
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(missing, string(r.Value)) })
	}
	return nil
}

func (c *cluster) archive() string { return c.Probes + "-archive" }

// writeArchive creates a topic whose first segments no broker needs in order to open its volume.
func (c *cluster) writeArchive(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Settle)
	defer cancel()
	client, err := c.newDirect()
	if err != nil {
		return err
	}
	defer client.Close()
	config := map[string]*string{"segment.bytes": new("1048576")}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, config, c.archive()); err != nil {
		return err
	}
	records := make([]*kgo.Record, archiveRecords)
	for i := range records {
		records[i] = &kgo.Record{Topic: c.archive(), Value: make([]byte, 3*archiveReadMin/2)}
		_, _ = rand.Read(records[i].Value) // never fails
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// growWithForbiddenObject splits the volumes while a consumer waits for records that the store refuses to return.
func (c *cluster) growWithForbiddenObject() (time.Duration, error) {
	// Only the first large read and its retries are refused. A split causes others, which fetch the small files of many
	// partitions together.
	var refused atomic.Pointer[string]
	archived := refusal{http.StatusForbidden, "InvalidObjectState", func(r *http.Request) bool {
		var first, last int64
		_, err := fmt.Sscanf(cmp.Or(r.Header.Get("X-Ms-Range"), r.Header.Get("Range")), "bytes=%d-%d", &first, &last)
		if err != nil || last-first < archiveReadMin || !strings.Contains(r.URL.Path, "/data/") {
			return false
		}
		start := fmt.Sprint(r.URL.Path, " ", first)
		refused.CompareAndSwap(nil, &start)
		return *refused.Load() == start
	}}
	return c.whileRefusing(archived, c.links, func() (time.Duration, error) {
		consumer, err := c.newDirect(kgo.ConsumeTopics(c.archive()))
		if err != nil {
			return 0, err
		}
		defer consumer.Close()
		consumed := 0
		poll := func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, probeInterval)
			defer cancel()
			consumed += consumer.PollFetches(ctx).NumRecords()
		}
		pollUntilRefused := func(ctx context.Context) error {
			poll(ctx)
			if refused.Load() == nil {
				return errors.New("the archive was not read from the store")
			}
			return nil
		}
		if err := Retry(context.Background(), c.Settle, pollUntilRefused); err != nil {
			return 0, err
		}
		// The volumes are split one after the other, so each gets the time of a recovery.
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.volumes)*recoveryMax)
		defer cancel()
		c.volumes = c.Grow[len(c.Grow)-1]
		if _, err := c.command(ctx, "grow", "--volumes", strconv.Itoa(c.volumes), "--yes"); err != nil {
			return 0, err
		}
		outage, err := c.endure(false)
		poll(context.Background())
		if consumed >= archiveRecords {
			err = errors.Join(err, errors.New("the consumer has read the whole archive, so the fault had no effect"))
		}
		return outage, err
	})
}
