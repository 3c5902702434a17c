package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/base/disk"
	"ottla/internal/base/phrase"
	"ottla/internal/base/versions"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/inspect"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/clustertool"
	"ottla/internal/node/config"
)

// New returns the command `ottla cluster`.
func New(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Test, inspect, grow or upgrade a cluster's shared store, import or export its data, and drain brokers",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	cmd.AddCommand(newClusterStatus(env), newClusterCheck(env), newClusterDump(env), newClusterDrain(env),
		newClusterGrow(env), newClusterUpgrade(env), newClusterMoveLog(env), newClusterImport(env),
		newClusterExport(env), newClusterProbe(env), newClusterForgetDatabase(env))
	return cmd
}

func newClusterImport(env *cmdenv.Env) *cobra.Command {
	return onStoreAndLog(env, &cobra.Command{
		Use:   "import DIR",
		Short: "Import a single broker's data directory, or an export, into an empty store",
		Args:  usage.WantArgs(1, 1, "one directory"),
		Long: `Copies a whole data directory into the store: topics, offsets, producers, groups, transactions,
users and ACLs. The directory is not changed, and may be read-only. An export of several volumes
gives a store with several volumes. The import needs up to 2 GiB for temporary files (TMPDIR).

Stop the directory's broker first, and start the cluster's brokers afterwards. If the import is
interrupted, run the same command again. Settings that were made for a single broker's id become
cluster-wide defaults. Before it copies, the command lists what you must decide after a restore.

With --log, the command first tests that database, which the brokers can then use as store.log.`,
		Example: "  ottla cluster import ./ottla-data --store s3://bucket/orders",
	}, func(cmd *cobra.Command, store string, db clustertool.Database, args []string, logger *slog.Logger) error {
		ctx := cmd.Context()
		out := cmd.OutOrStdout()
		if db != nil {
			server, err := clustertool.ExerciseDatabase(ctx, db)
			if err != nil {
				return fmt.Errorf("%w; nothing was imported", err)
			}
			printServer(cmd.ErrOrStderr(), &server)
		}
		announce := func() { printDecisions(cmd, env, args[0], store) }
		if err := clustertool.AnnounceAndImport(ctx, env.FS, args[0], store, logger, announce); err != nil {
			return err
		}
		notes := inspect.ExportDifferences(ctx, env.FS, args[0])
		// The notes come last, because the repair must precede the brokers' start.
		defer inspect.PrintNotes(out, &inspect.Report{Notes: notes})
		if db == nil && len(notes) == 0 {
			output.PrintLine(out, "imported %[2]s into %[1]s; start brokers with: ottla serve --store %[1]s", store, args[0])
			return nil
		}
		output.PrintLine(out, "imported %s into %s", args[0], store)
		if db == nil {
			return nil
		}
		// An import that an earlier version has started is at level 2, and needs the move.
		moved, err := clustertool.MoveLog(ctx, clustertool.MoveOptions{
			FS:       env.FS,
			Location: store,
			Database: db,
			Logger:   logger,
			Confirm:  func(clustertool.MovePlan) error { return nil },
		})
		if err != nil {
			return fmt.Errorf("%w\nThe import is complete. Do not repeat it, but run `ottla cluster move-log`", err)
		}
		output.PrintLine(out, "the store is at level %d; start all brokers with the URL of the database as store.log", moved.Level)
		return nil
	})
}

// printDecisions writes to standard error, because scripts read the result of an import from standard output.
func printDecisions(cmd *cobra.Command, env *cmdenv.Env, dir, store string) {
	w := cmd.ErrOrStderr()
	given := config.Input{FileName: cmd.Flag("config").Value.String(), Environ: env.Environ}
	broker, err := inspect.GivenDefaults(env.FS, dir, given)
	if err != nil {
		output.PrintLine(w, "note: the preview of retention ignores the given settings: %v", err)
	}
	inspect.PrintDecisions(cmd.Context(), w, env.FS, dir, broker, "ottla serve --store "+phrase.ShellWord(store))
}

func newClusterExport(env *cmdenv.Env) *cobra.Command {
	acceptLoss := false
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Copy a cluster's data into a new data directory",
		Args:  usage.WantArgs(1, 1, "one directory"),
		Long: `Copies a snapshot of the store into a directory. The brokers can keep running, so this also works as
a backup. The command verifies the copy. If an object is corrupt, it reports the object, leaves DIR
empty and exits with 1.

With one volume, a single broker can serve the copy. With several, DIR gets a directory for each,
all as of one moment. If clients are writing, the command then pauses the brokers' commits for a
second. For that, it needs to read the object "secret", and to reach each broker at its
store.peer.port.

With --accept-loss, the copy omits corrupt records, and the command lists them. All other records
keep their offsets. Stop all brokers first, and then import the copy into a new store. The original
store is not changed. This also works if no broker can serve a volume.

If the store's log is in a database, the command needs --log. With --accept-loss, it also works
without the database, or with one that has lost rows, and says which commits it may lack.`,
		Example: "  ottla cluster export ./copy --store s3://bucket/orders\n  ottla check ./copy",
	}
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false,
		"omit corrupt records and lost commits from the copy, and list them")
	run := func(cmd *cobra.Command, store string, db clustertool.Database, args []string, logger *slog.Logger) error {
		o := clustertool.ExportOptions{FS: env.FS, Location: store, Dir: args[0], Database: db, Logger: logger}
		o.Doubtful = func(volume uint32) {
			output.PrintLine(cmd.OutOrStdout(), "note: the database has had a failover, so the copy may lack the newest commits of volume %d. Keep your earlier backups, and export again when all volumes are served", volume)
		}
		var err error
		if acceptLoss {
			err = exportSalvaged(cmd.Context(), o, cmd.OutOrStdout())
		} else {
			err = exportVerified(cmd.Context(), o, cmd.ErrOrStderr())
		}
		switch {
		case err == nil:
			notes := inspect.ExportDifferences(cmd.Context(), env.FS, o.Dir)
			inspect.PrintNotes(cmd.OutOrStdout(), &inspect.Report{Notes: notes})
			output.PrintLine(cmd.OutOrStdout(),
				"exported %[1]s to %[2]s; check the copy with: ottla check %[2]s", store, o.Dir)
		case errors.Is(err, clustertool.ErrNoDatabase), errors.Is(err, clustertool.ErrRowsLost),
			errors.Is(err, clustertool.ErrDatabaseFailed):
			err = fmt.Errorf("%w\nNothing was exported. To do without the commits that only the database has, use: --accept-loss --log ''", err)
		}
		return err
	}
	return onStoreAndLog(env, cmd, run)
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
				output.PrintLine(w, "problem: %s: %s", p.Where, p.Text)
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
	// A salvage can fail and still have a report, which is then printed with the error.
	var salvageErr error
	o.Salvage = func(all []clustertool.Copied) error {
		report, salvageErr = inspect.SalvageAll(ctx, o.FS, all)
		if report == nil {
			return salvageErr
		}
		return nil // Keep the exported directory, because the operator may be able to repair the remaining problems.
	}
	if err := clustertool.Export(ctx, o); err != nil {
		return err
	}
	if salvageErr != nil {
		inspect.PrintNotes(w, report)
		return salvageErr
	}
	report.Oldest = versions.Oldest{} // The export has added files since the check.
	err := inspect.PrintReport(w, report)
	if err == nil && report.Left() > 0 {
		err = exit.ErrFailed
	}
	return err
}

// The broker's key for the store, and its environment variable.
const (
	storeKey      = "store"
	storeVariable = "OTTLA_STORE"
)

const bucketLocations = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azblob://ACCOUNT/CONTAINER/PREFIX"

// storeAction is the work of a command on the store at a location.
type storeAction func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error

// onStore adds the --store flag to cmd, and sets cmd to run do with the store.
func onStore(env *cmdenv.Env, cmd *cobra.Command, do storeAction) *cobra.Command {
	cmd.Flags().String("store", "",
		"`LOCATION` of the cluster's shared store: "+bucketLocations+", or a directory; also "+storeVariable)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		store, origin, err := brokerSetting(cmd, env, "store", storeVariable, storeKey)
		if err != nil {
			return err
		}
		if store == "" {
			hint := ""
			if cmd.Name() == "status" {
				hint = "\nTo list the running brokers without access to the store, use `ottla broker list`."
			}
			return exit.Usagef("specify the store: --store %s, or --store DIRECTORY, or set %s%s", bucketLocations, storeVariable, hint)
		}
		if strings.HasPrefix(store, "postgres://") || strings.HasPrefix(store, "postgresql://") {
			// Later errors would show the password.
			return exit.Usagef("%s takes a bucket or a directory; give the URL of a database as --log", origin)
		}
		if origin == storeVariable {
			// The variable may be left over from work on another cluster, and some commands cannot be undone.
			inFile, place, err := fileSetting(cmd, storeKey)
			if err != nil {
				return err
			}
			if inFile != "" && inFile != store {
				return exit.Usagef("%s and %s name different stores; choose one with --store", storeVariable, place)
			}
		}
		logger := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
		err = do(cmd, store, args, logger)
		auditClusterCommand(env, cmd, store, args, err, logger)
		return err
	}
	return cmd
}
