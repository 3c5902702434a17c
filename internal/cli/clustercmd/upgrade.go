package clustercmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/base/versions"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/clustertool"
)

func newClusterUpgrade(env *cmdenv.Env) *cobra.Command {
	yes := false
	level := versions.LevelMax
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Raise the level of a store; there is no way back",
		Args:  usage.NoArgs,
		Long: `Raises a store that an earlier version created. At level 2, new data has checksums, checkpoints are
smaller, and every broker responds to clients itself. At level 3, brokers commit to the store while
the database of store.log is away, and a rolling restart adds, changes or removes that key. There is
no way back: versions that support only a lower level can no longer use the store.

Restart all brokers with this version first; the command waits while an older one runs. No data is
copied. Clients pause as in a handover, but only on the way from level 1. The command also works if
no broker is running. You can interrupt it and run it again.`,
		Example: "  ottla cluster upgrade --store s3://bucket/orders",
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().IntVar(&level, "level", level, "the level to reach")
	return onStore(env, cmd, func(cmd *cobra.Command, store string, _ []string, logger *slog.Logger) error {
		if level < 2 || level > versions.LevelMax {
			return exit.Usagef("--level %d: must be between 2 and %d", level, versions.LevelMax)
		}
		out := cmd.OutOrStdout()
		progress := cmd.ErrOrStderr()
		before, err := clustertool.Upgrade(cmd.Context(), clustertool.UpgradeOptions{
			Location: store,
			Level:    level,
			Logger:   logger,
			Confirm: func(from int) error {
				output.PrintLine(progress, "This raises %s from level %d to level %d. There is no way back: versions that support only a lower level can no longer use it.", store, from, level)
				if yes {
					return nil
				}
				return askToContinue(env.Stdin, progress)
			},
			Waiting: func(id int32, version, address string) {
				output.PrintLine(progress, "waiting for broker %d (version %s, at %s), which does not support level %d: stop it, or restart it with this version", id, version, address, level)
			},
		})
		if err != nil {
			return err
		}
		if before < level {
			output.PrintLine(out, "%s is now at level %d", store, level)
		} else {
			output.PrintLine(out, "%s is already at level %d", store, before)
		}
		return nil
	})
}

// askToContinue returns nil if the user confirms. It is for commands that have the flag --yes.
func askToContinue(in io.Reader, prompt io.Writer) error {
	fmt.Fprint(prompt, "Continue? [y/N] ")
	lines := bufio.NewScanner(in)
	if !lines.Scan() {
		fmt.Fprintln(prompt)
		return exit.Usage(errors.New("nothing was changed; to confirm without a terminal, add --yes"))
	}
	if reply := strings.ToLower(strings.TrimSpace(lines.Text())); reply != "y" && reply != "yes" {
		return errors.New("not confirmed; nothing was changed")
	}
	return nil
}
