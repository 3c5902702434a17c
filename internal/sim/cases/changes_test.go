package cases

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
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

const (
	simPassword = "secret"
	// serviceBackMax is how soon after the end of a fault every broker must serve again.
	serviceBackMax = 15 * time.Second
)

// securedCluster has three brokers, the super user admin, and the user ann without permissions.
func securedCluster(volumes int, settings ...string) world.Options {
	return world.Options{Brokers: 3, Latency: world.LikeS3, Settings: append(settings,
		fmt.Sprint("store.volumes=", volumes), "listeners=SASL_PLAINTEXT://HOST:9092", "sasl.enabled.mechanisms=PLAIN",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
			fmt.Sprintf("user_admin=%q user_ann=%[1]q;", simPassword),
	)}
}

func clientOf(c *world.Cluster, user string) *world.Client {
	k := c.Client()
	k.User, k.Password = user, simPassword
	return k
}

// askAs sends a request on a new connection.
func askAs(c *world.Cluster, user string, id int32, req kmsg.Request) (kmsg.Response, error) {
	k := clientOf(c, user)
	defer k.Close()
	return k.At(id, req)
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
		Principal: "User:ann", Host: world.ClientAddress.IP.String(), Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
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
	inEffect func(c *world.Cluster, id int32, name string) (bool, error)
}

// hasPartitions lists all topics, because a request for an unknown one would make the broker catch up.
func hasPartitions(want int) func(*world.Cluster, int32, string) (bool, error) {
	return func(c *world.Cluster, id int32, name string) (bool, error) {
		resp, err := askAs(c, "admin", id, &kmsg.MetadataRequest{Version: 12})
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

func smallTopicRequest(name string) kmsg.Request { return world.CreateTopicRequest(name, 1) }

func topicSettingsRequest(name string) kmsg.Request {
	return &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{"max.message.bytes"}},
	}}
}

var catalogChanges = []catalogChange{
	{"topic", nil, smallTopicRequest, hasPartitions(1)},
	{"deletion", smallTopicRequest, func(name string) kmsg.Request { return world.DeleteTopicRequest(name) }, hasPartitions(0)},
	{"partitions", smallTopicRequest, func(name string) kmsg.Request {
		return &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}}}
	}, hasPartitions(2)},
	{"setting", smallTopicRequest, func(name string) kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new("1234")}},
		}}}
	}, func(c *world.Cluster, id int32, name string) (bool, error) {
		resp, err := askAs(c, "admin", id, topicSettingsRequest(name))
		return err == nil && *resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value == "1234", err
	}},
	{"user", nil, addUserRequest, func(c *world.Cluster, id int32, name string) (bool, error) {
		_, err := askAs(c, name, id, world.MetadataRequest())
		return permitted(err, kerr.SaslAuthenticationFailed)
	}},
	{"acl", smallTopicRequest, func(name string) kmsg.Request {
		return allowRequest(name, kmsg.ACLOperationDescribeConfigs)
	}, func(c *world.Cluster, id int32, name string) (bool, error) {
		_, err := askAs(c, "ann", id, topicSettingsRequest(name))
		return permitted(err, kerr.TopicAuthorizationFailed)
	}},
	{"quota", addUserRequest, limitUserRequest, func(c *world.Cluster, id int32, name string) (bool, error) {
		resp, err := askAs(c, name, id, world.AppendRequest("denied", 0, fixture.PaddedBatch(-1, -1, -1, 1, 2000)))
		if resp == nil { // the bytes count even though the request is denied
			return false, err
		}
		return resp.(*kmsg.ProduceResponse).ThrottleMillis > 0, nil
	}},
}

func (x catalogChange) setUp(c *world.Cluster, name string) {
	if k := clientOf(c, "admin"); x.prepare != nil {
		defer k.Close()
		k.Must(world.ToController(), x.prepare(name))
	}
}

// check returns an error unless all brokers agree with want.
func (x catalogChange) check(c *world.Cluster, name string, want bool) error {
	for _, id := range c.IDs() {
		if got, err := x.inEffect(c, id, name); err != nil || got != want {
			return errors.Join(fmt.Errorf("%s on broker %d: in effect: %t, want %t", name, id, got, want), err)
		}
	}
	return nil
}

func TestChangesReachAllBrokers(t *testing.T) {
	world.Simulate(t, securedCluster(1), func(t *testing.T, c *world.Cluster) {
		for _, x := range catalogChanges {
			for _, through := range c.IDs() {
				name := fmt.Sprint(x.kind, through)
				x.setUp(c, name)
				if err := x.check(c, name, false); err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				clientOf(c, "admin").Must(world.ToBroker(through), x.request(name))
				if err := x.check(c, name, true); err != nil || time.Since(start) > 2*time.Second {
					t.Errorf("%s after %v: %v", name, time.Since(start), err)
				}
			}
		}
	})
}

// awaitChanges requires that every broker soon makes changes again. Afterwards, each has all earlier changes.
func awaitChanges(c *world.Cluster) {
	c.T.Helper()
	c.Within(serviceBackMax, "changes through every broker", func() error {
		for _, id := range c.IDs() {
			if _, err := askAs(c, "admin", id, limitUserRequest("unused")); err != nil {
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
		fail func(*world.Cluster, int32)
	}{
		{"killed", (*world.Cluster).Kill}, {"frozen", (*world.Cluster).Freeze}, {"without the store", (*world.Cluster).CutStore},
		{"without peers", (*world.Cluster).CutPeers}, {"stopped", (*world.Cluster).Terminate},
	} {
		if !longtest.Enabled() && i >= longtest.IfPlain(1, 2) {
			break
		}
		for _, volumes := range longtest.Or([]int{1}, []int{1, 3}) {
			for _, x := range longtest.Or(catalogChanges[i:i+1], catalogChanges) {
				t.Run(fmt.Sprintf("%s, %s, %d volumes", f.name, x.kind, volumes), func(t *testing.T) {
					world.Simulate(t, securedCluster(volumes), func(_ *testing.T, c *world.Cluster) { failAtEachStep(c, x, f.fail) })
				})
			}
		}
	}
}

func failAtEachStep(c *world.Cluster, x catalogChange, fail func(*world.Cluster, int32)) {
	var outcomes []bool
	for reached := true; reached; {
		name := fmt.Sprint(x.kind, len(outcomes))
		x.setUp(c, name)
		world.Elapse(4 * time.Second) // all brokers find the controller's heartbeat
		var result error
		reached, result = changeWithFailure(c, x.request(name), int32(len(outcomes)), fail)
		awaitChanges(c)
		made := result == nil
		switch {
		case made, errors.Is(result, kerr.NotController), errors.Is(result, io.EOF):
		case errors.Is(result, kerr.RequestTimedOut):
			made, _ = x.inEffect(c, 1, name) // check reports any error
		default:
			c.T.Fatalf("%s: %v", name, result)
		}
		if err := x.check(c, name, made); err != nil {
			c.T.Fatalf("after the response %v: %v", result, err)
		}
		outcomes = append(outcomes, made)
	}
	for step, made := range outcomes {
		if err := x.check(c, fmt.Sprint(x.kind, step), made); err != nil {
			c.T.Errorf("at the end: %v", err)
		}
	}
	if len(outcomes) < 6 || !slices.Contains(outcomes, true) {
		c.T.Errorf("too few steps: %v", outcomes)
	}
}

// changeWithFailure sends a change through a broker that is not the controller, lets the controller fail at a step, and
// later ends the failure. It reports whether the change had that many steps, and returns the client's result.
func changeWithFailure(c *world.Cluster, req kmsg.Request, step int32, fail func(*world.Cluster, int32)) (reached bool, result error) {
	k := clientOf(c, "admin")
	defer k.Close()
	controller := k.Locate(world.ToController())
	var steps atomic.Int32
	count := func(what any) {
		if steps.Add(1) == step+1 {
			c.Note("step %d: %+v", step, what)
			fail(c, controller)
		}
	}
	c.OnStore(func(r world.StoreRequest) error {
		if r.Broker == controller && strings.HasPrefix(r.Name, "log/") {
			count(r)
		}
		return nil
	})
	c.OnCall(func(call world.PeerCall) peers.Fault {
		count(call)
		return peers.Fault{}
	})
	takenOver := time.After(14 * time.Second)
	_, result = k.At(controller%3+1, req)
	c.Note("response: %v", result)
	c.OnStore(nil)
	c.OnCall(nil)
	<-takenOver
	c.Heal(controller)
	c.Start(controller)
	return steps.Load() > step, result
}
