package sim

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/peers"
)

const (
	simPassword = "secret"
	// serviceBackMax is how soon after the end of a fault every broker must serve again.
	serviceBackMax = 15 * time.Second
)

// securedCluster has three brokers, the super user admin, and the user ann without permissions.
func securedCluster(volumes int, settings ...string) simOptions {
	return simOptions{brokers: 3, latency: likeS3, settings: append(settings,
		fmt.Sprint("store.volumes=", volumes), "listeners=SASL_PLAINTEXT://HOST:9092", "sasl.enabled.mechanisms=PLAIN",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
			fmt.Sprintf("user_admin=%q user_ann=%[1]q;", simPassword),
	)}
}

func (c *simCluster) clientOf(user string) *simClient {
	k := c.client()
	k.user, k.password = user, simPassword
	return k
}

// askAs sends a request on a new connection.
func (c *simCluster) askAs(user string, id int32, req kmsg.Request) (kmsg.Response, error) {
	k := c.clientOf(user)
	defer k.close()
	return k.at(id, req)
}

var simSalt = []byte("0123456789abcdef")

var saltedPassword = sync.OnceValue(func() []byte {
	key, _ := pbkdf2.Key(sha256.New, simPassword, simSalt, 4096, sha256.Size) // fails only for invalid lengths
	return key
})

func addUserRequest(name string) kmsg.Request {
	return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: name, Mechanism: 1, Iterations: 4096, Salt: simSalt, SaltedPassword: saltedPassword()},
	}}
}

// allowRequest allows ann an operation on a topic, from the address of the clients only.
func allowRequest(topic string, op kmsg.ACLOperation) kmsg.Request {
	return &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:ann", Host: simClientAddress.IP.String(), Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}
}

func limitUserRequest(name string) kmsg.Request {
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 100}},
	}}}
}

// catalogChange is one kind of change. Changes with different names are independent.
type catalogChange struct {
	kind     string
	prepare  func(name string) kmsg.Request // optional
	request  func(name string) kmsg.Request
	inEffect func(c *simCluster, id int32, name string) (bool, error)
}

// hasPartitions lists all topics, because a request for an unknown one would make the broker catch up.
func hasPartitions(want int) func(*simCluster, int32, string) (bool, error) {
	return func(c *simCluster, id int32, name string) (bool, error) {
		resp, err := c.askAs("admin", id, &kmsg.MetadataRequest{Version: 12})
		if resp == nil {
			return false, err
		}
		for _, t := range resp.(*kmsg.MetadataResponse).Topics {
			if *t.Topic == name {
				return len(t.Partitions) == want, nil
			}
		}
		return want == 0, nil
	}
}

// permitted turns the result of a request into that of catalogChange.inEffect.
func permitted(err, denial error) (bool, error) {
	if errors.Is(err, denial) {
		return false, nil
	}
	return err == nil, err
}

func smallTopicRequest(name string) kmsg.Request { return createTopicRequest(name, 1) }

func topicSettingsRequest(name string) kmsg.Request {
	return &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{"max.message.bytes"}},
	}}
}

var catalogChanges = []catalogChange{
	{"topic", nil, smallTopicRequest, hasPartitions(1)},
	{"deletion", smallTopicRequest, func(name string) kmsg.Request { return deleteTopicRequest(name) }, hasPartitions(0)},
	{"partitions", smallTopicRequest, func(name string) kmsg.Request {
		return &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}}}
	}, hasPartitions(2)},
	{"setting", smallTopicRequest, func(name string) kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new("1234")}},
		}}}
	}, func(c *simCluster, id int32, name string) (bool, error) {
		resp, err := c.askAs("admin", id, topicSettingsRequest(name))
		return err == nil && *resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value == "1234", err
	}},
	{"user", nil, addUserRequest, func(c *simCluster, id int32, name string) (bool, error) {
		_, err := c.askAs(name, id, metadataRequest())
		return permitted(err, kerr.SaslAuthenticationFailed)
	}},
	{"acl", smallTopicRequest, func(name string) kmsg.Request {
		return allowRequest(name, kmsg.ACLOperationDescribeConfigs)
	}, func(c *simCluster, id int32, name string) (bool, error) {
		_, err := c.askAs("ann", id, topicSettingsRequest(name))
		return permitted(err, kerr.TopicAuthorizationFailed)
	}},
	{"quota", addUserRequest, limitUserRequest, func(c *simCluster, id int32, name string) (bool, error) {
		resp, err := c.askAs(name, id, appendRequest("denied", 0, paddedBatch(-1, -1, -1, 1, 2000)))
		if resp == nil { // the bytes count even though the request is denied
			return false, err
		}
		return resp.(*kmsg.ProduceResponse).ThrottleMillis > 0, nil
	}},
}

func (x catalogChange) setUp(c *simCluster, name string) {
	if k := c.clientOf("admin"); x.prepare != nil {
		defer k.close()
		k.must(toController(), x.prepare(name))
	}
}

// check returns an error unless all brokers agree with want.
func (x catalogChange) check(c *simCluster, name string, want bool) error {
	for _, id := range c.ids() {
		if got, err := x.inEffect(c, id, name); err != nil || got != want {
			return errors.Join(fmt.Errorf("%s on broker %d: in effect: %t, want %t", name, id, got, want), err)
		}
	}
	return nil
}

func TestChangesReachAllBrokers(t *testing.T) {
	simulate(t, securedCluster(1), func(t *testing.T, c *simCluster) {
		for _, x := range catalogChanges {
			for _, through := range c.ids() {
				name := fmt.Sprint(x.kind, through)
				x.setUp(c, name)
				if err := x.check(c, name, false); err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				c.clientOf("admin").must(toBroker(through), x.request(name))
				if err := x.check(c, name, true); err != nil || time.Since(start) > 2*time.Second {
					t.Errorf("%s after %v: %v", name, time.Since(start), err)
				}
			}
		}
	})
}

// awaitChanges requires that every broker soon makes changes again. Afterwards, each has all earlier changes.
func (c *simCluster) awaitChanges() {
	c.t.Helper()
	c.within(serviceBackMax, "changes through every broker", func() error {
		for _, id := range c.ids() {
			if _, err := c.askAs("admin", id, limitUserRequest("unused")); err != nil {
				return fmt.Errorf("broker %d: %w", id, err)
			}
		}
		return nil
	})
}

// TestControllerFailsDuringChange lets the controller fail before and after each of its requests to the log, and at
// each call, from the client's request to its response. The short form has two failures, each with one change.
func TestControllerFailsDuringChange(t *testing.T) {
	for i, f := range []struct {
		name string
		fail func(*simCluster, int32)
	}{
		{"killed", (*simCluster).kill}, {"frozen", (*simCluster).freeze}, {"without the store", (*simCluster).cutStore},
		{"without peers", (*simCluster).cutPeers}, {"stopped", (*simCluster).terminate},
	} {
		if !longtest.Enabled() && i >= longtest.IfPlain(1, 2) {
			break
		}
		for _, volumes := range longtest.Or([]int{1}, []int{1, 3}) {
			for _, x := range longtest.Or(catalogChanges[i:i+1], catalogChanges) {
				t.Run(fmt.Sprintf("%s, %s, %d volumes", f.name, x.kind, volumes), func(t *testing.T) {
					simulate(t, securedCluster(volumes), func(_ *testing.T, c *simCluster) { failAtEachStep(c, x, f.fail) })
				})
			}
		}
	}
}

func failAtEachStep(c *simCluster, x catalogChange, fail func(*simCluster, int32)) {
	var outcomes []bool
	for reached := true; reached; {
		name := fmt.Sprint(x.kind, len(outcomes))
		x.setUp(c, name)
		elapse(4 * time.Second) // all brokers find the controller's heartbeat
		var result error
		reached, result = changeWithFailure(c, x.request(name), int32(len(outcomes)), fail)
		c.awaitChanges()
		made := result == nil
		switch {
		case made, errors.Is(result, kerr.NotController), errors.Is(result, io.EOF):
		case errors.Is(result, kerr.RequestTimedOut):
			made, _ = x.inEffect(c, 1, name) // check reports any error
		default:
			c.t.Fatalf("%s: %v", name, result)
		}
		if err := x.check(c, name, made); err != nil {
			c.t.Fatalf("after the response %v: %v", result, err)
		}
		outcomes = append(outcomes, made)
	}
	for step, made := range outcomes {
		if err := x.check(c, fmt.Sprint(x.kind, step), made); err != nil {
			c.t.Errorf("at the end: %v", err)
		}
	}
	if len(outcomes) < 6 || !slices.Contains(outcomes, true) {
		c.t.Errorf("too few steps: %v", outcomes)
	}
}

// changeWithFailure sends a change through a broker that is not the controller, lets the controller fail at a step, and
// later ends the failure. It reports whether the change had that many steps, and returns the client's result.
func changeWithFailure(c *simCluster, req kmsg.Request, step int32, fail func(*simCluster, int32)) (reached bool, result error) {
	k := c.clientOf("admin")
	defer k.close()
	controller := k.locate(toController())
	var steps atomic.Int32
	count := func(what any) {
		if steps.Add(1) == step+1 {
			c.note("step %d: %+v", step, what)
			fail(c, controller)
		}
	}
	c.onStore(func(r storeRequest) error {
		if r.broker == controller && strings.HasPrefix(r.name, "log/") {
			count(r)
		}
		return nil
	})
	c.onCall(func(call peerCall) peers.Fault {
		count(call)
		return peers.Fault{}
	})
	takenOver := time.After(14 * time.Second)
	_, result = k.at(controller%3+1, req)
	c.note("response: %v", result)
	c.onStore(nil)
	c.onCall(nil)
	<-takenOver
	c.heal(controller)
	c.start(controller)
	return steps.Load() > step, result
}
