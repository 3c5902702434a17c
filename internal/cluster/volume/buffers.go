package volume

import "sync"

// The bundles and packs of a bulk load have almost the same size, so they share buffers. pooledBytes leaves space for a
// header or the checksums. An object below pooledBytesMin gets a buffer of its size, or it would hold twice the memory
// that the Budget counts.
const (
	pooledBytes    = packBytes + 64<<10
	pooledBytesMin = packBytes / 2
)

var objectBuffers = sync.Pool{New: func() any { return new([pooledBytes]byte) }}

// objectBuffer returns a buffer of the given size, whose content is undefined. Call release once the store's request
// has returned.
func objectBuffer(size int) (buffer []byte, release func()) {
	if size < pooledBytesMin || size > pooledBytes {
		return make([]byte, size), func() {}
	}
	pooled := objectBuffers.Get().(*[pooledBytes]byte)
	return pooled[:size], func() { objectBuffers.Put(pooled) }
}
