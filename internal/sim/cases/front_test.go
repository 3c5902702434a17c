package cases

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/peers"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

func TestForwardedRequestKeepsPrincipal(t *testing.T) {
	world.Simulate(t, securedCluster(1, "auto.create.topics.enable=true"), func(t *testing.T, c *world.Cluster) {
		admin, ann := clientOf(c, "admin"), clientOf(c, "ann")
		for _, x := range catalogChanges {
			x.setUp(c, x.kind)
			c.TakeCounts()
			_, err := ann.At(2, x.request(x.kind))
			if !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				t.Errorf("%s without permission: %v", x.kind, err)
			}
			if err, calls := x.check(c, x.kind, false), c.TakeCounts().Calls; err != nil || calls["forward"] != 1 {
				t.Errorf("%s: calls %v: %v", x.kind, calls, err)
			}
		}
		// These ACLs match only if the controller sees both ann's name and her address.
		admin.Must(world.ToBroker(3), allowRequest("explicit", kmsg.ACLOperationCreate))
		admin.Must(world.ToBroker(3), allowRequest("automatic", kmsg.ACLOperationAll))
		admin.Must(world.ToBroker(3), allowRequest("denied", kmsg.ACLOperationDescribe))
		ann.Must(world.ToBroker(2), world.CreateTopicRequest("explicit", 1))
		for name, want := range map[string]error{"automatic": nil, "denied": kerr.TopicAuthorizationFailed} {
			req := world.MetadataRequest(name)
			req.AllowAutoTopicCreation = true
			if _, err := ann.Do(world.ToBroker(2), req); !errors.Is(err, want) {
				t.Errorf("first use of topic %s: %v, want %v", name, err, want)
			}
		}
	})
}

func TestMetadataNeedsNoStoreAndNoController(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 3, Latency: world.LikeS3}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 3)
		k.Locate(world.ToGroup("g"))
		world.Elapse(1234567 * time.Microsecond) // no timer of a broker fires at this instant
		c.TakeCounts()
		start := time.Now()
		for _, id := range c.IDs() {
			k.Must(world.ToBroker(id), world.MetadataRequest("t"))
			k.Must(world.ToBroker(id), &kmsg.MetadataRequest{Version: 12})
			k.Must(world.ToBroker(id), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"})
		}
		if n := c.TakeCounts(); world.SumOf(n.Requests)+world.SumOf(n.Calls) > 0 || time.Since(start) > 0 {
			t.Errorf("known topics took %v and %+v", time.Since(start), n)
		}
		_, err := k.At(2, world.MetadataRequest("unknown"))
		if n := c.TakeCounts(); !errors.Is(err, kerr.UnknownTopicOrPartition) || n.Calls["revision"] != 1 || n.Requests["get"] == 0 {
			t.Errorf("an unknown topic took %+v: %v", n, err)
		}
	})
}

func consolePage(c *world.Cluster, id int32, user, path string) (status int, page string) {
	c.T.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + user + ":" + simPassword + "@" + world.Host(id) + ":9464" + path)
	if err != nil {
		c.T.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.T.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestConsoleReadsFromAnotherBroker(t *testing.T) {
	world.Simulate(t, securedCluster(1, "http.listener=HOST:9464", "console=read"), func(t *testing.T, c *world.Cluster) {
		admin := clientOf(c, "admin")
		admin.CreateTopic("t", 1)
		admin.Produce("t", 0, fixture.BatchOf(-1, -1, -1, 1, time.Now().UnixMilli()))
		want := func(user string, status int) {
			t.Helper()
			got, page := consolePage(c, 2, user, "/messages?topic=t")
			if got != status || strings.Contains(page, "-1/-1/-1") != (status == http.StatusOK) {
				t.Errorf("%s: status %d, want %d:\n%s", user, got, status, page)
			}
		}
		want("admin", http.StatusOK)
		want("unknown", http.StatusUnauthorized)
		// Only the leader can now deny her.
		admin.Must(world.ToController(), allowRequest("t", kmsg.ACLOperationDescribe))
		want("ann", http.StatusForbidden)
		admin.Must(world.ToController(), allowRequest("t", kmsg.ACLOperationRead))
		want("ann", http.StatusOK)
		if c.TakeCounts().Calls["stream"] == 0 {
			t.Error("the console did not connect to the leader")
		}
		c.CutPeers(2)
		world.Elapse(30 * time.Second)
		want("ann", http.StatusServiceUnavailable)
	})
}

// An update of more than a MiB takes a second call, whose timeout grows until the transfer fits.
func TestLargeCatalogCrossesSlowLink(t *testing.T) {
	longtest.Slow(t)
	world.Simulate(t, securedCluster(1), func(t *testing.T, c *world.Cluster) {
		c.Stop(3)
		k, req := clientOf(c, "admin"), &kmsg.CreateACLsRequest{Version: 3}
		for i := range 6000 {
			one := allowRequest(fmt.Sprintf("%0200d", i), kmsg.ACLOperationRead).(*kmsg.CreateACLsRequest)
			if req.Creations = append(req.Creations, one.Creations...); len(req.Creations) == 2000 {
				k.Must(world.ToController(), req)
				req.Creations = nil
			}
		}
		var calls atomic.Int32
		c.OnCall(func(call world.PeerCall) (f peers.Fault) {
			if call.Name == "changes" && calls.Add(1)%2 == 0 {
				f.ResponseDelay = 14 * time.Second
			}
			return f
		})
		c.Start(3)
		c.AwaitServing(3)
		if n := calls.Load(); n != 8 {
			t.Errorf("%d calls, want two for each timeout of 3, 6, 12 and 24 s", n)
		}
	})
}
