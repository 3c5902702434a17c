// Package orders uses ottlatest from a separate module, as a user would. See module_test.go.
package orders

import (
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

// External programs depend on these signatures, so they must not change.
var (
	_ func(testing.TB, ...ottlatest.Option) *ottlatest.Broker               = ottlatest.Run
	_ func(context.Context, ...ottlatest.Option) (*ottlatest.Broker, error) = ottlatest.Start
	_ func(name string, partitions int32) ottlatest.Option                  = ottlatest.Topic
	_ func(key, value string) ottlatest.Option                              = ottlatest.Config
	_ func(io.Writer) ottlatest.Option                                      = ottlatest.Log
	_ func(*ottlatest.Broker) string                                        = (*ottlatest.Broker).Addr
	_ func(*ottlatest.Broker)                                               = (*ottlatest.Broker).Kill
	_ func(*ottlatest.Broker, context.Context) error                        = (*ottlatest.Broker).Restart
	_ func(*ottlatest.Broker) error                                         = (*ottlatest.Broker).Close
)

func TestSideBySide(t *testing.T) {
	for i := range 10 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			broker := ottlatest.Run(t, ottlatest.Topic("orders", 3))
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			want := fmt.Sprint("order of ", t.Name())
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(want)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			fetches := client.PollFetches(t.Context())
			if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != want {
				t.Errorf("read %v, %v", records, fetches.Err())
			}
		})
	}
}
