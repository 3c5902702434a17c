package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/inspect"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/clustertool"
	"ottla/internal/node/config"
)

// restoration holds the arguments of `ottla restore`.
type restoration struct {
	env     *Env
	out     io.Writer
	from    string
	to      string
	inPlace bool
	dryRun  bool
	broker  config.Input
}

func newRestore(env *Env) *cobra.Command {
	r := &restoration{env: env}
	cmd := &cobra.Command{
		Use:   "restore BACKUP",
		Short: "Restore a single broker's data directory from a backup or a snapshot",
		Args:  usage.WantArgs(1, 1, "one backup directory"),
		Long: `Checks a backup, lists what you must decide, copies the backup to a new or empty directory, and
marks the copy as restored. The broker then repeats no leader epoch or schema id.

The backup is not changed, and may be read-only. If the command is interrupted, no broker starts on
the partial copy; run the command again. Run it as the broker's user, who must own the files. The
check needs space for temporary files (TMPDIR).

With --in-place, BACKUP itself becomes the data directory, as for a disk that was created from a
snapshot. It is marked before the check, and remains marked if the check finds problems.

For a cluster, use "ottla cluster import". For a single topic, use "ottla migrate".`,
		Example: "  ottla restore ./backup --data ./ottla-data\n  ottla restore /data/ottla --in-place",
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.inPlace == (r.to != "") {
				return exit.Usagef("specify either --data DIR, to copy the backup there, or --in-place, to run the broker on %s itself", args[0])
			}
			r.from = args[0]
			r.out = cmd.OutOrStdout()
			return r.run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&r.to, "data", "", "the new or empty `DIR` that receives the copy")
	cmd.Flags().BoolVar(&r.inPlace, "in-place", false, "mark BACKUP itself, and copy nothing")
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, "check the backup and list the decisions, but change nothing")
	addRetentionFlags(cmd, &r.broker)
	return cmd
}

func (r *restoration) run(ctx context.Context) (err error) {
	r.broker.Environ = r.env.Environ
	broker, err := inspect.GivenDefaults(r.env.FS, r.from, r.broker)
	if err != nil {
		return err
	}
	backup, err := clustertool.OpenBackup(r.env.FS, r.from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, backup.Close()) }()
	if r.inPlace {
		r.to = r.from
	}
	serve := "ottla serve --data " + phrase.ShellWord(r.to)
	if r.broker.FileName != "" {
		serve += " --config " + phrase.ShellWord(r.broker.FileName)
	}
	announce := func() { inspect.PrintDecisions(ctx, r.out, r.env.FS, r.from, broker, serve) }
	switch {
	case r.dryRun: // The target is not checked, because its broker may still run.
		if err := r.check(ctx); err != nil {
			return err
		}
		announce()
		output.PrintLine(r.out, "Nothing was changed.")
		return nil
	case r.inPlace:
		err = r.mark(ctx, backup, announce)
	default:
		err = r.copy(ctx, backup, announce)
	}
	if err == nil {
		output.PrintLine(r.out, "restored %s; start the broker with its usual settings: %s", r.to, serve)
	}
	return err
}

// mark does not wait for the check, because a broker can start on the directory if that is interrupted or fails.
func (r *restoration) mark(ctx context.Context, backup *clustertool.Backup, announce func()) error {
	announce()
	if err := backup.Mark(); err != nil {
		return err
	}
	if err := r.check(ctx); err != nil {
		return fmt.Errorf("%w\nThe directory is marked as restored. Before you start a broker on it, see docs/runbooks/data-damaged.md", err)
	}
	return nil
}

func (r *restoration) copy(ctx context.Context, backup *clustertool.Backup, announce func()) error {
	if err := backup.CheckTarget(r.to); err != nil {
		return err
	}
	if err := r.check(ctx); err != nil {
		return fmt.Errorf("%w\nNothing was changed. If your only backup is corrupt, copy it yourself, and restore the copy with --in-place", err)
	}
	announce()
	if err := backup.CopyTo(r.to); err != nil {
		return fmt.Errorf("%w\nThe restore is unfinished. Remove the cause, and run the command again", err)
	}
	return nil
}

func (r *restoration) check(ctx context.Context) error {
	report, err := inspect.CheckBackup(ctx, r.env.FS, r.from)
	if err != nil {
		return err
	}
	if err := inspect.PrintReport(r.out, report); err != nil {
		return err
	}
	if report.Left() > 0 {
		return fmt.Errorf("%s has %s", r.from, phrase.Plural(float64(report.Left()), "problem", "problems"))
	}
	return nil
}
