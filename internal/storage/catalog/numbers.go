package catalog

import (
	"sync"

	"ottla/internal/storage/partition"
)

// numbers finds live partitions by their internal number. It is filled when it is asked, and again when it does not know an answer: a
// number is published before anything is stored under it. Deleted partitions linger until then, and do no harm.
type numbers struct {
	sync.Mutex
	partitions map[uint64]*partition.Partition
}

func (c *Catalog) partitionByNumber(num uint64) *partition.Partition {
	x := &c.numbers
	x.Lock()
	defer x.Unlock()
	if p := x.partitions[num]; p != nil {
		return p
	}
	x.partitions = map[uint64]*partition.Partition{}
	for p := range c.LocalPartitions {
		x.partitions[p.Num()] = p
	}
	return x.partitions[num]
}

// RequestSync asks for an fsync of the log of the partition with that internal number, if there is one, and does not wait. The time does
// not depend on how many partitions there are.
func (c *Catalog) RequestSync(num uint64) {
	if p := c.partitionByNumber(num); p != nil {
		p.RequestSync()
	}
}
