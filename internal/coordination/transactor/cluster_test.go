package transactor

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// slowStore has the latency of S3.
type slowStore struct {
	objects.Store
	extra atomic.Int64 // nanoseconds that are added to each commit
}

func (s *slowStore) Create(ctx context.Context, name string, data []byte) error {
	pass(75*time.Millisecond + time.Duration(s.extra.Load()))
	return s.Store.Create(ctx, name, data)
}

func (s *slowStore) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	pass(25 * time.Millisecond)
	return s.Store.Get(ctx, name, off, n)
}

// cluster has real volumes, each on a separate broker. Volume 0 has the coordinator, and the partitions of topic "a"
// are spread by their index. A new owner rebuilds the cold stores, and the former owner keeps running.
type cluster struct {
	t       *testing.T
	version int16
	stores  []slowStore
	owners  []atomic.Pointer[owner]
	opened  []*owner
	network atomic.Pointer[network]
	missing atomic.Pointer[error] // the result of Locate for topic "a", if set
	shift   atomic.Uint64         // added to the numbers of topic "a" by Locate
}

// network decides the fate of a call. deliver runs the handler, and may be kept. If the result is false, the caller
// gets no response.
type network func(name string, to int, deliver func()) (responds bool)

func (x *cluster) setNetwork(n network) { x.network.Store(&n) }

func reliable(_ string, _ int, deliver func()) bool { deliver(); return true }

// owner implements Peers.
type owner struct {
	*world
	x      *cluster
	v      *volume.Volume
	number int
	checks atomic.Int32
}

func inCluster(t *testing.T, volumes int, version int16, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		x := &cluster{t: t, version: version, stores: make([]slowStore, volumes), owners: make([]atomic.Pointer[owner], volumes)}
		x.setNetwork(reliable)
		defer x.close()
		for i := range volumes {
			x.stores[i].Store = objects.NewMem()
			x.takeOver(i)
		}
		test(t, x)
	})
}

func inBothVersions(t *testing.T, test func(*testing.T, *cluster)) {
	for _, version := range []int16{1, 2} {
		t.Run("version"+strconv.Itoa(int(version)), func(t *testing.T) { inCluster(t, dataPartitions, version, test) })
	}
}

func (x *cluster) close() {
	for _, o := range x.opened {
		o.c.Close()
	}
	for _, o := range x.opened {
		if err := errors.Join(o.closeStores(), o.v.Close(context.Background())); err != nil && o == x.at(o.number) {
			x.t.Error(err)
		}
	}
	pass(time.Minute) // let the last requests to the stores return
}

func (x *cluster) takeOver(number int) {
	o := &owner{x: x, number: number}
	o.v = must(volume.Open(x.t.Context(), volume.Options{Store: &x.stores[number], Local: disk.NewMem(), Dir: "/d"}))
	x.opened = append(x.opened, o)
	o.world = &world{fs: o.v.FS(), coldFS: disk.NewMem(), epoch: int32(len(x.opened))}
	if len(x.owners) > 1 {
		o.peers, o.hostsNone = o, number > 0
	}
	must(o.open(&blocks{}))
	x.owners[number].Store(o)
}

// at returns the owner of a volume, or of a partition of topic "a".
func (x *cluster) at(index int) *owner { return x.owners[index%len(x.owners)].Load() }

func (x *cluster) data(index int) *partition.Partition {
	return x.at(index).part(txn.Partition{Topic: "a", Index: int32(index)})
}

func (o *owner) Locate(p txn.Partition) (number uint64, local bool, err error) {
	if p.Topic == Topic {
		return uint64(1 + p.Index), o.number == 0, nil
	}
	if err := o.x.missing.Load(); err != nil {
		return 0, false, *err
	}
	return uint64(10+p.Index) + o.x.shift.Load(), int(p.Index) == o.number, nil
}

func (o *owner) Owner(number uint64) (string, error) {
	return strconv.Itoa(max(int(number)-10, 0)), nil
}

func (o *owner) CheckOwnership(ctx context.Context) error {
	o.checks.Add(1)
	return o.v.CheckOwnership(ctx)
}

func (o *owner) Begin(ctx context.Context, address string, req *BeginRequest) (*BeginResponse, error) {
	return call(ctx, o.x, "begin", address, Service.Begin, req)
}

func (o *owner) Look(ctx context.Context, address string, req *LookRequest) (*Progress, error) {
	return call(ctx, o.x, "look", address, Service.Look, req)
}

func (o *owner) Mark(ctx context.Context, address string, req *MarkRequest) (*Progress, error) {
	return call(ctx, o.x, "mark", address, Service.Mark, req)
}

func (o *owner) service() Service {
	return Service{With: func(ctx context.Context, _ uint64, use func(context.Context, *Coordinator) error) error {
		return use(ctx, o.c)
	}}
}

func throughJSON[T any](in *T) (out *T) {
	must(0, json.Unmarshal(must(json.Marshal(in)), &out))
	return out
}

func call[Req, Resp any](ctx context.Context, x *cluster, name, address string, serve func(Service, context.Context, *Req) (*Resp, error), req *Req) (*Resp, error) {
	to, sent := must(strconv.Atoi(address)), throughJSON(req)
	var resp atomic.Pointer[Resp]
	pass(time.Millisecond)
	if !(*x.network.Load())(name, to, func() { resp.Store(must(serve(x.at(to).service(), context.Background(), sent))) }) {
		timing.Sleep(ctx, CallTimeout)
		return nil, context.DeadlineExceeded
	}
	pass(time.Millisecond)
	return throughJSON(resp.Load()), nil
}

// client is a transactional producer.
type client struct {
	x         *cluster
	id        string
	who       txn.Producer
	sequences [dataPartitions]int32
}

func (x *cluster) client(id string) *client {
	return &client{x: x, id: id, who: must(x.at(0).c.Init(x.t.Context(), id, noProducer, timeoutMillis))}
}

// write appends a record to each of the partitions concurrently.
func (p *client) write(value string, indexes ...int) error {
	if p.x.version < txn.VersionBumps {
		var all []txn.Partition
		for _, i := range indexes {
			all = append(all, txn.Partition{Topic: "a", Index: int32(i)})
		}
		if _, err := p.x.at(0).c.Add(p.x.t.Context(), p.id, p.who, 0, all); err != nil {
			return err
		}
	}
	errs := make([]error, len(indexes))
	var requests sync.WaitGroup
	for n, i := range indexes {
		requests.Go(func() {
			a, err := p.append(value, i)
			if err == nil {
				err = awaitDurable(context.Background(), a.Ticket)
			}
			errs[n] = err
		})
	}
	requests.Wait()
	return errors.Join(errs...)
}

func (p *client) append(value string, index int) (partition.Appended, error) {
	h := batch.Header{ProducerID: p.who.ID, ProducerEpoch: p.who.Epoch, BaseSequence: p.sequences[index], LeaderEpoch: -1, Attributes: batch.AttributeTransactional}
	b := must(batch.Parse(must(batch.Build(nil, h, 0, []batch.Record{{Value: []byte(value)}}))))
	ctx, cancel := context.WithTimeout(context.Background(), lockWaitMax)
	defer cancel()
	c, to, at := p.x.at(index).c, p.x.data(index), txn.Partition{Topic: "a", Index: int32(index)}
	how := partition.Txn{FromZero: p.x.version >= txn.VersionBumps}
	how.Begin = func(ctx context.Context) (func(), error) {
		if how.FromZero {
			return c.Begin(ctx, p.id, p.who, p.x.version, []txn.Partition{at})
		}
		return c.Verify(ctx, p.id, p.who, at)
	}
	if !c.Hosts(p.id) {
		how.Admit = func() (partition.Point, error) {
			results, err := c.Admit(ctx, p.id, p.who, how.FromZero, []*partition.Partition{to})
			if err != nil {
				return partition.Point{}, err
			}
			return results[0].Since, results[0].Err
		}
	}
	a, err := to.Append(ctx, b, partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Now(), Txn: how})
	if err == nil {
		p.sequences[index]++
	}
	return a, err
}

func (p *client) end(commit bool) {
	if next := must(p.x.at(0).c.End(p.x.t.Context(), p.id, p.who, p.x.version, commit)).Next; next != p.who {
		p.who, p.sequences = next, [dataPartitions]int32{}
	}
}

func (p *client) state() txn.State { return must(p.x.at(0).c.Describe(p.x.t.Context(), p.id)).State }
