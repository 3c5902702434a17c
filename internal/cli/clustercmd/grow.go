package clustercmd

import (
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/clustertool"
)

func newClusterGrow(env *cmdenv.Env) *cobra.Command {
	yes := false
	volumes := 0
	cmd := &cobra.Command{
		Use:   "grow --volumes N",
		Short: "Split a store into more volumes, so that more brokers share the load",
		Args:  usage.NoArgs,
		Long: `Raises the number of volumes. The partitions are spread over the volumes, and the volumes over the
brokers. The new count must be a multiple of the current one, and at most 256. It can never shrink.
The command shows the daily cost, and asks before it starts.

The running brokers split one volume at a time while clients write. No records are copied, and the
volume's partitions pause as in a handover. If you interrupt the command, the brokers continue; run
it again to see their progress.`,
		Example: "  ottla cluster grow --volumes 6 --store s3://bucket/orders",
	}
	cmd.Flags().IntVar(&volumes, "volumes", 0, "the new `number` of volumes")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return onStore(env, cmd, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		if !cmd.Flags().Changed("volumes") {
			return exit.Usage(errors.New("specify the new number of volumes: --volumes N"))
		}
		out := cmd.OutOrStdout()
		progress := cmd.ErrOrStderr()
		grown, err := clustertool.Grow(cmd.Context(), clustertool.GrowOptions{
			Location: store,
			Volumes:  volumes,
			Logger:   logger,
			Confirm: func(p clustertool.GrowPlan) error {
				printGrowPlan(progress, store, p)
				if yes {
					return nil
				}
				return askToContinue(env.Stdin, progress)
			},
			Progress: func(ready int, stalled time.Duration) {
				if stalled > 0 {
					output.PrintLine(progress, "no progress for %s, still waiting; see `ottla cluster status` and the brokers' logs", stalled)
				} else {
					output.PrintLine(progress, "%d of %d volumes are ready", ready, volumes)
				}
			},
		})
		switch {
		case errors.Is(err, clustertool.ErrVolumeCount):
			return exit.Usage(err)
		case err != nil:
			return err
		case grown:
			output.PrintLine(out, "%s now has %d volumes", store, volumes)
		case volumes == 1:
			output.PrintLine(out, "%s already has 1 volume", store)
		default:
			output.PrintLine(out, "%s already has %d volumes", store, volumes)
		}
		return nil
	})
}

// writesPerGiB estimates the requests that a GiB of bulk writes adds: one for each 4 MiB, and a tenth more.
const writesPerGiB = 280

func printGrowPlan(w io.Writer, store string, p clustertool.GrowPlan) {
	output.PrintLine(w, "On %s, %d volumes that are never idle cost $%.2f a day in requests, instead of $%.2f for %d.",
		p.Prices.Service, p.To, p.Cost*float64(p.To), p.Cost*float64(p.From), p.From)
	output.PrintLine(w, "That assumes an upload every %s for each. Idle volumes cost much less, and bulk writes add $%.4f for each GiB.",
		p.Interval, writesPerGiB*p.Prices.Write)
	output.PrintLine(w, "These are the list prices of %s, %s.", p.Prices.Service, p.Prices.Class)
	if p.To%p.Brokers != 0 {
		output.PrintLine(w, "%d volumes do not divide evenly among the %d running brokers: some get %d, and others %d.",
			p.To, p.Brokers, p.To/p.Brokers+1, p.To/p.Brokers)
	}
	for _, key := range p.Exceeded {
		output.PrintLine(w, "Memory: %s is below the minimum for %d volumes. A broker that serves them all uses %d MiB for it.", key, p.To, p.MemoryBytes>>20)
	}
	if p.From == 1 {
		output.PrintLine(w, "A single broker cannot serve an export of several volumes.")
	}
	output.PrintLine(w, "This grows %s from %d to %d volumes. The count cannot shrink again.", store, p.From, p.To)
}
