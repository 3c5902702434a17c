package node

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/base/disk"
)

// clusterBroker is a broker of a test cluster. Its listener requires TLS and SASL.
type clusterBroker struct {
	address string
	stop    context.CancelFunc
	ended   chan error
}

func startClusterBroker(t *testing.T, store, certificates string) *clusterBroker {
	t.Helper()
	s := &clusterBroker{address: freeAddress(t), ended: make(chan error, 1)}
	c := testConfig(t, "store="+store, "listeners=SASL_SSL://"+s.address, "ssl.keystore.location="+certificates, "bootstrap.user=admin:right",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	ctx, cancel := context.WithCancel(context.Background())
	s.stop = cancel
	go func() {
		s.ended <- ServeShared(ctx, Options{Config: c, FS: disk.NewMem(), Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-s.ended; err != nil {
			t.Errorf("%s: %v", s.address, err)
		}
	})
	return s
}

// TestShared checks that a client of a standby broker can authenticate, see the whole cluster, produce and consume, and
// that it keeps working after the serving broker stops.
func TestShared(t *testing.T) { atBothLevels(t, testShared) }

func testShared(t *testing.T, store string, _ int) {
	certificates, pair := certificate(t, "broker")
	first := startClusterBroker(t, store, certificates)
	connect := func(s *clusterBroker) *kgo.Client {
		c, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.DialTLSConfig(trusting(pair)), kgo.SASL(scram.Auth{User: "admin", Pass: "right"}.AsSha512Mechanism()),
			kgo.DefaultProduceTopic("a"), kgo.MetadataMinAge(10*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	await := func(c *kgo.Client) *kgo.Client {
		for c.Ping(ctx) != nil {
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
				t.Fatal("no broker responds")
			}
		}
		return c
	}
	await(connect(first)) // wait until the first broker is serving
	second := startClusterBroker(t, store, certificates)
	c := await(connect(second))
	admin := kadm.NewClient(c)
	if _, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"min.insync.replicas": kadm.StringPtr("2")}, "a"); err != nil {
		t.Fatal(err)
	}
	c.AddConsumeTopics("a") // Any earlier, the client could cache that the topic is unknown, and kadm reads that cache.
	var d kadm.Metadata
	for len(d.Brokers) != 2 { // the serving broker discovers standbys by polling
		var err error
		if d, err = admin.Metadata(ctx, "a"); err != nil {
			t.Fatal(err)
		}
	}
	if p := d.Topics["a"].Partitions[0]; p.Leader != d.Controller || len(p.Replicas) != 2 || p.Replicas[0] != p.Leader {
		t.Errorf("the partition has leader %d and replicas %v, the controller is %d", p.Leader, p.Replicas, d.Controller)
	}
	for i := range 2 {
		if err := c.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		first.stop() // the second call has no effect
	}
	for want := 0; want < 2; {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatal(fetches.Err())
		}
		for _, r := range fetches.Records() {
			if string(r.Value) != fmt.Sprint(want) {
				t.Errorf("record %d is %q", want, r.Value)
			}
			want++
		}
	}
}
