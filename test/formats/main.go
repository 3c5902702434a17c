// Command formats checks that this version can open the data of every released commit. Run it in the repository, after
// make build:
//
//	go run ./test/formats [-ottla BINARY] [-only NAME]
//
// It builds each released commit, uses it to fill a data directory or a cluster's store, and stops or kills it. This
// version must then serve all the data and accept more. A store must also survive a downgrade to the commit that wrote
// it, and at level 1 also ottla cluster upgrade. Once a copy of a topic has started, a commit without ottla migrate
// must refuse the data directory. A commit with it must serve the copies of this version, and hand on its own.
// Finally, a store at level 2 is moved to a database. It must be read whole, and the released commit must refuse it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/test/harness"
)

// format is a version of the storage format, with a Git commit of Ottla that writes it.
type format struct {
	name, commit string
	transactions bool // whether the commit supports transactions
	shares       bool // whether it supports share groups
	copies       bool // whether it has ottla migrate
	level        int  // the level of a cluster's store; 0 for a data directory
}

var formats = []format{
	{name: "data directory 1", commit: "256aa1d"},
	{name: "data directory 2", commit: "4d48dda", transactions: true},
	{name: "data directory 3", commit: "23fa633", transactions: true},
	{name: "data directory 4", commit: "89fa5f0", transactions: true, shares: true, copies: true},
	{name: "store 1", commit: "23fa633", transactions: true, level: 1},
	{name: "store 2", commit: "89fa5f0", transactions: true, shares: true, copies: true, level: 2},
}

// trialMax is the timeout for testing one format with one kind of shutdown. It excludes the build.
const trialMax = 3 * time.Minute

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` of this version")
	only := flag.String("only", "", "check only the format with this `name`, such as \"store 2\"")
	flag.Parse()
	formats = slices.DeleteFunc(formats, func(f format) bool { return *only != "" && f.name != *only })
	if len(formats) == 0 {
		fmt.Fprintf(os.Stderr, "no format has the name %q\n", *only)
		os.Exit(2)
	}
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

// runs returns the binary of each run, and the index of the last run that may be killed.
func (f format) runs(old, current string) (binaries []string, lastKilled int) {
	binaries = []string{old, current}
	if f.level > 0 || f.copies {
		binaries = append(binaries, old)
	}
	if f.level == 1 { // The two added runs stop cleanly. Otherwise the upgrade would wait for a dead owner.
		return append(binaries, current, current), len(binaries) - 1
	}
	return binaries, 0
}

func try(f format, current string, kill bool) (err error) {
	old, err := harness.Released(context.Background(), f.commit)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "formats-")
	if err != nil {
		return err
	}
	defer func() { // This runs after the source of the copies has exited.
		if err == nil {
			err = os.RemoveAll(dir)
		}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), trialMax)
	defer cancel()
	o := harness.Options{
		Data: filepath.Join(dir, "data"), Log: filepath.Join(dir, "log"),
		Settings: []string{"offsets.topic.num.partitions=2"},
	}
	binaries, lastKilled := f.runs(old, current)
	check := []string{"check", o.Data}
	if f.level > 0 {
		o.Store = filepath.Join(dir, "store")
		check = []string{"cluster", "check", "--store", o.Store}
	}
	if f.level == 2 {
		o.Settings = append(o.Settings, fmt.Sprint("store.volumes=", volumes))
	}
	d := &data{format: f}
	if f.copies {
		source, err := harness.Start(ctx, harness.Options{
			Binary: old, Data: filepath.Join(dir, "source"), Log: filepath.Join(dir, "source.log"), Settings: withAuthorizer,
		})
		if err != nil {
			return fmt.Errorf("the source of the copies: %w (kept: %s)", err, dir)
		}
		defer source.Kill()
		d.source, o.Settings = source.Address, append(o.Settings, withAuthorizer...)
	}
	for i := range binaries {
		last := i == len(binaries)-1
		o.Binary, d.run, d.checkpoint = binaries[i], i, f.level > 0 && !last
		if f.level == 1 && last {
			if err := upgrade(ctx, o); err != nil {
				return fmt.Errorf("%w (kept: %s)", err, dir)
			}
		}
		if err := serve(ctx, o, d, kill && i <= lastKilled); err != nil {
			return fmt.Errorf("run %d, with %s: %w (kept: %s)", i+1, o.Binary, err, dir)
		}
	}
	if out, err := exec.CommandContext(ctx, current, check...).CombinedOutput(); err != nil {
		return fmt.Errorf("ottla check: %w (kept: %s)\n%s", err, dir, out)
	}
	if f.level == 2 {
		err = checkMovedLog(ctx, o, d, current)
	} else if f.level == 0 && !f.copies && !kill {
		err = checkRefusal(ctx, o, d, old)
	}
	if err != nil {
		return fmt.Errorf("with data that %s must refuse: %w (kept: %s)", f.commit, err, dir)
	}
	return nil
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
	if d.level == 2 {
		if err := harness.AwaitSpread(ctx, []*harness.Broker{b}, volumes); err != nil {
			return err
		}
	}
	if err := d.use(ctx, b); err != nil {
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
