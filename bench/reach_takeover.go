package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

const (
	takeoverMiBMax = 512
	flushInterval  = 5 * time.Second
	loadedText     = "all partitions are loaded"
)

// takeover kills the serving broker under load, and measures the takeover by a standby whose disk cache is empty.
func takeover(ctx context.Context, r *rig) error {
	first, err := r.startBroker(ctx)
	if err != nil {
		return err
	}
	standby, err := r.startBroker(ctx)
	if err != nil {
		return err
	}
	l, err := r.newWriters(ctx, "takeover", r.partitions, r.producers, nil)
	if err != nil {
		return err
	}
	// The standby stands for another machine. Its writes must not wait behind gigabytes of the victim's dirty pages.
	flushing, stopFlushing := context.WithCancel(ctx)
	defer stopFlushing()
	go timing.Every(flushing, flushInterval, func(time.Time) { syscall.Sync() })
	start := time.Now()
	var produceErr error
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		produceErr = each(ctx, l, func(ctx context.Context, p *producer) error {
			return p.produceAcross(ctx, first, r.mib == 0)
		})
	}()
	for l.bytes() < r.mib*mib || slices.ContainsFunc(l, func(p *producer) bool { return p.bytes.Load() == 0 }) {
		if !timing.Sleep(ctx, 10*time.Millisecond) || isClosed(finished) {
			<-finished
			return produceErr
		}
	}
	if line, found := standby.Find(loadedText); found {
		return fmt.Errorf("the standby took over before the kill: %s", line.Text)
	}
	fmt.Printf("before the kill: %d partitions, %s\n", r.partitions, formatRate(l.bytes(), time.Since(start)))
	before := r.store.Delayed.Counts()
	killedAt := time.Now()
	stopFlushing()
	first.Kill()
	<-finished
	if produceErr != nil {
		fmt.Printf("requests in the %.1f s since the kill: %s\n",
			time.Since(killedAt).Seconds(), r.store.Delayed.Counts().Since(before))
		l.printWaiting()
		return produceErr
	}
	printTime("from the kill until each partition has acknowledged a new record", time.Since(killedAt))
	r.limitReads("read until then", before)
	loaded, err := standby.Await(ctx, loadedText)
	if err != nil {
		return err
	}
	printTime("from the kill until all partitions are loaded", loaded.At.Sub(killedAt))
	r.limitReads("read until all partitions are writable and loaded", before)
	if !strings.Contains(loaded.Text, " failed=0 ") {
		return fmt.Errorf("some partitions were not loaded: %s", loaded.Text)
	}
	return l.verify(ctx)
}

// produceAcross produces until the broker that is being killed has exited, and then sends one new record to each
// partition. Only a new record proves that a partition accepts writes again, because a retried one may be acknowledged
// as a duplicate.
func (p *producer) produceAcross(ctx context.Context, victim *harness.Broker, small bool) error {
	b := p.bulk
	if small {
		b = p.small
		p.inFlight = 1
	}
	probed := false
	return p.produce(ctx, func() []byte {
		switch {
		case probed:
			return nil
		case isClosed(victim.Exited()):
			probed = true
			return p.small
		}
		return b
	})
}

func (r *rig) limitReads(name string, before delayed.Counts) {
	counts := r.store.Delayed.Counts().Since(before)
	gets := counts.Total(delayed.Get)
	r.limit(fmt.Sprintf("%s, in %d GETs", name, gets.Requests), float64(gets.Bytes)/mib, takeoverMiBMax, "MiB")
	fmt.Println("  requests:", counts)
}
