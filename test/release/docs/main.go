// Command docs runs the commands in the manual, so that none of them can go stale. Run it in the root of the
// repository:
//
//	go run ./test/release/docs [-check] [-jobs N] [-ottla BINARY] [PAGE...]
//
// Without pages it takes all of them. The pages use the default ports, so each gets its own network namespace. Pages
// that download something need the machine's network, and run there one after the other. So do all pages if this
// program may not create namespaces. docs/internals/writing.md describes the marks that a code block can have.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

// page is a page of the manual that has commands to run.
type page struct {
	name   string
	blocks []block
}

func (p page) downloads() bool {
	return slices.ContainsFunc(p.blocks, func(b block) bool { return b.downloads })
}

// runner runs pages, and collects their results.
type runner struct {
	root, binary string

	mu     sync.Mutex
	failed []string // guarded by mu
}

func main() {
	checkOnly := flag.Bool("check", false, "check marks, syntax and flags, and run nothing")
	binary := flag.String("ottla", "bin/ottla", "the `binary` that the pages run")
	jobs := flag.Uint("jobs", 3, "the `number` of pages that run at once in namespaces; 0 uses no namespaces")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := runPages(ctx, flag.Args(), *binary, *jobs, *checkOnly); err != nil {
		fmt.Fprintln(os.Stderr, "docs:", err)
		os.Exit(1)
	}
}

func runPages(ctx context.Context, names []string, binary string, jobs uint, checkOnly bool) error {
	root, err := os.Getwd()
	if err == nil && len(names) == 0 {
		names, err = pages(root)
	}
	if err != nil {
		return err
	}
	r := &runner{root: root, binary: binary}
	var runnable []page
	for _, name := range names {
		blocks, err := read(root, name)
		if err != nil {
			r.fail(name, err)
		} else if slices.ContainsFunc(blocks, func(b block) bool { return b.runs() }) {
			runnable = append(runnable, page{name, blocks})
		}
	}
	if !checkOnly {
		r.runAll(ctx, runnable, jobs)
	}
	if len(r.failed) > 0 {
		return fmt.Errorf("failed: %v", r.failed)
	}
	return ctx.Err()
}

// runAll runs the pages in one queue for the machine's network, and in another for namespaces.
func (r *runner) runAll(ctx context.Context, all []page, jobs uint) {
	if err := inOwnNetwork(func() error { return nil }); err != nil {
		fmt.Printf("the pages run one after the other: %v\n", err)
		jobs = 0
	}
	shared := make(chan page, len(all))
	isolated := make(chan page, len(all))
	for _, p := range all {
		if jobs == 0 || p.downloads() {
			shared <- p
		} else {
			isolated <- p
		}
	}
	close(shared)
	close(isolated)

	var workers sync.WaitGroup
	for range jobs {
		workers.Go(func() { r.work(ctx, isolated, inOwnNetwork) })
	}
	r.work(ctx, shared, func(f func() error) error { return f() })
	workers.Wait()
}

// work runs the pages of a queue, each within a call of inNetwork.
func (r *runner) work(ctx context.Context, queue <-chan page, inNetwork func(func() error) error) {
	for p := range queue {
		if ctx.Err() != nil {
			return
		}
		began := time.Now()
		err := inNetwork(func() error { return runWith(ctx, r.root, r.binary, p.blocks) })
		if err != nil {
			r.fail(p.name, err)
			continue
		}
		fmt.Printf("ok    %s (%.0f s)\n", p.name, time.Since(began).Seconds())
	}
}

func (r *runner) fail(name string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Printf("FAIL  %s: %v\n", name, err)
	r.failed = append(r.failed, name)
}

// read parses a page, and returns its blocks after the static checks.
func read(root, name string) ([]block, error) {
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return nil, err
	}
	ciScript, err := os.ReadFile(filepath.Join(root, ".ci", "run"))
	if err != nil {
		return nil, err
	}
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		return nil, err
	}
	fixtures, err := readFixtures(root, name)
	if err != nil {
		return nil, err
	}
	blocks, err := parse(string(text), fixtures)
	if err != nil {
		return nil, err
	}
	return blocks, check(blocks, ciCommands(string(ciScript), string(makefile)))
}

// runWith runs a page with its own copy of the binary, which a go install in the page may replace.
func runWith(ctx context.Context, root, binary string, blocks []block) (err error) {
	bin, err := os.MkdirTemp("", "ottla-bin-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(bin)) }()
	if out, err := exec.CommandContext(ctx, "cp", binary, filepath.Join(bin, "ottla")).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return run(ctx, root, bin, blocks)
}
