//go:build !linux

package server

// peerClosed always returns false on this platform, where a disconnect is noticed only after the pending data is read.
func (in *input) peerClosed() bool { return false }

// mapFrame returns a buffer for a large frame. On this platform it is allocated in full up front.
func mapFrame(n int) (b []byte, unmap func()) { return make([]byte, n), func() {} }
