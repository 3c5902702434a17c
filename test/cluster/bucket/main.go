// Command bucket checks what brokers keep in the store that they share, as docs/internals/formats/store.md describes it: that the log of the data directory has no
// hole and one owner at a time, that checksums are right, and that all objects that are referred to are there. It shares no code with the brokers, so that a
// mistake of theirs, or of the description, shows.
//
//	go run ./test/cluster/bucket [-out DIR] [-unneeded] STORE
//
// STORE is a directory or s3://BUCKET/PREFIX; brokers may be using it. With -out the data directory is written out, for ottla check to judge what is in
// its files. The exit code is 1 if there is a fault, and 2 if the store could not be read.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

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
	dir := flags.String("out", "", "write the data directory to `DIR`, which is made, or empty")
	list := flags.Bool("unneeded", false, "list the objects that nothing refers to")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	c := &checker{}
	err := c.open(flags.Args(), *dir)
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
		return fmt.Errorf("want one store, a directory or s3://BUCKET/PREFIX, and got %d arguments", len(args))
	}
	if !strings.HasPrefix(args[0], objects.S3Prefix) { // or it would be made
		if _, err := os.Stat(args[0]); err != nil {
			return err
		}
	}
	if c.store, _, err = objects.Open(args[0]); err == nil && dir != "" {
		c.out, err = newOutput(dir)
	}
	return err
}

func (c *checker) summarize(out io.Writer) {
	total, unneeded := int64(0), int64(0)
	for _, size := range c.objects {
		total += size
	}
	for _, object := range c.unneeded {
		unneeded += c.objects[object]
	}
	fmt.Fprintf(out, "store: %d objects, %s; %d of them, %s, are not needed, or not yet\n", len(c.objects), megabytes(total), len(c.unneeded), megabytes(unneeded))
	fmt.Fprintf(out, "log: epoch %d, position %d, checkpoint at %d\n", c.newest.Epoch, c.last, c.newest.Covered)
	fmt.Fprintf(out, "directory: %d files, %s\n", len(c.tree.files), megabytes(c.tree.bytes()))
	for _, b := range c.brokers {
		fmt.Fprintf(out, "broker %d: %s, epoch %d, %s\n", b.ID, b.State, b.Epoch, b.Address)
	}
	if c.broken {
		fmt.Fprintln(out, "the directory ends before the first fault of a change: what was changed later is not in it")
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
