package cases

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/peers"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// The tests in this file give a broker an outdated copy of the catalog, or the controller an outdated call.

// revocation has the user bob, who is to be deleted, and ann, who is to lose her ACL while she is connected.
type revocation struct {
	c          *world.Cluster
	admin, ann *world.Client
	at         time.Time
}

func prepareRevocation(c *world.Cluster) *revocation {
	r := &revocation{c: c, admin: clientOf(c, "admin"), ann: clientOf(c, "ann")}
	r.admin.CreateTopic("t", 1)
	r.admin.Must(world.ToController(), addUserRequest("bob"))
	r.admin.Must(world.ToController(), allowRequest("t", kmsg.ACLOperationRead))
	for _, id := range c.IDs() {
		r.ann.Must(world.ToBroker(id), world.MetadataRequest("t"))
		clientOf(c, "bob").Must(world.ToBroker(id), world.MetadataRequest())
	}
	return r
}

func (r *revocation) revoke(through int32) {
	r.at = time.Now()
	r.admin.Must(world.ToBroker(through), &kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "bob", Mechanism: 1}},
	})
	r.admin.Must(world.ToBroker(through), &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
}

// wantRefused fails the test if a broker serves either user. It returns nil if the broker states the reasons.
func (r *revocation) wantRefused(id int32) error {
	_, ann := r.ann.At(id, world.MetadataRequest("t"))
	_, bob := askAs(r.c, "bob", id, world.MetadataRequest())
	err := fmt.Errorf("broker %d, %v after the revocation: %s", id, time.Since(r.at), fmt.Sprint("ann: ", ann, "; bob: ", bob))
	if ann == nil || bob == nil {
		r.c.T.Fatal(err)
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
	world.Elapse(30*time.Second - time.Since(r.at))
	for range 10 {
		if refused() == nil {
			r.c.T.Fatal("the brokers were not cut off")
		}
		world.Elapse(4 * time.Second)
	}
	r.c.Heal(world.EveryBroker)
	r.c.OnCall(nil)
	r.c.Within(serviceBackMax, "service after the cut", refused)
	awaitChanges(r.c)
}

// withholdChanges lets a broker reach the controller, but applies a fault to each transfer of the catalog.
func withholdChanges(c *world.Cluster, id int32, f peers.Fault) {
	c.OnCall(func(call world.PeerCall) peers.Fault {
		if call.From == id && call.Name == "changes" {
			return f
		}
		return peers.Fault{}
	})
}

func TestRevokedUserAtBrokerThatIsCutOff(t *testing.T) {
	for name, cut := range map[string]func(c *world.Cluster){
		"from peers":          func(c *world.Cluster) { c.CutPeers(3) },
		"from the controller": func(c *world.Cluster) { c.CutLink(3, 1) },
		"from everything":     func(c *world.Cluster) { c.CutPeers(3); c.CutStore(3) },
		"from changes":        func(c *world.Cluster) { withholdChanges(c, 3, peers.Fault{LoseResponse: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			world.Simulate(t, securedCluster(1), func(_ *testing.T, c *world.Cluster) {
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
	world.Simulate(t, securedCluster(1), func(t *testing.T, c *world.Cluster) {
		r := prepareRevocation(c)
		c.CutStore(1)
		c.CutStore(3)
		c.CutPeers(2)
		r.admin.Must(world.ToBroker(2), world.CreateTopicRequest("new", 1))
		r.revoke(2)
		k := clientOf(c, "admin")
		k.Timeout = 3 * time.Second
		if id, err := k.LookUpAt(3, world.ToController()); id != 1 {
			t.Fatalf("broker 3 follows broker %d: %v", id, err)
		}
		if _, err := k.At(3, world.MetadataRequest("new")); !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("a topic of the new controller: %v", err)
		}
		if _, err := k.At(1, world.AppendRequest("t", 0, fixture.BatchOf(-1, -1, -1, 1, 0))); !world.MayRetry(err) {
			t.Errorf("a batch for the former controller: %v", err)
		}
		if _, err := k.At(3, world.CreateTopicRequest("lost", 1)); !world.MayRetry(err) {
			t.Errorf("a change for the former controller: %v", err)
		}
		r.check(1, 3)
		topic := catalogChanges[0]
		if err := errors.Join(topic.check(c, "new", true), topic.check(c, "lost", false)); err != nil || len(k.Batches("t", 0)) > 0 {
			t.Errorf("the former controller has had an effect: %v", err)
		}
	})
}

// withLaggard runs test with one volume, and with a volume on each broker. Topic t has three partitions, with a batch
// in each. The test makes broker 3 lag.
func withLaggard(t *testing.T, test func(t *testing.T, c *world.Cluster, k *world.Client)) {
	for _, volumes := range []int{1, 3} {
		t.Run(fmt.Sprint(volumes, " volumes"), func(t *testing.T) {
			world.Simulate(t, securedCluster(volumes), func(t *testing.T, c *world.Cluster) {
				k := clientOf(c, "admin")
				k.CreateTopic("t", 3)
				c.Within(time.Minute, "balanced volumes", func() error {
					leaders := map[int32]bool{}
					for p := range int32(3) {
						leaders[k.Locate(world.ToLeader("t", p))] = true
					}
					if len(leaders) != volumes {
						return fmt.Errorf("the leaders are %v", leaders)
					}
					return nil
				})
				for p := range int32(3) {
					k.Produce("t", p, fixture.BatchOf(-1, -1, -1, 1, 0))
				}
				test(t, c, k)
			})
		})
	}
}

// produceThroughLaggard pipelines two batches for each partition of a new topic to broker 3, and sends those that fail
// to the leader. Each partition must then have exactly these, in order.
func produceThroughLaggard(t *testing.T, k *world.Client, topic string, pid int64) {
	t.Helper()
	var requests []kmsg.Request
	for i := range int32(6) {
		requests = append(requests, world.AppendRequest(topic, i%3, fixture.BatchOf(pid, 0, int64(i/3), 1, 0)))
	}
	responses, _ := k.Pipeline(3, requests...) // the broker may close the connection
	for i, req := range requests {
		if i >= len(responses) || errors.Is(world.ErrorIn(responses[i]), kerr.NotLeaderForPartition) {
			k.Must(world.ToLeader(topic, int32(i%3)), req)
		} else if err := world.ErrorIn(responses[i]); err != nil {
			t.Errorf("%s: request %d: %v", topic, i, err)
		}
	}
	awaitChanges(k.C)
	for p := range int32(3) {
		if all := k.Batches(topic, p); len(all) != 2 || all[0].Header().BaseSequence != 0 || all[1].Header().BaseSequence != 1 {
			t.Errorf("%s-%d has %d batches, want sequences 0 and 1", topic, p, len(all))
		}
	}
}

// lagFor keeps changes from broker 3 for some time.
func lagFor(c *world.Cluster, d time.Duration) {
	withholdChanges(c, 3, peers.Fault{Cut: true})
	time.AfterFunc(d, func() { c.OnCall(nil) })
}

func TestLaggingBrokerAndNewTopic(t *testing.T) {
	withLaggard(t, func(t *testing.T, c *world.Cluster, k *world.Client) {
		for _, lag := range []time.Duration{4 * time.Second, 12 * time.Second} { // Produce waits for 5 s
			pid, name := k.NewProducer(), fmt.Sprint("new-", lag)
			lagFor(c, lag)
			k.CreateTopic(name, 3)
			if _, err := k.At(3, world.MetadataRequest(name)); !errors.Is(err, kerr.LeaderNotAvailable) {
				t.Errorf("Metadata: %v", err)
			}
			if _, err := k.At(3, world.ReadRequest(name, 0, 0)); !errors.Is(err, kerr.NotLeaderForPartition) {
				t.Errorf("Fetch: %v", err)
			}
			produceThroughLaggard(t, k, name, pid)
		}
		withholdChanges(c, 3, peers.Fault{Delay: 1500 * time.Millisecond})
		k.CreateTopic("soon", 1)
		if _, err := k.At(3, world.MetadataRequest("soon")); err != nil {
			t.Errorf("Metadata did not wait for the topic: %v", err)
		}
	})
}

// recreateTopic creates a topic as soon as the deletion of its predecessor is complete.
func recreateTopic(k *world.Client, name string, partitions int32) (id [16]byte) {
	k.C.T.Helper()
	k.C.Within(time.Minute, "create "+name+" again", func() error {
		resp, err := k.Try(world.ToController(), world.CreateTopicRequest(name, partitions))
		if err == nil {
			id = resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
		}
		return err
	})
	return id
}

func TestLaggingBrokerAndRecreatedTopic(t *testing.T) {
	withLaggard(t, func(t *testing.T, c *world.Cluster, k *world.Client) {
		pid := k.NewProducer()
		lagFor(c, 8*time.Second)
		k.Must(world.ToController(), world.DeleteTopicRequest("t"))
		byID := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: recreateTopic(k, "t", 3)}}}
		if _, err := k.At(3, byID); err != nil && !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("Metadata for the new id: %v", err)
		}
		produceThroughLaggard(t, k, "t", pid)

		// A broker that still has the predecessor deletes the current topic at the second attempt.
		lagFor(c, 8*time.Second)
		k.Must(world.ToController(), world.DeleteTopicRequest("t"))
		recreateTopic(k, "t", 3)
		_, err := k.At(3, world.DeleteTopicRequest("t"))
		if errors.Is(err, kerr.NotController) {
			_, err = k.At(3, world.DeleteTopicRequest("t"))
		}
		if err != nil {
			t.Errorf("deletion through the lagging broker: %v", err)
		}
	})
}

// A client deletes a topic through broker 2, retries at the controller, and creates the topic again.
func TestOutdatedDeletionSparesRecreatedTopic(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 2, Latency: world.LikeS3}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 1)
		for _, after := range []time.Duration{3 * time.Second, 8 * time.Second, 35 * time.Second} {
			for _, way := range []string{"twice", "late", "late, and the client gives up", "late, and the broker dies"} {
				var forwards atomic.Int32
				c.OnCall(func(call world.PeerCall) peers.Fault {
					switch {
					case call.Name != "forward" || forwards.Add(1) > 1:
						return peers.Fault{}
					case way == "twice":
						return peers.Fault{Twice: true, TwiceAfter: after}
					case way == "late, and the broker dies":
						c.Kill(2)
					}
					return peers.Fault{Delay: after}
				})
				arrived, first := time.After(after+2*time.Second), c.Client()
				if way == "late, and the client gives up" {
					first.Timeout = 500 * time.Millisecond
				}
				if _, err := first.At(2, world.DeleteTopicRequest("t")); err != nil {
					k.Must(world.ToController(), world.DeleteTopicRequest("t"))
				}
				recreateTopic(k, "t", 1)
				k.Produce("t", 0, fixture.BatchOf(-1, -1, -1, 1, 0))
				<-arrived
				if _, err := k.At(1, world.ReadRequest("t", 0, 1)); err != nil || forwards.Load() != 1 {
					t.Fatalf("%s, after %v: %d calls; the new topic: %v", way, after, forwards.Load(), err)
				}
				c.Start(2)
				c.AwaitServing(2)
			}
		}
	})
}
