package clustercmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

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
)

func newClusterStatus(env *cmdenv.Env) *cobra.Command {
	format := output.Text
	measure := time.Duration(0)
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the brokers, the volumes that they serve, and the store's size and cost",
		Args:  onlyFlags,
		Long: `Shows the brokers that share a store, and each volume with its owner, load and cost. It also shows
why a broker is unfit for volumes, the settings on which the brokers disagree, and the time before
which all deleted records are gone. It needs only the store, and waits up to four seconds for
each broker's heartbeat.

It shows which volumes need a database for their newest commits, and what each broker reports about
that. With --log, it also tests the database itself, which helps if no broker can start.

It names the oldest version of Ottla that can open the data. Below store level 3, it reads the
volumes for that, which needs temporary files (TMPDIR), and --log if the store has a database.

Load and the cost of requests are the present rates, measured between two heartbeats. If the load
is uneven, use --measure for a longer average. Costs use the list prices of the bucket's provider,
or those of S3 for a directory.

Settings of the bucket can delete or archive data, or keep deleted data. The command shows what it
and the brokers have found, or says that it could not check.`,
		Example: "  ottla cluster status --store s3://bucket/orders\n  ottla cluster status --measure 1m --store s3://bucket/orders",
	}
	cmd.Flags().StringVarP(&format, "output", "o", output.Text, "output: text or json")
	cmd.Flags().DurationVar(&measure, "measure", 0, "measure load and cost for this much longer, such as 1m")
	run := func(cmd *cobra.Command, store string, db clustertool.Database, _ []string, logger *slog.Logger) error {
		if format != output.Text && format != output.JSON {
			return exit.Usagef("--output %q: allowed: %s, %s", format, output.Text, output.JSON)
		}
		if measure < 0 {
			return exit.Usagef("--measure %s: must not be negative", measure)
		}
		s, err := clustertool.Status(cmd.Context(), store, measure, logger)
		if err != nil {
			return err
		}
		if db != nil {
			if err := s.CheckDatabase(cmd.Context(), store, db, logger); err != nil {
				return err
			}
		}
		oldest := oldestOfCluster(cmd.Context(), &s, clustertool.InspectOptions{
			FS:       env.FS,
			Temp:     os.TempDir(),
			Location: store,
			Database: db,
		})
		if format == output.JSON {
			return output.PrintJSON(cmd.OutOrStdout(), struct {
				clustertool.ClusterStatus
				versions.Oldest
			}{s, oldest})
		}
		printClusterStatus(cmd.OutOrStdout(), &s)
		inspect.PrintOldest(cmd.OutOrStdout(), oldest)
		return nil
	}
	return onStoreAndLog(env, cmd, run)
}

func printClusterStatus(w io.Writer, s *clustertool.ClusterStatus) {
	isServing := func(b clustertool.BrokerStatus) bool { return b.Lives && (b.Serves() || len(b.Volumes) > 0) }
	if !slices.ContainsFunc(s.Brokers, isServing) {
		output.PrintLine(w, "no broker is serving")
	}
	for _, b := range s.Brokers {
		state := brokerState(s, &b)
		if b.Drained {
			state += ", drained"
		}
		output.PrintLine(w, "broker %d  %s  epoch %d  version %s%s",
			b.ID, state, b.Epoch, b.Version, rackSuffix(b.Rack))
		for _, name := range slices.Sorted(maps.Keys(b.Listeners)) {
			output.PrintLine(w, "  %s %s", name, b.Listeners[name])
		}
	}
	printFitness(w, s)
	printRacks(w, s)
	for _, v := range s.Volumes {
		output.PrintLine(w, "volume %d of %d  %s", v.Number, v.Modulus, volumeState(&v))
		if v.Damaged {
			output.PrintLine(w, "  its newest log object is corrupt; for the name and the remedy, run: ottla cluster check")
		}
	}
	if len(s.Volumes) < int(s.VolumesWanted) {
		output.PrintLine(w, "growing to %d volumes", s.VolumesWanted)
	}
	first := ""
	takeover := "a takeover"
	if len(s.Volumes) > 1 {
		first = "volume 0: "
		takeover = "a takeover of all volumes"
	}
	output.PrintLine(w, "store: %d objects, %.1f MiB; %sepoch %d, position %d; %s reads %.1f MiB of the log",
		s.Objects, float64(s.Bytes)/(1<<20), first, s.Epoch, s.Position, takeover, float64(s.LogBytes)/(1<<20))
	printLevel(w, s)
	printLog(w, s)
	printBucket(w, s.Bucket)
	output.PrintLine(w, "erasure: %s", s.Erasure.Summary())
	for _, problem := range s.Erasure.Problems {
		output.PrintLine(w, "erasure is held up: %s", phrase.Typed(problem))
	}
	for _, delay := range s.Erasure.Delays {
		output.PrintLine(w, "erasure is delayed, because only what all brokers would delete is deleted: %s", phrase.Typed(delay))
	}
	requests := "unknown"
	if s.Cost.Seconds > 0 {
		requests = fmt.Sprintf("$%.2f at the rate of the last %d s", s.Cost.Requests, s.Cost.Seconds)
	}
	output.PrintLine(w, "daily cost on %s: storage $%.2f, requests %s", s.Cost.Prices.Service, s.Cost.Storage, requests)
	printPrices(w, s.Cost.Prices)
}

// printLevel prints the level of the store, if the status has one.
func printLevel(w io.Writer, s *clustertool.ClusterStatus) {
	if s.Level == 0 {
		return
	}
	if s.Level < versions.LevelMax {
		output.PrintLine(w, "level %d; see: ottla cluster upgrade --help", s.Level)
		return
	}
	output.PrintLine(w, "level %d", s.Level)
}

// printFitness prints the controller's judgement of the brokers.
func printFitness(w io.Writer, s *clustertool.ClusterStatus) {
	const unknown = "unfit brokers and differences of settings are unknown: "
	if s.Fitness == nil {
		switch {
		case s.Level == 1:
			output.PrintLine(w, unknown+"they are not checked at level 1")
		// The controller is the owner of volume 0.
		case len(s.Volumes) == 0 || s.Volumes[0].Owner == nil:
			output.PrintLine(w, unknown+"there is no live controller")
		default:
			output.PrintLine(w, unknown+"the controller, broker %d, does not report them", *s.Volumes[0].Owner)
		}
		return
	}
	for _, id := range slices.Sorted(maps.Keys(s.Fitness.Unfit)) {
		output.PrintLine(w, "broker %d is unfit: %s", id, phrase.Typed(s.Fitness.Unfit[id]))
	}
	for _, difference := range s.Fitness.Differences {
		output.PrintLine(w, "settings differ: %s", phrase.Typed(difference))
	}
	if len(s.Fitness.Unfit)+len(s.Fitness.Differences) == 0 {
		output.PrintLine(w, "the controller has found no unfit broker, and no difference of settings")
	}
}

// brokerState describes the role of a broker. Its published state refers only to volume 0.
func brokerState(s *clustertool.ClusterStatus, b *clustertool.BrokerStatus) string {
	state := string(b.State)
	if len(s.Volumes) > 1 && len(b.Volumes) > 0 {
		var numbers []string
		for _, v := range b.Volumes {
			numbers = append(numbers, fmt.Sprint(v.Number))
		}
		state = "serves volumes "
		if len(numbers) == 1 {
			state = "serves volume "
		}
		state += strings.Join(numbers, ",")
		if b.Serves() {
			state += " as controller"
		}
	}
	switch {
	case b.Lives:
		return state
	case b.State == "left":
		return "stopped"
	}
	return "no heartbeat; last state: " + state
}

func volumeState(v *clustertool.VolumeStatus) string {
	switch {
	case v.Owner == nil && v.Position == 0:
		return "no live owner, and no log in the store"
	case v.Owner == nil:
		return "no live owner: its partitions are unavailable"
	}
	load := "load unknown"
	cost := "cost unknown"
	if v.Load != nil {
		load = fmt.Sprintf("writes %s/s  %.1f requests/s",
			phrase.Bytes(v.Load.BytesPerSecond), v.Load.RequestsPerSecond)
	}
	if v.Cost != nil {
		cost = fmt.Sprintf("$%.2f a day", *v.Cost)
	}
	return fmt.Sprintf("broker %d  epoch %d  %s  %s", *v.Owner, v.Epoch, load, cost)
}

func newClusterCheck(env *cmdenv.Env) *cobra.Command {
	return onStoreAndLog(env, &cobra.Command{
		Use:   "check",
		Short: "Check the data in a cluster's store for corruption",
		Args:  onlyFlags,
		Long: `Reads all data from the store, and checks it as "ottla check" does. The brokers can keep running,
and are not contacted. The check needs up to 1 GiB for temporary files (TMPDIR). The exit code is 1
if a problem is found. If the store's log is in a database, the command needs --log.

It also compares the volumes with each other: their lists of topics and settings, and each open
transaction with its coordinator. They differ only if one has lost commits.`,
		Example: `  ottla cluster check --store s3://bucket/orders
  ottla cluster check --store s3://bucket/orders --log postgres://ottla@db/ottla
  ottla cluster check --config /etc/ottla/server.properties`,
	}, func(cmd *cobra.Command, store string, db clustertool.Database, _ []string, logger *slog.Logger) error {
		var report inspect.Report
		o := clustertool.InspectOptions{FS: env.FS, Temp: os.TempDir(), Location: store, Database: db, Logger: logger}
		err := clustertool.InspectStore(cmd.Context(), o, func(v clustertool.Inspected) error {
			part, err := inspect.CheckStored(cmd.Context(), v)
			if err == nil {
				report.Add(part)
			}
			return err
		})
		if err == nil && report.Volumes > 1 {
			err = report.CompareStore(cmd.Context(), o)
		}
		if errors.Is(err, disk.ErrDamaged) {
			err = fmt.Errorf("%w\nRestore the object, or copy all intact records with: ottla cluster export DIR --accept-loss", err)
		}
		if err != nil {
			report.Oldest = inspect.Unverified
		}
		if err == nil || report.Left() > 0 { // never print "0 problems" if a volume was not checked
			err = errors.Join(err, inspect.PrintReport(cmd.OutOrStdout(), &report))
		}
		if err == nil && report.Left() > 0 {
			err = exit.ErrFailed
		}
		return err
	})
}

func newClusterDump(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "dump FILE",
		Short:   "Print a file from a cluster's store",
		Args:    usage.WantArgs(1, 1, "one file path, relative to the data directory"),
		Example: "  ottla cluster dump catalog.log --store s3://bucket/orders\n  ottla cluster dump producers --volume 2 --store s3://bucket/orders",
	}
	number := cmd.Flags().Uint32("volume", 0, "the `number` of the volume that has the file (default 0)")
	run := func(cmd *cobra.Command, store string, db clustertool.Database, args []string, logger *slog.Logger) error {
		o := clustertool.InspectOptions{
			FS:       env.FS,
			Temp:     os.TempDir(),
			Location: store,
			Volume:   number,
			Database: db,
			Logger:   logger,
		}
		return clustertool.InspectStore(cmd.Context(), o, func(v clustertool.Inspected) error {
			if v.Doubtful {
				output.PrintLine(cmd.ErrOrStderr(), "note: the database has had a failover, so the file may lack the newest commits of volume %d", *number)
			}
			_, err := inspect.Dump(v.FS, filepath.Join(v.Dir, args[0]), cmd.OutOrStdout())
			if errors.Is(err, fs.ErrNotExist) && v.Share.Modulus > 1 {
				if other, found := inspect.VolumeOf(v, args[0]); found && other != *number {
					return fmt.Errorf("%s belongs to another volume; use --volume %d", args[0], other)
				}
			}
			return err
		})
	}
	return onStoreAndLog(env, cmd, run)
}

func newClusterDrain(env *cmdenv.Env) *cobra.Command {
	undo := false
	cmd := &cobra.Command{
		Use:   "drain BROKER",
		Short: "Make a broker hand over its volumes, and prevent it from taking any again",
		Args:  usage.WantArgs(1, 1, "one broker id"),
		Long: `Makes a broker hand over all its volumes to the other brokers, for example before you shut down its
machine. They move one at a time, within a few seconds each; "ottla cluster status" shows when the
broker stands by. It then still directs clients to the others. If all brokers are drained, the
cluster is unavailable. --undo allows the broker to serve again.`,
		Example: "  ottla cluster drain 1001 --store s3://bucket/orders\n  ottla cluster drain 1001 --undo --store s3://bucket/orders",
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "allow the broker to serve again")
	return onStore(env, cmd, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || id < 0 {
			return exit.Usagef("%q is not a broker id (see `ottla cluster status`)", args[0])
		}
		if err := clustertool.Drain(cmd.Context(), store, int32(id), undo, logger); err != nil {
			return err
		}
		if undo {
			of := ""
			if !cmd.Flags().Changed("store") {
				of = " in " + store
			}
			output.PrintLine(cmd.OutOrStdout(), "broker %d may serve again%s", id, of)
		} else {
			output.PrintLine(cmd.OutOrStdout(), "broker %d will hand over within a few seconds if it is serving. It remains a standby until you run: ottla cluster drain %d --undo --store %s", id, id, store)
		}
		return nil
	})
}
