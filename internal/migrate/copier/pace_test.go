package copier

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
)

// Each of four volumes has a quarter of the partitions, and some have a backlog.
func TestVolumesShareTheRate(t *testing.T) {
	const rate, seconds = 1 << 20, 100
	for _, x := range []struct {
		busy int
		err  error
		want float64
	}{{1, nil, 1}, {4, nil, 1}, {4, errors.New("unknown call"), 1}, {1, errors.New("unknown call"), 0.25}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
			defer cancel()
			var pacer Pacer
			pacer.Charge(Charge{"s", 1, rate}) // a debt under an earlier rate
			c := New(Options{
				Source: func(string) (migrate.Source, bool) { return migrate.Source{BytesPerSecond: rate}, true },
				Pace: func(_ context.Context, c Charge) (time.Duration, error) {
					if x.err != nil {
						return 0, x.err
					}
					return pacer.Charge(c), nil
				},
			})
			var read atomic.Int64
			var wg sync.WaitGroup
			for range x.busy {
				l := link{source: c.sources(&plan{copying: map[string][]*part{"s": {nil}}, total: map[string]int{"s": 4}})["s"]}
				wg.Go(func() {
					for timing.Sleep(ctx, max(l.pace(ctx), 0)+10*time.Millisecond) {
						l.charge(l.limiter.fetchBytes())
						read.Add(int64(l.limiter.fetchBytes()))
					}
				})
			}
			wg.Wait()
			if got := float64(read.Load()) / seconds / rate; got < 0.97*x.want || got > 1.03*x.want {
				t.Errorf("%+v: %.2f of the rate", x, got)
			}
		})
	}
}
