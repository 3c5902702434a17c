package console_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// failingLists starts a Kafka whose broker closes the connection on each request for a list, and counts these requests.
func failingLists(t *testing.T, topic string) (*site, *atomic.Int32) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	var lists atomic.Int32
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		producers, is := req.(*kmsg.DescribeProducersRequest)
		if (is && len(producers.Topics) > 0) || req.Key() == kmsg.ListGroups.Int16() {
			lists.Add(1)
			return nil, io.EOF, true
		}
		return nil, nil, false
	})
	return siteFor(t, cluster.ListenAddrs()[0]), &lists
}

func TestListThatFailedInAnInvestigationIsNotRepeated(t *testing.T) {
	t.Parallel()
	s, lists := failingLists(t, "mails")
	s.produce("mails", kgo.StringRecord("one"))
	for range 2 {
		s.body(http.StatusOK, "/investigate", form())
		s.await("/producers", "failed to send an earlier list|may be short of memory")
	}
	s.get("/topics", "broker 0 failed to send a list")
	if n := lists.Load(); n != 1 {
		t.Errorf("the broker got %d requests for lists, want 1", n)
	}
}

func TestPagesDoNotListLeakedGroups(t *testing.T) {
	t.Parallel()
	s, lists := failingLists(t, "__consumer_offsets")
	var commits []*kgo.Record
	for i := range 25_000 {
		name := fmt.Sprint("job-", i)
		key := append(binary.BigEndian.AppendUint32(nil, uint32(len(name))), name...)
		commits = append(commits, &kgo.Record{Key: key, Value: []byte("offset")})
	}
	s.produce("__consumer_offsets", commits...)
	resp := s.open(t.Context(), "/groups", nil)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	s.must(err)
	if lists.Load() != 0 || !strings.Contains(string(page), "groups, and listing them could fill its heap") {
		t.Errorf("%d lists; %s", lists.Load(), page)
	}
}
