package sim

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
)

// bundledAfter is the time after which a commit is in the store, unless its bundle is held back.
const bundledAfter = 5 * time.Second

// lossTrial is a cluster with two brokers and two volumes, whose database gets lost.
type lossTrial struct {
	*ledger
	db    *logdb.Mem
	plain *ledgerTopic // partition 0 and 1 are in different volumes
	// limits has the number of objects to which the log of a volume is held, by the volume's number.
	limits sync.Map
}

func withLossTrial(t *testing.T, seed uint64, test func(t *testing.T, x *lossTrial)) {
	db := logdb.NewMem()
	settings := []string{"store.volumes=2", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2"}
	o := simOptions{brokers: 2, latency: likeS3, seed: seed, database: db, settings: settings}
	simulate(t, o, func(t *testing.T, c *simCluster) {
		x := &lossTrial{ledger: &ledger{c: c}, db: db, plain: &ledgerTopic{name: "plain", partitions: 4}}
		c.onStore(x.refuseHeld)
		k := x.client()
		x.must("create a topic", k.create(x.plain))
		c.within(2*time.Minute, "a volume on each broker", func() error {
			if k.locate(toLeader("plain", 0)) == k.locate(toLeader("plain", 1)) {
				return errors.New("one broker has both partitions")
			}
			return nil
		})
		test(t, x)
	})
}

func (x *lossTrial) must(what string, err error) {
	x.c.t.Helper()
	if err != nil {
		x.c.t.Fatalf("%s: %v", what, err)
	}
}

// volumeOf returns the volume to which a route leads. It requires that each of the two brokers has one.
func (x *lossTrial) volumeOf(to simRoute) uint32 {
	k := x.client()
	defer k.close()
	if k.locate(to) == k.locate(toController()) {
		return 0
	}
	return 1
}

// hold keeps all further bundles of a volume from the store.
func (x *lossTrial) hold(number uint32) {
	x.c.note("hold volume %d", number)
	x.limits.Store(number, uint64(0))
}

func (x *lossTrial) refuseHeld(r storeRequest) (err error) {
	if r.op != "create" || r.done {
		return nil
	}
	for key, limit := range x.limits.Range {
		number, prefix := key.(uint32), "log/"
		if number > 0 {
			prefix = fmt.Sprintf("v/%d/log/", number)
		}
		if strings.HasPrefix(r.name, prefix) {
			if last, err := volume.LastOf(context.Background(), x.c.store, number); err != nil || last.Position >= limit.(uint64) {
				return errors.Join(err, errors.New("the bundle is held back"))
			}
		}
	}
	return nil
}

// loseDatabase kills all brokers, and empties the database.
func (x *lossTrial) loseDatabase() {
	for _, id := range x.c.ids() {
		x.c.kill(id)
	}
	x.c.running.Wait()
	elapse(time.Second) // for the requests that are on their way
	x.db.Restore(logdb.NewMem())
	x.limits.Clear()
	x.c.onCall(nil)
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
type noteWriter struct{ c *simCluster }

func (w noteWriter) Write(line []byte) (int, error) {
	w.c.note("[command] %s", strings.TrimSpace(string(line)))
	return len(line), nil
}

// accept runs the command, which dies after the given number of writes.
func (x *lossTrial) accept(writes int64) (node.AcceptedLoss, error) {
	ctx, cancel := context.WithCancel(x.c.t.Context())
	defer cancel()
	store := &dyingStore{Store: x.c.store, die: cancel}
	store.left.Store(writes)
	return node.AcceptLoss(ctx, volume.Options{
		Store: store, Database: dyingDatabase{x.db, store}, Local: disk.NewUnsynced(disk.NewMem()), Dir: "/temp",
		FreeBytesMin: -1, Logger: slog.New(slog.NewTextHandler(noteWriter{x.c}, nil)),
	})
}

func (x *lossTrial) compare() node.Comparison {
	x.c.t.Helper()
	found, err := node.CompareVolumes(x.c.t.Context(), volume.Options{
		Store: x.c.store, Database: x.db, Local: disk.NewUnsynced(disk.NewMem()), Dir: "/temp", FreeBytesMin: -1,
	})
	x.must("compare the volumes", err)
	return found
}

// restart accepts the loss, and starts the brokers.
func (x *lossTrial) restart() node.AcceptedLoss {
	x.c.t.Helper()
	accepted, err := x.accept(1 << 60)
	x.must("accept the loss", err)
	if found := x.compare(); len(found.Differences) > 0 {
		x.c.t.Errorf("the volumes differ after the repair: %v", found.Differences)
	}
	for _, id := range x.c.ids() {
		x.c.start(id)
	}
	x.c.awaitServing(x.c.ids()...)
	return accepted
}

// acknowledged returns the records that must not be lost so far.
func (x *lossTrial) acknowledged() map[*ledgerRecord]bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	all := map[*ledgerRecord]bool{}
	for _, r := range x.records {
		all[r] = r.offset >= 0 && r.state() == fateCommitted
	}
	return all
}

// excuseAllBut allows the loss of all records but the given ones.
func (x *lossTrial) excuseAllBut(safe map[*ledgerRecord]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.records {
		if !safe[r] {
			r.excused = true
		}
	}
}

// write adds a record for each partition of the plain topic to the transaction, and an offset.
func (x *lossTrial) write(k *ledgerClient, offset int64) error {
	for index := range x.plain.partitions {
		if err := k.write(ledgerPlace{x.plain, index}, 1); err != nil {
			return err
		}
	}
	return k.commitInTxn(x.plain, offset)
}

func (x *lossTrial) transact(k *ledgerClient, offset int64, fate txnFate) error {
	if err := x.write(k, offset); err != nil {
		return err
	}
	return k.end(fate)
}

// resume checks that a transactional producer that has kept running learns of the loss, and can then continue.
func (x *lossTrial) resume(k *ledgerClient, used map[int64]bool) {
	x.c.t.Helper()
	k.close()
	k.patience = time.Minute
	_, err := k.stableOffset(x.plain)
	x.must("fetch a stable offset", err)
	if _, err := k.request(toTransaction(*k.id), k.endRequest(true)); !errors.Is(err, kerr.InvalidProducerIDMapping) {
		x.c.t.Fatalf("%s commits a transaction from before the loss: %v", *k.id, err)
	}
	x.must("initialize a producer", k.init())
	if used[k.pid] {
		x.c.t.Fatalf("%s has got the used producer id %d", *k.id, k.pid)
	}
	k.offset = 1 << 40
	x.must("a new transaction", x.transact(k, k.offset, fateCommitted))
	x.must("its offset", k.checkOffset(x.plain))
	x.must("wait for its markers", k.init())
}

func (x *lossTrial) leaderEpochs() map[int32]int32 {
	k, epochs := x.client(), map[int32]int32{}
	defer k.close()
	for _, p := range k.must(toController(), metadataRequest("plain")).(*kmsg.MetadataResponse).Topics[0].Partitions {
		epochs[p.Partition] = p.LeaderEpoch
	}
	return epochs
}

// TestLossUnderLoad lets the volumes end at random moments, some of them during a split.
func TestLossUnderLoad(t *testing.T) {
	for _, seed := range soakSeeds(t, 0, 1, 16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withLossTrial(t, seed, func(t *testing.T, x *lossTrial) { x.runUnderLoad(t, seed) })
		})
	}
}

// lossLoad is the clients of TestLossUnderLoad.
type lossLoad struct {
	apps    []*ledgerClient
	running sync.WaitGroup
	doomed  atomic.Bool // errors are expected
	issued  sync.Map    // the producer ids
}

// start runs clients until their first error.
func (l *lossLoad) start(x *lossTrial, rng *rand.Rand) {
	repeat := func(k *ledgerClient, do func(*rand.Rand) error) {
		k.patience = 15 * time.Second
		x.must("initialize a producer", k.init())
		rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
		l.running.Go(func() {
			var err error
			for ; err == nil; err = do(rng) {
				l.issued.Store(k.pid, true)
				elapse(upTo(rng, 2*time.Second))
			}
			if !l.doomed.Load() {
				x.report("a client", err)
			}
		})
	}
	for i := range int32(4) {
		k := x.transactional(nameInShard(fmt.Sprint("app", i, "-"), i%2, 2), int(1+i/2))
		l.apps = append(l.apps, k)
		repeat(k, func(rng *rand.Rand) error {
			err := x.write(k, rng.Int64N(1<<30))
			elapse(upTo(rng, 2*time.Second))
			if err != nil {
				return err
			}
			return k.end([]txnFate{fateCommitted, fateAborted}[rng.IntN(2)])
		})
	}
	k := x.client()
	repeat(k, func(rng *rand.Rand) error {
		if err := k.write(anyPlace(rng, []*ledgerTopic{x.plain}), 2); err != nil {
			return err
		}
		return k.init()
	})
}

// splitUntil orders four volumes, and returns when the log of the first child has reached a position, at which it is
// held. That log starts at position 1, and its first owner adds a fence.
func (x *lossTrial) splitUntil(position uint64) {
	ctx := x.c.t.Context()
	x.limits.Store(uint32(2), position)
	x.must("grow", volume.Grow(ctx, x.c.store, 2, 4))
	x.c.within(time.Minute, "the split", func() error {
		if last, err := volume.LastOf(ctx, x.c.store, 2); err != nil || last.Position < position {
			return errors.Join(err, fmt.Errorf("the child is at position %d", last.Position))
		}
		return nil
	})
}

func (x *lossTrial) runUnderLoad(t *testing.T, seed uint64) {
	rng, load := rand.New(rand.NewPCG(seed, 2)), &lossLoad{}
	load.start(x, rng)
	for range 3 { // Markers and changes in flight are no difference.
		elapse(2 * time.Second)
		if found := x.compare(); len(found.Differences) > 0 {
			t.Errorf("the volumes differ without a loss: %v", found.Differences)
		}
	}
	safe := x.acknowledged()
	elapse(bundledAfter)
	before := x.leaderEpochs()
	load.doomed.Store(true)
	volumes, grown := 2, uint32(2)
	if position := (seed + 1) % 3; position > 0 {
		x.splitUntil(position)
		volumes, grown = 3, 4
	}
	for _, number := range rng.Perm(volumes)[1:] {
		x.hold(uint32(number))
		elapse(upTo(rng, 10*time.Second))
	}
	elapse(bundledAfter)
	x.loseDatabase()
	load.running.Wait()
	x.excuseAllBut(safe)
	_, err := x.accept(rng.Int64N(int64(25 * volumes)))
	x.c.note("the first run of the command: %v", err)
	if accepted := x.restart(); len(accepted.Volumes) < volumes || accepted.Corrupt > 0 {
		t.Errorf("the result is %+v, want at least %d volumes", accepted, volumes)
	}
	x.audit(x.plain, true)
	for index, epoch := range x.leaderEpochs() {
		if epoch < before[index]+1000 {
			t.Errorf("the leader epoch of partition %d goes from %d to %d", index, before[index], epoch)
		}
	}
	used, highest := map[int64]bool{}, int64(0)
	for pid := range load.issued.Range {
		used[pid.(int64)], highest = true, max(highest, pid.(int64))
	}
	if pid := x.client().newProducer(); pid < highest+1<<39 {
		t.Errorf("producer id %d is within reach of lost commits; the highest was %d", pid, highest)
	}
	for _, k := range load.apps {
		x.resume(k, used)
	}
	x.c.within(time.Minute, "the remaining splits", func() error { return grownTo(x.c.store, grown) })
	x.audit(x.plain, true)
}
