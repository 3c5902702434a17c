// Package query is the admin client of the commands and of the console: groups, lag, resets, topics and records. It
// speaks only Kafka's protocol, so it serves Ottla and any other broker alike, and the broker decides what a user may do.
//
// It keeps nothing between calls, and does not know how its results are shown.
package query

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sources"
)

const (
	// ClientID is the client id of the console's requests.
	ClientID = "ottla-console"
	// retryMax is for how long a request is tried again. A person waits for the page.
	retryMax = 5 * time.Second
	// changeMax is how long a broker may take for a change.
	changeMax = 10 * time.Second
)

// Client is a connection to a cluster as one user.
type Client struct {
	raw   *kgo.Client
	admin *kadm.Client
	opts  []kgo.Opt
}

// Connect returns a client that ends with ctx. opts say where the cluster is and how to log in. It connects when it is first used.
func Connect(ctx context.Context, opts []kgo.Opt) (*Client, error) {
	opts = slices.Concat(opts, []kgo.Opt{
		kgo.WithContext(ctx), kgo.ClientID(ClientID), kgo.SoftwareNameAndVersion(ClientID, "1"), kgo.DisableClientMetrics(),
		kgo.RetryTimeout(retryMax), kgo.RequestRetries(3),
	})
	raw, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	c := On(raw)
	c.opts = opts
	c.SetChangeTimeout(changeMax)
	return c, nil
}

// On returns a client that uses the connections of another one. It cannot send records.
func On(raw *kgo.Client) *Client { return &Client{raw: raw, admin: kadm.NewClient(raw)} }

// SetChangeTimeout sets how long a broker may take to create or delete something.
func (c *Client) SetChangeTimeout(d time.Duration) {
	c.admin.SetTimeoutMillis(int32(min(d.Milliseconds(), math.MaxInt32)))
}

// Close ends the connections.
func (c *Client) Close() { c.raw.Close() }

// Refusal is a broker's answer to a request that it has not carried out.
type Refusal struct {
	Err     error
	Message string // of the broker; may be empty
}

// Error implements error.
func (r *Refusal) Error() string { return cmp.Or(r.Message, r.Err.Error()) }

// Unwrap returns Kafka's error.
func (r *Refusal) Unwrap() error { return r.Err }

func refusal(err error, message string) error {
	if err == nil {
		return nil
	}
	return &Refusal{err, message}
}

// first is the error of the first broker that has failed.
func first(err error) error {
	if shards, is := errors.AsType[*kadm.ShardErrors](err); is && len(shards.Errs) > 0 {
		return shards.Errs[0].Err
	}
	return err
}

// IsDenied says that a user lacks a right.
func IsDenied(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
	}, func(denied error) bool { return errors.Is(first(err), denied) })
}

// isCode reports whether err is one of Kafka's error codes, and not the failure of a connection.
func isCode(err error) bool { return errors.As(err, new(*kerr.Error)) }

// IsUnsupported reports whether the broker is too old for a request. kgo has no exported error for that.
func IsUnsupported(err error) bool {
	const tooOld = "the broker has already indicated it will not know how to handle the request"
	return err != nil && (errors.Is(err, kerr.UnsupportedVersion) || strings.HasSuffix(err.Error(), tooOld))
}

// Retry calls request up to retryTries times, first after retryPause and then with twice the pause each time.
const retryTries, retryPause = 6, 500 * time.Millisecond

// Retry repeats an idempotent request while it returns a temporary error code. kgo retries only failed connections.
func Retry(ctx context.Context, request func() error) error {
	for try, wait := 1, retryPause; ; try, wait = try+1, 2*wait {
		err := request()
		// A broker that is out of memory responds with UNKNOWN_SERVER_ERROR.
		temporary := kerr.IsRetriable(err) && !errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownServerError)
		if !temporary || try >= retryTries || !pause(ctx, wait) {
			return err
		}
	}
}

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func comparePartitions(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func setOf(partitions []TopicPartition) kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	return set
}

// Sources returns who makes producers, or sources.ErrUnsupported.
func (c *Client) Sources(ctx context.Context, top int) (sources.Report, error) {
	if !c.KnowsSources(ctx) {
		return sources.Report{}, cmp.Or(c.raw.Ping(ctx), sources.ErrUnsupported)
	}
	return sources.Ask(ctx, c.raw, sources.Question{Top: top})
}

// KnowsSources says whether the cluster names sources, by a request for no partition: that needs no right.
func (c *Client) KnowsSources(ctx context.Context) bool {
	known, err := c.SourcesOn(ctx)
	return err == nil && known != nil
}

// SourcesOn returns the sources of the producers of some partitions, by producer id. On Ottla the controller leads all partitions.
func (c *Client) SourcesOn(ctx context.Context, partitions ...TopicPartition) (map[int64]*sources.Source, error) {
	cluster, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	req.UnknownTags.Set(sources.Tag, nil)
	for _, t := range setOf(partitions).Sorted() {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	resp, err := req.RequestWith(ctx, c.raw.Broker(int(cluster.Controller)))
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, err
			}
		}
	}
	return sources.Described(resp), nil
}

// addSources notes who has made the producers. Only Ottla knows, and the transactions are worth showing without it.
func (c *Client) addSources(ctx context.Context, found []OpenTransaction) {
	if len(found) == 0 || !c.KnowsSources(ctx) {
		return
	}
	var known map[int64]*sources.Source
	for i := range found {
		if i == 0 || found[i].TopicPartition != found[i-1].TopicPartition {
			known, _ = c.SourcesOn(ctx, found[i].TopicPartition)
		}
		found[i].Source = known[found[i].ProducerID]
	}
}
