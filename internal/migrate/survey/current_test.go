package survey_test

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
)

func TestCatchUpReachesEveryBroker(t *testing.T) {
	const brokers = 3
	c, err := kfake.NewCluster(kfake.NumBrokers(brokers))
	must(t, err)
	t.Cleanup(c.Close)
	source := survey.New(connect(t, c.ListenAddrs()[0]))
	must(t, source.CatchUp(t.Context()))

	var stale atomic.Int32
	c.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.Topics = []kmsg.MetadataResponseTopic{{ErrorCode: kerr.LeaderNotAvailable.Code}}
		namesTopic := len(req.(*kmsg.MetadataRequest).Topics) > 0
		return resp, nil, namesTopic && c.CurrentNode() == stale.Load()
	})
	for id := range int32(brokers) {
		stale.Store(id)
		wantText(t, source.CatchUp(t.Context()), "cannot reach its controller")
	}
}

func TestCatchUpDistrustsFormerController(t *testing.T) {
	c, source := fake(t)
	host, port, err := net.SplitHostPort(c.ListenAddrs()[0])
	must(t, err)
	number, err := strconv.ParseInt(port, 10, 32)
	must(t, err)
	respond(c, func(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
		resp.ControllerID = -1
		if len(req.Topics) > 0 {
			resp.Topics = []kmsg.MetadataResponseTopic{{ErrorCode: kerr.LeaderNotAvailable.Code}}
		}
	})
	for range 2 { // The second time, the client already knows the broker.
		wantText(t, source.CatchUp(t.Context()), "cannot reach its controller")
	}
}
