package cli

import (
	"github.com/spf13/cobra"

	"ottla/internal/cli/exit"
	"ottla/internal/cli/inspect"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/config"
)

func newCheck(env *Env) *cobra.Command {
	var repair, accept bool
	var format string
	var broker config.Input
	cmd := &cobra.Command{
		Use: "check DIR", Short: "Check a stopped broker's data directory for corruption", Args: usage.WantArgs(1, 1, "one data directory"),
		Long: `Check that the segments, indexes, producer entries, consumer groups and catalog of a data directory
are consistent. This verifies the checksum of every batch, the target of each index entry, and each
producer entry against the log. The broker must be stopped. The exit code is 1 if a problem is
found. DIR can also be the export of a cluster with several volumes.

The check also names the oldest version of Ottla that can open the data. That is unknown while there
is a problem.

After a kill or a power loss, the broker recovers the directory at startup. The check runs the same
recovery in memory, without changing the disk, and reports only the problems that would remain. It
may need space for temporary files (TMPDIR).

With --repair, it rebuilds corrupt files that can be derived from others, such as indexes. It never
changes records.

Notes list the records that retention would delete as soon as a broker runs on the directory. If
that broker has its own defaults for retention, pass them with --config or --set.

A broker refuses a catalog.log that has lost its end since a clean stop, or is an older copy.
--accept-catalog accepts the file as it is, and sets log.removal.hold in it: the broker then removes
nothing until you have reviewed the settings and lifted the hold.`,
		Example: `  ottla check ./ottla-data
  ottla check ./backup --config /etc/ottla/server.properties
  ottla check ./ottla-data --repair`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if format != output.Text && format != output.JSON {
				return exit.Usagef("--output %q: allowed: %s, %s", format, output.Text, output.JSON)
			}
			report, err := checkDirectory(cmd, env, args[0], broker, repair, accept)
			if err != nil {
				return err
			}
			if format == output.JSON {
				err = output.PrintJSON(cmd.OutOrStdout(), report)
			} else {
				err = inspect.PrintReport(cmd.OutOrStdout(), report)
			}
			if err == nil && report.Left() > 0 {
				err = exit.ErrFailed
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&repair, "repair", false, "rebuild corrupt files that can be derived from others")
	cmd.Flags().BoolVar(&accept, "accept-catalog", false, "accept an older catalog.log, or the loss of its end, and hold all removal")
	addRetentionFlags(cmd, &broker)
	cmd.Flags().StringVarP(&format, "output", "o", output.Text, "output: text or json")
	return cmd
}

func addRetentionFlags(cmd *cobra.Command, broker *config.Input) {
	cmd.Flags().StringVar(&broker.FileName, "config", "", "the broker's properties `FILE`, for its defaults of retention")
	cmd.Flags().StringArrayVar(&broker.Set, "set", nil, "a configuration key of the broker, `KEY=VALUE`; repeatable")
}

// checkDirectory checks dir for a broker with the given configuration, after accepting its catalog if accept is set.
func checkDirectory(cmd *cobra.Command, env *Env, dir string, in config.Input, repair, accept bool) (_ *inspect.Report, err error) {
	broker, err := inspect.LoadConfig(in)
	if err != nil {
		return nil, err
	}
	if accept {
		note, err := inspect.AcceptCatalog(env.FS, dir)
		if err != nil {
			return nil, err
		}
		output.PrintLine(cmd.ErrOrStderr(), "%s", note) // now, because the check may take long or fail
	}
	return inspect.CheckForBroker(cmd.Context(), env.FS, dir, repair, broker)
}
