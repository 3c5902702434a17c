package volume

import "sync"

// The bundles and packs of a bulk load have almost the same size, so they share buffers. pooledBytes leaves space for a
// header or the checksums. An object below pooledBytesMin gets a buffer of its size, or it would hold more than twice
// the memory that it needs.
const (
	pooledBytes    = packBytes + 64<<10
	pooledBytesMin = packBytes / 2
)

var objectBuffers = sync.Pool{New: func() any { return new([pooledBytes]byte) }}

func isPooled(size int64) bool { return size >= pooledBytesMin && size <= pooledBytes }

// objectBufferBytes returns the memory that objectBuffer takes for the given size.
func objectBufferBytes(size int64) int64 {
	if isPooled(size) {
		return pooledBytes
	}
	return size
}

// objectBuffer returns a buffer of the given size, whose content is undefined. Call release once the store's request
// has returned.
func objectBuffer(size int) (buffer []byte, release func()) {
	if !isPooled(int64(size)) {
		return make([]byte, size), func() {}
	}
	pooled := objectBuffers.Get().(*[pooledBytes]byte)
	return pooled[:size], func() { objectBuffers.Put(pooled) }
}
