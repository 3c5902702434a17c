package pidstore

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/producer"
)

// Partition is the producer state of one partition. It costs about 200 bytes.
type Partition struct {
	s          *Store
	num        uint64
	createdPID int64
	index      uint32      // in Store.parts
	copied     atomic.Bool // see idLimit
	owner      Owner       // see SetOwner

	// No key of ours above coldMax and below foreignMin has left memory.
	coldMax    atomic.Int64
	foreignMin atomic.Int64
	logStart   atomic.Int64
	loaded     atomic.Bool
	dropped    atomic.Bool // set under mu

	// What the keeper reads without the lock.
	pendingBytes atomic.Int64 // of queued appends, where their sizes are known
	pendingSince atomic.Int64 // when the oldest was queued or the last ones left, Unix nanoseconds
	syncAsked    atomic.Bool  // the log was asked for an fsync that has not come yet

	forgetting   atomic.Uint32 // see ForgettingAborted
	forgottenEnd atomic.Int64  // the highest Txn.End of the entries that were forgotten since the load

	mu struct {
		sync.Mutex
		head, tail ref // queue of appends that are not in the cold store, by offset
		appending  uint32
		held       bool // latest waits for appending == 0
		urgent     bool // somebody waits for a checkpoint, or for what follows it
		latest     coldstate.Checkpoint
		ready      coldstate.Checkpoint // all appends below it are in the queue
		written    int64                // offset of the checkpoint in the cold store
		replay     *replay              // while loading
		txns       *transactions        // nil: none
	}

	// Links of intrusive lists; each guarded by its list.
	pendingPrev, pendingNext *Partition
	queueNext                *Partition
	lazyNext                 *Partition
	queued                   bool // in Store.queue
	lazy                     bool // applier's: its checkpoint is to be written before the next flush

	// Guarded by Store.sweep.mu.
	scanAgain    bool   // the last scan left entries that wait for their age
	scanAfter    uint32 // age before which a scan finds nothing to forget
	scannedStart int64
}

const noForeign = math.MaxInt64

// Pin holds an entry in memory and room for one append. The zero Pin holds nothing.
type Pin struct {
	// Bytes is the size of the batch, if the caller knows it, for the decision when
	// a log that does not sync by itself should. Set it before Applied.
	Bytes int32

	node   ref
	slot   ref
	begins int64 // offset plus one of the transaction that the append begins; 0: none
	state  pinState
	recent bool // set by AskIssuer
}

type pinState uint8

const (
	pinNone pinState = iota
	pinHeld
	pinAppending // Check said append, or begin
	pinApplied   // node and slot are the append's
)

// Num returns the partition's internal number.
func (p *Partition) Num() uint64 { return p.num }

// Lookup pins the entry of a producer, so that Check reads nothing. It makes at most
// one read, none for a producer in memory or a new id of ours, and waits while too
// many appends are in flight. Call it outside the partition's lock and with no other
// Pin held: whoever waits must not hold what others wait for.
func (p *Partition) Lookup(ctx context.Context, pid int64) (Pin, error) {
	if err := p.usable(pid); err != nil {
		return Pin{}, err
	}
	s := p.s
	if pid >= s.ids.Issued() {
		if err := s.ids.Raise(pid); err != nil {
			return Pin{}, err
		}
	}
	if err := p.passForeign(pid); err != nil {
		return Pin{}, err
	}
	slot, err := s.slab.acquire(ctx)
	if err != nil {
		return Pin{}, err
	}
	pin := Pin{slot: slot, state: pinHeld}
	hash := s.hash(p.index, pid)
	sh := s.shard(hash)
	sh.mu.Lock()
	sh.mu.round.lookups++
	pin.node = sh.findNodeLocked(s.slab, p.index, pid, hash)
	if pin.node == 0 {
		pin.node = p.newNodeLocked(sh, pid, hash)
	} else if s.slab.node(pin.node).state != loading {
		s.metrics.LookupHot.Inc()
	}
	n := s.slab.node(pin.node)
	n.pins++
	read := n.state == loading
	sh.mu.Unlock()
	if !read {
		return pin, nil
	}
	if err := p.readCold(n, sh); err != nil {
		p.Release(&pin)
		return Pin{}, err
	}
	return pin, nil
}

// Owner is who uses a partition.
type Owner interface {
	fmt.Stringer // what messages call the partition
	// StableMoved says that Stable may return a later offset than before. It must not block.
	StableMoved()
}

// SetOwner is called before anything else.
func (p *Partition) SetOwner(o Owner) { p.owner = o }

func (p *Partition) name() string {
	if p.owner == nil {
		return fmt.Sprintf("partition %d", p.num)
	}
	return p.owner.String()
}

func (p *Partition) usable(pid int64) error {
	switch {
	case p.dropped.Load():
		return fmt.Errorf("%s: %w", p.name(), ErrDropped)
	case !p.loaded.Load():
		return fmt.Errorf("%s: %w", p.name(), ErrNotLoaded)
	case pid < 0 || pid > pidMax:
		return fmt.Errorf("%s: %w: got %d", p.name(), ErrInvalidPID, pid)
	}
	return nil
}

// newNodeLocked brings a key into the overlay that is not there.
func (p *Partition) newNodeLocked(sh *shard, pid int64, hash uint64) ref {
	s := p.s
	r := s.slab.newNode()
	n := s.slab.node(r)
	n.pid, n.part, n.hash = pid, p.index, hash
	n.pins, n.pending, n.heat = 0, 0, 0
	n.forgotten, n.baseKnown, n.inBatch = false, false, false
	if heat, ok := sh.takeHotLocked(p.index, pid, hash, &n.ahead); ok {
		n.state, n.heat = known, min(heat+1, heatMax)
		s.metrics.LookupHot.Inc()
		s.hot.Add(-1)
	} else if p.isNew(pid) {
		n.state = absent
		s.metrics.LookupNew.Inc()
	} else {
		n.state = loading
	}
	sh.linkNodeLocked(s.slab, r)
	s.overlay.Add(1)
	return r
}

// isNew says whether an id that is not in memory is provably unknown. foreignMin is
// read first: passForeign raises coldMax before it.
func (p *Partition) isNew(pid int64) bool {
	foreignMin := p.foreignMin.Load()
	return pid > p.coldMax.Load() && pid < foreignMin && (pid >= p.s.ids.First() || p.copied.Load()) && pid < p.idLimit()
}

// idLimit returns the end of the ids that coldMax covers. It never decreases. A partition that this process copies
// treats the source's ids like ours, because they ascend too.
func (p *Partition) idLimit() int64 {
	if p.copied.Load() {
		return max(issuableMax+1, p.s.ids.Limit())
	}
	return p.s.ids.Limit()
}

// readCold reads the entry of a node that is loading. Several may do so at once.
func (p *Partition) readCold(n *node, sh *shard) error {
	var e producer.Entry
	found, err := getEntry(p.s.cold, p.num, n.pid, &e)
	if err != nil {
		return err
	}
	if found {
		p.s.metrics.LookupColdHit.Inc()
	} else {
		p.s.metrics.LookupColdMiss.Inc()
	}
	starved := false
	sh.mu.Lock()
	switch {
	case n.state != loading: // another reader was faster
	case found:
		n.ahead, n.state = e, known
		starved = p.s.noteReturnLocked(sh, n.hash)
	default:
		n.state = absent
	}
	sh.mu.Unlock()
	if starved {
		p.s.warnStarved()
	}
	return nil
}

// Check judges a batch by everything appended before it. It reads nothing from disk.
// Call it under the lock that serialises the partition's appends.
func (p *Partition) Check(pin *Pin, in producer.Incoming) (producer.Verdict, producer.Stored, error) {
	if pin.state == pinApplied {
		return producer.Append, producer.Stored{}, ErrRetryLookup
	}
	if pin.state == pinNone {
		panic("BUG: Check without a pin")
	}
	verdict, original, err := p.judge(pin, in)
	if err != nil || verdict == producer.Duplicate {
		if verdict == producer.Duplicate || isDuplicate(err) {
			p.s.metrics.Duplicates.Inc()
		}
		return verdict, original, err
	}
	p.startAppending(pin)
	return verdict, original, nil
}

func (p *Partition) startAppending(pin *Pin) {
	if pin.state == pinHeld {
		p.mu.Lock()
		p.mu.appending++
		p.mu.Unlock()
		pin.state = pinAppending
	}
}

func (p *Partition) judge(pin *Pin, in producer.Incoming) (producer.Verdict, producer.Stored, error) {
	n := p.s.slab.node(pin.node)
	sh := p.s.shard(n.hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	switch n.state {
	case known:
		return producer.Check(&n.ahead, in, false)
	case absent:
		recent := pin.recent || in.BaseSequence != 0 && p.s.o.IDs != nil && p.s.RecentlyIssued(n.pid, p.createdPID)
		return producer.Check(nil, in, recent)
	}
	panic("BUG: Check of an entry that is being read")
}

// Seen is what an append has changed of when its producer was last seen.
type Seen struct {
	Born        bool   // the partition did not know the producer
	Before, Age uint32 // broker ages at the append before, if there was one, and at this one
}

// Applied remembers a batch that was written to the log after Check said append.
// Call it under the same hold of the partition's lock.
func (p *Partition) Applied(pin *Pin, in producer.Incoming, stored producer.Stored) Seen {
	if pin.state != pinAppending {
		panic("BUG: Applied without Check")
	}
	s, age := p.s, p.s.Age()
	n := s.slab.node(pin.node)
	sh := s.shard(n.hash)
	sh.mu.Lock()
	if n.pending == 0 {
		n.base, n.baseKnown = n.ahead, n.state == known
	}
	born := n.state != known
	if born {
		n.ahead, n.state = producer.Entry{Epoch: in.Epoch}, known
	}
	seen := Seen{born, n.ahead.LastSeen, age}
	pid, first, ends := n.pid, n.ahead.Txn.First, n.ahead.Txn.Ends(in, stored.BaseOffset)
	n.ahead.Apply(in, stored, age)
	n.forgotten = false
	n.pending++
	n.pins-- // the append holds the node now, as it holds the slot: there are as many of both
	sh.mu.Unlock()

	*s.slab.slot(pin.slot) = slot{
		stored: stored, node: pin.node, bytes: pin.Bytes, age: age, epoch: in.Epoch,
		transactional: in.Transactional, marker: in.Marker, coordinatorEpoch: in.CoordinatorEpoch,
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	pin.begins = 0
	if ends {
		p.endedLocked(pid, first, in, stored.LastOffset)
	}
	if p.dropped.Load() {
		// Nothing of a deleted partition is written; Release gives slot and node back.
		sh.mu.Lock()
		n.pending--
		n.pins++
		sh.mu.Unlock()
		pin.state = pinHeld
		p.doneAppendingLocked()
		return seen
	}
	p.pushLocked(pin.slot)
	pin.state = pinApplied
	p.doneAppendingLocked()
	return seen
}

func (p *Partition) pushLocked(r ref) {
	if p.mu.tail == 0 {
		p.mu.head = r
		p.s.startPending(p)
	} else {
		p.s.slab.slot(p.mu.tail).next = r
	}
	p.mu.tail = r
	behind := p.pendingBytes.Add(int64(p.s.slab.slot(r).bytes))
	if !p.syncAsked.Load() && (behind >= behindBytesMax || p.s.slab.aboveHalf()) {
		p.s.keeper.nudge()
	}
}

// doneAppendingLocked ends an append; a position that was held back for it counts now.
func (p *Partition) doneAppendingLocked() {
	p.mu.appending--
	if p.mu.appending == 0 && p.mu.held {
		p.readyLocked()
	}
}

// Release gives the pin back. Call it once for every successful Lookup.
func (p *Partition) Release(pin *Pin) {
	if pin.state == pinNone || pin.state == pinApplied {
		*pin = Pin{}
		return
	}
	if pin.state == pinAppending { // the append failed
		p.mu.Lock()
		if pin.begins > 0 {
			p.mu.txns.cancel(pin.begins - 1)
		}
		p.doneAppendingLocked()
		p.mu.Unlock()
		if pin.begins > 0 && p.owner != nil { // others may have committed batches behind it meanwhile
			p.owner.StableMoved()
		}
	}
	s := p.s
	n := s.slab.node(pin.node)
	sh := s.shard(n.hash)
	sh.mu.Lock()
	n.pins--
	unused := s.retireLocked(sh, pin.node)
	sh.mu.Unlock()
	if unused {
		s.slab.releaseNodes(pin.node)
	}
	s.slab.releaseSlots(pin.slot)
	*pin = Pin{}
}

// retireLocked moves an entry that nobody uses any more out of the overlay: to the hot
// table if it is in the cold store. It reports whether the node is free.
func (s *Store) retireLocked(sh *shard, r ref) bool {
	n := s.slab.node(r)
	if n.pins > 0 || n.pending > 0 {
		return false
	}
	sh.unlinkNodeLocked(s.slab, r)
	s.overlay.Add(-1)
	if n.state == known && !n.forgotten && s.partition(n.part) != nil {
		s.putHotLocked(sh, n)
	}
	return true
}

// Durable says that the log is durable up to c. It never blocks.
func (p *Partition) Durable(c coldstate.Checkpoint) {
	p.mu.Lock()
	bytes := c.Position
	if c.SegmentBase == p.mu.latest.SegmentBase {
		bytes -= p.mu.latest.Position
	}
	p.mu.latest = c
	if p.mu.txns != nil {
		p.mu.txns.stable(c.Offset)
	}
	if p.mu.appending > 0 {
		p.mu.held = true
	} else {
		p.readyLocked()
	}
	p.mu.Unlock()
	p.s.keeper.logged(max(bytes, 0))
}

func (p *Partition) readyLocked() {
	p.mu.held = false
	p.mu.ready = p.mu.latest
	p.queueLocked()
}

func (p *Partition) queueLocked() {
	if p.loaded.Load() {
		p.s.enqueue(p, p.mu.urgent || p.pendingBytes.Load() >= applyBytes)
	}
}

// LogStartMoved says that the log durably begins at start: entries whose data is
// gone may be forgotten once they are old enough.
func (p *Partition) LogStartMoved(start int64) {
	for {
		old := p.logStart.Load()
		if start <= old || p.logStart.CompareAndSwap(old, start) {
			return
		}
	}
}
