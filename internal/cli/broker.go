package cli

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func newBroker(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{Use: "broker", Short: "Show and change the configuration of running brokers, and how much they log", Args: wantSubcommand, RunE: showHelp}
	f.add(cmd, env)
	cmd.AddCommand(newBrokerDescribe(f), newBrokerAlter(f))
	return cmd
}

// brokerResource returns the config resource selected by the optional broker id and --loggers.
func brokerResource(args []string, loggers bool) (resource, error) {
	r := resource{kind: kmsg.ConfigResourceTypeBroker}
	if len(args) > 0 {
		r.name = args[0]
	}
	if loggers {
		r.kind = kmsg.ConfigResourceTypeBrokerLogger
		if r.name == "" {
			return r, usageError{errors.New("--loggers wants the id of a broker: each has its own")}
		}
	}
	return r, nil
}

// brokerDescription holds a broker's configuration, its log levels, or the cluster-wide defaults.
type brokerDescription struct {
	Broker  string              `json:"broker,omitempty"`
	Configs []configDescription `json:"configs"`
}

func (d *brokerDescription) print(w io.Writer) error {
	for _, c := range d.Configs {
		printLine(w, "%s=%s  (%s)", c.Name, c.Value, c.Source)
	}
	return nil
}

func newBrokerDescribe(f *clientFlags) *cobra.Command {
	all, loggers := false, false
	cmd := &cobra.Command{
		Use: "describe [ID]", Short: "Show the configuration of a broker, or what was set for all brokers", Args: wantArgs(0, 1, "one id of a broker, or none for what counts for all"),
		Long: `Shows what was set while the brokers ran: for one broker, or, without an id, for all that have no value of their own. Behind each value stands where
it comes from. With --all it shows every value that the broker goes by.`,
		Example: "  ottla broker describe 1 --all\n  ottla broker describe 1 --loggers",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := brokerResource(args, loggers)
			if err != nil {
				return err
			}
			return f.groups(cmd.Context(), func(ctx context.Context, c groupClient) error {
				found, err := c.settings(ctx, r)
				if err != nil {
					return err
				}
				d := brokerDescription{Broker: r.name, Configs: []configDescription{}}
				for i := range found {
					if s := &found[i]; s.Own || all || loggers {
						d.Configs = append(d.Configs, configDescription{s.Name, configValue(s), s.Source.String(), !s.Own})
					}
				}
				if f.output == outputText && len(d.Configs) == 0 {
					printLine(cmd.OutOrStdout(), "nothing was set for %s", r)
				}
				return errors.Join(f.printDescription(cmd, false, &d), f.finish(cmd, d, nil))
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "also show what comes from the broker's file, from what was set for all brokers, and the defaults")
	cmd.Flags().BoolVar(&loggers, "loggers", false, "the levels of its loggers")
	return cmd
}

func newBrokerAlter(f *clientFlags) *cobra.Command {
	var set, unset []string
	loggers, validateOnly := false, false
	cmd := &cobra.Command{
		Use: "alter [ID]", Short: "Change the configuration of a running broker, or of all brokers", Args: wantArgs(0, 1, "one id of a broker, or none for all"),
		Long: `Changes the configuration of brokers while they run: of one, or, without an id, of all that have no value of their own. It stays when they are started
again. Which keys can be changed is the cluster's to say. Levels of loggers last until the broker ends.`,
		Example: `  ottla broker alter --set log.retention.ms=86400000
  ottla broker alter 1 --unset log.retention.ms
  ottla broker alter 1 --loggers --set kafka.request.logger=DEBUG`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := brokerResource(args, loggers)
			if err != nil {
				return err
			}
			changes, err := configChanges(set, unset)
			if err == nil && len(changes) == 0 {
				err = usageError{errors.New("nothing to change: give --set or --unset")}
			}
			if err != nil {
				return err
			}
			return f.groups(cmd.Context(), func(ctx context.Context, c groupClient) error {
				return f.alterResource(ctx, cmd, c, r, changes, validateOnly)
			})
		},
	}
	cmd.Flags().StringArrayVar(&set, "set", nil, "configuration to set, key=value; repeatable")
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "configuration to take back; repeatable")
	cmd.Flags().BoolVar(&loggers, "loggers", false, "the levels of its loggers: FATAL, ERROR, WARN, INFO, DEBUG, TRACE, OFF")
	cmd.Flags().BoolVar(&validateOnly, "validate-only", false, validateOnlyHelp)
	return cmd
}
