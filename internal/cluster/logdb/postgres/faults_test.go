package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/test/harness"
)

// own commits to a sequence as a volume does, until ctx is done. It fails if an acknowledged row is missing.
func own(ctx context.Context, db *DB, k logdb.Key, acknowledged *atomic.Uint64) error {
	for last := mark(0, 0); timing.Sleep(ctx, 20*time.Millisecond); {
		next, newest := mark(last.Number+1, 1), last
		err := objects.Retry(ctx, func() (err error) {
			if newest, err = next, db.Append(ctx, k, last, 1, make([]byte, 100)); errors.Is(err, logdb.ErrStale) {
				newest, _, err = db.Newest(ctx, k)
			}
			return err
		})
		if err != nil {
			break // ctx is done
		}
		if newest != next && newest != last {
			return fmt.Errorf("volume %d has committed %v, but the database ends with %v", k.Volume, last, newest)
		}
		last = newest
		if acknowledged.Store(last.Number); last.Number%20 == 0 {
			_ = db.Trim(ctx, k, last)
		}
	}
	return nil
}

// fault is a fault of the harness. If it has an undo, commits must resume before that, or else after it.
type fault struct {
	name       string
	do, undo   func(context.Context) error
	resumesNow bool
}

func faultsOf(p *harness.Postgres) []fault {
	set := func(set func(context.Context, bool) error, on bool) func(context.Context) error {
		return func(ctx context.Context) error { return set(ctx, on) }
	}
	limit := func(n int) func(context.Context) error {
		return func(ctx context.Context) error { return p.LimitConnections(ctx, n) }
	}
	hit := func(hit func(context.Context) (int, error)) func(context.Context) error {
		return func(ctx context.Context) error { _, err := hit(ctx); return err }
	}
	return []fault{
		{"failover", p.Failover, p.RebuildStandby, true},
		{"cancelled commits", hit(p.CancelCommits), nil, true},
		{"promotion", p.Promote, p.RebuildStandby, true},
		{"broken commits", hit(p.BreakCommits), nil, true},
		{"restart", p.RestartPrimary, nil, true},
		{"failover after a restart", p.Failover, p.RebuildStandby, true},
		{"no standby", p.StopStandby, p.StartStandby, false},
		{"broken connections", p.BreakConnections, nil, true},
		{"read-only", set(p.SetReadOnly, true), set(p.SetReadOnly, false), false},
		{"full", set(p.SetFull, true), set(p.SetFull, false), false},
		{"no connections", limit(0), limit(-1), false},
	}
}

// TestFaultsUnderLoad applies each fault twice, so that each server is the primary once.
func TestFaultsUnderLoad(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("LONG_TESTS is not set")
	}
	p := start(t, harness.PostgresOptions{Standby: true})
	db := open(t, p.URL, Options{})
	log := newLog(t, db, 0).Log
	ctx, cancel := context.WithCancel(t.Context())
	var owners sync.WaitGroup
	defer owners.Wait()
	defer cancel()
	var acknowledged [12]atomic.Uint64
	for i := range acknowledged {
		owners.Go(func() {
			if err := own(ctx, db, logdb.Key{Log: log, Volume: uint32(i)}, &acknowledged[i]); err != nil {
				t.Error(err)
			}
		})
	}
	resume := func(name string) {
		began := time.Now()
		for i := range acknowledged {
			before := acknowledged[i].Load()
			eventually(t, func() error {
				if _, err := db.Failing(); acknowledged[i].Load() < before+2 {
					return errors.Join(fmt.Errorf("%s: volume %d does not commit", name, i), err)
				}
				return nil
			})
		}
		t.Logf("%s: all volumes commit after %v", name, time.Since(began).Round(time.Millisecond))
	}
	for _, f := range append(faultsOf(p), faultsOf(p)...) {
		if must(t, f.do(ctx)); f.resumesNow {
			resume(f.name)
		} else {
			timing.Sleep(ctx, requestMax+time.Second)
		}
		if f.undo != nil {
			must(t, f.undo(ctx))
			resume("the end of " + f.name)
		}
	}
}
