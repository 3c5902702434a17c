package sim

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
)

func TestForwardedRequestKeepsPrincipal(t *testing.T) {
	simulate(t, securedCluster(1, "auto.create.topics.enable=true"), func(t *testing.T, c *simCluster) {
		admin, ann := c.clientOf("admin"), c.clientOf("ann")
		for _, x := range catalogChanges {
			x.setUp(c, x.kind)
			c.takeCounts()
			_, err := ann.at(2, x.request(x.kind))
			if !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				t.Errorf("%s without permission: %v", x.kind, err)
			}
			if err, calls := x.check(c, x.kind, false), c.takeCounts().calls; err != nil || calls["forward"] != 1 {
				t.Errorf("%s: calls %v: %v", x.kind, calls, err)
			}
		}
		// These ACLs match only if the controller sees both ann's name and her address.
		admin.must(toBroker(3), allowRequest("explicit", kmsg.ACLOperationCreate))
		admin.must(toBroker(3), allowRequest("automatic", kmsg.ACLOperationAll))
		admin.must(toBroker(3), allowRequest("denied", kmsg.ACLOperationDescribe))
		ann.must(toBroker(2), createTopicRequest("explicit", 1))
		for name, want := range map[string]error{"automatic": nil, "denied": kerr.TopicAuthorizationFailed} {
			req := metadataRequest(name)
			req.AllowAutoTopicCreation = true
			if _, err := ann.do(toBroker(2), req); !errors.Is(err, want) {
				t.Errorf("first use of topic %s: %v, want %v", name, err, want)
			}
		}
	})
}

func TestMetadataNeedsNoStoreAndNoController(t *testing.T) {
	simulate(t, simOptions{brokers: 3, latency: likeS3}, func(t *testing.T, c *simCluster) {
		k := c.client()
		k.createTopic("t", 3)
		k.locate(toGroup("g"))
		elapse(1234567 * time.Microsecond) // no timer of a broker fires at this instant
		c.takeCounts()
		start := time.Now()
		for _, id := range c.ids() {
			k.must(toBroker(id), metadataRequest("t"))
			k.must(toBroker(id), &kmsg.MetadataRequest{Version: 12})
			k.must(toBroker(id), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"})
		}
		if n := c.takeCounts(); sumOf(n.requests)+sumOf(n.calls) > 0 || time.Since(start) > 0 {
			t.Errorf("known topics took %v and %+v", time.Since(start), n)
		}
		_, err := k.at(2, metadataRequest("unknown"))
		if n := c.takeCounts(); !errors.Is(err, kerr.UnknownTopicOrPartition) || n.calls["revision"] != 1 || n.requests["get"] == 0 {
			t.Errorf("an unknown topic took %+v: %v", n, err)
		}
	})
}

func consolePage(c *simCluster, id int32, user, path string) (status int, page string) {
	c.t.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + user + ":" + simPassword + "@" + simHost(id) + ":9464" + path)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestConsoleReadsFromAnotherBroker(t *testing.T) {
	simulate(t, securedCluster(1, "http.listener=HOST:9464", "console=read"), func(t *testing.T, c *simCluster) {
		admin := c.clientOf("admin")
		admin.createTopic("t", 1)
		admin.produce("t", 0, batchOf(-1, -1, -1, 1, time.Now().UnixMilli()))
		want := func(user string, status int) {
			t.Helper()
			got, page := consolePage(c, 2, user, "/messages?topic=t")
			if got != status || strings.Contains(page, "-1/-1/-1") != (status == http.StatusOK) {
				t.Errorf("%s: status %d, want %d:\n%s", user, got, status, page)
			}
		}
		want("admin", http.StatusOK)
		want("unknown", http.StatusUnauthorized)
		admin.must(toController(), allowRequest("t", kmsg.ACLOperationDescribe)) // only the leader can now deny her
		want("ann", http.StatusForbidden)
		admin.must(toController(), allowRequest("t", kmsg.ACLOperationRead))
		want("ann", http.StatusOK)
		if c.takeCounts().calls["stream"] == 0 {
			t.Error("the console did not connect to the leader")
		}
		c.cutPeers(2)
		elapse(30 * time.Second)
		want("ann", http.StatusServiceUnavailable)
	})
}

// An update of more than a MiB takes a second call, whose timeout grows until the transfer fits.
func TestLargeCatalogCrossesSlowLink(t *testing.T) {
	longtest.Slow(t)
	simulate(t, securedCluster(1), func(t *testing.T, c *simCluster) {
		c.stop(3)
		k, req := c.clientOf("admin"), &kmsg.CreateACLsRequest{Version: 3}
		for i := range 6000 {
			one := allowRequest(fmt.Sprintf("%0200d", i), kmsg.ACLOperationRead).(*kmsg.CreateACLsRequest)
			if req.Creations = append(req.Creations, one.Creations...); len(req.Creations) == 2000 {
				k.must(toController(), req)
				req.Creations = nil
			}
		}
		var calls atomic.Int32
		c.onCall(func(call peerCall) (f peers.Fault) {
			if call.name == "changes" && calls.Add(1)%2 == 0 {
				f.ResponseDelay = 14 * time.Second
			}
			return f
		})
		c.start(3)
		c.awaitServing(3)
		if n := calls.Load(); n != 8 {
			t.Errorf("%d calls, want two for each timeout of 3, 6, 12 and 24 s", n)
		}
	})
}
