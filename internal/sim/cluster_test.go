package sim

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

// A simulated cluster runs whole brokers, as node.ServeShared starts them, on the fake clock of testing/synctest. The
// store, the disks and all connections are in memory. TestSimulatedCluster is an example.
//
//	cluster_test.go         starting, stopping and killing brokers; their log
//	cluster_faults_test.go  cuts, freezes, hooks, latency and counts
//	cluster_fastlog_test.go the database
//	cluster_net_test.go     the connections of clients
//	cluster_client_test.go  a Kafka client
//	cluster_clock_test.go   waiting, and the diagnosis of a clock that has stopped
//	cluster_metrics_test.go scraping /metrics
//
// A run does not repeat exactly, because the brokers draw random numbers and goroutines run in any order.

const (
	// simSettleMax is how long the simulation waits for a broker to start or to exit.
	simSettleMax = 5 * time.Minute
	// simLogLinesMax is how many lines of the log a failed test prints.
	simLogLinesMax = 120
	// simLogBytesMax bounds the log of a cluster. A test that exceeds it fails, because checks count the log's lines.
	simLogBytesMax = 128 << 20
)

// simDefaults are the settings of all brokers. Small budgets make a volume cheap to open. The bucket is never
// contacted; its name selects the default intervals for S3.
var simDefaults = []string{
	"store=s3://simulated/cluster", "log.dirs=/data", "http.listener=off", "log.free.disk.min.bytes=0", "log.retention.ms=-1",
	"producer.state.memory.bytes=1048576", "group.state.memory.bytes=1048576", "auto.create.topics.enable=false",
	"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6", "listeners=PLAINTEXT://HOST:9092",
}

// simOptions configure a simulated cluster.
type simOptions struct {
	// brokers is the number of brokers that serve when the test starts. Their ids start at 1, which is the controller.
	brokers int32
	// idsAfter is added to those ids, which also select the hosts.
	idsAfter int32
	// automaticIDs omits node.id. The ids of the simulation then only select the hosts; see nodeID.
	automaticIDs bool
	// settings have the form KEY=VALUE, and override simDefaults. HOST stands for the host of each broker.
	// A KEY alone selects Ottla's own default.
	settings []string
	latency  storeLatency // zero: the store responds immediately
	seed     uint64       // for the latency
	store    *objects.Mem // nil: an empty store
	database *logdb.Mem   // nil: the store keeps the log by itself
	level    int          // of a new store; 0 lets the first broker choose it
	mayExit  bool         // a broker that exits by itself does not fail the test
	// mayExitWith, if set, is the only error for which that holds. The test must then look for it in the log.
	mayExitWith error
	// start is the time at which the simulation starts. The zero value leaves the fake clock in the year 2000.
	start time.Time
	// wrapDisk, if set, wraps the local disk of each broker.
	wrapDisk func(disk.FS) disk.FS
	// single runs one broker without a store, whose data is on its local disk.
	single bool
	// memoryScale shrinks the buffers that have no key, as a memory limit does.
	memoryScale memory.Scale
}

// simCluster is a simulated cluster. It is safe for concurrent use. A hook may call any method that does not wait.
type simCluster struct {
	t        *testing.T
	o        simOptions
	store    *objects.Mem // direct access, without faults, latency or counts
	peers    peers.Mem
	clock    *clockWatch
	network  *simNetwork
	location string         // of the store, for commands; see addSite
	running  sync.WaitGroup // all processes, including killed ones whose goroutines have yet to exit

	mu        sync.Mutex
	changed   chan struct{} // closed and replaced by update
	random    *rand.Rand
	processes map[int32]*simProcess // the latest of each broker
	disks     map[int32]*disk.Mem
	frozen    map[int32]bool
	storeCuts map[int32]bool
	linkCuts  map[[2]int32]bool // from, to
	fullDisks map[int32]bool
	storeHook func(storeRequest) error
	refusals  []storeRefusal
	observers []func(storeRequest)
	callHook  func(peerCall) peers.Fault
	counted   simCounts
	sources   sourceLink
	log       []string
	logBytes  int

	databaseCuts map[int32]bool
	databases    map[int32]*logdb.Mem // see useDatabase
	databaseFull bool                 // see fillDatabase
	appendHook   func(*logdb.Mem)     // is called just before each Append
}

// simProcess is one run of a broker.
type simProcess struct {
	c         *simCluster
	id        int32
	terminate context.CancelFunc // like SIGTERM
	stopping  context.Context    // cancelled by terminate
	life      context.Context    // cancelled when the process is killed or exits
	die       context.CancelFunc
	faults    *disk.Faults // of the local disk
}

// simulate runs test on a new cluster, and then kills the brokers. The goroutines of test must exit before it returns.
func simulate(t *testing.T, o simOptions, test func(t *testing.T, c *simCluster)) {
	t.Helper()
	clock := watchClock()
	defer clock.close()
	synctest.Test(t, func(t *testing.T) {
		elapse(time.Until(o.start))
		go clock.tick(t.Context())
		c := newSimCluster(t, o, clock, &simNetwork{listeners: map[string]*simListener{}})
		defer c.close()
		c.startBrokers()
		test(t, c)
	})
}

func newSimCluster(t *testing.T, o simOptions, clock *clockWatch, network *simNetwork) *simCluster {
	c := &simCluster{
		t: t, o: o, store: o.store, clock: clock, network: network,
		changed: make(chan struct{}), random: rand.New(rand.NewPCG(o.seed, 0)),
		processes: map[int32]*simProcess{}, disks: map[int32]*disk.Mem{},
		frozen: map[int32]bool{}, storeCuts: map[int32]bool{}, linkCuts: map[[2]int32]bool{}, fullDisks: map[int32]bool{},
		databaseCuts: map[int32]bool{}, databases: map[int32]*logdb.Mem{},
	}
	if c.store == nil {
		c.store = objects.NewMem()
	}
	if o.level != 0 {
		c.createStore()
	}
	c.takeCounts()
	c.peers.SetHook(c.peerFault)
	return c
}

// neighbour returns another cluster on the same clock and network, whose brokers have not started. o.idsAfter must give
// them other ids. The caller must close it.
func (c *simCluster) neighbour(o simOptions) *simCluster {
	return newSimCluster(c.t, o, c.clock, c.network)
}

// startBrokers starts the brokers of simOptions.brokers, and waits until they serve.
func (c *simCluster) startBrokers() {
	for n := int32(1); n <= c.o.brokers; n++ {
		c.start(c.o.idsAfter + n)
		if n == 1 {
			c.awaitServing(c.o.idsAfter + n)
		}
	}
	c.awaitServing(c.ids()...)
}

func (c *simCluster) close() {
	lines := c.logged("")
	if c.t.Failed() {
		c.t.Logf("the end of the log:\n%s", strings.Join(lines[max(0, len(lines)-simLogLinesMax):], ""))
	}
	for _, id := range c.ids() {
		c.kill(id)
	}
	c.awaitExits()
	elapse(2 * time.Minute) // the clock stops when the test returns, so let the last timeouts expire
}

// awaitExits waits for the goroutines of all brokers, which must have been terminated or killed.
func (c *simCluster) awaitExits() {
	stuck := time.AfterFunc(simSettleMax, func() { panic("BUG: a broker does not exit:\n" + allStacks()) })
	defer stuck.Stop()
	c.running.Wait()
}

// simHostPrefix starts the host of each broker. No socket is ever opened.
const simHostPrefix = "192.0.2."

func simHost(id int32) string { return fmt.Sprint(simHostPrefix, id) }

func simPeerAddress(id int32) string { return simHost(id) + ":9093" }

// ids returns the ids of all brokers that were ever started, in order.
func (c *simCluster) ids() []int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.processes))
}

func (c *simCluster) process(id int32) *simProcess {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.processes[id]
}

func (c *simCluster) isRunning(id int32) bool {
	p := c.process(id)
	return p != nil && p.life.Err() == nil
}

func (c *simCluster) configOf(id int32, single bool, settings []string) *config.Config {
	byKey := map[string]string{}
	for _, s := range slices.Concat(simDefaults, []string{fmt.Sprint("node.id=", id)}, c.o.settings, settings) {
		key, _, hasValue := strings.Cut(s, "=")
		byKey[key] = strings.ReplaceAll(s, "HOST", simHost(id))
		if !hasValue {
			delete(byKey, key)
		}
	}
	if single {
		delete(byKey, "store")
		delete(byKey, "store.volumes")
	} else if c.o.automaticIDs {
		delete(byKey, "node.id")
	}
	loaded, err := config.Load(config.Input{Set: slices.Sorted(maps.Values(byKey))})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return loaded.WithMemoryScale(c.o.memoryScale)
}

// start starts a new broker, or restarts one on its disk. It does not wait, and does nothing if the broker is running.
// The test fails if the broker exits by itself, except that a broker gives up its startup if it cannot reach the store.
func (c *simCluster) start(id int32, settings ...string) {
	if c.isRunning(id) {
		return
	}
	c.note("start broker %d", id)
	ctx, terminate := context.WithCancel(context.Background())
	p := &simProcess{c: c, id: id, terminate: terminate, stopping: ctx, faults: disk.NewFaults()}
	p.life, p.die = context.WithCancel(context.Background())
	local := disk.NewMem()
	c.update(func() {
		if old := c.disks[id]; old != nil {
			if !c.o.single {
				_ = old.SyncFS("/") // otherwise the record of unsynced changes grows with each restart
			}
			local = old.KillClone()
		}
		c.processes[id], c.disks[id] = p, local
	})
	o := node.Options{
		Config: c.configOf(id, c.o.single, settings), FS: disk.NewFaulty(simDisk{disk.NewUnsynced(local), p}, p.faults), Listen: p.listen,
		Store: simStore{p}, Peers: simPort{c.peers.Listen(simPeerAddress(id)), p}, Logger: slog.New(slog.NewTextHandler(p, nil)),
		DialSource: c.dialSource,
	}
	if c.databaseOf(id) != nil {
		o.Database = simDatabase{p}
	}
	serve := node.ServeShared
	if c.o.single {
		serve, o.FS = p.serveSingle, disk.NewFaulty(local, p.faults)
	}
	if c.o.wrapDisk != nil {
		o.FS = c.o.wrapDisk(o.FS)
	}
	c.running.Go(func() {
		defer p.die()
		defer o.Peers.Close()
		err := serve(ctx, o)
		if p.life.Err() != nil {
			return
		}
		c.note("broker %d has exited: %v", id, err)
		allowed := c.o.mayExit || (c.o.mayExitWith != nil && errors.Is(err, c.o.mayExitWith))
		if ctx.Err() == nil && !errors.Is(err, objects.ErrGaveUp) && !allowed {
			c.t.Errorf("broker %d has exited by itself: %v", id, err)
		}
	})
}

func (p *simProcess) serveSingle(ctx context.Context, o node.Options) error {
	n, err := node.Start(ctx, o)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return n.Stop(p.life)
}

// terminate is like SIGTERM. It does not wait.
func (c *simCluster) terminate(id int32) {
	c.note("terminate broker %d", id)
	c.process(id).terminate()
}

// stop terminates a broker, and waits until it has exited.
func (c *simCluster) stop(id int32) {
	c.t.Helper()
	c.terminate(id)
	if timing.Sleep(c.process(id).life, simSettleMax) {
		c.t.Fatalf("broker %d does not stop", id)
	}
}

// kill is like kill -9. It does not wait: the broker's goroutines exit later, but no longer affect anything. A request
// that is already on its way to the store or to another broker still arrives.
func (c *simCluster) kill(id int32) {
	c.note("kill broker %d", id)
	p := c.process(id)
	c.peers.Kill(simPeerAddress(id))
	p.die()
	p.faults.Crash()
	p.terminate()
	c.update(func() { delete(c.frozen, id) })
}

// loseDisk gives a broker an empty disk at its next start.
func (c *simCluster) loseDisk(id int32) { c.update(func() { delete(c.disks, id) }) }

func (c *simCluster) diskOf(id int32) *disk.Mem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.disks[id]
}

// losePower kills a broker. Each change that it has not synced survives with the given probability.
func (c *simCluster) losePower(id int32, keepUnsynced float64) {
	c.kill(id)
	c.update(func() { c.disks[id] = c.disks[id].CrashClone(keepUnsynced, c.random.Int64()) })
}

// update makes a change under the lock, and wakes the traffic that waits for the end of a fault.
func (c *simCluster) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// Write receives a line of the broker's log.
func (p *simProcess) Write(line []byte) (int, error) {
	if p.life.Err() == nil {
		_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ") // without the time
		p.c.note("[%d] %s", p.id, text)
	}
	return len(line), nil
}

// note adds a line to the log.
func (c *simCluster) note(format string, args ...any) {
	line := time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...) + "\n"
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.logBytes > simLogBytesMax {
		return
	}
	c.log, c.logBytes = append(c.log, line), c.logBytes+len(line)
	if c.logBytes > simLogBytesMax {
		c.t.Errorf("the log exceeds %d bytes", simLogBytesMax)
	}
}

// logged returns the lines of the log that contain text. For example, the errors of broker 2 have "[2] level=ERROR".
func (c *simCluster) logged(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.log), func(line string) bool { return !strings.Contains(line, text) })
}

// nodeID returns the id in the cluster of the broker that has last served at the host of id.
func (c *simCluster) nodeID(id int32) int32 {
	if !c.o.automaticIDs {
		return id
	}
	entries, _ := member.Entries(context.Background(), c.store.Clone()) // The clone has no faults.
	node := id
	for _, e := range entries {
		if simIDOf(e.Listeners["PLAINTEXT"]) == id {
			node = max(node, e.ID)
		}
	}
	return node
}

// idAt returns the id by which the simulation knows a broker that a response has named.
func (c *simCluster) idAt(node int32, host string) int32 {
	if c.o.automaticIDs {
		return simIDOf(host)
	}
	return node
}

// idIn is like idAt for a Metadata response. It returns -1 if that does not list the broker.
func (c *simCluster) idIn(m *kmsg.MetadataResponse, node int32) int32 {
	for _, b := range m.Brokers {
		if b.NodeID == node {
			return c.idAt(node, b.Host)
		}
	}
	return -1
}
