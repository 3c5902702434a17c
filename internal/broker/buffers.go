package broker

import (
	"slices"
	"sync"
)

// bufferPool reuses the buffers for records. A consumer with a backlog gets one large response after another, and
// would otherwise keep the garbage collector busy.
type bufferPool struct {
	bytesMin int // smaller buffers are not kept
	// The pools hold *[]byte. That of large buffers is separate, because they would be wasted on a usual response.
	usual, large sync.Pool
}

const (
	usualBufferBytesMax = 2 << 20
	largeBufferBytesMax = 64 << 20
)

var (
	fetchBuffers = bufferPool{bytesMin: 256 << 10} // Fetch returns about a megabyte for each partition.
	shareBuffers = bufferPool{bytesMin: 16 << 10}  // ShareFetch returns about 500 records.
)

// get returns a kept buffer for a response that may become large, or nil.
func (p *bufferPool) get(bytesMax int64) []byte {
	if bytesMax < int64(p.bytesMin) {
		return nil
	}
	if bytesMax > usualBufferBytesMax {
		if b, ok := p.large.Get().(*[]byte); ok {
			return *b
		}
	}
	if b, ok := p.usual.Get().(*[]byte); ok {
		return *b
	}
	return nil
}

// fit returns data, or a copy if it fills only a small part of its buffer.
func (p *bufferPool) fit(data []byte) []byte {
	if cap(data) < p.bytesMin || len(data) >= cap(data)/4 {
		return data
	}
	out := append([]byte(nil), data...)
	p.put(data)
	return out
}

func (p *bufferPool) put(data []byte) {
	if cap(data) < p.bytesMin || cap(data) > largeBufferBytesMax {
		return
	}
	pool := &p.usual
	if cap(data) > usualBufferBytesMax {
		pool = &p.large
	}
	pool.Put(new(data[:0]))
}

// pooledPartsMin is the number of partitions from which a fetch reuses the memory for their state. An incremental fetch
// names only a few, but has the state of all partitions of its session.
const pooledPartsMin = 64

var partLists sync.Pool // of *[]fetchPart

// growParts is slices.Grow for an empty list. It may return one that putParts has kept.
func growParts(parts []fetchPart, n int) []fetchPart {
	if n >= pooledPartsMin && cap(parts) < n {
		kept, found := partLists.Get().(*[]fetchPart)
		// A small fetch must not hold a large list while it waits.
		if found && cap(*kept) >= n && cap(*kept) <= 4*n {
			return *kept
		}
	}
	return slices.Grow(parts, n)
}

func putParts(parts []fetchPart) {
	if cap(parts) >= pooledPartsMin {
		clear(parts) // The list must not keep partitions or volumes from the garbage collector.
		partLists.Put(new(parts[:0]))
	}
}
