package lag

import (
	"slices"
	"sync"
	"time"
)

const (
	// For each group of metrics.groups.max, the watched groups may read this many topics and partitions. The topics
	// bound the series, and the partitions the memory and the work.
	topicsPerGroup     = 4
	partitionsPerGroup = 50
	// The limits do not shrink below these, so that a low setting still admits large groups.
	topicsMin     = 4000
	partitionsMin = 50_000
	// groupTopicsMax and groupPartitionsMax limit a single group, so that it leaves space for others.
	groupTopicsMax     = 1000
	groupPartitionsMax = 25_000
)

// rank orders groups by their claim to series. Lower is better.
type rank int

const (
	hasMembers rank = iota
	isRecent
	isAbandoned
	ranks
)

// size is an amount of watched groups, with the sums of their topics and partitions.
type size struct{ groups, topics, partitions int }

func (s size) plus(o size) size {
	return size{groups: s.groups + o.groups, topics: s.topics + o.topics, partitions: s.partitions + o.partitions}
}

func (s size) minus(o size) size {
	return size{groups: s.groups - o.groups, topics: s.topics - o.topics, partitions: s.partitions - o.partitions}
}

// Pool divides a broker's limits among the trackers of its homes. A tracker yields to the groups of a better rank in
// all others, and to those of the same rank in older ones. So the division settles after one pass of each.
type Pool struct {
	limits size
	mu     sync.Mutex
	claims []*claim // oldest first
	// work has the estimated processor time of the last pass of each tracker.
	work map[*claim]time.Duration
}

// claim is the use of one tracker, by rank. It is guarded by Pool.mu.
type claim [ranks]size

// NewPool returns a pool for at most groupsMax watched groups.
func NewPool(groupsMax int) *Pool {
	return &Pool{
		work: map[*claim]time.Duration{},
		limits: size{
			groups:     groupsMax,
			topics:     max(groupsMax*topicsPerGroup, topicsMin),
			partitions: max(groupsMax*partitionsPerGroup, partitionsMin),
		},
	}
}

func (p *Pool) join() *claim {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := new(claim)
	p.claims = append(p.claims, c)
	return c
}

func (p *Pool) leave(c *claim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims = slices.DeleteFunc(p.claims, func(other *claim) bool { return other == c })
	delete(p.work, c)
}

func (p *Pool) trackers() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.claims)
}

// update records the result of a pass, and returns the work of one pass of each tracker.
func (p *Pool) update(c *claim, used claim, work time.Duration) (total time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*c = used
	p.work[c] = work
	for _, each := range p.work {
		total += each
	}
	return total
}

// allowances returns, for each rank, how much the tracker with claim c may use for that rank and the better ones.
func (p *Pool) allowances(c *claim) (allowed [ranks]size) {
	p.mu.Lock()
	defer p.mu.Unlock()
	own := slices.Index(p.claims, c)
	left := p.limits
	for r := range ranks {
		for i, other := range p.claims {
			if i == own {
				allowed[r] = left
			} else {
				left = left.minus(other[r])
			}
		}
	}
	return allowed
}
