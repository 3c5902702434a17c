package collect

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/fields"
	registry "ottla/internal/protocol/sources"
)

// The application of a paused leak is named even if another client creates producers during the scan, if an earlier
// leak in the topic was larger, and if it is not among the broker's top clients.
func TestRegistryNamesAPausedLeak(t *testing.T) {
	usage := func(client, topic string, ids int64) registry.Usage {
		source := registry.Source{User: "ANONYMOUS", ClientID: client, Address: "192.0.2.1"}
		return registry.Usage{Source: source, IDs: ids, Births: ids, Topics: []registry.Topic{{Name: topic, Births: ids}}}
	}
	paused := usage("exporter", "payments", 40_000)
	for _, test := range []struct {
		growth int64
		top    int
	}{{0, 3}, {50, 3}, {0, 2}, {50, 2}} {
		c, busy := fake(t, kfake.NumBrokers(1)), int64(100)
		c.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			var q registry.Question
			text, _ := fields.Tagged(&req.(*kmsg.DescribeClusterRequest).UnknownTags, registry.Tag)
			err := json.Unmarshal(text, &q)
			busy += test.growth
			r := registry.Report{Top: []registry.Usage{usage("busy", "audit", busy), usage("repaired", "payments", 1e6), paused}[:test.top]}
			for range q.IDs {
				r.OfIDs = append(r.OfIDs, &paused.Source)
			}
			resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
			resp.UnknownTags.Set(registry.Tag, registry.Encode(r))
			return resp, err, true
		})
		storedLogs{logs: map[string]storedLog{"payments": nightlyLog(t, 20)}}.serve(t, c)
		o := patient(c)
		o.BytesMax = 16 << 20
		s := firstSources(t, o)
		s.scan.Cluster.Vendor = evidence.VendorOttla
		s.step(&sourceHistory).runRound(t.Context(), 0)
		for round := range 2 {
			s.step(&sourceRegistry).runRound(t.Context(), round)
			for topic, want := range map[string]string{"payments": "exporter", "audit": "busy"} {
				if got := suspect.Applications(s.scan.Attributions, topic); len(got) != 1 || got[0].Name != want {
					t.Errorf("%+v, round %d: got %+v, want %s", test, round, got, want)
				}
			}
		}
	}
}
