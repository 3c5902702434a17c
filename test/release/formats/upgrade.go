package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"ottla/internal/base/versions"
	"ottla/test/harness"
)

// upgrade checks a store that is still at level 1, and raises it.
func upgrade(ctx context.Context, o harness.Options, level int) error {
	if _, err := onStore(ctx, o, "check"); err != nil {
		return err
	}
	return raise(ctx, o, level)
}

func raise(ctx context.Context, o harness.Options, level int) error {
	out, err := onStore(ctx, o, "upgrade", "--yes", "--level", fmt.Sprint(level))
	if err == nil && !strings.Contains(out, fmt.Sprint("is now at level ", level)) {
		err = fmt.Errorf("ottla cluster upgrade has not raised the level:\n%s", out)
	}
	return err
}

// onStore runs a subcommand of ottla cluster with o.Binary, and returns all that it has printed.
func onStore(ctx context.Context, o harness.Options, args ...string) (string, error) {
	all := slices.Concat([]string{"cluster"}, args, []string{"--store", o.Store})
	out, err := exec.CommandContext(ctx, o.Binary, all...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("ottla cluster %s: %w\n%s", args[0], err, out)
	}
	return string(out), err
}

// checkLevel3 raises a store at level 2 that has its log in PostgreSQL. The released binary o.Binary must then refuse
// it. The binary current must serve all the data, and after a clean stop also without the database. If kill is set, the
// last run has left records that only the database has, and so does the next.
func checkLevel3(ctx context.Context, o harness.Options, d *data, current string, kill bool) (err error) {
	old := o
	backup := o.Store + "-backup"
	o.Binary = current
	if _, err := onStore(ctx, o, "export", backup, "--log", d.postgres.URL); err != nil {
		return err
	}
	if err := raise(ctx, o, 3); err != nil {
		return err
	}
	if err := checkRefusals(ctx, old, backup, level3Format); err != nil {
		return err
	}
	if o.Binary, err = oldestBinary(ctx, o, d, current, versions.V0_6); err != nil {
		return err
	}
	without := o
	without.Settings = slices.DeleteFunc(slices.Clone(o.Settings), func(s string) bool {
		return strings.HasPrefix(s, "store.log=")
	})
	for i, run := range []harness.Options{o, o, without} {
		if i == 0 && !kill {
			continue
		}
		d.run++
		if err := serve(ctx, run, d, i == 0); err != nil {
			return fmt.Errorf("run %d, at level 3: %w", d.run+1, err)
		}
	}
	status, err := onStore(ctx, o, "status")
	if err == nil && !strings.Contains(status, "\nlevel 3\n") {
		err = fmt.Errorf("the store is not at level 3:\n%s", status)
	}
	if _, checkErr := onStore(ctx, o, "check"); err != nil || checkErr != nil {
		return errors.Join(err, checkErr)
	}
	if err := checkWayBack(ctx, without, d); err != nil {
		return fmt.Errorf("the way back from level 3: %w", err)
	}
	return nil
}

// checkWayBack follows docs/operate/upgrade.md for a stopped store whose level the version of d lacks. It exports the
// store with o.Binary. The oldest version that can open the export must import it, and serve all the data.
func checkWayBack(ctx context.Context, o harness.Options, d *data) (err error) {
	export := o.Store + "-export"
	if _, err := onStore(ctx, o, "export", export); err != nil {
		return err
	}
	if o.Binary, err = oldestBinary(ctx, harness.Options{Data: export}, d, o.Binary, d.version); err != nil {
		return err
	}
	o.Store += "-imported"
	o.Data += "-imported"
	if _, err := onStore(ctx, o, "import", export); err != nil {
		return err
	}
	d.run++
	return serve(ctx, o, d, false)
}
