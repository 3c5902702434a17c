package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

// newest is the topic that gets the last records before a kill.
const newest = "newest"

// killsMax limits the attempts to kill a broker between a commit and its bundle, which follows within seconds.
const killsMax = 5

// useNewest checks the records that were only in the database when an earlier run was killed.
func (d *data) useNewest(ctx context.Context, b *harness.Broker, client *kgo.Client) error {
	if d.run == 0 {
		return createSpread(ctx, client, newest)
	}
	return verifySpread(ctx, b.Address, newest, d.newestEnd)
}

// killWithRows kills the broker while the last record of each partition of newest is in the database alone.
func (d *data) killWithRows(ctx context.Context, b *harness.Broker) error {
	defer func() { b.Kill() }()
	for attempt := 1; ; attempt++ {
		if err := d.writeAndKill(ctx, b); err != nil {
			return err
		}
		err := d.checkUnbundled(ctx, b.Store)
		if err == nil || attempt == killsMax {
			return err
		}
		restarted, err := b.Restart(ctx)
		if err != nil {
			return err
		}
		b = restarted
	}
}

func (d *data) writeAndKill(ctx context.Context, b *harness.Broker) error {
	if err := b.AwaitTails(ctx); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression())) // checkUnbundled searches for the values.
	if err != nil {
		return err
	}
	defer client.Close()
	err = writeSpread(ctx, client, newest, d.newestEnd, d.newestEnd+1)
	b.Kill()
	d.newestEnd++
	return err
}

// checkUnbundled fails unless the last records of newest are in rows of the database, and in no object of the store.
func (d *data) checkUnbundled(ctx context.Context, store string) error {
	var values [][]byte
	for p := range int32(volumes) {
		value := valueAt(newest, p, d.newestEnd-1)
		query := "SELECT count(*) > 0 FROM ottla_log WHERE position('" + value + "'::bytea IN data) > 0"
		found, err := d.postgres.Query(ctx, query)
		if err != nil || found != "t" {
			return errors.Join(fmt.Errorf("no row has the record %s", value), err)
		}
		values = append(values, []byte(value))
	}
	files := os.DirFS(store)
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		if slices.ContainsFunc(values, func(value []byte) bool { return bytes.Contains(content, value) }) {
			return fmt.Errorf("the object %s already has one of the records %s", name, values)
		}
		return err
	})
}
