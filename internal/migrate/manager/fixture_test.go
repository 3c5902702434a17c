package manager

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
)

const (
	password   = "hunter2"
	producerID = 77 // the highest in the copy

	ownInstance = "own"

	shareGroupName = "workers" // All other groups are consumer groups.
)

var errInjected = errors.New("injected failure")

func init() { iolock.Simulate() }

// fixture is a manager with a real catalog and a source in memory, on a fake clock. It implements Volumes, which copy
// the source's offsets whenever they are called.
type fixture struct {
	*testing.T
	network kfake.VirtualNetwork
	source  *kfake.Cluster
	client  *kgo.Client
	admin   *kadm.Client

	mem      *disk.Mem
	faults   *disk.Faults
	catalog  *catalog.Catalog
	metrics  *metrics.Metrics
	manager  *Manager
	stop     func()
	log      bytes.Buffer
	settings map[string]string // of the target
	access   AccessTarget      // see secure
	latency  time.Duration
	pending  string // all that the last request waited for

	mu       sync.Mutex
	outage   string // "", "refused" or "frozen"
	conns    []net.Conn
	limit    int64 // of the copy's ends
	logs     map[partitionID]migrate.Progress
	offsets  map[[2]string]migrate.Offset // by group and placeOf
	commits  int
	skipped  int64
	onCall   func(name string) error
	onReport func(call string, p *migrate.Progress)
}

// run calls test with a source that has the topics mail (10 records, in the first of 2 partitions), mail2 and other.
func run(t *testing.T, test func(*fixture)) { runAt(t, time.Time{}, test) }

// runAt is like run, but first advances the fake clock to start.
func runAt(t *testing.T, start time.Time, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(start))
		f := &fixture{T: t, mem: disk.NewMem(), limit: 1 << 40, logs: map[partitionID]migrate.Progress{}, offsets: map[[2]string]migrate.Offset{}}
		f.source = f.newSource(1, kfake.SeedTopics(2, "mail"), kfake.SeedTopics(1, "mail2", "other"))
		f.client = f.newClient()
		f.admin = kadm.NewClient(f.client)
		f.produce(f.client, 10)
		f.open()
		defer func() {
			if f.stop(); strings.Contains(f.log.String(), password) {
				t.Errorf("the log has the password: %s", &f.log)
			}
		}()
		test(f)
	})
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) newSource(port int, opts ...kfake.Opt) *kfake.Cluster {
	// kfake responds as if it had an authorizer.
	opts = append(opts, kfake.BrokerConfigs(map[string]string{"allow.everyone.if.no.acl.found": "true"}))
	c, err := kfake.NewCluster(append(opts, kfake.Ports(port), kfake.ListenFn(f.network.Listen))...)
	f.must(err)
	f.Cleanup(c.Close)
	return c
}

func (f *fixture) newClient(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.source.ListenAddrs()...), kgo.Dialer(f.network.DialContext),
		kgo.DisableClientMetrics(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	f.must(err)
	f.Cleanup(c.Close)
	return c
}

func (f *fixture) open() {
	var err error
	f.faults, f.metrics = disk.NewFaults(), metrics.New()
	f.catalog, err = catalog.Open(catalog.Options{FS: disk.NewFaulty(f.mem, f.faults), Dir: "/data", NodeID: 1})
	f.must(err)
	log := slog.NewTextHandler(&f.log, nil)
	f.manager = New(Options{
		Instance: ownInstance, Catalog: f.catalog, Volumes: f, Metrics: f.metrics.Migration, Logger: slog.New(log), Audit: audit.New(log),
		Access:    f.access,
		FreeBytes: func() (int64, bool) { return 1, true },
		HasSchema: func(_ context.Context, id int32) (bool, error) { return id <= 2, f.call("HasSchema", func() {}) },
		Settings:  f.settings, CommitLatency: func() time.Duration { return f.latency },
		Connect: func(c migrate.Connection, opts ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(opts, kgo.SeedBrokers(c.Brokers...), kgo.Dialer(f.dial), kgo.DisableClientMetrics())...)
		},
	})
	ctx, cancel := context.WithCancel(f.Context())
	var running sync.WaitGroup
	running.Go(func() { f.manager.Run(ctx) })
	f.stop = func() { cancel(); running.Wait() }
}

// crash restarts the manager on the durable part of the disk.
func (f *fixture) crash() {
	f.faults.Crash()
	f.stop()
	f.mem = f.mem.CrashClone(0, 1)
	for id, p := range f.logs {
		f.logs[id] = migrate.Progress{Start: p.Start, End: p.End, Stable: p.Stable}
	}
	f.open()
}

func (f *fixture) dial(ctx context.Context, network, address string) (net.Conn, error) {
	var outage string
	f.with(func() { outage = f.outage })
	switch outage {
	case "refused":
		return nil, &net.OpError{Op: "dial", Err: errInjected}
	case "frozen":
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		return near, nil
	}
	conn, err := f.network.DialContext(ctx, network, address)
	if err == nil {
		f.with(func() { f.conns = append(f.conns, conn) })
	}
	return conn, err
}

func (f *fixture) setOutage(kind string) {
	f.with(func() {
		f.outage = kind
		for _, conn := range f.conns {
			conn.Close()
		}
	})
}

func (f *fixture) with(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// call runs a method of Volumes under the lock, unless a fault is injected.
func (f *fixture) call(name string, do func()) (err error) {
	var hook func(string) error
	if f.with(func() { hook = f.onCall }); hook != nil {
		err = hook(name)
	}
	if f.faults.Crashed() {
		return disk.ErrCrashed
	}
	if err == nil {
		f.with(do)
	}
	return err
}

func (f *fixture) reports(call string) (list []migrate.Progress, err error) {
	err = f.call(call, func() {
		for _, c := range f.manager.copies().active() {
			for i := range int32(c.PartitionCount()) {
				p := f.logs[partitionID{c.ID, i}]
				p.Topic, p.Partition, p.Loaded = c.ID, i, true
				if s := f.source.PartitionInfo(c.Name, i); s != nil && f.outage == "" && c.State == migrate.Copying {
					p.Contact, p.SourceStart, p.SourceStable, p.SourceEnd = time.Now(), s.LogStartOffset, s.LastStableOffset, s.HighWatermark
					p.End = max(p.End, min(p.SourceStable, f.limit))
					p.Start, p.Stable, p.Bytes = p.SourceStart, p.End, 100*p.End
				}
				if c.State == migrate.Closing {
					p.Closed, p.HighestProducerID = true, producerID
				}
				if f.logs[partitionID{c.ID, i}] = p; f.onReport != nil {
					f.onReport(call, &p)
				}
				list = append(list, p)
			}
		}
	})
	return list, err
}

func (f *fixture) Progress(context.Context) ([]migrate.Progress, error) { return f.reports("Progress") }

func (f *fixture) Verify(context.Context, [][16]byte) ([]migrate.Progress, error) {
	return f.reports("Verify")
}

func (f *fixture) Groups(_ context.Context, topics []string) (groups []migrate.Group, err error) {
	err = f.call("Groups", func() {
		for key, o := range f.offsets {
			if slices.Contains(topics, o.Topic) {
				groups = append(groups, migrate.Group{Name: []byte(key[0]), Share: key[0] == shareGroupName, Offsets: []migrate.Offset{o}})
			}
		}
		groups = append(groups, migrate.Group{Name: []byte("joined"), InUse: true})
	})
	return groups, err
}

// placeOf names the partition of an offset. Most tests use only partition 0, which has the name of its topic.
func placeOf(o migrate.Offset) string {
	if o.Partition == 0 {
		return o.Topic
	}
	return fmt.Sprintf("%s-%d", o.Topic, o.Partition)
}

func (f *fixture) FollowOffsets(_ context.Context, g migrate.Group) error {
	if name := string(g.Name); name == "local" || name == "joined" {
		return ErrGroupInUse
	}
	return f.call("FollowOffsets", func() {
		f.commits++
		for _, o := range g.Offsets {
			key := [2]string{string(g.Name), placeOf(o)}
			old, has := f.offsets[key]
			switch t, ok := f.catalog.Topic(o.Topic); {
			case !ok || !t.Import.ReadOnly || has && !old.Copied && old.Offset > o.Offset:
			case o.Offset == migrate.NoOffset:
				delete(f.offsets, key)
			default:
				o.Copied = true
				f.offsets[key] = o
			}
		}
	})
}

// commitHere commits an offset for mail as a client of the receiving cluster does.
func (f *fixture) commitHere(group string, at int64) {
	f.with(func() { f.offsets[[2]string{group, "mail"}] = migrate.Offset{Topic: "mail", Offset: at} })
}

func (f *fixture) SkipProducerIDs(highest int64) error {
	return f.call("SkipProducerIDs", func() { f.skipped = highest })
}

// failCalls makes the method of Volumes with this name fail.
func (f *fixture) failCalls(name string) {
	f.with(func() { f.onCall = func(call string) error { return map[string]error{name: errInjected}[call] } })
}

func (f *fixture) produce(client *kgo.Client, n int) {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: "mail"}
	}
	f.must(client.ProduceSync(f.Context(), records...).FirstErr())
}

func (f *fixture) commit(group, topic string, at int64) {
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: -1, Metadata: "m"})
	f.must(f.admin.CommitAllOffsets(f.Context(), group, offsets))
}

func (f *fixture) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (f *fixture) connection(secret string) *migrate.Connection {
	return &migrate.Connection{Brokers: f.source.ListenAddrs(), Secrets: migrate.Secrets{"sasl.password": secret}}
}

func (f *fixture) request(op migrate.Operation, topics ...string) migrate.Request {
	r := migrate.Request{ID: rand.Text(), Operation: op, Topics: topics}
	if op == migrate.Check || op == migrate.Start {
		r.Source = f.connection(password)
	}
	return r
}

// send repeats a request until it has a result, the disk has crashed, or patience is over.
func (f *fixture) send(r migrate.Request, patience time.Duration) *migrate.Response {
	f.pending = ""
	for began := time.Now(); ; {
		resp := f.manager.Serve(f.Context(), "User:admin", &r)
		if f.pending += resp.Pending + "\n"; resp.Pending == "" || time.Since(began) >= patience || f.faults.Crashed() {
			return resp
		}
	}
}

// succeed requires that a request succeeds within the limit.
func (f *fixture) succeed(r migrate.Request, limit time.Duration) *migrate.Response {
	f.Helper()
	resp := f.send(r, limit)
	if resp.Error != "" || resp.Pending != "" {
		f.Fatalf("%s: %+v", r.Operation, resp)
	}
	return resp
}

func (f *fixture) do(op migrate.Operation, topics ...string) *migrate.Response {
	f.Helper()
	return f.succeed(f.request(op, topics...), 5*time.Second)
}

func (f *fixture) force(topics ...string) migrate.Request {
	r := f.request(migrate.Finish, topics...)
	r.Force = true
	return r
}

func (f *fixture) mail() migrate.Topic { return f.do(migrate.Status, "mail").Topics[0] }

func (f *fixture) has(v any, texts ...string) {
	f.Helper()
	for _, text := range texts {
		if got := fmt.Sprint(v); !strings.Contains(got, text) {
			f.Fatalf("%q is missing from %q", text, got)
		}
	}
}

// equal compares the printed values with want. It prints the targets of pointers to numbers.
func (f *fixture) equal(want string, values ...any) {
	f.Helper()
	for i, v := range values {
		if p, ok := v.(*int64); ok && p != nil {
			values[i] = *p
		} else if p, ok := v.(*float64); ok && p != nil {
			values[i] = *p
		}
	}
	if got := strings.TrimSpace(fmt.Sprintln(values...)); got != want {
		f.Fatalf("got %q, want %q", got, want)
	}
}

func (f *fixture) states() (states []migrate.State) {
	for _, c := range f.manager.copies() {
		f.equal(fmt.Sprint(c.State.Ended()), !c.Import.ReadOnly)
		states = append(states, c.State)
	}
	return states
}

func (f *fixture) committed() (offsets map[string]int64) {
	offsets = map[string]int64{}
	f.with(func() {
		for key, o := range f.offsets {
			offsets[key[0]+" "+key[1]] = o.Offset
		}
	})
	return offsets
}

func (f *fixture) onDisk(text string) bool {
	synctest.Wait()
	file, err := f.mem.Open("/data/catalog.log")
	f.must(err)
	defer file.Close()
	content, err := io.ReadAll(io.NewSectionReader(file, 0, 1<<30))
	f.must(err)
	return bytes.Contains(content, []byte(text))
}

func (f *fixture) scrape() string {
	w := httptest.NewRecorder()
	f.metrics.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	return strings.Join(filter(strings.SplitAfter(w.Body.String(), "\n"), func(s string) bool { return strings.HasPrefix(s, "ottla_migration") }), "")
}
