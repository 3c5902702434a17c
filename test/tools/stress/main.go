// Command stress runs each new or changed test many times, shuffled, beside a processor load. That exposes tests that
// race with background work, assume a fast machine, or depend on each other. No failure is retried.
//
//	go run ./test/tools/stress                  the tests that differ from origin/main, committed or not
//	go run ./test/tools/stress -base HEAD~3     those that differ from this commit
//	go run ./test/tools/stress internal/cli     only those in these directories, and below them
//	go run ./test/tools/stress -all -count 1    the whole suite, once
//
// A test has changed if its code has, or that of a declaration in the same file that it uses. Comments, formatting and
// moves do not count. In internal/sim, NAME.go and NAME_test.go count as one file.
//
// It does not run tests with the build tag e2e, which take minutes each. It names those that have changed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"ottla/test/kit/worktree"
)

var (
	base = flag.String("base", "origin/main",
		"run the tests that have changed since the work branched from this `commit`")
	all   = flag.Bool("all", false, "run all tests")
	list  = flag.Bool("list", false, "only print the changed tests")
	count = flag.Uint("count", 20, "the `number` of runs of each test")
	load  = flag.Uint("load", uint(runtime.NumCPU()), "the `number` of threads that keep the processors busy")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func run() error {
	switch {
	case *all && flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q: -all runs the tests of all directories", flag.Arg(0))
	case *count == 0:
		return errors.New("-count must be at least 1")
	case *all && !*list:
		fmt.Println("not run: the tests with the build tag e2e")
		packages, err := worktree.AllPackages()
		if err != nil {
			return err
		}
		return testUnderLoad(".", packages...)
	}
	tests, omitted, err := changedTests(*base, flag.Args()...)
	if err != nil {
		return err
	}
	if len(tests)+len(omitted) == 0 {
		fmt.Printf("no test has changed since %s\n", *base)
	}
	for _, dir := range slices.Sorted(maps.Keys(omitted)) {
		fmt.Printf("%s: not run, because of a build constraint such as e2e: %s\n", dir, strings.Join(omitted[dir], " "))
	}
	for _, dir := range slices.Sorted(maps.Keys(tests)) {
		fmt.Printf("%s: %s\n", dir, strings.Join(tests[dir], " "))
		if !*list {
			err = errors.Join(err, testUnderLoad(dir, "-run=^("+strings.Join(tests[dir], "|")+")$"))
		}
	}
	return err
}

// testUnderLoad runs go test in dir, which may belong to a nested module.
func testUnderLoad(dir string, selection ...string) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	runtime.GOMAXPROCS(int(*load) + 1)
	for range *load {
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	args := []string{"test", "-vet=off", "-shuffle=on", "-timeout=1h", fmt.Sprint("-count=", *count)}
	cmd := exec.Command("go", append(args, selection...)...)
	cmd.Dir = dir
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the tests in %s failed: %w", dir, err)
	}
	return nil
}
