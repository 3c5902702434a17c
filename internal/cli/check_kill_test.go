package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/node"
	"ottla/internal/node/config"
)

// startBusyNode starts a broker that runs retention, compaction and segment deletion at very short intervals.
func startBusyNode(fsys disk.FS) (*node.Node, error) {
	c, err := config.Load(config.Input{Set: []string{
		"listeners=127.0.0.1:0", "http.listener=off", "log.dirs=data", "log.free.disk.min.bytes=0", "producer.state.memory.bytes=2097152",
		"offsets.topic.num.partitions=2", "log.retention.check.interval.ms=5", "log.cleaner.backoff.ms=5", "log.segment.delete.delay.ms=20",
		"log.journal.bytes=65536",
	}})
	if err != nil {
		return nil, err
	}
	return node.Start(context.Background(), node.Options{Config: c, FS: fsys, Killable: true})
}

// load is a random client workload that runs while the broker is killed.
type load struct {
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	steps  chan struct{} // receives a value after each completed step
	stop   context.CancelFunc
	done   sync.WaitGroup
}

func startLoad(t *testing.T, addr string) *load {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &load{t: t, client: client, admin: kadm.NewClient(client), steps: make(chan struct{}), stop: stop}
	text := func(s string) *string { return &s }
	for topic, settings := range map[string]map[string]*string{
		"kept":      {"segment.ms": text("50")},
		"retained":  {"segment.ms": text("1"), "retention.bytes": text("3000")},
		"compacted": {"segment.ms": text("1"), "cleanup.policy": text("compact"), "min.cleanable.dirty.ratio": text("0.01"), "delete.retention.ms": text("0")},
		"both":      {"segment.ms": text("1"), "cleanup.policy": text("compact,delete"), "min.cleanable.dirty.ratio": text("0.01"), "retention.bytes": text("9000")},
		"unsynced":  {"segment.ms": text("20"), "flush.messages": text("100")},
	} {
		if _, err := l.admin.CreateTopic(ctx, 2, 1, settings, topic); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 4 {
		r := rand.New(rand.NewPCG(rand.Uint64(), uint64(i)))
		l.done.Go(func() {
			for ctx.Err() == nil {
				l.step(ctx, r)
				select {
				case l.steps <- struct{}{}:
				case <-ctx.Done():
				}
			}
		})
	}
	return l
}

// step performs one random operation. It ignores errors, which are expected, for example if the topic is deleted
// concurrently.
func (l *load) step(ctx context.Context, r *rand.Rand) {
	topics := []string{"kept", "retained", "compacted", "both", "unsynced"}
	topic, partition := topics[r.IntN(len(topics))], int32(r.IntN(2))
	short := fmt.Sprintf("short-%d", r.IntN(3))
	switch r.IntN(20) {
	case 0:
		_, _ = l.admin.CreateTopic(ctx, 1, 1, nil, short)
	case 1:
		_, _ = l.admin.DeleteTopics(ctx, short)
	case 2:
		_, _ = l.admin.CreatePartitions(ctx, 1, short)
	case 3, 4:
		var offsets kadm.Offsets
		offsets.AddOffset(topic, partition, r.Int64N(100), -1)
		_, _ = l.admin.CommitOffsets(ctx, fmt.Sprintf("group-%d", r.IntN(5)), offsets)
	case 5:
		ends, err := l.admin.ListEndOffsets(ctx, "kept")
		if end, ok := ends.Lookup("kept", partition); err == nil && ok && end.Offset > 0 {
			var offsets kadm.Offsets
			offsets.AddOffset("kept", partition, r.Int64N(end.Offset), -1)
			_, _ = l.admin.DeleteRecords(ctx, offsets)
		}
	case 6:
		_, _ = l.admin.DeleteGroups(ctx, fmt.Sprintf("group-%d", r.IntN(5)))
	case 7:
		l.transaction(ctx, r, &kgo.Record{Topic: topic, Partition: partition, Key: []byte("k"), Value: []byte("v")})
	default:
		if r.IntN(10) == 0 {
			topic, partition = short, 0
		}
		records := make([]*kgo.Record, 1+r.IntN(5))
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Appendf(nil, "%d", r.IntN(20)), Value: bytes.Repeat([]byte("v"), r.IntN(300)),
				// Use out-of-order timestamps, to cover the case where compaction removes the record with the highest
				// timestamp.
				Timestamp: time.Now().Add(-time.Duration(r.IntN(1000)) * time.Millisecond)}
		}
		producer := l.client
		if r.IntN(3) == 0 { // sometimes use a new client, which gets a new producer id
			var err error
			if producer, err = kgo.NewClient(kgo.SeedBrokers(l.client.OptValue(kgo.SeedBrokers).([]string)...), kgo.RecordPartitioner(kgo.ManualPartitioner())); err != nil {
				return
			}
			defer producer.Close()
		}
		few, cancel := context.WithCancel(ctx)
		defer cancel()
		if topic == short {
			producer.ProduceSync(few, &kgo.Record{Topic: topic, Value: []byte("v")})
			return
		}
		producer.ProduceSync(few, records...)
	}
}

// transaction writes a record in a transaction, which it commits, aborts or leaves open.
func (l *load) transaction(ctx context.Context, r *rand.Rand, record *kgo.Record) {
	seeds := l.client.OptValue(kgo.SeedBrokers).([]string)
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID(fmt.Sprintf("txn-%d", r.IntN(5))))
	if err != nil {
		return
	}
	defer client.Close()
	if err := client.BeginTransaction(); err == nil && client.ProduceSync(ctx, record).FirstErr() == nil && r.IntN(3) > 0 {
		_ = client.EndTransaction(ctx, kgo.TransactionEndTry(r.IntN(2) == 0))
	}
}

func (l *load) end() {
	l.stop()
	l.done.Wait()
	l.client.Close()
}

// runCheck runs `ottla check` and returns its output. It returns an error if the exit code is not 0.
func runCheck(fsys disk.FS, args ...string) (string, error) {
	var out, errs bytes.Buffer
	if code := Run(context.Background(), Env{Args: append([]string{"check", "data"}, args...), Stdout: &out, Stderr: &errs, FS: fsys}); code != 0 {
		return out.String(), fmt.Errorf("exit code %d\n%s%s", code, &out, &errs)
	}
	return out.String(), nil
}

// content returns the modification time and contents of every entry under dir, keyed by path.
func content(t *testing.T, fsys disk.FS, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	names, err := fsys.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		name = filepath.Join(dir, name)
		info, err := fsys.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		out[name] = info.ModTime.String()
		if info.Dir {
			for name, what := range content(t, fsys, name) {
				out[name] = what
			}
			continue
		}
		data, err := disk.ReadFile(fsys, name, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		out[name] += string(data)
	}
	return out
}

// changes returns the paths that differ between two directory snapshots.
func changes(before, after map[string]string) []string {
	var out []string
	for name, what := range after {
		if old, found := before[name]; !found || old != what {
			out = append(out, name)
		}
	}
	for name := range before {
		if _, found := after[name]; !found {
			out = append(out, name+" is gone")
		}
	}
	return out
}

// assertHealthy verifies that `ottla check`, with and without --repair, finds no problem and changes no file.
func assertHealthy(t *testing.T, fsys *disk.Mem, what string) {
	t.Helper()
	before := content(t, fsys, "data")
	for _, args := range [][]string{nil, {"--repair"}} {
		if _, err := runCheck(fsys, args...); err != nil {
			t.Errorf("%s: check %q: %v", what, args, err)
			return
		}
		if changed := changes(before, content(t, fsys, "data")); len(changed) > 0 {
			t.Errorf("%s: check %q has changed %q", what, args, changed)
		}
	}
}

// TestCheckAfterKill simulates kills and power losses of a busy broker, including kills during recovery. The check must
// find no problem after any of them, nor after a restart and clean shutdown.
func TestCheckAfterKill(t *testing.T) {
	t.Parallel()
	longtest.Slow(t)
	mem := disk.NewMem()
	n, err := startBusyNode(mem)
	if err != nil {
		t.Fatal(err)
	}
	l := startLoad(t, n.Addr())
	const kills, stepsBetween = 4, 60
	for _, i := range longtest.IfPlain([]int{1, 2}, []int{0, 1, 2, 3}) { // 2 is the power loss
		for range stepsBetween {
			<-l.steps
		}
		left := mem.KillClone()
		if i%3 == 2 {
			left = mem.CrashClone(float64(i)/kills, int64(i))
		}
		assertHealthy(t, left, fmt.Sprintf("kill %d", i))
		interruptStart(t, left, int64(i*i*3))
		assertHealthy(t, left, fmt.Sprintf("kill %d and one during the start", i))
		again, err := startBusyNode(left)
		if err != nil {
			t.Fatal(err)
		}
		assertHealthy(t, left.KillClone(), fmt.Sprintf("kill %d and one after the start", i))
		if err := again.Stop(context.Background()); err != nil {
			t.Fatal(err)
		}
		assertHealthy(t, left, fmt.Sprintf("kill %d, start and stop", i))
	}
	l.end()
	if err := n.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	assertHealthy(t, mem, "a clean stop")
}

// interruptStart starts a broker and crashes it after the given number of disk changes. If startup finishes first, it
// kills the broker immediately.
func interruptStart(t *testing.T, fsys disk.FS, at int64) {
	t.Helper()
	faults := disk.NewFaults(disk.Fault{Kind: disk.FaultCrash, At: at})
	n, err := startBusyNode(disk.NewFaulty(fsys, faults))
	if err == nil {
		n.Kill()
	} else if !errors.Is(err, disk.ErrCrashed) && !strings.Contains(err.Error(), "crashed") {
		t.Fatal(err)
	}
}
