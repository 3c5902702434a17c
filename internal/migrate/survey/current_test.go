package survey_test

import (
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
