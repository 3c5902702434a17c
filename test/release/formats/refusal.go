package main

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/storage/catalog"
	"ottla/test/harness"
)

// checkRefusal adds a copied topic to a stopped broker's directory. The binary old must then exit and name the cause,
// and both o.Binary and the oldest version that it names must still serve all the data.
func checkRefusal(ctx context.Context, o harness.Options, d *data, old string) error {
	c, err := catalog.Open(catalog.Options{FS: disk.OS(), Dir: o.Data, NodeID: 1})
	if err != nil {
		return err
	}
	// This is the state after `ottla migrate forget`, which needs no source.
	topics := []catalog.ImportedTopic{{Name: "copied", Partitions: 1, Import: catalog.Import{EpochBase: 1}}}
	if err := errors.Join(c.BeginImport(topics, catalog.Entry{Key: "source", Removed: true}), c.Close()); err != nil {
		return err
	}
	downgraded := o
	downgraded.Binary = old
	b, err := harness.Launch(downgraded)
	if err != nil {
		return err
	}
	defer b.Kill()
	if _, err := b.Await(ctx, "msg=ready"); err == nil || b.Alive() {
		return fmt.Errorf("%s has not refused the directory", old)
	}
	if _, named := b.Find("file format is newer than this program"); !named || b.Wait() == nil {
		return b.Failure("did not fail because of the format", b.Wait())
	}
	if err := serve(ctx, o, d, false); err != nil {
		return err
	}
	if o.Binary, err = oldestBinary(ctx, o, d, o.Binary, versions.V0_4); err != nil {
		return err
	}
	return serve(ctx, o, d, false)
}
