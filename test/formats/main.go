// Command formats checks that this version can open the data of every released commit. Run it in the repository, after
// make build:
//
//	go run ./test/formats [-ottla BINARY]
//
// It builds each released commit, uses it to fill a data directory or a cluster's store, and stops or kills it. This
// version must then serve all the data and accept more. A store must also survive a downgrade to the commit that wrote
// it, and then ottla cluster upgrade. Once a copy of a topic has started, the commit must refuse the data directory.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"ottla/test/harness"
)

// format is a version of the storage format, with a Git commit of Ottla that writes it.
type format struct {
	name, commit string
	transactions bool // whether the commit supports transactions
	store        bool
}

var formats = []format{
	{name: "data directory 1", commit: "256aa1d"},
	{name: "data directory 2", commit: "4d48dda", transactions: true},
	{name: "data directory 3", commit: "23fa633", transactions: true},
	{name: "store 1", commit: "23fa633", transactions: true, store: true},
}

// trialMax is the timeout for testing one format with one kind of shutdown. It excludes the build.
const trialMax = 3 * time.Minute

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` of this version")
	flag.Parse()
	passed, failed := 0, 0
	for _, f := range formats {
		for _, shutdown := range []string{"stopped", "killed"} {
			if err := try(f, *binary, shutdown == "killed"); err != nil {
				fmt.Printf("FAIL  %s of %s, %s: %v\n", f.name, f.commit, shutdown, err)
				failed++
				continue
			}
			fmt.Printf("ok    %s of %s, %s\n", f.name, f.commit, shutdown)
			passed++
		}
	}
	if fmt.Printf("%d passed, %d failed\n", passed, failed); failed > 0 {
		os.Exit(1)
	}
}

func try(f format, current string, kill bool) error {
	old, err := harness.Released(context.Background(), f.commit)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "formats-")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), trialMax)
	defer cancel()
	o := harness.Options{
		Data: filepath.Join(dir, "data"), Log: filepath.Join(dir, "log"),
		Settings: []string{"offsets.topic.num.partitions=2"},
	}
	binaries, check := []string{old, current}, []string{"check", o.Data}
	if f.store {
		o.Store = filepath.Join(dir, "store")
		binaries, check = append(binaries, old, current, current), []string{"cluster", "check", "--store", o.Store}
	}
	// The runs after the last one of the old version stop cleanly. Otherwise the upgrade would wait for a dead owner.
	lastOld := max(len(binaries)-3, 0)
	d := &data{format: f}
	for i := range binaries {
		o.Binary = binaries[i]
		if f.store && i == len(binaries)-1 {
			d.upgraded = true
			if err := upgrade(ctx, o); err != nil {
				return fmt.Errorf("%w (kept: %s)", err, dir)
			}
		}
		if err := serve(ctx, o, d, kill && i <= lastOld); err != nil {
			return fmt.Errorf("run %d, with %s: %w (kept: %s)", i+1, o.Binary, err, dir)
		}
	}
	if out, err := exec.CommandContext(ctx, current, check...).CombinedOutput(); err != nil {
		return fmt.Errorf("ottla check: %w (kept: %s)\n%s", err, dir, out)
	}
	if !f.store && !kill {
		if err := checkRefusal(ctx, o, d, old); err != nil {
			return fmt.Errorf("after the start of a copy: %w (kept: %s)", err, dir)
		}
	}
	return os.RemoveAll(dir)
}

// upgrade checks the store, which must still be at level 1, and raises it to level 2.
func upgrade(ctx context.Context, o harness.Options) error {
	if out, err := exec.CommandContext(ctx, o.Binary, "cluster", "check", "--store", o.Store).CombinedOutput(); err != nil {
		return fmt.Errorf("ottla cluster check at level 1: %w\n%s", err, out)
	}
	out, err := exec.CommandContext(ctx, o.Binary, "cluster", "upgrade", "--yes", "--store", o.Store).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "is now at level 2") {
		return errors.Join(fmt.Errorf("ottla cluster upgrade has not raised the level:\n%s", out), err)
	}
	return nil
}

// serve starts a broker, verifies the data of the earlier runs, and adds more.
func serve(ctx context.Context, o harness.Options, d *data, kill bool) error {
	b, err := harness.Start(ctx, o)
	if err != nil {
		return err
	}
	defer b.Kill()
	if _, err := b.Await(ctx, "msg=ready"); err != nil {
		return err
	}
	if err := d.use(ctx, b.Address); err != nil {
		return err
	}
	if line, found := b.Find("level=ERROR"); found {
		return errors.New(line.Text)
	}
	if kill {
		return nil
	}
	return b.Stop(ctx)
}
