package process

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitMemory(t *testing.T) {
	const limit = 1 << 40
	t.Setenv("GOMEMLIMIT", "off")
	if LimitMemory(limit) != nil {
		t.Fatal("GOMEMLIMIT=off was overridden")
	}
	t.Setenv("GOMEMLIMIT", "")
	before := GoMemoryLimit()
	l := LimitMemory(limit)
	for _, step := range []struct{ delta, want int64 }{{0, limit}, {100, limit - 100}, {limit, limit / 2}, {-limit - 100, limit}} {
		if l.Mapped(step.delta); GoMemoryLimit() != step.want {
			t.Errorf("%+v: the limit is %d", step, GoMemoryLimit())
		}
	}
	if l.Restore(); GoMemoryLimit() != before {
		t.Errorf("the limit is %d, and was %d", GoMemoryLimit(), before)
	}
}

func TestMappingWaitsForTheHeap(t *testing.T) {
	const heapBytes = 64 << 20
	for _, c := range []struct {
		name          string
		mapping       int64
		heapFor, want time.Duration
	}{
		{"small mapping", 1 << 20, time.Minute, 0},
		{"heap shrinks", heapBytes, time.Second - time.Millisecond, time.Second},
		{"heap stays", heapBytes, time.Minute, mappingWaitMax},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("GOMEMLIMIT", "")
			debug.FreeOSMemory()
			l := LimitMemory(runtimeBytes() + heapBytes*3/2)
			defer l.Restore()
			synctest.Test(t, func(t *testing.T) {
				go func() {
					heap := make([]byte, heapBytes)
					<-time.After(c.heapFor)
					runtime.KeepAlive(heap)
				}()
				synctest.Wait()
				start := time.Now()
				l.Mapped(c.mapping)
				if waited := time.Since(start); waited != c.want {
					t.Errorf("the mapping waited for %v, want %v", waited, c.want)
				}
				<-time.After(c.heapFor)
			})
		})
	}
}
