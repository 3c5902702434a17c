package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/client/query"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/layout"
)

func TestMissingVolumes(t *testing.T) {
	of := func(number, modulus uint32) layout.Share { return layout.Share{Number: number, Modulus: modulus} }
	for _, c := range []struct {
		served []layout.Share
		known  int
		want   []uint32
	}{
		{nil, 0, []uint32{0}},
		{[]layout.Share{of(0, 3)}, 1, []uint32{1, 2}},                  // the children are not announced yet
		{[]layout.Share{of(0, 4), of(2, 4), of(1, 2)}, 4, nil},         // one volume has yet to be split
		{[]layout.Share{of(0, 3), of(2, 3), of(2, 3)}, 3, []uint32{1}}, // a former owner also responds
	} {
		if got := missingVolumes(c.served, c.known); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// sourcesCluster is a cluster whose clients all belong to one application.
type sourcesCluster struct {
	t         *testing.T
	ctx       context.Context
	store     string
	addresses []string
	leaked    int64 // the number of ids that leak has received
}

func (c *sourcesCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *sourcesCluster) addBroker() (stop func()) {
	address := freeAddress(c.t)
	c.addresses = append(c.addresses, address)
	o := Options{FS: disk.NewMem(), Logger: slog.New(slog.NewTextHandler(c.t.Output(), nil))}
	o.Config = testConfig(c.t, "store="+c.store, "listeners="+address, "transaction.state.log.num.partitions=6")
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- ServeShared(ctx, o) }()
	stop = sync.OnceFunc(func() {
		cancel()
		c.must(<-ended)
	})
	c.t.Cleanup(stop)
	return stop
}

func (c *sourcesCluster) connect(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.addresses...), kgo.ClientID("mailer"), kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

// await returns a report through the given broker, once each broker serves a volume and none is missing. It calls
// prepare before each attempt.
func (c *sourcesCluster) await(broker int, prepare func()) sources.Report {
	for b := c.connect().SeedBrokers()[broker]; ; {
		prepare()
		r, err := sources.Ask(c.ctx, b, sources.Question{Top: 5})
		if err == nil && r.Incomplete() == nil && r.ServingBrokers == len(c.addresses) {
			return r
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-c.ctx.Done():
			c.t.Fatalf("%+v: %v", r, err)
		}
	}
}

func (c *sourcesCluster) settle() { c.await(0, func() {}) }

// wantLeak checks the report through each broker. Each of the writers has written to six partitions.
func (c *sourcesCluster) wantLeak(writers int64) {
	c.t.Helper()
	for broker := range c.addresses {
		r := c.await(broker, func() { c.leak(3) })
		a, ids, births := r.Applications, c.leaked+writers, 6*writers
		if len(a) != 1 || a[0].ClientID != "mailer" || !a[0].Leaks || a[0].IDs != ids || r.RecentIDs != ids || r.Births != births || r.Living != births {
			c.t.Fatalf("want a leak with %d ids and %d births, got %s", ids, births, sources.Encode(r))
		}
	}
}

// write writes to all partitions of the topic.
func (c *sourcesCluster) write(client *kgo.Client) {
	var records []*kgo.Record
	for i := range int32(6) {
		records = append(records, &kgo.Record{Topic: "t", Partition: i})
	}
	c.must(client.ProduceSync(c.ctx, records...).FirstErr())
}

// leak requests producer ids. A few are enough to show that a known leak continues.
func (c *sourcesCluster) leak(count int) {
	client := c.connect()
	for range count {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(c.ctx, client.SeedBrokers()[0])
		if err != nil || resp.ErrorCode != 0 {
			c.t.Fatal(resp, err)
		}
		c.leaked++
	}
}

// wantSources checks that each open transaction is found, with its source. It retries while a volume moves.
func (c *sourcesCluster) wantSources(count int) {
	client, partitions := query.On(c.connect()), []query.TopicPartition{}
	for i := range int32(6) {
		partitions = append(partitions, query.TopicPartition{Topic: "t", Partition: i})
	}
	for {
		open, errs, err := client.OpenTransactions(c.ctx, partitions, 0)
		if slices.ContainsFunc(open, func(t query.OpenTransaction) bool { return t.Hanging }) {
			c.t.Fatalf("a transaction is reported as hanging: %+v", open)
		}
		unnamed := func(t query.OpenTransaction) bool { return t.Source == nil || t.Source.ClientID != "mailer" }
		if len(open) == count && !slices.ContainsFunc(open, unnamed) {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-c.ctx.Done():
			c.t.Fatal(open, errs, err)
		}
	}
}

// wantIssuedEvents checks that an id has exactly one event, whichever broker the client has asked for it.
func (c *sourcesCluster) wantIssuedEvents() {
	brokers := c.connect().SeedBrokers()
	for i, asked := range brokers {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(c.ctx, asked)
		if err != nil || resp.ErrorCode != 0 {
			c.t.Fatal(resp, err)
		}
		c.leaked++
		found := 0
		for _, b := range brokers {
			a, err := sources.AskActivity(c.ctx, b, 0)
			c.must(err)
			for _, client := range a.Clients {
				if slices.Contains(client.Events, sources.Event{Kind: sources.EventProducer, Producer: resp.ProducerID}) {
					found++
				}
			}
		}
		if found != 1 {
			c.t.Errorf("the id from broker %d has %d events", i, found)
		}
	}
}

// TestSourcesOfSeveralVolumes follows a leak while one broker with one volume becomes three brokers with six, and then
// loses its controller.
func TestSourcesOfSeveralVolumes(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := &sourcesCluster{t: t, ctx: ctx, store: t.TempDir()}
	stopController := c.addBroker()
	c.settle()
	steady := c.connect()
	_, err := kadm.NewClient(steady).CreateTopic(ctx, 6, -1, nil, "t")
	c.must(err)
	c.write(steady)
	c.leak(119)
	c.wantLeak(1)

	c.addBroker()
	c.addBroker()
	store, _, err := objects.Open(c.store)
	c.must(err)
	c.must(volume.Grow(ctx, store, 1, 6))
	c.settle()
	c.write(steady)
	for i := range 3 { // consecutive names have their coordinators in different volumes
		client := c.connect(kgo.TransactionalID(fmt.Sprint("tx", i)), kgo.TransactionTimeout(5*time.Minute))
		c.must(client.BeginTransaction())
		c.write(client)
	}
	c.wantSources(18)
	c.wantLeak(4)
	c.wantIssuedEvents()

	stopController()
	c.addresses = c.addresses[1:]
	c.settle()
	c.wantSources(18)
	c.wantLeak(4)
}
