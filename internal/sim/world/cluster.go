package world

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/memory"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/node"
	"ottla/internal/node/config"
)

const (
	// simSettleMax is how long the simulation waits for a broker to start or to exit.
	simSettleMax = 5 * time.Minute
	// simLogLinesMax is how many lines of the log a failed test prints.
	simLogLinesMax = 120
	// simLogBytesMax bounds the log of a cluster. A test that exceeds it fails, because checks count the log's lines.
	simLogBytesMax = 128 << 20
)

// DataDir is the data directory on the disk of each broker.
const DataDir = "/data"

// simDefaults are the settings of all brokers. Small budgets make a volume cheap to open. The bucket is never
// contacted; its name selects the default intervals for S3.
var simDefaults = []string{
	"store=s3://simulated/cluster", "log.dirs=" + DataDir, "http.listener=off", "log.free.disk.min.bytes=0",
	"log.retention.ms=-1",
	"producer.state.memory.bytes=1048576", "group.state.memory.bytes=1048576", "auto.create.topics.enable=false",
	"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6", "listeners=PLAINTEXT://HOST:9092",
}

// Options configure a simulated cluster.
type Options struct {
	// Brokers is the number of brokers that serve when the test starts. Their ids start at 1, which is the controller.
	Brokers int32
	// IDsAfter is added to those ids, which also select the hosts.
	IDsAfter int32
	// AutomaticIDs omits node.id. The ids of the simulation then only select the hosts; see NodeID.
	AutomaticIDs bool
	// Settings have the form KEY=VALUE, and override simDefaults. HOST stands for the host of each broker.
	// A KEY alone selects Ottla's own default.
	Settings []string
	Latency  StoreLatency // zero: the store responds immediately
	Seed     uint64       // for the latency
	Store    *objects.Mem // nil: an empty store
	Database *logdb.Mem   // nil: the store keeps the log by itself
	Level    int          // of a new store; 0 lets the first broker choose it
	MayExit  bool         // a broker that exits by itself does not fail the test
	// MayExitWith, if set, is the only error for which that holds. The test must then look for it in the log.
	MayExitWith error
	// Start is the time at which the simulation starts. The zero value leaves the fake clock in the year 2000.
	Start time.Time
	// WrapDisk, if set, wraps the local disk of each broker.
	WrapDisk func(disk.FS) disk.FS
	// ClusterID, if set, is the variable CLUSTER_ID of Kafka's images: the id of a new data directory.
	ClusterID string
	// Single runs one broker without a store, whose data is on its local disk.
	Single bool
	// SingleID, if set, is the node.id of that broker from its next start on. Its host remains the same.
	SingleID int32
	// MemoryScale shrinks the buffers that have no key, as a memory limit does.
	MemoryScale memory.Scale
}

// Cluster is a simulated cluster. It is safe for concurrent use. A hook may call any method that does not wait.
type Cluster struct {
	T        *testing.T
	O        Options
	Store    *objects.Mem // direct access, without faults, latency or counts
	Peers    peers.Mem
	clock    *clockWatch
	network  *simNetwork
	Location string         // of the store, for commands; see addSite
	Running  sync.WaitGroup // all processes, including killed ones whose goroutines have yet to exit

	mu        sync.Mutex
	changed   chan struct{} // closed and replaced by update
	random    *rand.Rand
	processes map[int32]*Process // the latest of each broker
	Disks     map[int32]*disk.Mem
	frozen    map[int32]bool
	storeCuts map[int32]bool
	linkCuts  map[[2]int32]bool // from, to
	fullDisks map[int32]int64   // the free bytes that they report
	storeHook func(StoreRequest) error
	refusals  []storeRefusal
	observers []func(StoreRequest)
	callHook  func(PeerCall) peers.Fault
	counted   Counts
	sources   sourceLink
	log       []string
	logBytes  int

	databaseCuts map[int32]bool
	Databases    map[int32]*logdb.Mem // see UseDatabase
	databaseFull bool                 // see FillDatabase
	AppendHook   func(*logdb.Mem)     // is called just before each Append
}

// Process is one run of a broker.
type Process struct {
	C         *Cluster
	ID        int32
	terminate context.CancelFunc // like SIGTERM
	Stopping  context.Context    // cancelled by terminate
	Life      context.Context    // cancelled when the process is killed or exits
	Die       context.CancelFunc
	Faults    *disk.Faults // of the local disk
}

// Simulate runs test on a new cluster, and then kills the brokers. The goroutines of test must exit before it returns.
func Simulate(t *testing.T, o Options, test func(t *testing.T, c *Cluster)) {
	t.Helper()
	clock := watchClock()
	defer clock.close()
	synctest.Test(t, func(t *testing.T) {
		Elapse(time.Until(o.Start))
		go clock.tick(t.Context())
		c := newSimCluster(t, o, clock, &simNetwork{listeners: map[string]*simListener{}})
		defer c.Close()
		c.StartBrokers()
		test(t, c)
	})
}

func newSimCluster(t *testing.T, o Options, clock *clockWatch, network *simNetwork) *Cluster {
	c := &Cluster{
		T:            t,
		O:            o,
		Store:        o.Store,
		clock:        clock,
		network:      network,
		changed:      make(chan struct{}),
		random:       rand.New(rand.NewPCG(o.Seed, 0)),
		processes:    map[int32]*Process{},
		Disks:        map[int32]*disk.Mem{},
		frozen:       map[int32]bool{},
		storeCuts:    map[int32]bool{},
		linkCuts:     map[[2]int32]bool{},
		fullDisks:    map[int32]int64{},
		databaseCuts: map[int32]bool{},
		Databases:    map[int32]*logdb.Mem{},
	}
	if c.Store == nil {
		c.Store = objects.NewMem()
	}
	if o.Level != 0 {
		c.createStore()
	}
	c.TakeCounts()
	c.Peers.SetHook(c.peerFault)
	return c
}

// Neighbour returns another cluster on the same clock and network, whose brokers have not started. o.IDsAfter must give
// them other ids. The caller must close it.
func (c *Cluster) Neighbour(o Options) *Cluster {
	return newSimCluster(c.T, o, c.clock, c.network)
}

// StartBrokers starts the brokers of Options.brokers, and waits until they serve.
func (c *Cluster) StartBrokers() {
	for n := int32(1); n <= c.O.Brokers; n++ {
		c.Start(c.O.IDsAfter + n)
		if n == 1 {
			c.AwaitServing(c.O.IDsAfter + n)
		}
	}
	c.AwaitServing(c.IDs()...)
}

// Close kills all brokers. If the test has failed, it prints the end of their log.
func (c *Cluster) Close() {
	lines := c.Logged("")
	if c.T.Failed() {
		c.T.Logf("the end of the log:\n%s", strings.Join(lines[max(0, len(lines)-simLogLinesMax):], ""))
	}
	for _, id := range c.IDs() {
		c.Kill(id)
	}
	c.AwaitExits()
	Elapse(2 * time.Minute) // the clock stops when the test returns, so let the last timeouts expire
}

// AwaitExits waits for the goroutines of all brokers, which must have been terminated or killed.
func (c *Cluster) AwaitExits() {
	stuck := time.AfterFunc(simSettleMax, func() { panic("BUG: a broker does not exit:\n" + allStacks()) })
	defer stuck.Stop()
	c.Running.Wait()
}

// simHostPrefix starts the host of each broker. No socket is ever opened.
const simHostPrefix = "192.0.2."

// Host returns a broker's address in the simulated network.
func Host(id int32) string { return fmt.Sprint(simHostPrefix, id) }

// PeerAddress returns the address at which other brokers call a broker.
func PeerAddress(id int32) string { return Host(id) + ":9093" }

// IDs returns the ids of all brokers that were ever started, in order.
func (c *Cluster) IDs() []int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.processes))
}

// Process returns the latest process of a broker, or nil if it was never started.
func (c *Cluster) Process(id int32) *Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.processes[id]
}

// IsRunning reports whether a broker has been started and is still alive.
func (c *Cluster) IsRunning(id int32) bool {
	p := c.Process(id)
	return p != nil && p.Life.Err() == nil
}

// ConfigOf returns the configuration of a broker. The settings override those of the cluster, and a key without a value
// removes that setting. A single broker has no store.
func (c *Cluster) ConfigOf(id int32, single bool, settings []string) *config.Config {
	byKey := map[string]string{}
	for _, s := range slices.Concat(simDefaults, []string{fmt.Sprint("node.id=", id)}, c.O.Settings, settings) {
		key, _, hasValue := strings.Cut(s, "=")
		byKey[key] = strings.ReplaceAll(s, "HOST", Host(id))
		if !hasValue {
			delete(byKey, key)
		}
	}
	if single {
		delete(byKey, "store")
		delete(byKey, "store.volumes")
		if c.O.SingleID != 0 {
			byKey["node.id"] = fmt.Sprint("node.id=", c.O.SingleID)
		}
	} else if c.O.AutomaticIDs {
		delete(byKey, "node.id")
	}
	in := config.Input{Set: slices.Sorted(maps.Values(byKey))}
	if c.O.ClusterID != "" {
		in.KafkaEnv = true
		in.Environ = []string{"CLUSTER_ID=" + c.O.ClusterID}
	}
	loaded, err := config.Load(in)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return loaded.WithMemoryScale(c.O.MemoryScale)
}

// Start starts a new broker, or restarts one on its disk. It does not wait, and does nothing if the broker is running.
// The test fails if the broker exits by itself, except that a broker gives up its startup if it cannot reach the store.
func (c *Cluster) Start(id int32, settings ...string) {
	if c.IsRunning(id) {
		return
	}
	c.Note("start broker %d", id)
	ctx, terminate := context.WithCancel(context.Background())
	p := &Process{C: c, ID: id, terminate: terminate, Stopping: ctx, Faults: disk.NewFaults()}
	p.Life, p.Die = context.WithCancel(context.Background())
	local := disk.NewMem()
	c.Update(func() {
		if old := c.Disks[id]; old != nil {
			if !c.O.Single {
				_ = old.SyncFS("/") // otherwise the record of unsynced changes grows with each restart
			}
			local = old.KillClone()
		}
		c.processes[id] = p
		c.Disks[id] = local
	})
	o := node.Options{
		Config: c.ConfigOf(id, c.O.Single, settings),
		FS: disk.NewFaulty(simDisk{disk.NewUnsynced(local), p},
			p.Faults),
		Listen: p.Listen,
		Store:  simStore{p},
		Peers: simPort{c.Peers.Listen(PeerAddress(id)),
			p},
		Logger:     slog.New(slog.NewTextHandler(p, nil)),
		DialSource: c.dialSource,
	}
	if c.DatabaseOf(id) != nil {
		o.Database = simDatabase{p}
	}
	serve := node.ServeShared
	if c.O.Single {
		serve = p.serveSingle
		o.FS = disk.NewFaulty(simDisk{local, p}, p.Faults)
	}
	if c.O.WrapDisk != nil {
		o.FS = c.O.WrapDisk(o.FS)
	}
	c.Running.Go(func() {
		defer p.Die()
		defer o.Peers.Close()
		err := serve(ctx, o)
		if p.Life.Err() != nil {
			return
		}
		c.Note("broker %d has exited: %v", id, err)
		allowed := c.O.MayExit || (c.O.MayExitWith != nil && errors.Is(err, c.O.MayExitWith))
		if ctx.Err() == nil && !errors.Is(err, objects.ErrGaveUp) && !allowed {
			c.T.Errorf("broker %d has exited by itself: %v", id, err)
		}
	})
}

func (p *Process) serveSingle(ctx context.Context, o node.Options) error {
	n, err := node.Start(ctx, o)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return n.Stop(p.Life)
}

// Terminate is like SIGTERM. It does not wait.
func (c *Cluster) Terminate(id int32) {
	c.Note("terminate broker %d", id)
	c.Process(id).terminate()
}

// Stop terminates a broker, and waits until it has exited.
func (c *Cluster) Stop(id int32) {
	c.T.Helper()
	c.Terminate(id)
	if timing.Sleep(c.Process(id).Life, simSettleMax) {
		c.T.Fatalf("broker %d does not stop", id)
	}
}

// Kill is like kill -9. It does not wait: the broker's goroutines exit later, but no longer affect anything. A request
// that is already on its way to the store or to another broker still arrives.
func (c *Cluster) Kill(id int32) {
	c.Note("kill broker %d", id)
	p := c.Process(id)
	c.Peers.Kill(PeerAddress(id))
	p.Die()
	p.Faults.Crash()
	p.terminate()
	c.Update(func() { delete(c.frozen, id) })
}

// LoseDisk gives a broker an empty disk at its next start.
func (c *Cluster) LoseDisk(id int32) { c.Update(func() { delete(c.Disks, id) }) }

// DiskOf returns a broker's disk, or nil if it has none.
func (c *Cluster) DiskOf(id int32) *disk.Mem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Disks[id]
}

// LosePower kills a broker. Each change that it has not synced survives with the given probability.
func (c *Cluster) LosePower(id int32, keepUnsynced float64) {
	c.Kill(id)
	c.Update(func() { c.Disks[id] = c.Disks[id].CrashClone(keepUnsynced, c.random.Int64()) })
}

// Update makes a change under the lock, and wakes the traffic that waits for the end of a fault.
func (c *Cluster) Update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// Write receives a line of the broker's log.
func (p *Process) Write(line []byte) (int, error) {
	if p.Life.Err() == nil {
		_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ") // without the time
		p.C.Note("[%d] %s", p.ID, text)
	}
	return len(line), nil
}

// Note adds a line to the log.
func (c *Cluster) Note(format string, args ...any) {
	line := time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...) + "\n"
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.logBytes > simLogBytesMax {
		return
	}
	c.log = append(c.log, line)
	c.logBytes += len(line)
	if c.logBytes > simLogBytesMax {
		c.T.Errorf("the log exceeds %d bytes", simLogBytesMax)
	}
}

// Logged returns the lines of the log that contain text. For example, the errors of broker 2 have "[2] level=ERROR".
func (c *Cluster) Logged(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.log), func(line string) bool { return !strings.Contains(line, text) })
}

// NodeID returns the id in the cluster of the broker that has last served at the host of id.
func (c *Cluster) NodeID(id int32) int32 {
	if c.O.Single && c.O.SingleID != 0 {
		return c.O.SingleID
	}
	if !c.O.AutomaticIDs {
		return id
	}
	entries, _ := member.Entries(context.Background(), c.Store.Clone()) // The clone has no faults.
	node := id
	for _, e := range entries {
		if IDOf(e.Listeners["PLAINTEXT"]) == id {
			node = max(node, e.ID)
		}
	}
	return node
}

// idAt returns the id by which the simulation knows a broker that a response has named.
func (c *Cluster) idAt(node int32, host string) int32 {
	if c.O.AutomaticIDs || c.O.SingleID != 0 {
		return IDOf(host)
	}
	return node
}

// IDIn is like idAt for a Metadata response. It returns -1 if that does not list the broker.
func (c *Cluster) IDIn(m *kmsg.MetadataResponse, node int32) int32 {
	for _, b := range m.Brokers {
		if b.NodeID == node {
			return c.idAt(node, b.Host)
		}
	}
	return -1
}

// AwaitExit waits until a broker has exited with the error.
func (c *Cluster) AwaitExit(id int32, want error) {
	c.T.Helper()
	c.Within(FailoverMax, fmt.Sprint("exit of broker ", id), func() error {
		lines := c.Logged(fmt.Sprintf("broker %d has exited", id))
		if c.IsRunning(id) || len(lines) == 0 || !strings.Contains(lines[len(lines)-1], want.Error()) {
			return fmt.Errorf("its exits are %q", lines)
		}
		return nil
	})
}

// Bootstrap returns the addresses of all brokers.
func (c *Cluster) Bootstrap() string {
	var addresses []string
	for _, id := range c.IDs() {
		addresses = append(addresses, Host(id)+":9092")
	}
	return strings.Join(addresses, ",")
}

// AcceptsClients reports whether a broker has completed its startup.
func (c *Cluster) AcceptsClients(id int32) bool {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	l := c.network.listeners[Host(id)+":9092"]
	return l != nil && l.open.Err() == nil
}
