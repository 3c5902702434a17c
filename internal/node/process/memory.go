package process

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

const (
	// returnMemoryDelay is the time after startup at which its garbage is returned to the system.
	returnMemoryDelay = 3 * time.Second
	// mappingWaitMax is how long a new mapping waits for the heap to shrink. The buffers of a loaded broker are all
	// full for only a few seconds at a time, and a heap that stays large must not block a request for ever.
	mappingWaitMax      = 5 * time.Second
	mappingPollInterval = 100 * time.Millisecond
)

// ReturnMemory is called after startup. A moment later it returns the memory that only the startup needed to the
// system, unless the timer is stopped before.
func ReturnMemory() *time.Timer {
	return time.AfterFunc(returnMemoryDelay, debug.FreeOSMemory)
}

// GoMemoryLimit returns the runtime's memory limit, which GOMEMLIMIT sets, or 0 if it has none.
func GoMemoryLimit() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	return 0
}

// MemoryLimit keeps the runtime's memory and the memory that the program maps itself within one limit. It is safe for
// concurrent use.
type MemoryLimit struct {
	bytes  int64 // the limit
	before int64 // the former limit of the runtime

	mu     sync.Mutex
	mapped int64 // guarded by mu
}

// LimitMemory sets the runtime's memory limit. It returns nil, and has no effect, if bytes is 0 or GOMEMLIMIT is "off".
func LimitMemory(bytes int64) *MemoryLimit {
	if bytes == 0 || os.Getenv("GOMEMLIMIT") == "off" {
		return nil
	}
	return &MemoryLimit{bytes: bytes, before: debug.SetMemoryLimit(bytes)}
}

// Mapped records that the memory outside of the runtime has changed by delta bytes. The runtime keeps at least half of
// the limit. For a new mapping, Mapped waits up to mappingWaitMax until it fits beside the runtime's memory.
func (l *MemoryLimit) Mapped(delta int64) {
	l.adjustRuntime(delta)
	if delta <= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), mappingWaitMax)
	defer cancel()
	for l.runtimeExceeds(l.runtimePart(delta)) {
		if !timing.Sleep(ctx, mappingPollInterval) {
			return
		}
		debug.FreeOSMemory()
	}
}

func (l *MemoryLimit) adjustRuntime(delta int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mapped += delta
	limit := l.runtimePart(l.mapped)
	debug.SetMemoryLimit(limit)
	// The runtime shrinks only as it allocates, which may be after the caller has filled its mapping.
	if delta > 0 && l.runtimeExceeds(limit) {
		debug.FreeOSMemory()
	}
}

// runtimePart returns what mappings of the given size leave to the runtime.
func (l *MemoryLimit) runtimePart(mapped int64) int64 { return max(l.bytes-mapped, l.bytes/2) }

// runtimeExceeds reports whether the runtime is clearly above a limit. Under load it is always near it.
func (l *MemoryLimit) runtimeExceeds(limit int64) bool { return runtimeBytes()-limit > l.bytes/32 }

// runtimeBytes returns the memory that counts against the runtime's limit.
func runtimeBytes() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() - s[1].Value.Uint64())
}

// Restore gives the runtime its former limit.
func (l *MemoryLimit) Restore() { debug.SetMemoryLimit(l.before) }
