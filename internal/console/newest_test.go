package console_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestNewestRecords(t *testing.T) {
	t.Parallel()
	s := siteWithACLs(t)
	for i := range 20 {
		s.produce("t", kgo.StringRecord(fmt.Sprint("value-", i)))
	}
	s.topic("empty", 1)
	s.topic("wide", 65, &kgo.Record{Partition: 64, Value: []byte("far")})
	s.get("/messages/newest?topic=empty", "has no committed records")
	s.get("/messages/newest?topic=wide", "Only the first 64 of 65", "not far", "not has no")

	s.grant("DESCRIBE", "topic", "t")
	s.get("/topic?name=t", "not Newest records")
	s.want(http.StatusForbidden, "/messages/newest?topic=t", nil, "You need READ on the topic t", "not value-")
	s.grant("READ", "topic", "t")
	s.get(s.attribute("/topic?name=t", `data-load="([^"]*)"`), "value-19", "value-15", "not value-14", "not Only")
}

// The test is not parallel: under the race detector, these batches are slow to read, and the page must not reach its
// timeout.
func TestNewestRecordsOfLargeBatches(t *testing.T) {
	s := newSite(t)
	for topic, codec := range map[string]kgo.CompressionCodec{"plain": kgo.NoCompression(), "zstd": kgo.ZstdCompression()} {
		s.client = s.connect(s.node.Addr(), kgo.ProducerBatchCompression(codec))
		large := func() *kgo.Record { return kgo.SliceRecord(make([]byte, 12<<20)) }
		s.topic(topic, 1, large())
		s.get("/messages/newest?topic="+topic, "offset 0")
		s.produce(topic, large(), large())
		s.want(http.StatusUnprocessableEntity, "/messages/newest?topic="+topic, nil, "too large", "not offset 0")
	}
}

func TestSlowRecordsDoNotHoldUpTheTopic(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.topic("t", 1, kgo.StringRecord("a"))
	cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, nil, true // no response
	})
	s.get("/topic?name=t", "Newest records", "Records 1")
	s.want(http.StatusGatewayTimeout, "/messages/newest?topic=t", nil, "did not return the records in time")
}
