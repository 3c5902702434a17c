package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"ottla/test/harness"
)

// objects returns the sorted paths of the store's objects that match a pattern.
func (t *trial) objects(pattern string) ([]string, error) {
	return filepath.Glob(filepath.Join(t.Store, pattern))
}

// checkRefusal starts the old version on the upgraded store. No other broker runs, so it tries to take over.
func (t *trial) checkRefusal(ctx context.Context) error {
	before, err := t.objects("log/*")
	if err != nil {
		return err
	}
	o := t.Brokers[0].Options
	o.Binary = t.old
	b, err := harness.Launch(o)
	if err != nil {
		return err
	}
	defer b.Kill()
	line, err := b.Await(ctx, "objects have format 4")
	if err != nil {
		return err
	}
	fmt.Print("the old version: ", line.Text)
	select {
	case <-b.Exited():
	case <-ctx.Done():
		return b.Failure("keeps running on a store at level 3", ctx.Err())
	}
	if _, ready := b.Find("msg=ready"); ready || b.Wait() == nil {
		return b.Failure("has not refused the store", b.Wait())
	}
	after, err := t.objects("log/*")
	if err != nil || !slices.Equal(before, after) {
		return errors.Join(errors.New("the old version has changed the log"), err)
	}
	fmt.Printf("%v; the log still has the same %d objects\n", b.Wait(), len(after))
	return nil
}

// checkStore checks that Ottla and the independent reader get the same valid files from the store. Pieces that were
// written at level 1 have no checksums.
func (t *trial) checkStore(hadLevel1 bool) step {
	pieces := `pieces: [1-9]\d* with checksums, 0 without`
	if hadLevel1 {
		pieces = `pieces: [1-9]\d* with checksums, [1-9]\d* without`
	}
	return func(ctx context.Context) error { return t.compareReaders(ctx, pieces) }
}

func (t *trial) compareReaders(ctx context.Context, pieces string) error {
	read := filepath.Join(t.Dir, "read")
	exported := filepath.Join(t.Dir, "exported")
	url := ""
	tail := ""
	if t.database != nil {
		url = t.database.URL
		tail = `\n  log id .*: the log ends with .*(\n  .*)*`
	}
	for _, c := range []struct {
		command []string
		want    string
	}{
		{
			[]string{filepath.Join(t.Dir, "bucket"), "-out", read, "-log", url, t.Store},
			pieces + `.*(\nvolume \d of 6: .*` + tail + `){6}`,
		},
		{[]string{t.current, "cluster", "export", exported, "--store", t.Store, "--log", url}, ""},
		{
			[]string{
				"diff", "-r", "-x", "ottla-export.json", "-x", "ottla-volume.json", "-x", ".ottla-restored",
				read, exported,
			}, "",
		},
		{[]string{t.current, "check", exported}, ""},
	} {
		out, err := output(ctx, c.command[0], c.command[1:]...)
		if err != nil {
			return err
		}
		fmt.Printf("$ %s\n%s", c.command, out)
		if !regexp.MustCompile(c.want).MatchString(out) {
			return fmt.Errorf("the output does not match %q", c.want)
		}
	}
	return nil
}
