package query

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestChangeOfClosedClientIsUnknown(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	life, end := context.WithCancel(t.Context())
	defer end()
	raw, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.WithContext(life))
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	cluster.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
		end()
		return nil, nil, true
	})
	changes := []kadm.AlterConfig{{Name: "retention.ms", Value: new("1")}}
	err = (&Client{raw: raw}).Alter(t.Context(), Resource{kmsg.ConfigResourceTypeTopic, "t"}, changes, false)
	if !IsUnknown(err) {
		t.Errorf("the broker has the request, but %v counts as a refusal", err)
	}
}
