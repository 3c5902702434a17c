package survey_test

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/migrate/survey"
)

var selected = []string{"mail", "open"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, address string, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(address), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func fake(t *testing.T, opts ...kfake.Opt) (*kfake.Cluster, *survey.Source) {
	c, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "mail"))...)
	must(t, err)
	t.Cleanup(c.Close)
	return c, survey.New(connect(t, c.ListenAddrs()[0], kgo.RequestRetries(1)))
}

// respond makes the cluster respond to every request of one kind with the result of fill.
func respond[Req kmsg.Request, Resp kmsg.Response](c *kfake.Cluster, fill func(Req, Resp)) {
	var kind Req
	c.ControlKey(kind.Key(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind()
		fill(req.(Req), resp.(Resp))
		return resp, nil, true
	})
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want %q", got, want)
	}
}

func TestManyTopicsNeedFewRoundTrips(t *testing.T) {
	c, source := fake(t)
	var requests atomic.Int32
	c.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if len(req.(*kmsg.MetadataRequest).Topics) > 0 {
			requests.Add(1)
		}
		return nil, nil, false
	})
	names := make([]string, 10_000)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	topics, err := source.Topics(t.Context(), names)
	must(t, err)
	if len(topics) != len(names) || requests.Load() > 10 {
		t.Errorf("got %d topics with %d requests", len(topics), requests.Load())
	}
}

func TestDeadCoordinatorIsAnError(t *testing.T) {
	for code, want := range map[int16]string{0: "a group coordinator is down", kerr.TopicAuthorizationFailed.Code: "broker 7 is down"} {
		c, source := fake(t)
		host, port, _ := net.SplitHostPort(c.ListenAddrs()[0])
		number, _ := strconv.Atoi(port)
		respond(c, func(_ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
			offline := []kmsg.MetadataResponseTopicPartition{{Leader: -1, Replicas: []int32{7}}}
			resp.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("__consumer_offsets"), ErrorCode: code, Partitions: offline}, {Topic: new("mail"), Partitions: offline}}
		})
		_, _, err := source.Groups(t.Context(), selected)
		wantText(t, err, want)
		if ends, err := source.Ends(t.Context(), selected); err == nil && ends["mail"][0].Err == nil {
			t.Errorf("a partition without a leader has the offsets %v", ends)
		}
	}
}

func TestGroupsAreListedAgainAfterMoveOfCoordinator(t *testing.T) {
	for moves, want := range map[int32]string{1: "<nil>", 2: "<nil>", 3: "a group coordinator is moving"} {
		c, source := fake(t)
		host, port, _ := net.SplitHostPort(c.ListenAddrs()[0])
		number, _ := strconv.Atoi(port)
		var requests atomic.Int32 // A listing has one for each of the two brokers.
		respond(c, func(*kmsg.ListGroupsRequest, *kmsg.ListGroupsResponse) { requests.Add(1) })
		respond(c, func(_ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
			for id := range int32(2) {
				broker := kmsg.MetadataResponseBroker{NodeID: id, Host: host, Port: int32(number)}
				resp.Brokers = append(resp.Brokers, broker)
			}
			partitions := []kmsg.MetadataResponseTopicPartition{{Leader: min(requests.Load()/2, moves) % 2}}
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("__consumer_offsets"), Partitions: partitions}}
		})
		_, _, err := source.Groups(t.Context(), selected)
		wantText(t, err, want)
	}
}

func TestLoadingCoordinatorIsAnError(t *testing.T) {
	for _, listCode := range []int16{0, kerr.CoordinatorLoadInProgress.Code} {
		c, source := fake(t)
		respond(c, func(_ *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
			if resp.ErrorCode = listCode; listCode == 0 {
				resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g"}}
			}
		})
		respond(c, func(_ *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "g", ErrorCode: kerr.CoordinatorLoadInProgress.Code}}
		})
		_, _, err := source.Groups(t.Context(), selected)
		wantText(t, err, "COORDINATOR_LOAD_IN_PROGRESS")
	}
}

func TestUsersThatAreListedOnlyForNull(t *testing.T) {
	c, source := fake(t)
	respond(c, func(req *kmsg.DescribeUserSCRAMCredentialsRequest, resp *kmsg.DescribeUserSCRAMCredentialsResponse) {
		if req.Users == nil {
			resp.Results = []kmsg.DescribeUserSCRAMCredentialsResponseResult{{User: "alice"}}
		}
	})
	skipped, _ := source.Uncopied(t.Context(), nil, nil)
	wantText(t, skipped, "{user alice passwords cannot be read")
}

func TestRepeatedListingOfNoUsersNeedsOneRequest(t *testing.T) {
	c, source := fake(t)
	var requests atomic.Int32
	respond(c, func(req *kmsg.DescribeUserSCRAMCredentialsRequest, resp *kmsg.DescribeUserSCRAMCredentialsResponse) {
		if requests.Add(1) > 3 && req.Users == nil {
			resp.Results = []kmsg.DescribeUserSCRAMCredentialsResponseResult{{User: "late"}}
		}
	})
	source.Uncopied(t.Context(), nil, nil)
	source.Uncopied(t.Context(), nil, nil)
	skipped, _ := source.Uncopied(t.Context(), nil, nil)
	wantText(t, skipped, "{user late passwords cannot be read")
	if n := requests.Load(); n != 4 {
		t.Errorf("three listings took %d requests, want 4", n)
	}
}

// Kafka 4.3 never responds to a null list if it denies the request.
func TestDeniedUsersAreNotRequestedWithNull(t *testing.T) {
	c, source := fake(t)
	respond(c, func(req *kmsg.DescribeUserSCRAMCredentialsRequest, resp *kmsg.DescribeUserSCRAMCredentialsResponse) {
		if req.Users == nil {
			t.Error("the request has a null list")
		}
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	})
	skipped, _ := source.Uncopied(t.Context(), nil, nil)
	wantText(t, skipped, "{user * to list the users, the user on the source needs DESCRIBE on the cluster}")
}

func TestUsersAreNotRequestedWithNullAfterARevocation(t *testing.T) {
	for _, deniedFirst := range []string{"ACLs", "groups"} {
		c, source := fake(t)
		var code atomic.Int32
		respond(c, func(req *kmsg.DescribeUserSCRAMCredentialsRequest, resp *kmsg.DescribeUserSCRAMCredentialsResponse) {
			resp.ErrorCode = int16(code.Load())
			if req.Users == nil && resp.ErrorCode != 0 {
				t.Errorf("the request has a null list, although the %s were denied", deniedFirst)
			}
		})
		source.Uncopied(t.Context(), nil, nil)

		denied := kerr.ClusterAuthorizationFailed.Code
		code.Store(int32(denied))
		respond(c, func(_ *kmsg.DescribeACLsRequest, resp *kmsg.DescribeACLsResponse) { resp.ErrorCode = denied })
		respond(c, func(_ *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse) {
			resp.ClusterAuthorizedOperations = 0
		})
		if deniedFirst == "ACLs" {
			_, err := source.Rules(t.Context())
			wantText(t, err, "CLUSTER_AUTHORIZATION_FAILED")
		} else {
			_, skipped, _ := source.Groups(t.Context(), selected)
			wantText(t, skipped, survey.GroupsHidden)
		}
		skipped, _ := source.Uncopied(t.Context(), nil, nil)
		wantText(t, skipped, "{user * to list the users, the user on the source needs DESCRIBE on the cluster}")
	}
}

func TestOmittedGroupIsAnError(t *testing.T) {
	for _, groupType := range []string{"Classic", "Share"} {
		c, source := fake(t)
		respond(c, func(_ *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
			resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g", GroupType: groupType, GroupState: "Empty"}}
		})
		respond(c, func(_ *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "other"}}
		})
		respond(c, func(*kmsg.DescribeShareGroupOffsetsRequest, *kmsg.DescribeShareGroupOffsetsResponse) {})
		_, _, err := source.Groups(t.Context(), selected)
		wantText(t, err, "failed to read the offsets of group g: missing from the source's response")
	}
}

func TestOldKafkaIsRejected(t *testing.T) {
	_, source := fake(t, kfake.MaxVersions(kversion.V2_2_0()))
	_, err := source.Cluster(t.Context())
	wantText(t, err, "older than Kafka 2.3")
}

func TestSampleFindsBadBatches(t *testing.T) {
	for magic, want := range map[byte]string{1: "before Kafka 0.11", 2: "corrupt record batch"} {
		c, source := fake(t)
		must(t, connect(t, c.ListenAddrs()[0]).ProduceSync(t.Context(), &kgo.Record{Topic: "mail"}).FirstErr())
		respond(c, func(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
			resp.Topics = []kmsg.FetchResponseTopic{{TopicID: req.Topics[0].TopicID,
				Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: []byte{16: magic, 99: 0}}}}}
		})
		sample, err := source.Sample(t.Context(), []string{"mail"}, 0)
		must(t, err)
		wantText(t, sample.Problems["mail"], want)
	}
}

func TestExplain(t *testing.T) {
	for err, want := range map[error]string{
		kerr.SaslAuthenticationFailed: "rejected the credentials", &net.OpError{Op: "dial", Err: net.ErrClosed}: "unreachable",
		errors.New("the four size bytes are 'HTTP' in ascii, the beginning of an HTTP response"): "--from needs the port",
	} {
		got := survey.Explain(survey.Explain(err))
		if !errors.Is(got, err) || strings.Count(got.Error(), want) != 1 {
			t.Errorf("got %v, want %q once", got, want)
		}
	}
}
