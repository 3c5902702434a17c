package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

// freeBytesMin is the free disk space below which a measurement is aborted.
const freeBytesMin = 2 << 30

// run is one measurement in progress, with its store and its brokers.
type run struct {
	options
	dir      string
	store    *harness.Store
	cluster  *harness.Cluster
	database *harness.Postgres // nil until logURL has started it
	missed   []error
	abort    context.CancelCauseFunc
}

func runSection(ctx context.Context, s section, o options) error {
	dir, err := os.MkdirTemp("", "reach-")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, o.timeout, fmt.Errorf("not finished after %s (-timeout)", o.timeout))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	storeDir, err := os.MkdirTemp(cmp.Or(o.storeParent, dir), "store-")
	if err != nil {
		return err
	}
	localDir, err := os.MkdirTemp(cmp.Or(o.localParent, dir), "local-")
	if err == nil {
		err = os.Symlink(localDir, filepath.Join(dir, "local"))
	}
	if err != nil {
		return err
	}
	r := &run{options: o, dir: dir, abort: abort}
	go r.watchFreeSpace(ctx)
	r.store, err = harness.StartStore(ctx, harness.StoreOptions{Kind: o.storeKind, Dir: storeDir, Delays: o.delays})
	if err == nil {
		r.cluster = &harness.Cluster{Binary: o.ottla, Dir: dir, Store: r.store.Location}
		if err = s.measure(ctx, r); ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		err = errors.Join(err, r.cluster.Close())
		if r.database != nil {
			r.database.Close()
		}
		r.store.Kill()
	}
	err = errors.Join(append(r.missed, err)...)
	if !o.keep {
		err = errors.Join(err, os.RemoveAll(storeDir), os.RemoveAll(localDir))
	}
	if err != nil || o.keep {
		fmt.Println("kept:", dir)
		return err
	}
	return os.RemoveAll(dir)
}

// limit prints a measured value with its limit. If the value is above the limit, it records a failure, but lets the
// remaining measurements run.
func (r *run) limit(name string, got, limit float64, unit string) {
	r.report(name, got, limit, unit, got <= limit)
}

func (r *run) report(name string, got, limit float64, unit string, met bool) {
	verdict := "ok"
	if !met {
		verdict = "MISSED"
		r.missed = append(r.missed, fmt.Errorf("%s: %.2f %s misses the limit of %g", name, got, unit, limit))
	}
	fmt.Printf("%s: %.2f %s (limit %g: %s)\n", name, got, unit, limit, verdict)
}

// limitTime is like limit for a duration. With -untimed, it only prints the duration.
func (r *run) limitTime(name string, got, limit time.Duration) {
	if r.untimed {
		fmt.Printf("%s: %.2f s\n", name, got.Seconds())
		return
	}
	r.limit(name, got.Seconds(), limit.Seconds(), "s")
}

// limitRatio is like limitTime for a ratio of times or rates. The caller decides whether the limit is met.
func (r *run) limitRatio(name string, got, limit float64, met bool) {
	if r.untimed {
		fmt.Printf("%s: %.2f times\n", name, got)
		return
	}
	r.report(name, got, limit, "times", met)
}

func (r *run) watchFreeSpace(ctx context.Context) {
	for timing.Sleep(ctx, time.Second) {
		var stat syscall.Statfs_t
		if syscall.Statfs(r.dir, &stat) == nil && stat.Bavail*uint64(stat.Bsize) < freeBytesMin {
			r.abort(fmt.Errorf("the disk of %s is almost full; lower -mib or set TMPDIR", r.dir))
		}
	}
}

// startBroker starts a broker with an empty disk cache, and waits until it serves or stands by. The flag -set overrides
// the given settings. If the broker exits without being killed, the measurement is aborted.
func (r *run) startBroker(ctx context.Context, settings ...string) (*harness.Broker, error) {
	url, err := r.logURL(ctx)
	if err != nil {
		return nil, err
	}
	if url != "" {
		settings = append([]string{"store.log=" + url}, settings...)
	}
	b, err := r.cluster.Add(ctx, append(settings, r.settings...)...)
	if err != nil {
		return nil, err
	}
	go func() {
		if <-b.Exited(); !b.Stopped() {
			r.abort(fmt.Errorf("a broker has exited; see %s", b.Log))
		}
	}()
	return b, nil
}

func isClosed(event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	default:
		return false
	}
}

// each calls f for all items concurrently, and returns the first error. That error cancels the other calls.
func each[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for _, item := range items {
		all.Go(func() {
			if err := f(ctx, item); err != nil {
				cancel(err)
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}
