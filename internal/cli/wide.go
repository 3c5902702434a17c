package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// The figures of a list cost further requests and permissions, and scripts count its columns. So only a terminal gets
// them by default, and their failure never fails the list.

const (
	// unrequestedRowsMax is the longest list that gets its figures without --wide.
	unrequestedRowsMax = 1000
	// unrequestedWaitMax limits the wait for figures without --wide.
	unrequestedWaitMax = 5 * time.Second
	// listLoadsMax is the number of partitions that a list may make Ottla load. For more, it requests summaries.
	listLoadsMax = 500
)

// wideFlag is the flag --wide of a list.
type wideFlag struct{ requested bool }

func (w *wideFlag) add(cmd *cobra.Command, figures string) {
	cmd.Flags().BoolVar(&w.requested, "wide", false, "also show "+figures+"; the default for text on a terminal")
}

// applies reports whether a list with the given number of rows gets its figures.
func (w *wideFlag) applies(f *clientFlags, cmd *cobra.Command, rows int) bool {
	if cmd.Flags().Changed("wide") {
		return w.requested
	}
	return isReadByPerson(f) && rows <= unrequestedRowsMax
}

// noteTooLong explains why a list lacks its figures, if the only reason is its length.
func (w *wideFlag) noteTooLong(f *clientFlags, cmd *cobra.Command, rows int) {
	if !cmd.Flags().Changed("wide") && isReadByPerson(f) && rows > unrequestedRowsMax {
		output.PrintLine(cmd.ErrOrStderr(), "ottla: a list of more than %d rows shows its figures only with --wide", unrequestedRowsMax)
	}
}

// isReadByPerson reports whether the output is Ottla's own text, on a terminal.
func isReadByPerson(f *clientFlags) bool {
	return f.Env.Terminal && !f.Env.Linked && f.Output == output.Text
}

// limit prepares c for the requests for figures, and returns their context.
func (w *wideFlag) limit(ctx context.Context, c *query.Client) (context.Context, context.CancelFunc) {
	c.SetLimits(query.Limits{Loads: listLoadsMax})
	if w.requested {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, unrequestedWaitMax)
}

// noteUnknown explains the dashes in a list, unless err is nil.
func noteUnknown(cmd *cobra.Command, figures string, err error) {
	if err != nil {
		output.PrintLine(cmd.ErrOrStderr(), "ottla: some %s are unknown: %v", figures, err)
	}
}
