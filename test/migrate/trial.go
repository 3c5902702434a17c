package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"ottla/internal/base/timing"
)

const (
	waitMax      = 5 * time.Minute // the timeout of any condition; it allows for a busy machine
	pollInterval = 200 * time.Millisecond
)

// trial is the run of one part. As in a Go test, a failure exits the calling goroutine. It also cancels ctx, so that
// the other goroutines exit.
type trial struct {
	binary, dir string
	started     time.Time

	ctx      context.Context
	cancel   context.CancelCauseFunc
	cleanups []func()
}

// run runs a part and its cleanups, and returns the first failure.
func (t *trial) run(ctx context.Context, part func(*trial)) error {
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	<-spawn(func() { part(t) })
	err := context.Cause(t.ctx)
	t.cancel(nil)
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
	return err
}

// spawn calls f in a goroutine. The channel is closed when f has returned or failed.
func spawn(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}

func (t *trial) cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

func (t *trial) file(name string) string { return filepath.Join(t.dir, name) }

func (t *trial) logf(format string, args ...any) {
	fmt.Printf("%5.1f s  %s\n", time.Since(t.started).Seconds(), fmt.Sprintf(format, args...))
}

// must fails if there is an error, or if the trial has already failed.
func (t *trial) must(errs ...error) {
	for _, err := range append(errs, t.ctx.Err()) {
		if err != nil {
			t.fail(err)
		}
	}
}

func (t *trial) require(ok bool, format string, args ...any) {
	if !ok {
		t.fail(fmt.Errorf(format, args...))
	}
}

// await calls try until it succeeds.
func (t *trial) await(event string, try func() error) {
	for deadline := time.Now().Add(waitMax); ; timing.Sleep(t.ctx, pollInterval) {
		err := try()
		if err == nil {
			return
		}
		if t.ctx.Err() != nil || time.Now().After(deadline) {
			t.fail(fmt.Errorf("gave up waiting for %s: %w", event, err))
		}
	}
}

// fail records err with the position at which must, require or await was called.
func (t *trial) fail(err error) {
	_, file, line, _ := runtime.Caller(2)
	t.cancel(fmt.Errorf("%s:%d: %w", filepath.Base(file), line, err))
	runtime.Goexit()
}

// unless returns an error unless ok is true.
func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// output runs a program that must succeed, and returns all that it has printed.
func (t *trial) output(program string, args ...string) string {
	cmd := exec.CommandContext(t.ctx, program, args...)
	out, err := cmd.CombinedOutput()
	t.require(err == nil, "%s: %v\n%s", cmd, err, out)
	return string(out)
}
