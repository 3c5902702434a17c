package volume

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Checkpoints store small files next to each other, so one request can read thousands of them. Such ranges of objects
// are kept in memory for a short time, because writing each file to the local disk would cost more than the request.
// They come from a takeover's prefetch, and from callers that read many tiny files, such as a merge of old segments.
const (
	// nearbyBytesMax limits the ranges in memory. The oldest are dropped first.
	nearbyBytesMax = 2 * prefetchBytes
	// nearbyBytesFloor is the least to which a Budget lowers that limit.
	nearbyBytesFloor = 4 << 20
	// nearbyIdleMax is how long the ranges are kept after the last use of any of them.
	nearbyIdleMax = time.Minute
	// After windowMisses requests for tiny pieces in one aligned window of an object, the whole window is read.
	windowBytes  = smallFetchBytes
	windowMisses = 8
	// windowWaitMax is how long other readers wait for that, before they send their own requests.
	windowWaitMax = time.Second
	// windowsMax limits the windows whose requests are counted. At the limit, all counts start again.
	windowsMax = 4096
)

// heldRange is a range of an object in its stored form. Its checksums are verified on each use.
type heldRange struct {
	objectRange
	data []byte
}

// nearbyCache holds ranges of objects. The zero value is ready for use.
type nearbyCache struct {
	mu       sync.Mutex
	byObject map[string][]*heldRange
	order    []*heldRange // oldest first
	bytes    int64
	misses   map[objectRange]int
	reading  map[objectRange]chan struct{} // for each window that is being read, closed when that ends
	expiry   *time.Timer
}

// nearbyLimit returns the size of the ranges that the volume may hold.
func (v *Volume) nearbyLimit() int64 { return v.options.Budget.each(nearbyBytesMax, nearbyBytesFloor) }

// add stores the bytes of an object that start at the offset from, and drops the oldest ranges above bytesMax.
func (c *nearbyCache) add(object string, from int64, data []byte, bytesMax int64) {
	if len(data) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byObject == nil {
		c.byObject = map[string][]*heldRange{}
	}
	place := objectRange{object: object, span: span{from, from + int64(len(data))}}
	r := &heldRange{objectRange: place, data: data}
	c.byObject[object] = append(c.byObject[object], r)
	c.order = append(c.order, r)
	c.bytes += r.bytes()
	for c.bytes > bytesMax {
		c.dropLocked(c.order[0])
	}
	if c.expiry != nil {
		c.expiry.Reset(nearbyIdleMax)
	}
}

func (c *nearbyCache) dropLocked(r *heldRange) {
	isIt := func(other *heldRange) bool { return other == r }
	c.byObject[r.object] = slices.DeleteFunc(c.byObject[r.object], isIt)
	if len(c.byObject[r.object]) == 0 {
		delete(c.byObject, r.object)
	}
	c.order = slices.DeleteFunc(c.order, isIt)
	c.bytes -= r.bytes()
}

// keep drops all ranges once they have been unused for nearbyIdleMax. Until its first call, they do not expire.
func (c *nearbyCache) keep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiry == nil {
		c.expiry = time.AfterFunc(nearbyIdleMax, c.clear)
	}
}

func (c *nearbyCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiry != nil {
		c.expiry.Stop()
	}
	c.byObject = nil
	c.order = nil
	c.bytes = 0
	c.misses = nil
	c.expiry = nil
}

// read returns the verified content of p, which must not be a list. It returns nil if the content is not in memory. A
// corrupt range is dropped, so that the caller's own request reports the damage, or finds the object restored.
func (c *nearbyCache) read(p piece) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := p.stored()
	for _, r := range c.byObject[p.Object] {
		if s.from < r.from || s.to > r.to {
			continue
		}
		content, err := p.decode(slices.Clone(r.data[s.from-r.from : s.to-r.from]))
		if err != nil {
			c.dropLocked(r)
			return nil
		}
		if c.expiry != nil {
			c.expiry.Reset(nearbyIdleMax)
		}
		return content
	}
	return nil
}

// miss counts a request within a window. If the window is being read, it returns a channel that is closed when that
// ends. If first is set, the caller must do the read, and then call finish.
func (c *nearbyCache) miss(window objectRange) (done chan struct{}, first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if done := c.reading[window]; done != nil {
		return done, false
	}
	if c.misses == nil || len(c.misses) >= windowsMax {
		c.misses = map[objectRange]int{}
	}
	c.misses[window]++
	if c.misses[window] < windowMisses {
		return nil, false
	}
	if c.reading == nil {
		c.reading = map[objectRange]chan struct{}{}
	}
	delete(c.misses, window)
	c.reading[window] = make(chan struct{})
	return c.reading[window], true
}

func (c *nearbyCache) finish(window objectRange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.reading[window])
	delete(c.reading, window)
}

// readNearby returns the content of p, which must not be a list, from memory or from a read of its whole window. It
// returns nil and no error if the caller must request p alone. See getRange for tries.
func (v *Volume) readNearby(ctx context.Context, p piece, tries int) ([]byte, error) {
	v.mu.Lock()
	damaged := v.mu.damaged[p.Object]
	v.mu.Unlock()
	if damaged { // An object of level 1 has no checksums that would reveal an outdated copy after its restoration.
		return nil, nil
	}
	s := p.stored()
	if content := v.nearby.read(p); content != nil {
		return content, nil
	}
	tiny := s.bytes() < storedBlockBytes
	prefetchDisabled := v.options.wholeBytes < 0
	if !tiny || prefetchDisabled {
		return nil, nil
	}
	from := s.from / windowBytes * windowBytes
	window := objectRange{p.Object, span{from, from + windowBytes + storedBlockBytes}} // includes a piece on the border
	done, first := v.nearby.miss(window)
	if done == nil { // The window has had too few misses.
		return nil, nil
	}
	if !first { // Another reader is requesting the window.
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(windowWaitMax):
		}
		return v.nearby.read(p), nil
	}
	defer v.nearby.finish(window)
	data, err := v.getRange(ctx, p.Object, window.span, tries)
	if err != nil {
		return nil, err
	}
	v.nearby.add(p.Object, from, data, v.nearbyLimit())
	v.nearby.keep()
	return v.nearby.read(p), nil
}
