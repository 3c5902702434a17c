package process

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// returnMemoryDelay is the time after startup at which its garbage is returned to the system.
const returnMemoryDelay = 3 * time.Second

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
// the limit.
func (l *MemoryLimit) Mapped(delta int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mapped += delta
	limit := max(l.bytes-l.mapped, l.bytes/2)
	debug.SetMemoryLimit(limit)
	// The runtime shrinks only as it allocates, which may be after the caller has filled its mapping.
	if delta > 0 && runtimeBytes()-limit > l.bytes/32 {
		debug.FreeOSMemory()
	}
}

// runtimeBytes returns the memory that counts against the runtime's limit.
func runtimeBytes() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() - s[1].Value.Uint64())
}

// Restore gives the runtime its former limit.
func (l *MemoryLimit) Restore() { debug.SetMemoryLimit(l.before) }
