package main

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb/postgres"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/test/harness"
)

const (
	logPostgres = "postgres" // the value of -log
	tableGBMax  = 2
)

// logURL returns the URL of the database, or "" without -log. It starts the database at the first call, because some
// sections start their brokers in rigs of their own.
func (r *rig) logURL(ctx context.Context) (url string, err error) {
	if r.log == "" {
		return "", nil
	}
	if r.database == nil {
		o := harness.PostgresOptions{Dir: r.dir, Standby: true, Delay: r.delay}
		if r.database, err = harness.StartPostgres(ctx, o); err != nil {
			return "", err
		}
		if err := r.database.Warm(ctx); err != nil {
			return "", err
		}
	}
	return r.database.URL, nil
}

// awaitTails waits until all volumes commit to the database, if there is one. They start on the store.
func (r *rig) awaitTails(ctx context.Context) error {
	if r.database == nil {
		return nil
	}
	return r.cluster.Brokers[len(r.cluster.Brokers)-1].AwaitTails(ctx)
}

// watchTails is like awaitTails. The function check then warns of each tail that has closed since. That is no failure:
// a stall of the disk may cause it, and clients then get the same rate as the measurement.
func (r *rig) watchTails(ctx context.Context) (check func() error, err error) {
	if err := r.awaitTails(ctx); err != nil || r.database == nil {
		return func() error { return nil }, err
	}
	store, _, err := objects.Open(r.store.Location)
	if err != nil {
		return nil, err
	}
	before, err := harness.Tails(ctx, store)
	return func() error {
		after, err := harness.Tails(ctx, store)
		for number := range min(len(before), len(after)) {
			if before[number] != after[number] {
				fmt.Printf("WARNING: volume %d has committed to the store for a part of the time; --keep keeps the logs\n", number)
			}
		}
		return err
	}, err
}

// moveLog moves the log of an existing store into the database, which only the stores of a binary at level 2 need. At
// level 3 it changes nothing, and without -log it does nothing.
func (r *rig) moveLog(ctx context.Context) error {
	url, err := r.logURL(ctx)
	if url != "" {
		_, err = r.command(ctx, "cluster", "move-log", "--store", r.store.Location, "--log", url, "--yes")
	}
	return err
}

// openVolume takes the volume over in this process, with the database if one has been started. It opens no tail.
func (r *rig) openVolume(ctx context.Context, o volume.Options) (*volume.Volume, error) {
	if r.database != nil {
		db, err := postgres.Open(r.database.URL, postgres.Options{})
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, db.Close)
		o.Database = db
	}
	return volume.Open(ctx, o)
}

// watchTable samples the size of the database's table every second, until check is called. That compares the largest
// and the final size with their limit. Without a database, neither does anything.
func (r *rig) watchTable(ctx context.Context) (check func() error) {
	if r.database == nil {
		return func() error { return nil }
	}
	watching, stop := context.WithCancel(ctx)
	var largest, final int64 // owned by the goroutine until it reports to done
	done := make(chan error, 1)
	go func() {
		for last := false; !last; {
			last = !timing.Sleep(watching, time.Second)
			size, err := r.database.TableBytes(ctx)
			if err != nil {
				done <- fmt.Errorf("failed to get the size of the table: %w", err)
				return
			}
			largest = max(largest, size)
			final = size
		}
		done <- nil
	}()
	return func() error {
		stop()
		if err := <-done; err != nil {
			return err
		}
		r.limit("the largest size of the table with its indexes", float64(largest)/1e9, tableGBMax, "GB")
		r.limit("its final size", float64(final)/1e9, tableGBMax, "GB")
		return nil
	}
}
