package leakcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/output"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
)

// beforeFlags select the event that a script is about to cause.
type beforeFlags struct {
	before string
	broker int32
}

func (f *beforeFlags) addBefore(cmd *cobra.Command, env *cmdenv.Env) {
	cmd.Flags().StringVar(&f.before, "before", "", "report only whether this event fits into the heap: restart, crash, or copy (a new disk or a reassignment)")
	cmd.Flags().Int32Var(&f.broker, "broker", 0, "with --before, judge only the broker with this id (default: all)")
	env.CompleteChoice(cmd, "before", []string{string(forecast.Restart), string(forecast.Crash), string(forecast.Copy)})
}

// checkBefore rejects an unknown event, and the flags that --before would ignore.
func (f *investigateFlags) checkBefore(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	switch {
	case !given("before") && given("broker"):
		return errors.New("--broker needs --before; to specify the cluster's address, use --bootstrap")
	case !given("before"):
		return nil
	case !slices.Contains(forecast.Events, forecast.Event(f.before)):
		return fmt.Errorf("--before %q: allowed: restart, crash, copy", f.before)
	case f.broker < 0:
		return fmt.Errorf("--broker %d: a broker's id cannot be negative", f.broker)
	case f.markdown == "-":
		return errors.New("--before cannot print Markdown; use --markdown=FILE to save the report of the scan")
	}
	for _, other := range []string{"verify-fix", "dry-run", "fail-on", "remedies", "remedies-for"} {
		if given(other) {
			return fmt.Errorf("--before cannot be used with --%s", other)
		}
	}
	return nil
}

// eventCheck judges the event of --before.
func (f *beforeFlags) eventCheck(cmd *cobra.Command, v *diagnose.Verdict) *diagnose.EventCheck {
	if cmd.Flags().Changed("broker") {
		return v.Before(forecast.Event(f.before), &f.broker)
	}
	return v.Before(forecast.Event(f.before), nil)
}

func (f *investigateFlags) printEventCheck(w io.Writer, c *diagnose.EventCheck) error {
	if f.output == output.JSON {
		return output.PrintJSON(w, c)
	}
	text := c.Word + "  " + c.Sentence
	for _, detail := range c.Details {
		text += "\n  " + detail
	}
	if r := c.Remedy; r != nil {
		text += "\n\n" + strings.TrimSpace(strings.Join([]string{r.Title, r.Effect, r.Risk, r.Command}, "\n"))
	}
	_, err := fmt.Fprintln(w, output.CleanLines(text))
	return err
}
