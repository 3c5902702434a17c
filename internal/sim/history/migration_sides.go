package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/world"
)

// This file has the two sides of a simulated `ottla migrate`.

// sourceID gives the source a host that no broker of the target has.
const sourceID = 99

// moveSide is an administrator's client of the source or the target. Its methods end the test after an error.
type moveSide struct {
	*kgo.Client
	c     *world.Cluster
	ctx   context.Context
	host  string
	admin *kadm.Client
}

func sideOf(c *world.Cluster, id int32) *moveSide {
	s := &moveSide{c: c, ctx: c.T.Context(), host: world.Host(id)}
	s.Client = s.connect()
	s.admin = kadm.NewClient(s.Client)
	return s
}

// startSource starts a single broker with the settings of the cluster. The caller must call stop.
func startSource(c *world.Cluster) (s *moveSide, stop func()) {
	p := &world.Process{C: c, ID: sourceID}
	p.Life, p.Die = context.WithCancel(context.Background())
	n, err := node.Start(c.T.Context(), node.Options{
		Config:   c.ConfigOf(sourceID, true, nil),
		FS:       disk.NewMem(),
		Listen:   p.Listen,
		Killable: true,
	})
	if err != nil {
		c.T.Fatal(err)
	}
	s = sideOf(c, sourceID)
	return s, func() {
		s.Close()
		p.Die()
		n.Kill()
	}
}

// connect returns another client, which the caller must close.
func (s *moveSide) connect(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(s.host + ":9092"), kgo.Dialer(s.c.Dial), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(10 * time.Millisecond), kgo.WithDecompressor(simDecompressor{}),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(time.Minute),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, opts)...)
	s.must(err)
	return client
}

// login is like connect. The password of a user is its name.
func (s *moveSide) login(user string) *kgo.Client {
	return s.connect(kgo.SeedBrokers(s.host+":9094"), kgo.SASL(plain.Auth{User: user, Pass: user}.AsMechanism()))
}

func (s *moveSide) must(errs ...error) {
	s.c.T.Helper()
	if err := errors.Join(errs...); err != nil {
		s.c.T.Fatalf("%s: %v", s.host, err)
	}
}

// persist repeats a request after an error that clients retry, and fails the test if one remains. Without any fault, a
// volume may be on its way back to a broker that has restarted.
func (s *moveSide) persist(request func() error) {
	s.c.T.Helper()
	err := request()
	for start := time.Now(); world.MayRetry(err) && time.Since(start) < time.Minute; err = request() {
		world.Elapse(world.Backoff)
	}
	s.must(err)
}

// mustSend is like persist, for a request whose response has only error codes.
func (s *moveSide) mustSend(req kmsg.Request) {
	s.c.T.Helper()
	s.persist(func() error {
		_, err := errorCodes{s}.Request(s.ctx, req)
		if errors.Is(err, kerr.NotCoordinator) { // After AlterShareGroupOffsets, franz-go keeps the former coordinator.
			fresh := s.connect()
			defer fresh.Close()
			_, err = errorCodes{fresh}.Request(s.ctx, req)
		}
		return err
	})
}

// migrate returns the response, which has an error if the operation takes longer than limit.
func (s *moveSide) migrate(r migrate.Request, limit time.Duration) *migrate.Response {
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	defer cancel()
	var pending string
	resp, err := migrate.Do(ctx, s.Client, r, func(r *migrate.Response) { pending = r.Pending })
	if err != nil {
		return &migrate.Response{Error: fmt.Sprintf("%v, after: %s", err, pending), Pending: pending}
	}
	return resp
}

// topics does not use the client's cache.
func (s *moveSide) topics() map[string]kmsg.MetadataResponseTopic {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(s.ctx, s)
	s.must(err)
	topics := map[string]kmsg.MetadataResponseTopic{}
	for _, t := range resp.Topics {
		topics[*t.Topic] = t
	}
	return topics
}

// logStarts returns the first offsets of all partitions. Like read, it retries, because a volume may be on its way back
// to a broker that has restarted.
func (s *moveSide) logStarts() (starts kadm.ListedOffsets) {
	s.c.Within(time.Minute, "the log starts on "+s.host, func() (err error) {
		starts, err = s.admin.ListStartOffsets(s.ctx)
		return errors.Join(err, starts.Error())
	})
	return starts
}

// read returns the end of a partition and its records from start on, including the markers of transactions.
func (s *moveSide) read(
	t kmsg.MetadataResponseTopic, partition int32, start int64, level kgo.IsolationLevel,
) (end int64, records []string) {
	req := kmsg.NewPtrFetchRequest()
	p := kmsg.NewFetchRequestTopicPartition()
	if level == kgo.ReadCommitted() {
		req.IsolationLevel = 1
	}
	p.Partition = partition
	p.FetchOffset = start
	p.PartitionMaxBytes = 1 << 20
	for {
		req.Topics = []kmsg.FetchRequestTopic{
			{Topic: *t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}},
		}
		var got kgo.FetchPartition
		var next int64
		s.c.Within(time.Minute, "a fetch from "+s.host, func() error {
			resp, err := req.RequestWith(s.ctx, s.Broker(int(s.topics()[*t.Topic].Partitions[partition].Leader)))
			if err != nil {
				return err
			}
			got, next = kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
				KeepControlRecords: true,
				Offset:             p.FetchOffset,
				IsolationLevel:     level,
			},
				&resp.Topics[0].Partitions[0], simDecompressor{}, nil)
			return got.Err
		})
		for _, r := range got.Records {
			records = append(records,
				fmt.Sprintf("%d:%q=%q@%d/%d", r.Offset, r.Key, r.Value, r.Timestamp.UnixMilli(), r.ProducerID))
		}
		if next == p.FetchOffset {
			return got.HighWatermark, records
		}
		p.FetchOffset = next
	}
}

// starts returns the start offsets of a share group, by topic and partition.
func (s *moveSide) starts(group string) map[string]map[int32]int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}},
	}
	var resp *kmsg.DescribeShareGroupOffsetsResponse
	s.c.Within(time.Minute, "the offsets of "+group, func() (err error) {
		if resp, err = req.RequestWith(s.ctx, s); err != nil || resp.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
			return err
		}
		return world.ErrorIn(resp)
	})
	starts := map[string]map[int32]int64{}
	for _, t := range resp.Groups[0].Topics {
		starts[t.Topic] = map[int32]int64{}
		for _, p := range t.Partitions {
			starts[t.Topic][p.Partition] = p.StartOffset
		}
	}
	return starts
}

// access returns the sets of operations that the broker grants a user, by the name of the topic or group.
func (s *moveSide) access(user string, groups []string) map[string]int32 {
	client := s.login(user)
	defer client.Close()
	metadata, err := (&kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}).RequestWith(s.ctx, client)
	s.must(err)
	granted := map[string]int32{}
	for _, t := range metadata.Topics {
		granted[*t.Topic] = t.AuthorizedOperations
	}
	for _, name := range groups {
		// The broker checks the group's READ before it looks for the member.
		_, err := (&kmsg.HeartbeatRequest{Group: name, MemberID: "nobody"}).RequestWith(s.ctx, errorCodes{client})
		if !errors.Is(err, kerr.GroupAuthorizationFailed) {
			granted[name] = 1 << kmsg.ACLOperationRead
		}
	}
	return granted
}

// errorCodes turns the first error code of a response into an error.
type errorCodes struct{ kmsg.Requestor }

func (e errorCodes) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := e.Requestor.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp, world.ErrorIn(resp)
}

// awaitPartitions waits until all partitions respond.
func (s *moveSide) awaitPartitions() {
	if !s.c.O.Single {
		world.Elapse(time.Second) // for the brokers' copies of the catalog
	}
	s.c.Within(time.Minute, "the partitions on "+s.host, func() error {
		ends, err := s.admin.ListEndOffsets(s.ctx)
		return errors.Join(err, ends.Error())
	})
}
