package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"ottla/internal/base/disk"
	"ottla/internal/cli/inspect"
	"ottla/internal/node/clustertool"
)

func newCluster(env *Env) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Inspect, grow or upgrade a cluster's shared store, import or export its data, and drain brokers", Args: wantSubcommand, RunE: showHelp}
	cmd.AddCommand(newClusterStatus(), newClusterCheck(env), newClusterDump(env), newClusterDrain(), newClusterGrow(env), newClusterUpgrade(env), newTransfer(env, &cobra.Command{
		Use: "import DIR", Short: "Import a single broker's data directory, or an export, into an empty store",
		Long: `Copies a whole data directory into the store: topics, offsets, producers, groups, transactions,
users and ACLs. The directory is not changed, and may be read-only. An export of several volumes
gives a store with several volumes. The import needs up to 2 GiB for temporary files (TMPDIR).

Stop the directory's broker first, and start the cluster's brokers afterwards. If the import is
interrupted, run the same command again.`,
		Example: "  ottla cluster import ./ottla-data --store s3://bucket/orders",
	}, "imported %[2]s into %[1]s; start brokers with: ottla serve --store %[1]s", func(ctx context.Context, fsys disk.FS, dir, store string, logger *slog.Logger) error {
		return clustertool.Import(ctx, fsys, dir, store, logger)
	}), newClusterExport(env))
	return cmd
}

func newClusterExport(env *Env) *cobra.Command {
	acceptLoss := false
	cmd := &cobra.Command{
		Use: "export DIR", Short: "Copy a cluster's data into a new data directory",
		Long: `Copies a snapshot of the store into a directory. The brokers can keep running, so this also works as a
backup. The command verifies the copy. If an object is corrupt, it reports the object, leaves DIR
empty and exits with 1.

With one volume, a single broker can serve the copy. With several, DIR gets a directory for each, all
as of one moment. If clients are writing, the command then pauses the brokers' commits for a second.
For that, it needs to read the object "secret", and to reach each broker at its store.peer.port.

With --accept-loss, the copy omits corrupt records, and the command lists them. All other records
keep their offsets. Stop all brokers first, and then import the copy into a new store. The original
store is not changed. This also works if no broker can serve a volume.`,
		Example: "  ottla cluster export ./copy --store s3://bucket/orders\n  ottla check ./copy",
	}
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "omit corrupt records from the copy, and list them")
	return newTransfer(env, cmd, "exported %[1]s to %[2]s; check the copy with: ottla check %[2]s", func(ctx context.Context, fsys disk.FS, dir, store string, logger *slog.Logger) error {
		o := clustertool.ExportOptions{FS: fsys, Location: store, Dir: dir, Logger: logger}
		if acceptLoss {
			return exportSalvaged(ctx, o, cmd.OutOrStdout())
		}
		return exportVerified(ctx, o, cmd.ErrOrStderr())
	})
}

// exportVerified exports a cluster's object store to a directory and verifies the result. If the data is corrupt, it
// prints the problems and exports nothing.
func exportVerified(ctx context.Context, o clustertool.ExportOptions, w io.Writer) error {
	o.Finish = func(copied disk.FS, dir string) error {
		report, err := inspect.VerifyExport(ctx, copied, dir)
		if report != nil {
			var sum inspect.Report
			sum.Add(report) // adds the volume to the location of each problem
			for _, p := range sum.Problems {
				printLine(w, "problem: %s: %s", p.Where, p.Text)
			}
		}
		return err
	}
	err := clustertool.Export(ctx, o)
	if errors.Is(err, disk.ErrDamaged) {
		return fmt.Errorf("%w\nNothing was exported. Restore the object, or copy all intact records with --accept-loss", err)
	}
	return err
}

// exportSalvaged exports the intact data of a cluster's object store to a directory, and prints what was lost.
func exportSalvaged(ctx context.Context, o clustertool.ExportOptions, w io.Writer) error {
	var report *inspect.Report
	var salvageErr error
	o.Salvage = func(all []clustertool.Copied) error {
		if report, salvageErr = inspect.SalvageAll(ctx, o.FS, all); report == nil {
			return salvageErr
		}
		return nil // Keep the exported directory, because the operator may be able to repair the remaining problems.
	}
	if err := clustertool.Export(ctx, o); err != nil {
		return err
	}
	if salvageErr != nil {
		printNotes(w, report)
		return salvageErr
	}
	err := printReport(w, report)
	if err == nil && report.Left() > 0 {
		err = errFailed
	}
	return err
}

func newTransfer(env *Env, cmd *cobra.Command, done string, do func(ctx context.Context, fsys disk.FS, dir, store string, logger *slog.Logger) error) *cobra.Command {
	cmd.Args = wantArgs(1, 1, "one directory")
	return onStore(cmd, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		if err := do(cmd.Context(), env.FS, args[0], store, logger); err != nil {
			return err
		}
		printLine(cmd.OutOrStdout(), done, store, args[0])
		return nil
	})
}

// onStore adds the required --store flag to cmd, and sets cmd to run do with its value.
func onStore(cmd *cobra.Command, do func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error) *cobra.Command {
	store := ""
	cmd.Flags().StringVar(&store, "store", "", "the cluster's shared store: s3://BUCKET/PREFIX, or a `directory`")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if store == "" {
			return usageError{errors.New("specify the store: --store s3://BUCKET/PREFIX, or --store DIRECTORY")}
		}
		return do(cmd, store, args, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
	}
	return cmd
}
