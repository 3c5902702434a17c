package clustercmd

import (
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/node/clustertool"
)

func newClusterProbe(env *cmdenv.Env) *cobra.Command {
	format := output.Text
	cmd := &cobra.Command{
		Use:   "probe",
		Short: "Test whether a store is fit for a cluster, and show its latency and cost",
		Args:  onlyFlags,
		Long: `Runs the test that a broker runs at startup, and then tests each kind of request that brokers send.
It shows the latencies, what clients with default settings will get, the cost of a volume, and the
bucket's settings. Run it where the brokers will run, with their credentials. It takes less than a
minute.

The command writes up to 17 MiB below a random prefix in check/, and deletes them, also after
Ctrl-C. It is safe to run while a cluster uses the store. The exit code is 1 if the store is unfit,
if the tests could not finish, or if objects remain.`,
		Example: "  ottla cluster probe --store s3://bucket/orders\n  ottla cluster probe --store gs://bucket/orders -o json\n" +
			"  ottla cluster probe --store azblob://account/container/orders",
	}
	cmd.Flags().StringVarP(&format, "output", "o", output.Text, "output: text or json")
	return onStore(env, cmd, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		if format != output.Text && format != output.JSON {
			return exit.Usagef("--output %q: allowed: %s, %s", format, output.Text, output.JSON)
		}
		// A signal cancels the probe instead of killing the process, so that it still deletes its objects.
		ctx, cancel := env.Interruptible(cmd.Context())
		defer cancel()
		r, err := clustertool.Probe(ctx, store, logger)
		switch {
		case err != nil:
			return err
		case format == output.JSON:
			err = output.PrintJSON(cmd.OutOrStdout(), r)
		default:
			printProbe(cmd.OutOrStdout(), &r)
		}
		if err == nil && (r.Verdict != clustertool.Fit || r.LeftProblem != "") {
			return exit.ErrFailed
		}
		return err
	})
}

func printProbe(w io.Writer, r *clustertool.ProbeResult) {
	for _, test := range r.Passed {
		output.PrintLine(w, "%s test: passed", test)
	}
	if len(r.Latencies) > 0 {
		output.PrintLine(w, "%-18s %12s %12s %8s", "latency", "median", "slowest", "samples")
	}
	for _, l := range r.Latencies {
		if l.Bytes > 0 {
			l.Request += " " + phrase.Bytes(float64(l.Bytes))
		}
		output.PrintLine(w, "  %-16s %9.1f ms %9.1f ms %8d", l.Request, l.MedianMillis, l.MaxMillis, l.Samples)
	}
	if c := r.Clients; c != nil {
		output.PrintLine(w, "clients with default settings, estimated for a commit every %.1f ms:", c.CommitMillis)
		output.PrintLine(w, "  an acknowledgement takes %.1f ms on an idle volume, and up to %.1f ms on a busy one", c.IdleAckMillis, c.BusyAckMillis)
		output.PrintLine(w, "  a Java producer writes at most %.2f MB/s to a partition", c.PartitionBytesPerSecond/1e6)
		output.PrintLine(w, "  a client that waits for each record or offset commit gets at most %.1f a second", c.WaitsPerSecond)
		output.PrintLine(w, "  a producer completes about %.1f transactions a second", c.TransactionsPerSecond)
	}
	if c := r.Cost; c != nil {
		output.PrintLine(w, "a volume that is never idle costs $%.2f a day in requests, and a stored GB $%.3f a month", c.Requests, c.Prices.GBMonth)
		printPrices(w, c.Prices)
	}
	printBucket(w, r.Bucket)
	if r.LeftProblem != "" {
		output.PrintLine(w, "failed to clean up; delete all that is below %s in the store: %s",
			r.Scratch, phrase.Typed(r.LeftProblem))
	}
	for _, name := range r.Left {
		output.PrintLine(w, "  may remain: %s", phrase.Typed(name))
	}
	switch r.Verdict {
	case clustertool.Fit:
		output.PrintLine(w, "the store is fit for a cluster")
	case clustertool.Unfit:
		output.PrintLine(w, "the store is unfit: %s", phrase.Typed(r.Problem))
	default:
		output.PrintLine(w, "the store could not be tested: %s", phrase.Typed(r.Problem))
	}
}

func printPrices(w io.Writer, p clustertool.Prices) {
	output.PrintLine(w, "costs use the list prices of %s, %s", p.Service, p.Class)
}

// printBucket prints the settings of a bucket. It prints nothing for a directory.
func printBucket(w io.Writer, b *clustertool.Bucket) {
	if b == nil {
		return
	}
	for _, line := range b.Lines() {
		output.PrintLine(w, "bucket: %s", line)
	}
	for _, reason := range b.Unchecked {
		output.PrintLine(w, "  could not check %s", phrase.Typed(reason))
	}
}
