package clustercmd

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/security/audit"
)

// clusterActions has the action of each cluster command that changes a store, or copies its records.
var clusterActions = map[string]*audit.Action{
	"drain":           audit.ClusterDrain,
	"grow":            audit.ClusterGrow,
	"upgrade":         audit.ClusterUpgrade,
	"move-log":        audit.ClusterMoveLog,
	"forget-database": audit.ClusterForgetDatabase,
	"import":          audit.ClusterImport,
	"export":          audit.ClusterExport,
}

// auditClusterCommand records the result of a cluster command.
func auditClusterCommand(
	env *cmdenv.Env, cmd *cobra.Command, store string, args []string, err error, logger *slog.Logger,
) {
	action := clusterActions[cmd.Name()]
	isSet := func(flag string) bool {
		f := cmd.Flag(flag)
		return f != nil && f.Value.String() == "true"
	}
	switch {
	case action == nil, errors.As(err, new(exit.UsageError)):
		return
	case isSet("undo"):
		action = audit.ClusterUndrain
	case isSet("accept-loss") && action == audit.ClusterMoveLog:
		action = audit.ClusterAcceptLoss
	}
	which := append([]string{cmd.Name()}, args...)
	// Only these flags are recorded, because others, such as --log, can have a password.
	for _, name := range []string{"volumes", "level", "undo", "accept-loss"} {
		if f := cmd.Flag(name); f != nil && f.Value.String() != "false" {
			which = append(which, fmt.Sprintf("--%s=%s", name, f.Value))
		}
	}
	e := node.CommandEvent{
		Action: action.String(),
		User:   strconv.Itoa(os.Getuid()),
		Store:  store,
		Which:  strings.Join(which, " "),
		Result: audit.OK,
	}
	if u, err := user.Current(); err == nil {
		e.User = u.Username
	}
	e.Machine, _ = os.Hostname() // The event is still useful without it.
	if err != nil {
		e.Result = audit.Failed
		e.Reason = fmt.Sprintf("%.1000s", err)
	}
	if cmd.Context().Err() != nil && err != nil { // The brokers may complete an interrupted command.
		e.Result = audit.Unknown
	}
	clustertool.Audit(cmd.Context(), &e, env.Peers, logger)
}
