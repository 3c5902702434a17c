// Package query is the admin client shared by the CLI and the console. It covers groups, lag, offset resets, topics and
// records. It uses only the Kafka protocol, so it works with any broker and leaves authorization to that broker.
//
// Only a ShareMember keeps state between calls. The package does not format its results for display.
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

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/sources"
)

const (
	// ClientID is the client id of the console's requests.
	ClientID = "ottla-console"
	// retryTimeout limits how long a request is retried. It is short because a user is waiting for the page.
	retryTimeout = 5 * time.Second
	// changeTimeout limits how long a broker may take to apply a change.
	changeTimeout = 10 * time.Second
)

// Client is a connection to a cluster on behalf of one user.
type Client struct {
	raw   *kgo.Client
	admin *kadm.Client
	opts  []kgo.Opt

	limits  Limits
	guard   *ListGuard   // may be nil
	changes *sentChanges // nil unless the client is from Connect
}

// Connect returns a client that works until ctx is cancelled. opts specify the brokers and the credentials. The client
// connects on first use, and has the Limits of a page of the console.
func Connect(ctx context.Context, opts []kgo.Opt) (*Client, error) {
	opts = slices.Concat(opts, []kgo.Opt{
		kgo.WithContext(ctx), kgo.ClientID(ClientID), kgo.SoftwareNameAndVersion(ClientID, "1"),
		kgo.DisableClientMetrics(), kgo.RetryTimeout(retryTimeout), kgo.RequestRetries(3),
	})
	changes := &sentChanges{}
	raw, err := kgo.NewClient(append(slices.Clip(opts), kgo.WithHooks(changes))...)
	if err != nil {
		return nil, err
	}
	c := On(raw)
	c.opts = opts
	c.limits = pageLimits
	c.changes = changes
	c.SetChangeTimeout(changeTimeout)
	return c, nil
}

// On returns a Client that wraps an existing kgo client. The result does not support Send.
func On(raw *kgo.Client) *Client { return &Client{raw: raw, admin: kadm.NewClient(raw)} }

// SetChangeTimeout sets how long a broker may take to create or delete something.
func (c *Client) SetChangeTimeout(d time.Duration) {
	c.admin.SetTimeoutMillis(int32(min(d.Milliseconds(), math.MaxInt32)))
}

// Requestor returns the connection, for requests that this package does not know.
func (c *Client) Requestor() kmsg.Requestor { return c.raw }

// Close closes the client's connections.
func (c *Client) Close() { c.raw.Close() }

// Refusal is the error for a request that the broker rejected.
type Refusal struct {
	Err     error
	Message string // the broker's error message; may be empty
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

// FirstShardError returns the first broker's error if err combines the errors of several brokers, and err otherwise.
func FirstShardError(err error) error {
	if shards, is := errors.AsType[*kadm.ShardErrors](err); is && len(shards.Errs) > 0 {
		return shards.Errs[0].Err
	}
	return err
}

// isCode reports whether err is one of Kafka's error codes, and not the failure of a connection.
func isCode(err error) bool { return errors.As(err, new(*kerr.Error)) }

// IsUnsupported reports whether the broker is too old for a request. kgo has no exported error for that.
func IsUnsupported(err error) bool {
	const tooOld = "the broker has already indicated it will not know how to handle the request"
	return err != nil && (errors.Is(err, kerr.UnsupportedVersion) || strings.HasSuffix(err.Error(), tooOld))
}

// Retry makes up to retryTries attempts. The pause between them starts at retryPause and doubles up to retryPauseMax.
const (
	retryTries    = 6
	retryPause    = 500 * time.Millisecond
	retryPauseMax = 8 * time.Second
)

// Retry repeats an idempotent request while it returns a temporary error code. kgo retries only failed connections.
func Retry(ctx context.Context, request func() error) error {
	pauses := backoff.Doubling(retryPause, retryPauseMax)
	for try := 1; ; try++ {
		err := request()
		// A broker that is out of memory responds with UNKNOWN_SERVER_ERROR.
		temporary := (kerr.IsRetriable(err) && !errors.Is(err, kerr.UnknownTopicOrPartition)) ||
			errors.Is(err, kerr.UnknownServerError)
		if !temporary || try >= retryTries || !timing.Sleep(ctx, pauses.Next()) {
			return err
		}
	}
}

// TopicPartition identifies a partition.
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

// Sources returns a report on the clients that create producers, or sources.ErrUnsupported if the broker does not track
// them.
func (c *Client) Sources(ctx context.Context, top int) (sources.Report, error) {
	if known, err := c.probeSources(ctx); !known {
		return sources.Report{}, cmp.Or(err, sources.ErrUnsupported)
	}
	return sources.Ask(ctx, c.raw, sources.Question{Top: top})
}

// KnowsSources reports whether the cluster tracks which clients create producers. It probes with a request that lists
// no partitions, which needs no permission.
func (c *Client) KnowsSources(ctx context.Context) bool {
	known, _ := c.probeSources(ctx)
	return known
}

// probeSources is like KnowsSources, but returns an error if no broker responds.
func (c *Client) probeSources(ctx context.Context) (bool, error) {
	cluster, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return false, err
	}
	brokers := cluster.Brokers.NodeIDs()
	if at := slices.Index(brokers, cluster.Controller); at > 0 { // the sources depend on it anyway
		brokers[0], brokers[at] = brokers[at], brokers[0]
	}
	for _, id := range brokers {
		var known map[int64]*sources.Source
		known, err = c.describeSources(ctx, id)
		if err == nil || IsUnsupported(err) {
			return known != nil, nil
		}
	}
	return false, err
}

// SourcesOn returns the client that created each producer on a partition, keyed by producer id.
func (c *Client) SourcesOn(ctx context.Context, p TopicPartition) (map[int64]*sources.Source, error) {
	leader, err := c.leaderOf(ctx, p)
	if err != nil {
		return nil, err
	}
	return c.describeSources(ctx, leader, p)
}

func (c *Client) describeSources(
	ctx context.Context, broker int32, partitions ...TopicPartition,
) (map[int64]*sources.Source, error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.UnknownTags.Set(sources.Tag, nil)
	for _, t := range setOf(partitions).Sorted() {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	resp, err := req.RequestWith(ctx, c.raw.Broker(int(broker)))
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

// addSources sets the Source of each transaction. It ignores errors, because only Ottla tracks sources and the
// transactions are useful without them.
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
