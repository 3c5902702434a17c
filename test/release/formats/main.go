// Command formats checks that this version can open the data of every released version. Run it in the repository,
// after make build:
//
//	go run ./test/release/formats [-ottla BINARY] [-only NAME] [-short]
//
// It builds each released version, uses it to fill a data directory or a cluster's store, and stops or kills it. This
// version must then serve all the data and accept more. So must, after that, the oldest version that ottla check or
// ottla cluster status names. A store at level 1 must also survive ottla cluster upgrade. Once a copy of a topic has
// started, a version without ottla migrate must refuse the data directory. A version with it must serve the copies of
// this version, and hand on its own.
//
// Finally, a store at level 2 is moved to a database. It must be read whole, and a version without store.log must
// refuse it. A store that has its log in PostgreSQL is killed with records that only the database has. After ottla
// cluster upgrade, its version must refuse it, but import and serve an export of it, and a clean stop must leave it
// complete. A store that starts at level 3 has its log in PostgreSQL too. That needs a server to be installed.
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
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/versions"
	"ottla/test/harness"
)

// format is a version of the storage format, with the version of Ottla that writes it.
type format struct {
	name         string
	version      versions.Version
	transactions bool // whether the version supports transactions
	shares       bool // whether it supports share groups
	copies       bool // whether it has ottla migrate
	rewinds      bool // whether its copies follow a group that is rewound at the source
	merged       bool // whether the data directory gets merged segments
	database     bool // whether the store has its log in PostgreSQL
	level        int  // the level of a cluster's store; 0 for a data directory
}

// releasedFormats returns the formats of all released versions, from the oldest to the newest.
func releasedFormats() (directories, stores []format) {
	for _, r := range versions.Released() {
		since := func(v versions.Version) bool { return !r.Version.Before(v) }
		directory := format{
			version:      r.Version,
			transactions: since(versions.Transactions.Since()),
			shares:       since(versions.ShareGroups.Since()),
			copies:       since(versions.Copies.Since()),
			rewinds:      since(versions.V0_5),
		}
		store := directory
		directory.name = "data directory " + r.Directory
		directory.merged = since(versions.V0_5)
		store.name = "store " + r.Store
		store.level = r.Version.Level()
		store.database = since(versions.V0_5)
		directories = append(directories, directory)
		if r.Version.Level() > 0 {
			stores = append(stores, store)
		}
	}
	return directories, stores
}

// selectedFormats returns the formats that the flags -only and -short select. The stores come last.
func selectedFormats(name string, short bool) []format {
	directories, stores := releasedFormats()
	if name == "" && short {
		return []format{directories[0], directories[len(directories)-1], stores[0], stores[len(stores)-1]}
	}
	return slices.DeleteFunc(slices.Concat(directories, stores), func(f format) bool {
		return name != "" && f.name != name
	})
}

// trialMax is the timeout for testing one format with one kind of shutdown. It excludes the build.
const trialMax = 3 * time.Minute

// trialsAtOnce limits the concurrent trials, which spend much of their time waiting.
const trialsAtOnce = 4

// upgradeLevels has the level to which a store at level 1 rises, by whether its brokers were killed.
var upgradeLevels = map[bool]int{true: 2, false: 3}

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` of this version")
	only := flag.String("only", "", "check only the format with this `name`, such as \"store 2\"")
	short := flag.Bool("short", false, "check only the first and the last release of a data directory, and of a store")
	flag.Parse()
	formats := selectedFormats(*only, *short)
	if len(formats) == 0 {
		fmt.Fprintf(os.Stderr, "no format has the name %q\n", *only)
		os.Exit(2)
	}
	// A trial may need any earlier release as the oldest version, and a build would use up its timeout.
	released := map[versions.Version]string{}
	for _, r := range versions.Released() {
		old, err := harness.Released(context.Background(), string(r.Version))
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		released[r.Version] = old
	}
	var trials sync.WaitGroup
	var passed, failed atomic.Int32
	slots := make(chan struct{}, trialsAtOnce)
	for _, f := range slices.Backward(formats) { // The stores take longest.
		for _, shutdown := range []string{"killed", "stopped"} {
			slots <- struct{}{}
			trials.Go(func() {
				defer func() { <-slots }()
				start := time.Now()
				if err := try(f, released[f.version], *binary, shutdown == "killed"); err != nil {
					fmt.Printf("FAIL  %s of %s, %s: %v\n", f.name, f.version, shutdown, err)
					failed.Add(1)
					return
				}
				fmt.Printf("ok    %s of %s, %s (%.0f s)\n", f.name, f.version, shutdown, time.Since(start).Seconds())
				passed.Add(1)
			})
		}
	}
	trials.Wait()
	fmt.Printf("%d passed, %d failed\n", passed.Load(), failed.Load())
	if failed.Load() > 0 {
		os.Exit(1)
	}
}

// runs returns the binary of each run, and the index of the last run that may be killed. An empty binary stands for
// the oldest version that can open the data by then.
func (f format) runs(old, current string) (binaries []string, lastKilled int) {
	binaries = []string{old, current, ""}
	if f.level == 1 { // The two added runs stop cleanly. Otherwise the upgrade would wait for a dead owner.
		return append(binaries, current, current), len(binaries) - 1
	}
	if f.database { // Each version must read the rows of the other, and the upgrade must keep them.
		return binaries, 2
	}
	if !f.copies { // The oldest version must also read the journal of this one.
		return binaries, 1
	}
	return binaries, 0
}

// latestNeeded returns the latest version that the data may need after a run of this version.
func (f format) latestNeeded(killed bool) versions.Version {
	if killed && f.version == versions.V0_1 { // It cannot read the journal.
		return versions.V0_2
	}
	return f.version
}

// options returns the options of a broker that keeps its files in dir.
func (f format) options(dir string) harness.Options {
	o := harness.Options{
		Data:     filepath.Join(dir, "data"),
		Log:      filepath.Join(dir, "log"),
		Settings: []string{"offsets.topic.num.partitions=2"},
	}
	if f.level > 0 {
		o.Store = filepath.Join(dir, "store")
	}
	if f.level >= 2 {
		o.Settings = append(o.Settings, fmt.Sprint("store.volumes=", volumes))
	}
	if f.merged {
		o.Settings = append(o.Settings, "log.retention.check.interval.ms=100")
	}
	return o
}

func try(f format, old, current string, kill bool) (err error) {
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
	o := f.options(dir)
	d := &data{format: f}
	binaries, lastKilled := f.runs(old, current)
	check := []string{"check", o.Data}
	if f.level > 0 {
		check = []string{"cluster", "check", "--store", o.Store}
	}
	if f.database {
		if d.postgres, err = harness.StartPostgres(ctx, harness.PostgresOptions{Dir: dir}); err != nil {
			return fmt.Errorf("the database: %w (kept: %s)", err, dir)
		}
		defer d.postgres.Close()
		o.Settings = append(o.Settings, "store.log="+d.postgres.URL)
		check = append(check, "--log", d.postgres.URL)
	}
	if f.copies {
		source, err := harness.Start(ctx, harness.Options{
			Binary:   old,
			Data:     filepath.Join(dir, "source"),
			Log:      filepath.Join(dir, "source.log"),
			Settings: withAuthorizer,
		})
		if err != nil {
			return fmt.Errorf("the source of the copies: %w (kept: %s)", err, dir)
		}
		defer source.Kill()
		d.source = source.Address
		o.Settings = append(o.Settings, withAuthorizer...)
	}
	for i := range binaries {
		last := i == len(binaries)-1
		// Rows do not count towards a checkpoint.
		o.Binary = binaries[i]
		d.run = i
		d.checkpoint = f.level > 0 && !f.database && !last
		if o.Binary == "" {
			if o.Binary, err = oldestBinary(ctx, o, d, current, f.latestNeeded(kill)); err != nil {
				return fmt.Errorf("%w (kept: %s)", err, dir)
			}
		}
		if f.level == 1 && last {
			if err := upgrade(ctx, o, upgradeLevels[kill]); err != nil {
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
	if err := f.checkNewerData(ctx, o, d, old, current, kill); err != nil {
		return fmt.Errorf("with data that %s must refuse: %w (kept: %s)", f.version, err, dir)
	}
	return nil
}

// checkNewerData makes the change, if there is one, after which the binary old must refuse the data.
func (f format) checkNewerData(ctx context.Context, o harness.Options, d *data, old, current string, kill bool) error {
	switch {
	case f.level == 3: // No version has a later format.
		return nil
	case f.database:
		o.Binary = old
		return checkLevel3(ctx, o, d, current, kill)
	case f.level == 2:
		o.Binary = old
		return checkMovedLog(ctx, o, d, current)
	case f.level == 0 && !f.copies && !kill:
		o.Binary = current
		return checkRefusal(ctx, o, d, old)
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
	if d.level >= 2 {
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
	if kill && d.database {
		return d.killWithRows(ctx, b)
	}
	if kill {
		return nil
	}
	return b.Stop(ctx)
}
