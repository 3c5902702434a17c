package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// CheckStore checks the objects of a cluster whose clients have finished. It stops the brokers, which would otherwise
// delete objects while the store is being read. If swept is set, a cluster that has grown must have deleted some.
func (s *Servers) CheckStore(ctx context.Context, out io.Writer, swept bool) error {
	err := s.stop(ctx)
	if s.switches() {
		err = errors.Join(err, s.checkClosed(ctx))
	}
	return errors.Join(err, s.compareReaders(ctx, out, swept), s.checkLogs())
}

// stop shuts all running brokers down together.
func (s *Servers) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	errs := make([]error, len(s.cluster.Brokers))
	var stops sync.WaitGroup
	for i, b := range s.cluster.Brokers {
		if b.Stopped() {
			continue
		}
		stops.Go(func() {
			errs[i] = b.Stop(ctx)
			s.exited(i)
		})
	}
	stops.Wait()
	return errors.Join(errs...)
}

// compareReaders checks that Ottla and the independent reader get the same valid files from the store.
func (s *Servers) compareReaders(ctx context.Context, out io.Writer, swept bool) error {
	read := filepath.Join(s.cluster.Dir, "read")
	exported := filepath.Join(s.cluster.Dir, "exported")
	reader := slices.Concat([]string{"run", "ottla/test/cluster/bucket", "-out", read}, s.logFlag())
	summary, err := output(ctx, "go", append(reader, s.store.Location)...)
	checked, checkErr := s.command(ctx, "check")
	if s.store.Proxy != nil { // The command logs each of the proxy's faults, and the proxy counts them.
		checked = regexp.MustCompile(`(?m)^time=.*\n`).ReplaceAllString(checked, "")
	}
	fmt.Fprint(out, summary, checked)
	if err := errors.Join(err, checkErr); err != nil {
		return err
	}
	if _, err := s.command(ctx, "export", exported); err != nil {
		return err
	}
	args := []string{
		"-rq", "-x", "ottla-export.json", "-x", "ottla-volume.json", "-x", ".ottla-restored", read, exported,
	}
	if _, err := output(ctx, "diff", args...); err != nil {
		return err
	}
	fmt.Fprintln(out, "the independent reader and ottla cluster export return the same files")
	if s.Level == 2 && strings.Contains(summary, ": level 3,") {
		return errors.New("a volume has left level 2 without an upgrade")
	}
	if len(s.Grow) == 0 {
		return nil
	}
	want := s.Grow[len(s.Grow)-1]
	got := len(regexp.MustCompile(fmt.Sprintf(`(?m)^volume \d+ of %d:`, want)).FindAllString(summary, -1))
	if got != want {
		return fmt.Errorf("the store has %d of %d volumes", got, want)
	}
	if swept && !regexp.MustCompile(`\([1-9]\d* deleted\)`).MatchString(summary) {
		return errors.New("no object was deleted, so sweeps were not tested")
	}
	return nil
}

// command runs a subcommand of ottla cluster on the store.
func (s *Servers) command(ctx context.Context, name string, args ...string) (string, error) {
	// The other commands read no commits. At level 3, a clean stop must leave a store that needs no database.
	if (name == "check" || name == "export") && !s.switches() {
		args = append(args, s.logFlag()...)
	}
	return output(ctx, s.cluster.Binary, append([]string{"cluster", name, "--store", s.store.Location}, args...)...)
}

// logFlag returns the arguments that give the database to a command.
func (s *Servers) logFlag() []string {
	if s.database == nil {
		return nil
	}
	return []string{"--log", s.database.URL}
}

// output runs a program, and returns all that it has printed.
func output(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}
