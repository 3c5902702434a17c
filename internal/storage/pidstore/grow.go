package pidstore

import (
	"slices"
	"sync"
	"time"
)

// A shard's hot table grows while entries that it has evicted keep returning. The producers of a leak do not return, so
// a leak leaves it at its first size. It shrinks only to make room for another volume's.

const (
	// A round lasts for as many returns as the shard has sets, so that its reads cost more than a resize. It has at
	// least roundReturnsMin.
	roundReturnsMin = 256
	// The table grows after a round with more than one return in growLookups lookups. At its limit, the store warns of
	// more than one in warnLookups.
	growLookups = 64
	warnLookups = 8
	// returnRateMin is the number of returns a second below which their reads cost too little to justify any memory.
	returnRateMin = 100
	// warnInterval is the shortest time between two warnings.
	warnInterval = 10 * time.Minute
)

// round counts the lookups of a shard since the last decision on its size.
type round struct {
	lookups, returns int
	started          time.Time // at the first return
}

// Neighbours are the open stores of one broker. They divide the memory for growth equally, so a broker with few volumes
// can use all of it, and one that takes over more stays within its budget. The zero value is ready for use.
type Neighbours struct {
	mu     sync.Mutex // taken before the lock of a shard
	stores []*Store
}

// add returns once the other stores have freed the share of s.
func (n *Neighbours) add(s *Store) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stores = append(n.stores, s)
	n.divideLocked()
}

func (n *Neighbours) remove(s *Store) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stores = slices.DeleteFunc(n.stores, func(other *Store) bool { return other == s })
	n.divideLocked()
}

// divideLocked gives the newest store its share last, when the others have shrunk.
func (n *Neighbours) divideLocked() {
	for _, s := range n.stores {
		s.setGrowth(s.o.GrowthBytes / int64(len(n.stores)))
	}
}

// setGrowth sets by how many bytes the hot table may exceed its first size, and shrinks it if it is larger.
func (s *Store) setGrowth(bytes int64) {
	s.growthBytes.Store(bytes)
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		if len(sh.mu.hot) > s.hotSetsMax() {
			s.resizeHotLocked(sh, s.hotSetsMax())
		}
		sh.mu.Unlock()
	}
}

// hotSetsMax returns the limit of one shard.
func (s *Store) hotSetsMax() int {
	return s.layout.hotSets + int(s.growthBytes.Load()/hotSetBytes)/s.layout.shards
}

// noteReturnLocked counts an entry that was read from the cold store, and decides on the table's size at the end of a
// round. It reports whether the table is too small, but cannot grow.
func (s *Store) noteReturnLocked(sh *shard, hash uint64) (starved bool) {
	first, second, _ := sh.hotSets(hash)
	if first != nil && (first.fits(entryCellsMax) || second.fits(entryCellsMax)) {
		return false // There is space, so the entry was not evicted. That is usual after a startup.
	}
	r := &sh.mu.round
	if r.returns == 0 {
		*r = round{started: time.Now()}
	}
	r.returns++
	sets := len(sh.mu.hot)
	if r.returns < max(sets, roundReturnsMin) {
		return false
	}
	returns := r.returns
	r.returns = 0
	frequent := float64(returns*len(s.shards)) >= returnRateMin*time.Since(r.started).Seconds()
	if !frequent || returns*growLookups <= r.lookups {
		return false
	}
	if sets >= s.hotSetsMax() {
		return returns*warnLookups > r.lookups
	}
	s.resizeHotLocked(sh, min(max(2*sets, 1), s.hotSetsMax()))
	return false
}

// resizeHotLocked moves the entries of a shard to a new table. It evicts those that do not fit.
func (s *Store) resizeHotLocked(sh *shard, sets int) {
	old := sh.mu.hot
	sh.mu.hot = make([]hotSet, sets)
	var n node
	for i := range old {
		t := &old[i]
		for head, use := range t.use {
			if use < cellHead {
				continue
			}
			n.heat = t.read(head, &n.ahead)
			n.part, n.pid = t.cells[head].key()
			n.hash = s.hash(n.part, n.pid)
			s.hot.Add(-1) // putHotLocked counts it again.
			s.putHotLocked(sh, &n)
		}
	}
	s.addHotSets(sets - len(old))
}

func (s *Store) addHotSets(sets int) {
	s.resizing.Lock()
	defer s.resizing.Unlock()
	s.metrics.MemoryHotBytes.Set(float64(s.hotSets.Add(int64(sets)) * hotSetBytes))
}

func (s *Store) warnStarved() {
	if _, allowed := s.starved.Allow(warnInterval); allowed {
		s.logger.Warn("the active producers do not fit into memory, so many batches need a disk read; raise producer.state.memory.bytes", "entries_in_memory", s.hot.Load())
	}
}
