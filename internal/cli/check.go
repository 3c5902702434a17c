package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"ottla/internal/cli/inspect"
)

func newCheck(env *Env) *cobra.Command {
	var repair bool
	var output string
	cmd := &cobra.Command{
		Use: "check DIR", Short: "Check a stopped broker's data directory for corruption", Args: wantArgs(1, 1, "one data directory"),
		Long: `Check that the segments, indexes, producer entries, consumer groups and catalog of a data directory
are consistent. This verifies the checksum of every batch, the target of each index entry, and each
producer entry against the log. The broker must be stopped. The exit code is 1 if a problem is
found. DIR can also be the export of a cluster with several volumes.

After a kill or a power loss, the broker recovers the directory at startup. The check runs the same
recovery in memory, without changing the disk, and reports only the problems that would remain. It
may need space for temporary files (TMPDIR).

With --repair, it rebuilds corrupt files that can be derived from others, such as indexes. It never
changes records.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if output != outputText && output != outputJSON {
				return usageError{fmt.Errorf("--output %q: allowed: %s, %s", output, outputText, outputJSON)}
			}
			report, err := inspect.Check(cmd.Context(), env.FS, args[0], repair)
			if err != nil {
				return err
			}
			if output == outputJSON {
				err = printJSON(cmd.OutOrStdout(), report)
			} else {
				err = printReport(cmd.OutOrStdout(), report)
			}
			if err == nil && report.Left() > 0 {
				err = errFailed
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&repair, "repair", false, "rebuild corrupt files that can be derived from others")
	cmd.Flags().StringVarP(&output, "output", "o", outputText, "output: text or json")
	return cmd
}

func printNotes(w io.Writer, r *inspect.Report) {
	for _, n := range r.Notes {
		printLine(w, "note: %s", n)
	}
}

func printReport(w io.Writer, r *inspect.Report) error {
	printNotes(w, r)
	for _, p := range r.Problems {
		mark := ""
		switch {
		case p.Repaired:
			mark = "  [repaired]"
		case p.Repairable:
			mark = "  [--repair can fix it]"
		}
		printLine(w, "%s: %s%s", p.Where, p.Text, mark)
	}
	if r.Volumes > 0 {
		fmt.Fprintf(w, "%d volumes, ", r.Volumes)
	}
	_, err := fmt.Fprintf(w, "%d topics, %d partitions, %d batches, %d producer entries, %d group entries: %d problems, %d repaired\n",
		r.Topics, r.Partitions, r.Batches, r.Entries, r.GroupEntries, len(r.Problems), len(r.Problems)-r.Left())
	return err
}
