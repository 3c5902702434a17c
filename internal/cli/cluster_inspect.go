package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/inspect"
	"ottla/internal/node/clustertool"
)

func newClusterStatus() *cobra.Command {
	output := outputText
	cmd := &cobra.Command{
		Use: "status", Short: "Show the brokers, the volumes that they serve, and the store's size and cost", Args: noArgs,
		Long: `Shows the brokers that share a store, and each volume with its owner, load and cost. It contacts only
the store, and waits up to four seconds for each broker's heartbeat.

Costs use the prices of S3 Standard in us-east-1. They cover the stored data, and each broker's
average request rate since it started. The figures of a volume are averages since its owner
opened it.`,
		Example: "  ottla cluster status --store s3://bucket/orders",
	}
	cmd.Flags().StringVarP(&output, "output", "o", outputText, "output: text or json")
	return onStore(cmd, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		if output != outputText && output != outputJSON {
			return usageError{fmt.Errorf("--output %q: allowed: %s, %s", output, outputText, outputJSON)}
		}
		s, err := clustertool.Status(cmd.Context(), store, logger)
		switch {
		case err != nil:
			return err
		case output == outputJSON:
			return printJSON(cmd.OutOrStdout(), s)
		}
		printClusterStatus(cmd.OutOrStdout(), &s)
		return nil
	})
}

func printClusterStatus(w io.Writer, s *clustertool.ClusterStatus) {
	if !slices.ContainsFunc(s.Brokers, func(b clustertool.BrokerStatus) bool {
		return b.Lives && (b.Serves() || len(b.Volumes) > 0)
	}) {
		printLine(w, "no broker is serving")
	}
	for _, b := range s.Brokers {
		state := brokerState(s, &b)
		if b.Drained {
			state += ", drained"
		}
		printLine(w, "broker %d  %s  epoch %d  version %s", b.ID, state, b.Epoch, b.Version)
		for name, address := range b.Listeners {
			printLine(w, "  %s %s", name, address)
		}
	}
	for _, v := range s.Volumes {
		printLine(w, "volume %d of %d  %s", v.Number, v.Modulus, volumeState(&v))
	}
	if len(s.Volumes) < int(s.VolumesWanted) {
		printLine(w, "growing to %d volumes", s.VolumesWanted)
	}
	first, takeover := "", "a takeover"
	if len(s.Volumes) > 1 {
		first, takeover = "volume 0: ", "a takeover of all volumes"
	}
	printLine(w, "store: %d objects, %.1f MiB; %sepoch %d, position %d; %s reads %.1f MiB of the log",
		s.Objects, float64(s.Bytes)/(1<<20), first, s.Epoch, s.Position, takeover, float64(s.LogBytes)/(1<<20))
	switch {
	case s.Level == 1:
		printLine(w, "level 1; see: ottla cluster upgrade --help")
	case s.Level > 1:
		printLine(w, "level %d", s.Level)
	}
	requests := "unknown until the brokers have run for a minute"
	if s.Cost.Requests > 0 {
		requests = fmt.Sprintf("$%.2f", s.Cost.Requests)
	}
	printLine(w, "daily cost on S3: storage $%.2f, requests %s", s.Cost.Storage, requests)
}

// brokerState describes the role of a broker. Its published state refers only to volume 0.
func brokerState(s *clustertool.ClusterStatus, b *clustertool.BrokerStatus) string {
	state := string(b.State)
	if len(s.Volumes) > 1 && len(b.Volumes) > 0 {
		var numbers []string
		for _, v := range b.Volumes {
			numbers = append(numbers, fmt.Sprint(v.Number))
		}
		if state = "serves volumes "; len(numbers) == 1 {
			state = "serves volume "
		}
		if state += strings.Join(numbers, ","); b.Serves() {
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
	load, cost := "load unknown", "cost unknown"
	if v.Load != nil {
		load = fmt.Sprintf("writes %s/s  %.1f requests/s", phrase.Bytes(v.Load.BytesPerSecond), v.Load.RequestsPerSecond)
		cost += " in the first minute"
	}
	if v.Cost != nil {
		cost = fmt.Sprintf("$%.2f a day", *v.Cost)
	}
	return fmt.Sprintf("broker %d  epoch %d  %s  %s", *v.Owner, v.Epoch, load, cost)
}

func newClusterCheck(env *Env) *cobra.Command {
	return onStore(&cobra.Command{
		Use: "check", Short: "Check the data in a cluster's store for corruption", Args: noArgs,
		Long: `Reads all data from the store, and checks it as "ottla check" does. The brokers can keep running,
and are not contacted. The check needs up to 1 GiB for temporary files (TMPDIR). The exit code is 1
if a problem is found.`,
	}, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		var report inspect.Report
		o := clustertool.InspectOptions{FS: env.FS, Temp: os.TempDir(), Location: store, Logger: logger}
		err := clustertool.InspectStore(cmd.Context(), o, func(v clustertool.Inspected) error {
			part, err := inspect.CheckVolume(cmd.Context(), v.FS, v.Dir, v.Share, false)
			if err == nil {
				report.Add(part)
			}
			return err
		})
		if err == nil || report.Left() > 0 { // never print "0 problems" if a volume was not checked
			err = errors.Join(err, printReport(cmd.OutOrStdout(), &report))
		}
		if err == nil && report.Left() > 0 {
			err = errFailed
		}
		return err
	})
}

func newClusterDump(env *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "dump FILE", Short: "Print a file from a cluster's store", Args: wantArgs(1, 1, "one file path, relative to the data directory"),
		Example: "  ottla cluster dump catalog.log --store s3://bucket/orders\n  ottla cluster dump producers --volume 2 --store s3://bucket/orders",
	}
	number := cmd.Flags().Uint32("volume", 0, "the `number` of the volume that has the file (default 0)")
	return onStore(cmd, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		o := clustertool.InspectOptions{FS: env.FS, Temp: os.TempDir(), Location: store, Volume: number, Logger: logger}
		return clustertool.InspectStore(cmd.Context(), o, func(v clustertool.Inspected) error {
			_, err := inspect.Dump(v.FS, filepath.Join(v.Dir, args[0]), cmd.OutOrStdout())
			if errors.Is(err, fs.ErrNotExist) && v.Share.Modulus > 1 {
				if other, found := inspect.VolumeOf(v, args[0]); found && other != *number {
					return fmt.Errorf("%s belongs to another volume; use --volume %d", args[0], other)
				}
			}
			return err
		})
	})
}

func newClusterDrain() *cobra.Command {
	undo := false
	cmd := &cobra.Command{
		Use: "drain BROKER", Short: "Make a broker hand over its volumes, and prevent it from taking any again", Args: wantArgs(1, 1, "one broker id"),
		Long: `Makes a broker hand over all its volumes to the other brokers, for example before you shut down its
machine. They move one at a time, within a few seconds each; "ottla cluster status" shows when the
broker stands by. It then still directs clients to the others. If all brokers are drained, the
cluster is unavailable. --undo allows the broker to serve again.`,
		Example: "  ottla cluster drain 1001 --store s3://bucket/orders\n  ottla cluster drain 1001 --undo --store s3://bucket/orders",
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "allow the broker to serve again")
	return onStore(cmd, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || id < 0 {
			return usageError{fmt.Errorf("%q is not a broker id (see `ottla cluster status`)", args[0])}
		}
		if err := clustertool.Drain(cmd.Context(), store, int32(id), undo, logger); err != nil {
			return err
		}
		if undo {
			printLine(cmd.OutOrStdout(), "broker %d may serve again", id)
		} else {
			printLine(cmd.OutOrStdout(), "broker %d will hand over within a few seconds if it is serving. It remains a standby until you run: ottla cluster drain %d --undo --store %s", id, id, store)
		}
		return nil
	})
}
