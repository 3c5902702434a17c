package sim

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/peers"
)

// The tests in this file give a broker an outdated copy of the catalog, or the controller an outdated call.

// revocation has the user bob, who is to be deleted, and ann, who is to lose her ACL while she is connected.
type revocation struct {
	c          *simCluster
	admin, ann *simClient
	at         time.Time
}

func prepareRevocation(c *simCluster) *revocation {
	r := &revocation{c: c, admin: c.clientOf("admin"), ann: c.clientOf("ann")}
	r.admin.createTopic("t", 1)
	r.admin.must(toController(), addUserRequest("bob"))
	r.admin.must(toController(), allowRequest("t", kmsg.ACLOperationRead))
	for _, id := range c.ids() {
		r.ann.must(toBroker(id), metadataRequest("t"))
		c.clientOf("bob").must(toBroker(id), metadataRequest())
	}
	return r
}

func (r *revocation) revoke(through int32) {
	r.at = time.Now()
	r.admin.must(toBroker(through), &kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "bob", Mechanism: 1}},
	})
	r.admin.must(toBroker(through), &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
}

// wantRefused fails the test if a broker serves either user. It returns nil if the broker states the reasons.
func (r *revocation) wantRefused(id int32) error {
	_, ann := r.ann.at(id, metadataRequest("t"))
	_, bob := r.c.askAs("bob", id, metadataRequest())
	err := fmt.Errorf("broker %d, %v after the revocation: %s", id, time.Since(r.at), fmt.Sprint("ann: ", ann, "; bob: ", bob))
	if ann == nil || bob == nil {
		r.c.t.Fatal(err)
	}
	if errors.Is(ann, kerr.TopicAuthorizationFailed) && errors.Is(bob, kerr.SaslAuthenticationFailed) {
		return nil
	}
	return err
}

// check requires that brokers that are cut off refuse the users from 30 s on, and serve others after the cut has ended.
func (r *revocation) check(ids ...int32) {
	refused := func() (err error) {
		for _, id := range ids {
			err = errors.Join(err, r.wantRefused(id))
		}
		return err
	}
	elapse(30*time.Second - time.Since(r.at))
	for range 10 {
		if refused() == nil {
			r.c.t.Fatal("the brokers were not cut off")
		}
		elapse(4 * time.Second)
	}
	r.c.heal(everyBroker)
	r.c.onCall(nil)
	r.c.within(serviceBackMax, "service after the cut", refused)
	r.c.awaitChanges()
}

// withholdChanges lets a broker reach the controller, but applies a fault to each transfer of the catalog.
func withholdChanges(c *simCluster, id int32, f peers.Fault) {
	c.onCall(func(call peerCall) peers.Fault {
		if call.from == id && call.name == "changes" {
			return f
		}
		return peers.Fault{}
	})
}

func TestRevokedUserAtBrokerThatIsCutOff(t *testing.T) {
	for name, cut := range map[string]func(c *simCluster){
		"from peers":          func(c *simCluster) { c.cutPeers(3) },
		"from the controller": func(c *simCluster) { c.cutLink(3, 1) },
		"from everything":     func(c *simCluster) { c.cutPeers(3); c.cutStore(3) },
		"from changes":        func(c *simCluster) { withholdChanges(c, 3, peers.Fault{LoseResponse: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, securedCluster(1), func(_ *testing.T, c *simCluster) {
				r := prepareRevocation(c)
				cut(c)
				r.revoke(2)
				r.check(3)
			})
		})
	}
}

// Broker 2 replaces broker 1. Broker 3 cannot learn of that, and follows broker 1, which cannot either.
func TestBrokerFollowsFormerController(t *testing.T) {
	simulate(t, securedCluster(1), func(t *testing.T, c *simCluster) {
		r := prepareRevocation(c)
		c.cutStore(1)
		c.cutStore(3)
		c.cutPeers(2)
		r.admin.must(toBroker(2), createTopicRequest("new", 1))
		r.revoke(2)
		k := c.clientOf("admin")
		k.timeout = 3 * time.Second
		if id, err := k.lookUpAt(3, toController()); id != 1 {
			t.Fatalf("broker 3 follows broker %d: %v", id, err)
		}
		if _, err := k.at(3, metadataRequest("new")); !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("a topic of the new controller: %v", err)
		}
		if _, err := k.at(1, appendRequest("t", 0, batchOf(-1, -1, -1, 1, 0))); !mayRetry(err) {
			t.Errorf("a batch for the former controller: %v", err)
		}
		if _, err := k.at(3, createTopicRequest("lost", 1)); !mayRetry(err) {
			t.Errorf("a change for the former controller: %v", err)
		}
		r.check(1, 3)
		topic := catalogChanges[0]
		if err := errors.Join(topic.check(c, "new", true), topic.check(c, "lost", false)); err != nil || len(k.batches("t", 0)) > 0 {
			t.Errorf("the former controller has had an effect: %v", err)
		}
	})
}

// withLaggard runs test with one volume, and with a volume on each broker. Topic t has three partitions, with a batch
// in each. The test makes broker 3 lag.
func withLaggard(t *testing.T, test func(t *testing.T, c *simCluster, k *simClient)) {
	for _, volumes := range []int{1, 3} {
		t.Run(fmt.Sprint(volumes, " volumes"), func(t *testing.T) {
			simulate(t, securedCluster(volumes), func(t *testing.T, c *simCluster) {
				k := c.clientOf("admin")
				k.createTopic("t", 3)
				c.within(time.Minute, "balanced volumes", func() error {
					leaders := map[int32]bool{}
					for p := range int32(3) {
						leaders[k.locate(toLeader("t", p))] = true
					}
					if len(leaders) != volumes {
						return fmt.Errorf("the leaders are %v", leaders)
					}
					return nil
				})
				for p := range int32(3) {
					k.produce("t", p, batchOf(-1, -1, -1, 1, 0))
				}
				test(t, c, k)
			})
		})
	}
}

// produceThroughLaggard pipelines two batches for each partition of a new topic to broker 3, and sends those that fail
// to the leader. Each partition must then have exactly these, in order.
func produceThroughLaggard(t *testing.T, k *simClient, topic string, pid int64) {
	t.Helper()
	var requests []kmsg.Request
	for i := range int32(6) {
		requests = append(requests, appendRequest(topic, i%3, batchOf(pid, 0, int64(i/3), 1, 0)))
	}
	responses, _ := k.pipeline(3, requests...) // the broker may close the connection
	for i, req := range requests {
		if i >= len(responses) || errors.Is(errorIn(responses[i]), kerr.NotLeaderForPartition) {
			k.must(toLeader(topic, int32(i%3)), req)
		} else if err := errorIn(responses[i]); err != nil {
			t.Errorf("%s: request %d: %v", topic, i, err)
		}
	}
	k.c.awaitChanges()
	for p := range int32(3) {
		if all := k.batches(topic, p); len(all) != 2 || all[0].Header().BaseSequence != 0 || all[1].Header().BaseSequence != 1 {
			t.Errorf("%s-%d has %d batches, want sequences 0 and 1", topic, p, len(all))
		}
	}
}

// lagFor keeps changes from broker 3 for some time.
func lagFor(c *simCluster, d time.Duration) {
	withholdChanges(c, 3, peers.Fault{Cut: true})
	time.AfterFunc(d, func() { c.onCall(nil) })
}

func TestLaggingBrokerAndNewTopic(t *testing.T) {
	withLaggard(t, func(t *testing.T, c *simCluster, k *simClient) {
		for _, lag := range []time.Duration{4 * time.Second, 12 * time.Second} { // Produce waits for 5 s
			pid, name := k.newProducer(), fmt.Sprint("new-", lag)
			lagFor(c, lag)
			k.createTopic(name, 3)
			if _, err := k.at(3, metadataRequest(name)); !errors.Is(err, kerr.LeaderNotAvailable) {
				t.Errorf("Metadata: %v", err)
			}
			if _, err := k.at(3, readRequest(name, 0, 0)); !errors.Is(err, kerr.NotLeaderForPartition) {
				t.Errorf("Fetch: %v", err)
			}
			produceThroughLaggard(t, k, name, pid)
		}
		withholdChanges(c, 3, peers.Fault{Delay: 1500 * time.Millisecond})
		k.createTopic("soon", 1)
		if _, err := k.at(3, metadataRequest("soon")); err != nil {
			t.Errorf("Metadata did not wait for the topic: %v", err)
		}
	})
}

// recreate creates a topic as soon as the deletion of its predecessor is complete.
func (k *simClient) recreate(name string, partitions int32) (id [16]byte) {
	k.c.t.Helper()
	k.c.within(time.Minute, "create "+name+" again", func() error {
		resp, err := k.try(toController(), createTopicRequest(name, partitions))
		if err == nil {
			id = resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
		}
		return err
	})
	return id
}

func TestLaggingBrokerAndRecreatedTopic(t *testing.T) {
	withLaggard(t, func(t *testing.T, c *simCluster, k *simClient) {
		pid := k.newProducer()
		lagFor(c, 8*time.Second)
		k.must(toController(), deleteTopicRequest("t"))
		byID := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: k.recreate("t", 3)}}}
		if _, err := k.at(3, byID); err != nil && !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("Metadata for the new id: %v", err)
		}
		produceThroughLaggard(t, k, "t", pid)

		// A broker that still has the predecessor deletes the current topic at the second attempt.
		lagFor(c, 8*time.Second)
		k.must(toController(), deleteTopicRequest("t"))
		k.recreate("t", 3)
		_, err := k.at(3, deleteTopicRequest("t"))
		if errors.Is(err, kerr.NotController) {
			_, err = k.at(3, deleteTopicRequest("t"))
		}
		if err != nil {
			t.Errorf("deletion through the lagging broker: %v", err)
		}
	})
}

// A client deletes a topic through broker 2, retries at the controller, and creates the topic again.
func TestOutdatedDeletionSparesRecreatedTopic(t *testing.T) {
	simulate(t, simOptions{brokers: 2, latency: likeS3}, func(t *testing.T, c *simCluster) {
		k := c.client()
		k.createTopic("t", 1)
		for _, after := range []time.Duration{3 * time.Second, 8 * time.Second, 35 * time.Second} {
			for _, way := range []string{"twice", "late", "late, and the client gives up", "late, and the broker dies"} {
				var forwards atomic.Int32
				c.onCall(func(call peerCall) peers.Fault {
					switch {
					case call.name != "forward" || forwards.Add(1) > 1:
						return peers.Fault{}
					case way == "twice":
						return peers.Fault{Twice: true, TwiceAfter: after}
					case way == "late, and the broker dies":
						c.kill(2)
					}
					return peers.Fault{Delay: after}
				})
				arrived, first := time.After(after+2*time.Second), c.client()
				if way == "late, and the client gives up" {
					first.timeout = 500 * time.Millisecond
				}
				if _, err := first.at(2, deleteTopicRequest("t")); err != nil {
					k.must(toController(), deleteTopicRequest("t"))
				}
				k.recreate("t", 1)
				k.produce("t", 0, batchOf(-1, -1, -1, 1, 0))
				<-arrived
				if _, err := k.at(1, readRequest("t", 0, 1)); err != nil || forwards.Load() != 1 {
					t.Fatalf("%s, after %v: %d calls; the new topic: %v", way, after, forwards.Load(), err)
				}
				c.start(2)
				c.awaitServing(2)
			}
		}
	})
}
