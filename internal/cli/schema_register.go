package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
)

func (f *registryCommand) register() *cobra.Command {
	var file schemaFile
	cmd := &cobra.Command{
		Use:     "register SUBJECT FILE",
		Short:   "Add a schema to a subject, unless the subject has it already",
		Example: "  ottla schema register orders-value order.avsc\n  ottla schema register orders-value order.proto --reference money.proto=money:1",
		RunE: func(cmd *cobra.Command, args []string) error {
			offered, err := file.read(args[1], cmd.InOrStdin())
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			return f.with(ctx, func(c registryClient) error {
				if err := c.warnIfMistaken(ctx, cmd.ErrOrStderr(), args[0]); err != nil {
					return err
				}
				var v schemaVersion
				if err := c.do(ctx, http.MethodPost, offered, &v, "/subjects/%v/versions", args[0]); err != nil {
					return offered.inFile(args[1], err)
				}
				offered.warnOfTypeAfterMap(cmd.ErrOrStderr())
				// The response to a registration need not have the version, so the schema is looked up.
				if err := c.do(ctx, http.MethodPost, offered, &v, "/subjects/%v", args[0]); err != nil {
					return fmt.Errorf("the schema has the id %s, but its version is unknown: %w", v.id(), err)
				}
				if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), v)
				}
				output.PrintLine(cmd.OutOrStdout(), "%s: version %d, id %s", phrase.Typed(args[0]), v.Version, v.id())
				f.Confirm("The schema is registered as version %d of subject %s.", v.Version, phrase.Typed(args[0]))
				return nil
			})
		},
	}
	file.add(cmd)
	return cmd
}

func (f *registryCommand) check() *cobra.Command {
	var file schemaFile
	isNew := false
	cmd := &cobra.Command{
		Use:   "check SUBJECT FILE",
		Short: "Check whether a schema may be the next version of a subject; exit with 1 if not",
		Long: `Check whether a schema may be the next version of a subject; exit with 1 if not.

Any valid schema may be the first version of a new subject. But the check fails if the name seems to
be meant for an existing subject, as "orders" is for "orders-value", unless you pass --new.`,
		Example: `  ottla schema check orders-value order.avsc
  ottla schema check orders-value order.proto --reference money.proto=money:1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			offered, err := file.read(args[1], cmd.InOrStdin())
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			subject := args[0]
			return f.with(ctx, func(c registryClient) error {
				exists, meant, err := c.lookUpSubject(ctx, subject)
				if err != nil {
					return fmt.Errorf("nothing was checked: %w", err)
				} else if len(meant) > 0 && !isNew {
					return f.failCheck(cmd, didYouMean(subject, meant)+" If it is a new subject, pass --new")
				}
				result, err := c.check(ctx, subject, offered)
				if err != nil {
					return offered.inFile(args[1], err)
				}
				if result.Is && !exists {
					output.PrintLine(cmd.ErrOrStderr(), "the subject %s does not exist, so any valid schema may be its first version", phrase.Typed(subject))
				}
				return f.printCheck(cmd, result)
			})
		},
	}
	file.add(cmd)
	cmd.Flags().BoolVar(&isNew, "new", false, "accept a new subject even if its name resembles that of an existing one")
	return cmd
}

func (c registryClient) check(
	ctx context.Context, subject string, offered *schemaVersion,
) (result sr.CheckCompatibilityResult, err error) {
	ctx = sr.WithParams(ctx, sr.Verbose)
	err = c.do(ctx, http.MethodPost, offered, &result, "/compatibility/subjects/%v/versions", subject)
	if hasCode(err, http.StatusNotFound, http.StatusMethodNotAllowed) { // Karapace needs a version.
		err = c.do(ctx, http.MethodPost, offered, &result, "/compatibility/subjects/%v/versions/latest", subject)
	}
	return result, err
}

// failCheck ends a check that has compared nothing. It also prints the JSON, because a pipeline misses the exit code.
func (f *registryCommand) failCheck(cmd *cobra.Command, reason string) error {
	reason = "nothing was checked: " + reason
	return f.Finish(cmd, sr.CheckCompatibilityResult{Messages: []string{reason}}, []error{errors.New(reason)})
}

func (f *registryCommand) printCheck(cmd *cobra.Command, result sr.CheckCompatibilityResult) error {
	out := cmd.OutOrStdout()
	if f.Output == output.JSON {
		if err := output.PrintJSON(out, result); err != nil {
			return err
		}
	} else if result.Is {
		output.PrintLine(out, "compatible")
	} else {
		output.PrintLine(out, "not compatible")
		for _, message := range result.Messages {
			output.PrintLine(out, "  %s", message)
		}
	}
	if !result.Is {
		return exit.ErrFailed
	}
	return nil
}
