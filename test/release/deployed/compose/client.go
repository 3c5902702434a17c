//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/test/release/deployed/box"
)

const topic = "checked"

// endpoint is a listener as one client sees it.
type endpoint struct {
	address        string // which the broker must also advertise
	user, password string // for SASL/PLAIN
	tls            *tls.Config
	from           *box.Host // by default, the machine; it reaches containers by name, and published ports on localhost
}

// client returns a client that resolves only the names of the project.
func (p *project) client(e endpoint, more ...kgo.Opt) (*kgo.Client, error) {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		name, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		if ip, found := p.address[name]; found {
			name = ip
		} else if isMachine(name) {
			name = "127.0.0.1"
		}
		from := p.network.Host
		if e.from != nil {
			from = e.from
		}
		c, err := from.Dial(ctx, network, net.JoinHostPort(name, port))
		if err != nil || e.tls == nil {
			return c, err
		}
		return tls.Client(c, e.tls), nil
	}
	options := []kgo.Opt{kgo.SeedBrokers(e.address), kgo.Dialer(dial), kgo.MetadataMinAge(100 * time.Millisecond)}
	if e.user != "" {
		options = append(options, kgo.SASL(plain.Auth{User: e.user, Pass: e.password}.AsMechanism()))
	}
	return kgo.NewClient(append(options, more...)...)
}

func isMachine(name string) bool {
	return name == "localhost" || name == "127.0.0.1" || name == "host.docker.internal"
}

// admin calls f with a client for e.
func (p *project) admin(e endpoint, f func(*kadm.Client) error) error {
	client, err := p.client(e)
	if err != nil {
		return err
	}
	defer client.Close()
	return f(kadm.NewClient(client))
}

// ledger holds the values that the broker has acknowledged.
type ledger struct {
	partitions int32
	values     []string
}

// exchange writes to each partition through each endpoint, and requires each to deliver all values so far.
func (p *project) exchange(ctx context.Context, l *ledger, endpoints ...endpoint) error {
	for _, e := range endpoints {
		if err := p.exchangeOne(ctx, l, e); err != nil {
			return fmt.Errorf("through %s: %w", e.address, err)
		}
	}
	return nil
}

func (p *project) exchangeOne(ctx context.Context, l *ledger, e endpoint) error {
	client, err := p.client(e, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if err := checkAdvertised(ctx, admin, e); err != nil {
		return err
	}
	if len(l.values) == 0 {
		if _, err := admin.CreateTopic(ctx, l.partitions, -1, nil, topic); err != nil {
			return fmt.Errorf("failed to create a topic: %w", err)
		}
	}
	var records []*kgo.Record
	for partition := range l.partitions {
		value := fmt.Sprintf("%d through %s", len(l.values), e.address)
		l.values = append(l.values, value)
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("failed to produce: %w", err)
	}
	client.AddConsumeTopics(topic)
	var got []string
	for len(got) < len(l.values) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %q, want %q: %w", got, l.values, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(l.values))) {
		return fmt.Errorf("read %q, want %q", got, l.values)
	}
	return nil
}

func checkAdvertised(ctx context.Context, admin *kadm.Client, e endpoint) error {
	metadata, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	var got []string
	for _, b := range metadata.Brokers {
		got = append(got, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
	}
	if !slices.Contains(got, e.address) {
		return fmt.Errorf("the brokers advertise %q, want %s", got, e.address)
	}
	return nil
}

// serve starts a service, and checks its health and its listeners, before and after a restart. If the service mounts
// a volume, the restart replaces the container, so that data outside of the volume is lost. It returns the running one.
func (p *project) serve(ctx context.Context, name string, endpoints []endpoint) (*container, error) {
	c, err := p.start(name)
	if err != nil {
		return nil, err
	}
	l := &ledger{partitions: 1}
	if err := c.awaitHealthy(ctx); err != nil {
		return nil, err
	}
	if err := p.exchange(ctx, l, endpoints...); err != nil {
		return nil, c.Failure("does not serve", err)
	}
	if err := c.stop(ctx); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.Services[name].Volumes, func(v volume) bool { return v.Type == "volume" }) {
		c, err = p.start(name)
	} else {
		c.Container, err = c.Restart()
	}
	if err != nil {
		return nil, err
	}
	if err := c.awaitHealthy(ctx); err != nil {
		return nil, fmt.Errorf("after a restart: %w", err)
	}
	if err := p.exchange(ctx, l, endpoints...); err != nil {
		return nil, c.Failure("does not serve its records after a restart", err)
	}
	return c, nil
}
