package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
)

// workQueue is a cluster with the topic jobs, and the share group workers at its start.
type workQueue struct {
	t       *testing.T
	addr    string
	signals chan os.Signal
}

func newWorkQueue(t *testing.T, addr string, partitions int) *workQueue {
	q := &workQueue{t, addr, make(chan os.Signal, 1)}
	q.want(0, fmt.Sprint("topic create jobs -p ", partitions))
	q.want(0, "group reset-offsets --share workers --topic jobs --to-earliest --execute")
	return q
}

// ottlaQueue returns a queue on Ottla with the records a, b and c.
func ottlaQueue(t *testing.T) *workQueue {
	w := &world{t: t, fs: disk.NewMem()}
	t.Cleanup(w.kill)
	w.serve(&datadriven.TestData{CmdArgs: []datadriven.CmdArg{
		{Key: "offsets.topic.num.partitions", Vals: []string{"1"}},
		{Key: "transaction.state.log.num.partitions", Vals: []string{"1"}},
		{Key: "group.share.assignment.interval.ms", Vals: []string{"0"}},
		{Key: "group.share.min.record.lock.duration.ms", Vals: []string{"1000"}},
	}})
	q := newWorkQueue(t, w.addr, 1)
	q.want(0, "produce jobs")
	return q
}

// fakeQueue returns a queue on two fake brokers. Each leads a partition with the records a, b and c.
func fakeQueue(t *testing.T) (*workQueue, *kfake.Cluster) {
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.ListenFn(listenOf(t)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	q := newWorkQueue(t, c.ListenAddrs()[0], 2)
	for p := range int32(2) {
		if err := c.MoveTopicPartition("jobs", p, p); err != nil {
			t.Fatal(err)
		}
		q.want(0, fmt.Sprint("produce jobs --partition ", p))
	}
	return q, c
}

// want runs a command, and checks its exit code and parts of its output.
func (q *workQueue) want(code int, line string, parts ...string) string {
	q.t.Helper()
	return q.pipe(io.Discard, code, line, parts...)
}

// pipe is like want, but first writes the standard output to w.
func (q *workQueue) pipe(w io.Writer, code int, line string, parts ...string) string {
	q.t.Helper()
	var out, errs strings.Builder
	got := Run(q.t.Context(), Env{
		Args: strings.Fields(line + " --timeout 30s -b " + q.addr), Stdin: strings.NewReader("a\nb\nc\n"),
		Stdout: io.MultiWriter(w, &out), Stderr: &errs, Signals: q.signals, Dial: dialOf(q.t),
	})
	text := out.String() + errs.String()
	if got != code || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
		q.t.Errorf("%s: exit code %d, want %d and %q in:\n%s", line, got, code, parts, text)
	}
	return text
}

// beforeLine is an output that calls do when a certain line is written.
type beforeLine struct {
	line string
	do   func() error
}

func (b beforeLine) Write(p []byte) (int, error) {
	if string(p) == b.line+"\n" {
		if err := b.do(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

const consumeJobs = "consume jobs --share workers"

// With two deliveries, the third record would be lost if the first two commands acquired it.
func TestShareCountSparesDeliveries(t *testing.T) {
	q := ottlaQueue(t)
	q.want(0, "group alter workers --set share.delivery.count.limit=2")
	for _, want := range []string{"a\n", "b\n", "c\n"} {
		if got := q.want(0, consumeJobs+" -n 1 --idle-timeout 1m"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestShareCountAcrossLeaders(t *testing.T) {
	q, c := fakeQueue(t)
	var last atomic.Int32
	c.ControlKey(int16(kmsg.ShareFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		last.Store(req.(*kmsg.ShareFetchRequest).MaxRecords)
		return nil, nil, false
	})
	if got := q.want(0, consumeJobs+" -n 4"); got != "a\nb\nc\na\n" || last.Load() != 1 {
		t.Errorf("got %q; the last request was for %d records", got, last.Load())
	}
	q.want(0, "group describe workers", "total lag 2", "records in flight unknown")
	if got := q.want(0, "group describe workers -o json", `"total_lag": 2`); strings.Contains(got, "in_flight") {
		t.Errorf("records in flight are reported without evidence: %s", got)
	}
}

func TestShareClosedPipe(t *testing.T) {
	q := ottlaQueue(t)
	q.pipe(beforeLine{"b", func() error {
		q.want(0, "group describe workers", "state Stable", "jobs:0", "records in flight 3")
		q.want(0, "group describe workers -o json", `"type": "share"`, `"in_flight": 3`, `"total_in_flight": 3`)
		q.want(1, "group reset-offsets workers --all-topics --to-latest --execute", "state Stable")
		q.want(1, "group delete workers", "has active members")
		return syscall.EPIPE
	}}, 1, consumeJobs, "failed to print 2 records")
	q.want(0, "group describe workers", "state Empty", "total lag 2", "records in flight 0")
}

func TestShareInterruptedOnAFullPipe(t *testing.T) {
	t.Parallel()
	q := ottlaQueue(t)
	q.pipe(beforeLine{"c", func() error {
		q.signals <- syscall.SIGINT
		<-t.Context().Done()
		return syscall.EPIPE
	}}, 0, consumeJobs)
	q.want(0, "group describe workers", "state Empty", "total lag 1", "records in flight 0")
}

func TestShareRenewsLocksOnAFullPipe(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		q := ottlaQueue(t)
		q.want(0, "group alter workers --set share.record.lock.duration.ms=7500")
		q.pipe(beforeLine{"b", func() error {
			if got := q.want(0, consumeJobs+" --idle-timeout 8s"); got != "" {
				t.Errorf("another member received %q", got)
			}
			return nil
		}}, 0, consumeJobs+" -n 3", "a\nb\nc\n")
	})
}

func TestShareFinishesTransactionMarkers(t *testing.T) {
	q := ottlaQueue(t)
	c, err := kgo.NewClient(kgo.SeedBrokers(q.addr), kgo.TransactionalID("t"), kgo.DefaultProduceTopic("jobs"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, value := range []string{"d", "e"} {
		for _, err := range []error{
			c.BeginTransaction(), c.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(), c.EndTransaction(t.Context(), kgo.TryCommit),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	q.want(0, consumeJobs+" -n 5", "a\nb\nc\nd\ne\n")
	q.want(0, "group describe workers -o json", `"committed": 6`)
}

func TestShareFailures(t *testing.T) {
	t.Parallel()
	q, c := fakeQueue(t)
	failFetches := func(err *kerr.Error) {
		for range 2 { // one for each leader
			c.ControlKey(int16(kmsg.ShareFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				return &kmsg.ShareFetchResponse{Version: req.GetVersion(), ErrorCode: err.Code}, nil, true
			})
		}
	}
	failFetches(kerr.GroupAuthorizationFailed)
	q.want(1, consumeJobs, "ottla acl add", "--group workers")

	failFetches(kerr.ShareSessionNotFound) // temporary, and no evidence of an empty queue
	c.ControlKey(int16(kmsg.ShareAcknowledge), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return req.ResponseKind(), nil, true // confirms nothing
	})
	q.want(1, consumeJobs+" -n 2 --idle-timeout 1ms", "a\nb\n", "failed to acknowledge 2 printed records", "may deliver 2 printed records again")
}

func TestClusterWithoutShareGroups(t *testing.T) {
	q := &workQueue{t: t, addr: groupCluster(t, kversion.V3_6_0()).ListenAddrs()[0]}
	for _, line := range []string{"consume orders --share new", "group reset-offsets --share new --topic orders --to-earliest"} {
		q.want(1, line, "does not offer share groups", "ottla cluster upgrade")
	}
}

// Like Kafka, the fake broker counts offsets without a record against the limit of a fetch.
func TestShareCountPassesGapsTogether(t *testing.T) {
	q, c := fakeQueue(t)
	const record = 2999
	h := batch.Header{LastOffsetDelta: record, ProducerID: batch.NoProducerID}
	compacted, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Offset: record, Value: []byte("last")}})
	if err != nil {
		t.Fatal(err)
	}
	var next, fetches atomic.Int64
	c.ControlKey(int16(kmsg.ShareFetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req, first := r.(*kmsg.ShareFetchRequest), next.Load()
		last := next.Add(int64(min(req.MaxRecords, 2000))) - 1
		if fetches.Add(1); last > record {
			t.Errorf("the limit reaches offset %d, and would use up the deliveries of later records", last)
		}
		resp := req.ResponseKind().(*kmsg.ShareFetchResponse)
		resp.Topics = []kmsg.ShareFetchResponseTopic{{Partitions: []kmsg.ShareFetchResponseTopicPartition{{
			Records: compacted, AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{FirstOffset: first, LastOffset: last}},
		}}}}
		return resp, nil, true
	})
	c.ControlKey(int16(kmsg.ShareAcknowledge), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
		resp.Topics = []kmsg.ShareAcknowledgeResponseTopic{{Partitions: []kmsg.ShareAcknowledgeResponseTopicPartition{{}}}}
		return resp, nil, true
	})
	if err := c.MoveTopicPartition("jobs", 1, 0); err != nil {
		t.Fatal(err)
	}
	if q.want(0, consumeJobs+" -n 1", "last\n"); fetches.Load() != 3 {
		t.Errorf("%d fetches, want 3", fetches.Load())
	}
}

func TestShareResetPreview(t *testing.T) {
	q := ottlaQueue(t)
	q.want(0, consumeJobs+" -n 1")
	const preview = "group reset-offsets workers --topic jobs --to-latest"
	q.want(0, preview, "AGAIN  SKIPPED", "again and skip 2\n", "count offsets")
	q.want(0, preview+" -o json", `"to": 3,`+"\n      "+`"read_again": 0,`)
}
