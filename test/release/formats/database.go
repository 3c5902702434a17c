package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/clustertool"
	"ottla/test/harness"
)

// These are in the messages with which released commits refuse a store at level 2 with a database, and one at level 3.
const databaseFormat, level3Format = "have format 3", "have format 4"

// memDatabase is a database that needs no server.
type memDatabase struct{ *logdb.Mem }

func (memDatabase) Probe(context.Context) error { return nil }
func (memDatabase) Close()                      {}

// checkMovedLog moves the log of a stopped store into a database. The released commit o.Binary must then refuse the
// store, and change none of its data. The way back, an export and an import, must give the binary current all the data.
func checkMovedLog(ctx context.Context, o harness.Options, d *data, current string) error {
	store, _, err := objects.Open(o.Store)
	if err != nil {
		return err
	}
	db := memDatabase{logdb.NewMem()}
	logger := slog.New(slog.DiscardHandler)
	if moved, err := volume.MoveLog(ctx, store, db); err != nil || moved != volumes {
		return errors.Join(fmt.Errorf("%d of %d volumes were moved", moved, volumes), err)
	}
	backup := o.Store + "-backup"
	export := clustertool.ExportOptions{
		FS:       disk.OS(),
		Location: o.Store,
		Database: db,
		Dir:      backup,
		Logger:   logger,
		Finish:   func(disk.FS, string) error { return nil },
	}
	if err := clustertool.Export(ctx, export); err != nil {
		return err
	}
	if err := checkRefusals(ctx, o, backup, databaseFormat); err != nil {
		return err
	}
	o.Binary = current
	o.Store += "-back"
	o.Data += "-back"
	if err := clustertool.Import(ctx, disk.OS(), backup, o.Store, logger); err != nil {
		return err
	}
	d.run++
	d.imported = true
	return serve(ctx, o, d, false)
}

// checkRefusals checks that o.Binary neither serves nor exports the store, does not import backup into it, and
// changes nothing. Its messages must contain newerFormat.
func checkRefusals(ctx context.Context, o harness.Options, backup, newerFormat string) error {
	before, err := sumObjects(o.Store)
	if err != nil {
		return err
	}
	commands := [][]string{
		{"export", backup + "-old"}, {"export", backup + "-old", "--accept-loss"}, {"import", backup},
	}
	for _, args := range commands {
		if out, err := onStore(ctx, o, args...); err == nil || !strings.Contains(out, newerFormat) {
			return fmt.Errorf("%s has not refused the format in %v:\n%s", o.Binary, args, out)
		}
	}
	b, err := harness.Launch(o)
	if err != nil {
		return err
	}
	defer b.Kill()
	if _, err := b.Await(ctx, "msg=ready"); err == nil || b.Alive() {
		return fmt.Errorf("%s has not refused the store", o.Binary)
	}
	if _, named := b.Find(newerFormat); !named || b.Wait() == nil {
		return b.Failure("did not fail because of the format", b.Wait())
	}
	if after, err := sumObjects(o.Store); err != nil || !maps.Equal(before, after) {
		return errors.Join(fmt.Errorf("%s has changed the store", o.Binary), err)
	}
	return nil
}

// sumObjects returns the checksums of the objects in a store, except for heartbeats.
func sumObjects(dir string) (map[string][sha256.Size]byte, error) {
	sums := map[string][sha256.Size]byte{}
	return sums, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(name, "b/") {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		sums[name] = sha256.Sum256(content)
		return err
	})
}
