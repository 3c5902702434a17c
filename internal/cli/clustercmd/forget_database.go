package clustercmd

import (
	"log/slog"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/clustertool"
)

func newClusterForgetDatabase(env *cmdenv.Env) *cobra.Command {
	yes := false
	cmd := &cobra.Command{
		Use:   "forget-database",
		Short: "Declare that a former database is gone, so that erasure continues",
		Args:  usage.NoArgs,
		Long: `When a volume leaves its database, its broker deletes the rows there. If that fails, the rows still
contain records, so the time of erasure does not advance. This command records that the database no
longer exists, or that you have dropped its table ottla_log. It changes no data, and the brokers
notice it within a minute.`,
		Example: "  ottla cluster forget-database --store s3://bucket/orders",
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return onStore(env, cmd, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		confirm := func(numbers []uint32) error {
			// --yes skips only the question. The warning is always printed.
			output.PrintLine(cmd.ErrOrStderr(), "A database may still have former rows of %s. Erasure will no longer wait for them.", volumeList(numbers))
			output.PrintLine(cmd.ErrOrStderr(), "Their records will be reported as erased, so do not continue if that database is only down.")
			if yes {
				return nil
			}
			return askToContinue(env.Stdin, cmd.ErrOrStderr())
		}
		forgotten, err := clustertool.ForgetDatabase(cmd.Context(), store, logger, confirm)
		if err != nil {
			return err
		}
		if len(forgotten) == 0 {
			output.PrintLine(cmd.OutOrStdout(), "no volume has former rows in a database; nothing was changed")
		} else {
			output.PrintLine(cmd.OutOrStdout(), "the former rows of %s no longer hold up erasure",
				volumeList(forgotten))
		}
		return nil
	})
}
