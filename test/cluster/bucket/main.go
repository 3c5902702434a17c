// Command bucket checks the shared store of a cluster against docs/internals/formats/store.md. Each log must have no
// gaps and one owner at a time, checksums must match, all referenced objects must exist, and each partition number must
// belong to exactly one volume. It shares no decoding code with the broker, so that it exposes mistakes in either the
// broker or the documentation.
//
//	go run ./test/cluster/bucket [-log URL] [-out DIR] [-unneeded] STORE
//
// STORE is any location that ottla takes for --store, and may be in use. With -out, the data directory is exported, so
// that ottla check can verify its files; several volumes go to DIR/volume_0, DIR/volume_1 and so on.
// -log is required if the store keeps its newest commits in PostgreSQL. The rows must continue the log without a gap.
// With it, a closed tail that the log no longer lists as void must have no records left.
//
// The exit code is 1 if there is a fault, and 2 if the store could not be read.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"slices"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/objects"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, out, problems io.Writer) (code int) {
	flags := flag.NewFlagSet("bucket", flag.ContinueOnError)
	flags.SetOutput(problems)
	dir := flags.String("out", "", "export the data directory to `DIR`, which must be new or empty")
	list := flags.Bool("unneeded", false, "list the objects that nothing refers to")
	url := flags.String("log", "", "the `URL` of the database that has the newest commits")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	c := &checker{}
	err := c.open(flags.Args(), *dir)
	if *url != "" {
		c.table = postgresTable(*url)
	}
	if err == nil {
		err = c.run(ctx)
	}
	if err != nil {
		fmt.Fprintln(problems, "bucket:", err)
		return 2
	}
	c.summarize(out)
	if *list {
		for _, object := range c.unneeded {
			fmt.Fprintf(out, "unneeded: %s, %d bytes\n", object, c.objects[object])
		}
	}
	for _, f := range c.faults {
		fmt.Fprintln(out, "fault:", f)
	}
	if len(c.faults) > 0 {
		return 1
	}
	return 0
}

func (c *checker) open(args []string, dir string) (err error) {
	if len(args) != 1 {
		return fmt.Errorf("want one store, %s or a directory, and got %d arguments", objects.BucketForms, len(args))
	}
	if !objects.IsBucket(args[0]) { // reject a missing directory, which objects.Open would create
		if _, err := os.Stat(args[0]); err != nil {
			return err
		}
	}
	if c.store, _, err = objects.Open(args[0]); err != nil {
		return err
	}
	if objects.IsBucket(args[0]) { // A bucket fails some requests even when it is healthy.
		observed := objects.Observed(c.store, metrics.NewStore(), slog.New(slog.DiscardHandler))
		observed.SetPatience(objects.Patience{Refusal: time.Second, Failure: 10 * time.Second})
		c.store = objects.Retrying(observed)
	}
	if dir != "" {
		c.export, err = newOutput(dir)
	}
	return err
}

func (c *checker) summarize(out io.Writer) {
	total := int64(0)
	unneeded := int64(0)
	for _, size := range c.objects {
		total += size
	}
	for _, object := range c.unneeded {
		unneeded += c.objects[object]
	}
	fmt.Fprintf(out, "store: %d objects, %s; unreferenced: %d objects, %s\n",
		len(c.objects), megabytes(total), len(c.unneeded), megabytes(unneeded))
	fmt.Fprintf(out, "pieces: %d with checksums, %d without; lists: %d\n", c.pieces[2], c.pieces[1], c.lists)
	for _, number := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[number]
		fmt.Fprintf(out, "%s of %d: level %d, epoch %d, position %d (%d deleted), checkpoint at %d; %d files, %s\n",
			v, v.newest.modulus(), v.newest.level, v.newest.Epoch, v.last, v.last-uint64(len(v.positions)),
			v.newest.Covered, len(v.tree.files), megabytes(v.tree.bytes()))
		if v.newest.Database != "" {
			fmt.Fprintf(out, "  log id %s: the log ends with %s; %d rows in the database, %d after the log\n",
				v.newest.Database, v.newest.Row, len(v.rows), v.rowsApplied)
		}
		for _, s := range v.newest.Void {
			fmt.Fprintf(out, "  log id %s is void, in table %s\n", s.Log, s.Table)
		}
		if v.broken {
			fmt.Fprintln(out, "the directory is incomplete: changes after the first fault were not applied")
		}
	}
	for _, b := range c.brokers {
		fmt.Fprintf(out, "broker %d: %s, epoch %d, %s\n", b.ID, b.State, b.Epoch, b.Address)
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
