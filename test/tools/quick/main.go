// Command quick tests the changed packages and those that import them directly, and checks the rules of internal/lint.
// The packages of internal/sim count as one. Run it in the root of the repository.
//
//	go run ./test/tools/quick               the changes since origin/main, committed or not
//	go run ./test/tools/quick -base HEAD    only the uncommitted ones
//	go run ./test/tools/quick -list         only print the packages
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"ottla/test/kit/worktree"
)

var (
	base = flag.String("base", "origin/main", "test what has changed since the work branched from this `commit`")
	list = flag.Bool("list", false, "only print the packages")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "quick:", err)
		os.Exit(1)
	}
}

func run() error {
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	changes, err := worktree.Since(*base)
	if err != nil {
		return err
	}
	patterns, err := worktree.AllPackages()
	if err != nil {
		return err
	}
	packages, err := listPackages(patterns...)
	if err != nil {
		return err
	}
	files := slices.Concat(changes.Before, changes.After)
	for _, file := range packages.unowned(files) {
		fmt.Fprintf(os.Stderr, "quick: %s is in no package of this module, so its tests may not run\n", file)
	}
	selected := affected(packages, files)
	if *list {
		fmt.Println(strings.Join(selected, "\n"))
		return nil
	}
	// Vet would also analyze every dependency. It runs in make lint.
	cmd := exec.Command("go", append([]string{"test", "-vet=off"}, selected...)...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}
