package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"ottla/internal/cli/inspect"
	"ottla/internal/cli/usage"
)

func newDump(env *Env) *cobra.Command {
	return &cobra.Command{
		Use: "dump FILE", Short: "Print any file of a data directory", Args: usage.WantArgs(1, 1, "one file"),
		Long: `Print any file of a data directory as text:

  catalog.log, meta.properties, .ottla-clean, .ottla-catalog-end, .ottla-defaults
  .ottla-restored, .ottla-restored-ids, .ottla-rewind, .ottla-failover, .ottla-loss
  journal-0.log, journal-1.log
  files of a partition: .log, .index, .timeindex, .txnindex, .keys.cleaned, leader-epoch-checkpoint, partition.metadata, log-start-offset
  the directories "producers" and "groups", only while the broker is stopped

While the broker runs, its newest records may be missing.`,
		Example: "  ottla dump ottla-data/orders-0/00000000000000000000.log",
		RunE: func(cmd *cobra.Command, args []string) error {
			running, err := inspect.Dump(env.FS, args[0], cmd.OutOrStdout())
			if running {
				fmt.Fprintln(cmd.ErrOrStderr(), "the broker is running: the newest records may be missing, and the end of the file may appear corrupt")
			}
			return err
		},
	}
}
