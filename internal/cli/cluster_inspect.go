package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"ottla/internal/disk"
	"ottla/internal/inspect"
	"ottla/internal/node"
)

func newClusterStatus() *cobra.Command {
	output := outputText
	cmd := &cobra.Command{
		Use: "status", Short: "Show the serving and standby brokers, and the store's size and cost", Args: noArgs,
		Long: `Shows the brokers that share a store. It contacts only the store, and waits up to four seconds for
each broker's heartbeat.

Costs use the prices of S3 Standard in us-east-1. They cover the stored data, and each broker's
average request rate since it started.`,
		Example: "  ottla cluster status --store s3://bucket/orders",
	}
	cmd.Flags().StringVarP(&output, "output", "o", outputText, "output: text or json")
	return onStore(cmd, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		if output != outputText && output != outputJSON {
			return usageError{fmt.Errorf("--output %q: allowed: %s, %s", output, outputText, outputJSON)}
		}
		s, err := node.Status(cmd.Context(), store, logger)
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

func printClusterStatus(w io.Writer, s *node.ClusterStatus) {
	if !slices.ContainsFunc(s.Brokers, func(b node.BrokerStatus) bool { return b.Lives && b.Serves() }) {
		printLine(w, "no broker is serving")
	}
	for _, b := range s.Brokers {
		state := string(b.State)
		if !b.Lives && state == "left" {
			state = "stopped"
		} else if !b.Lives {
			state = "no heartbeat; last state: " + state
		}
		if b.Drained {
			state += ", drained"
		}
		printLine(w, "broker %d  %s  epoch %d  version %s", b.ID, state, b.Epoch, b.Version)
		for name, address := range b.Listeners {
			printLine(w, "  %s %s", name, address)
		}
	}
	printLine(w, "store: %d objects, %.1f MiB; epoch %d, position %d; a takeover reads %.1f MiB of the log",
		s.Objects, float64(s.Bytes)/(1<<20), s.Epoch, s.Position, float64(s.LogBytes)/(1<<20))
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

func newClusterCheck(env *Env) *cobra.Command {
	return onStore(&cobra.Command{
		Use: "check", Short: "Check the data in a cluster's store for corruption", Args: noArgs,
		Long: `Reads all data from the store, and checks it as "ottla check" does. The brokers can keep running,
and are not contacted. The check needs up to 1 GiB for temporary files (TMPDIR). The exit code is 1
if a problem is found.`,
	}, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		return node.InspectStore(cmd.Context(), env.FS, os.TempDir(), store, logger, func(fsys disk.FS, dir string) error {
			report, err := inspect.Check(cmd.Context(), fsys, dir, false)
			if err == nil {
				err = printReport(cmd.OutOrStdout(), report)
			}
			if err == nil && report.Left() > 0 {
				err = errFailed
			}
			return err
		})
	})
}

func newClusterDump(env *Env) *cobra.Command {
	return onStore(&cobra.Command{
		Use: "dump FILE", Short: "Print a file from a cluster's store", Args: wantArgs(1, 1, "one file path, relative to the data directory"),
		Example: "  ottla cluster dump catalog.log --store s3://bucket/orders",
	}, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		return node.InspectStore(cmd.Context(), env.FS, os.TempDir(), store, logger, func(fsys disk.FS, dir string) error {
			_, err := inspect.Dump(fsys, filepath.Join(dir, args[0]), cmd.OutOrStdout())
			return err
		})
	})
}

func newClusterDrain() *cobra.Command {
	undo := false
	cmd := &cobra.Command{
		Use: "drain BROKER", Short: "Make a broker hand over to a standby, and prevent it from taking over again", Args: wantArgs(1, 1, "one broker id"),
		Long: `Makes a broker hand over cleanly within a few seconds, for example before you shut down its machine.
It then remains a standby, and still directs clients to the serving broker. If all brokers are
drained, the cluster is unavailable. --undo allows the broker to serve again.`,
		Example: "  ottla cluster drain 1001 --store s3://bucket/orders\n  ottla cluster drain 1001 --undo --store s3://bucket/orders",
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "allow the broker to serve again")
	return onStore(cmd, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || id < 0 {
			return usageError{fmt.Errorf("%q is not a broker id (see `ottla cluster status`)", args[0])}
		}
		if err := node.Drain(cmd.Context(), store, int32(id), undo, logger); err != nil {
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
