package cases

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// bundledAfter is the time after which a commit is in the store, unless its bundle is held back.
const bundledAfter = 5 * time.Second

// lossTrial is a cluster with two brokers and two volumes, whose database gets lost.
type lossTrial struct {
	*ledger.Ledger
	db    *logdb.Mem
	plain *ledger.Topic // partition 0 and 1 are in different volumes
	// limits has the number of objects to which the log of a volume is held, by the volume's number.
	limits sync.Map
}

func withLossTrial(t *testing.T, seed uint64, test func(t *testing.T, x *lossTrial), more ...string) {
	db := logdb.NewMem()
	settings := []string{"store.volumes=2", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2"}
	o := world.Options{Brokers: 2, Latency: world.LikeS3, Seed: seed, Database: db, Settings: append(settings, more...)}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		x := &lossTrial{Ledger: &ledger.Ledger{C: c}, db: db, plain: &ledger.Topic{Name: "plain", Partitions: 4}}
		c.OnStore(x.refuseHeld)
		k := x.Client()
		x.must("create a topic", k.Create(x.plain))
		c.Within(2*time.Minute, "a volume on each broker", func() error {
			if k.Locate(world.ToLeader("plain", 0)) == k.Locate(world.ToLeader("plain", 1)) {
				return errors.New("one broker has both partitions")
			}
			return nil
		})
		test(t, x)
	})
}

func (x *lossTrial) must(what string, err error) {
	x.C.T.Helper()
	if err != nil {
		x.C.T.Fatalf("%s: %v", what, err)
	}
}

// volumeOf returns the volume to which a route leads. It requires that each of the two brokers has one.
func (x *lossTrial) volumeOf(to world.Route) uint32 {
	k := x.Client()
	defer k.Close()
	if k.Locate(to) == k.Locate(world.ToController()) {
		return 0
	}
	return 1
}

// hold keeps all further bundles of a volume from the store.
func (x *lossTrial) hold(number uint32) {
	x.C.Note("hold volume %d", number)
	x.limits.Store(number, uint64(0))
}

func (x *lossTrial) refuseHeld(r world.StoreRequest) (err error) {
	if r.Op != "create" || r.Done {
		return nil
	}
	for key, limit := range x.limits.Range {
		number, prefix := key.(uint32), "log/"
		if number > 0 {
			prefix = fmt.Sprintf("v/%d/log/", number)
		}
		if strings.HasPrefix(r.Name, prefix) {
			if last, err := volume.LastOf(context.Background(), x.C.Store, number); err != nil || last.Position >= limit.(uint64) {
				return errors.Join(err, errors.New("the bundle is held back"))
			}
		}
	}
	return nil
}

// loseDatabase kills all brokers, and empties the database.
func (x *lossTrial) loseDatabase() {
	for _, id := range x.C.IDs() {
		x.C.Kill(id)
	}
	x.C.Running.Wait()
	world.Elapse(time.Second) // for the requests that are on their way
	x.db.Restore(logdb.NewMem())
	x.limits.Clear()
	x.C.OnCall(nil)
}

// dyingStore calls die instead of its create request with the given number.
type dyingStore struct {
	objects.Store
	left atomic.Int64
	die  context.CancelFunc
}

func (s *dyingStore) Create(ctx context.Context, name string, data []byte) error {
	if s.left.Add(-1) < 0 {
		s.die()
		return context.Canceled
	}
	return s.Store.Create(ctx, name, data)
}

// dyingDatabase counts its rows as create requests of the store.
type dyingDatabase struct {
	logdb.Database
	s *dyingStore
}

func (d dyingDatabase) Append(ctx context.Context, k logdb.Key, after logdb.Mark, epoch int32, data []byte) error {
	if d.s.left.Add(-1) < 0 {
		d.s.die()
		return context.Canceled
	}
	return d.Database.Append(ctx, k, after, epoch, data)
}

// noteWriter adds lines to the log of a cluster.
type noteWriter struct{ c *world.Cluster }

func (w noteWriter) Write(line []byte) (int, error) {
	w.c.Note("[command] %s", strings.TrimSpace(string(line)))
	return len(line), nil
}

// accept runs the command, which dies after the given number of writes.
func (x *lossTrial) accept(writes int64) (node.AcceptedLoss, error) {
	ctx, cancel := context.WithCancel(x.C.T.Context())
	defer cancel()
	store := &dyingStore{Store: x.C.Store, die: cancel}
	store.left.Store(writes)
	return node.AcceptLoss(ctx, volume.Options{
		Store: store, Database: dyingDatabase{x.db, store}, Local: disk.NewUnsynced(disk.NewMem()), Dir: "/temp",
		FreeBytesMin: -1, Logger: slog.New(slog.NewTextHandler(noteWriter{x.C}, nil)),
	})
}

func (x *lossTrial) compare() node.Comparison {
	x.C.T.Helper()
	found, err := node.CompareVolumes(x.C.T.Context(), volume.Options{
		Store: x.C.Store, Database: x.db, Local: disk.NewUnsynced(disk.NewMem()), Dir: "/temp", FreeBytesMin: -1,
	})
	x.must("compare the volumes", err)
	return found
}

// restart accepts the loss, and starts the brokers.
func (x *lossTrial) restart() node.AcceptedLoss {
	x.C.T.Helper()
	accepted, err := x.accept(1 << 60)
	x.must("accept the loss", err)
	if found := x.compare(); len(found.Differences) > 0 {
		x.C.T.Errorf("the volumes differ after the repair: %v", found.Differences)
	}
	for _, id := range x.C.IDs() {
		x.C.Start(id)
	}
	x.C.AwaitServing(x.C.IDs()...)
	return accepted
}

// acknowledged returns the records that must not be lost so far.
func (x *lossTrial) acknowledged() map[*ledger.Record]bool {
	x.Mu.Lock()
	defer x.Mu.Unlock()
	all := map[*ledger.Record]bool{}
	for _, r := range x.Records {
		all[r] = r.Offset >= 0 && r.State() == ledger.FateCommitted
	}
	return all
}

// excuseAllBut allows the loss of all records but the given ones.
func (x *lossTrial) excuseAllBut(safe map[*ledger.Record]bool) {
	x.Mu.Lock()
	defer x.Mu.Unlock()
	for _, r := range x.Records {
		if !safe[r] {
			r.Excused = true
		}
	}
}

// write adds a record for each partition of the plain topic to the transaction, and an offset.
func (x *lossTrial) write(k *ledger.Client, offset int64) error {
	for index := range x.plain.Partitions {
		if err := k.Write(ledger.Place{Topic: x.plain, Index: index}, 1); err != nil {
			return err
		}
	}
	return k.CommitInTxn(x.plain, offset)
}

func (x *lossTrial) transact(k *ledger.Client, offset int64, fate ledger.TxnFate) error {
	if err := x.write(k, offset); err != nil {
		return err
	}
	return k.End(fate)
}

// resume checks that a transactional producer that has kept running learns of the loss, and can then continue.
func (x *lossTrial) resume(k *ledger.Client, used map[int64]bool) {
	x.C.T.Helper()
	k.Close()
	k.Patience = time.Minute
	_, err := k.StableOffset(x.plain)
	x.must("fetch a stable offset", err)
	if _, err := k.Request(world.ToTransaction(*k.ID), k.EndRequest(true)); !errors.Is(err, kerr.InvalidProducerIDMapping) {
		x.C.T.Fatalf("%s commits a transaction from before the loss: %v", *k.ID, err)
	}
	x.must("initialize a producer", k.Init())
	if used[k.Pid] {
		x.C.T.Fatalf("%s has got the used producer id %d", *k.ID, k.Pid)
	}
	k.Offset = 1 << 40
	x.must("a new transaction", x.transact(k, k.Offset, ledger.FateCommitted))
	x.must("its offset", k.CheckOffset(x.plain))
	x.must("wait for its markers", k.Init())
}

func (x *lossTrial) leaderEpochs() map[int32]int32 {
	k, epochs := x.Client(), map[int32]int32{}
	defer k.Close()
	for _, p := range k.Must(world.ToController(), world.MetadataRequest("plain")).(*kmsg.MetadataResponse).Topics[0].Partitions {
		epochs[p.Partition] = p.LeaderEpoch
	}
	return epochs
}

// TestLossUnderLoad lets the volumes end at random moments, some of them during a split.
func TestLossUnderLoad(t *testing.T) {
	for _, seed := range fixture.SoakSeeds(t, 0, 1, 16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withLossTrial(t, seed, func(t *testing.T, x *lossTrial) { x.runUnderLoad(t, seed) })
		})
	}
}

// lossLoad is the clients of TestLossUnderLoad.
type lossLoad struct {
	apps    []*ledger.Client
	running sync.WaitGroup
	doomed  atomic.Bool // errors are expected
	issued  sync.Map    // the producer ids
}

// start runs clients until their first error.
func (l *lossLoad) start(x *lossTrial, rng *rand.Rand) {
	repeat := func(k *ledger.Client, do func(*rand.Rand) error) {
		k.Patience = 15 * time.Second
		x.must("initialize a producer", k.Init())
		rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
		l.running.Go(func() {
			var err error
			for ; err == nil; err = do(rng) {
				l.issued.Store(k.Pid, true)
				world.Elapse(world.UpTo(rng, 2*time.Second))
			}
			if !l.doomed.Load() {
				x.Report("a client", err)
			}
		})
	}
	for i := range int32(4) {
		k := x.Transactional(ledger.NameInShard(fmt.Sprint("app", i, "-"), i%2, 2), int(1+i/2))
		l.apps = append(l.apps, k)
		repeat(k, func(rng *rand.Rand) error {
			err := x.write(k, rng.Int64N(1<<30))
			world.Elapse(world.UpTo(rng, 2*time.Second))
			if err != nil {
				return err
			}
			return k.End([]ledger.TxnFate{ledger.FateCommitted, ledger.FateAborted}[rng.IntN(2)])
		})
	}
	k := x.Client()
	repeat(k, func(rng *rand.Rand) error {
		if err := k.Write(ledger.AnyPlace(rng, []*ledger.Topic{x.plain}), 2); err != nil {
			return err
		}
		return k.Init()
	})
}

// splitUntil orders four volumes, and returns when the log of the first child has reached a position, at which it is
// held. That log starts at position 1, and its first owner adds a fence.
func (x *lossTrial) splitUntil(position uint64) {
	ctx := x.C.T.Context()
	x.limits.Store(uint32(2), position)
	x.must("grow", volume.Grow(ctx, x.C.Store, 2, 4))
	x.C.Within(time.Minute, "the split", func() error {
		if last, err := volume.LastOf(ctx, x.C.Store, 2); err != nil || last.Position < position {
			return errors.Join(err, fmt.Errorf("the child is at position %d", last.Position))
		}
		return nil
	})
}

func (x *lossTrial) runUnderLoad(t *testing.T, seed uint64) {
	rng, load := rand.New(rand.NewPCG(seed, 2)), &lossLoad{}
	load.start(x, rng)
	for range 3 { // Markers and changes in flight are no difference.
		world.Elapse(2 * time.Second)
		if found := x.compare(); len(found.Differences) > 0 {
			t.Errorf("the volumes differ without a loss: %v", found.Differences)
		}
	}
	safe := x.acknowledged()
	world.Elapse(bundledAfter)
	before := x.leaderEpochs()
	load.doomed.Store(true)
	volumes, grown := 2, uint32(2)
	if position := (seed + 1) % 3; position > 0 {
		x.splitUntil(position)
		volumes, grown = 3, 4
	}
	for _, number := range rng.Perm(volumes)[1:] {
		x.hold(uint32(number))
		world.Elapse(world.UpTo(rng, 10*time.Second))
	}
	world.Elapse(bundledAfter)
	x.loseDatabase()
	load.running.Wait()
	x.excuseAllBut(safe)
	_, err := x.accept(rng.Int64N(int64(25 * volumes)))
	x.C.Note("the first run of the command: %v", err)
	if accepted := x.restart(); len(accepted.Volumes) < volumes || accepted.Corrupt > 0 {
		t.Errorf("the result is %+v, want at least %d volumes", accepted, volumes)
	}
	x.Audit(x.plain, true)
	for index, epoch := range x.leaderEpochs() {
		if epoch < before[index]+1000 {
			t.Errorf("the leader epoch of partition %d goes from %d to %d", index, before[index], epoch)
		}
	}
	used, highest := map[int64]bool{}, int64(0)
	for pid := range load.issued.Range {
		used[pid.(int64)], highest = true, max(highest, pid.(int64))
	}
	if pid := x.Client().NewProducer(); pid < highest+1<<39 {
		t.Errorf("producer id %d is within reach of lost commits; the highest was %d", pid, highest)
	}
	for _, k := range load.apps {
		x.resume(k, used)
	}
	x.C.Within(time.Minute, "the remaining splits", func() error { return world.GrownTo(x.C.Store, grown) })
	x.Audit(x.plain, true)
}
