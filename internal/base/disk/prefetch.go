package disk

import "context"

// Prefetcher is implemented by a File that can download bytes from a backing store before they are read. Both methods
// return immediately, and are only hints: a read returns the same with or without them.
type Prefetcher interface {
	// Prefetch starts to download the bytes [from, to), which the request of ctx is about to read. The download ends
	// with ctx.
	Prefetch(ctx context.Context, from, to int64) Presence
	// ReadAhead is like Prefetch for bytes that a later request will probably read. It reports whether there is
	// capacity for more.
	ReadAhead(from, to int64) bool
}

// Presence is the result of a Prefetch.
type Presence int

const (
	// Local means that the bytes can be read without the backing store.
	Local Presence = iota
	// Remote means that some bytes are not local, and that their download was started before, or not at all.
	Remote
	// Requested means that the call has started a download.
	Requested
)

// WaitObserver is implemented by a context whose request can start other work while a read waits for a backing store.
type WaitObserver interface {
	// BeforeWait is called on the goroutine that called ReadAtContext, possibly several times. It must not block.
	BeforeWait()
}

// BeforeWait calls ctx.BeforeWait if ctx is a WaitObserver.
func BeforeWait(ctx context.Context) {
	if o, is := ctx.(WaitObserver); is {
		o.BeforeWait()
	}
}
