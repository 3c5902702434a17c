package cli

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

func newBroker(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "List running brokers, and show and change their configuration and log levels",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	f.Add(cmd, env)
	cmd.AddCommand(newBrokerList(f), newBrokerDescribe(f), newBrokerAlter(f))
	return cmd
}

type listedBroker struct {
	ID         int32  `json:"id"`
	Host       string `json:"host"`
	Port       int32  `json:"port"`
	Rack       string `json:"rack,omitempty"`
	Controller bool   `json:"controller"`
}

func newBrokerList(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the brokers of a running cluster",
		Args:    usage.NoArgs,
		Long: `Lists the brokers that the cluster advertises to clients, with their addresses on this listener.
Brokers that are down are not listed. Apache Kafka with KRaft reports any broker as the controller.
For the standbys and volumes of an Ottla cluster, see "ottla cluster status".`,
		Example: `  ottla broker list
  ottla broker list -b kafka1.example.com:9092 -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				cluster, err := c.Brokers(ctx)
				if err != nil {
					return err
				}
				out := []listedBroker{}
				var rows [][]string
				for _, b := range cluster.Brokers {
					one := listedBroker{
						ID:         b.NodeID,
						Host:       b.Host,
						Port:       b.Port,
						Rack:       deref(b.Rack),
						Controller: b.NodeID == cluster.Controller,
					}
					out = append(out, one)
					address := net.JoinHostPort(one.Host, strconv.Itoa(int(one.Port)))
					controller := "no"
					if one.Controller {
						controller = "yes"
					}
					rows = append(rows, []string{strconv.Itoa(int(one.ID)), address, output.Dash(one.Rack), controller})
				}
				if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), out)
				}
				return output.PrintTable(cmd.OutOrStdout(), []string{"ID", "ADDRESS", "RACK", "CONTROLLER"}, rows)
			})
		},
	}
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
			return r, exit.Usage(errors.New("--loggers requires a broker id, because log levels are set per broker"))
		}
	}
	return r, nil
}

// brokerDescription holds a broker's configuration, its log levels, or the cluster-wide defaults.
type brokerDescription struct {
	Broker   string              `json:"broker,omitempty"`
	Configs  []configDescription `json:"configs"`
	terminal bool                // see wordsSuffix
}

func (d *brokerDescription) print(w io.Writer) error {
	for _, c := range d.Configs {
		output.PrintLine(w, "%s=%s%s  (%s)", c.Name, c.Value, wordsSuffix(d.terminal, c.Name, c.Value), c.Source)
	}
	return nil
}

func newBrokerDescribe(f *clientFlags) *cobra.Command {
	all := false
	loggers := false
	cmd := &cobra.Command{
		Use:   "describe [ID]",
		Short: "Show a broker's configuration, or the cluster-wide defaults",
		Args:  usage.WantArgs(0, 1, "one broker id, or none for the cluster-wide defaults"),
		Long: `Shows the dynamic configuration of one broker or, without an id, the cluster-wide defaults. Each
value is followed by its source. With --all, it shows the broker's whole effective configuration.`,
		Example: "  ottla broker describe 1 --all\n  ottla broker describe 1 --loggers",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := brokerResource(args, loggers)
			if err != nil {
				return err
			}
			return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				found, err := resourceConfigs(ctx, c, r)
				if err != nil {
					return err
				}
				d := brokerDescription{Broker: r.name, Configs: []configDescription{}, terminal: f.Env.Terminal}
				for i := range found {
					if s := &found[i]; s.Own || all || loggers {
						d.Configs = append(d.Configs, describeConfig(s, configValue(s)))
					}
				}
				if f.Output == output.Text && len(d.Configs) == 0 {
					output.PrintLine(cmd.OutOrStdout(), "no dynamic configuration is set for %s", r)
				}
				defer f.noteWords(d.Configs)
				return errors.Join(f.printDescription(cmd, false, &d), f.Finish(cmd, d, nil))
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "also show static values, cluster-wide defaults and built-in defaults")
	cmd.Flags().BoolVar(&loggers, "loggers", false, "show the broker's log levels")
	return cmd
}

func newBrokerAlter(f *clientFlags) *cobra.Command {
	a := &alterFlags{}
	loggers := false
	cmd := &cobra.Command{
		Use:   "alter [ID]",
		Short: "Change the configuration of a running broker, or of all brokers",
		Args:  usage.WantArgs(0, 1, "one broker id, or none for all brokers"),
		Long: `Changes the dynamic configuration of one broker or, without an id, the cluster-wide defaults. The
cluster decides which keys can be changed. Changes survive a restart, except for log levels.

It warns if the change can delete records of the topics that use these defaults, but does not ask.
To see the warning without making the change, add --validate-only. If a limit of retention grows,
it names the topics that keep a lower, pinned value.`,
		Example: `  ottla broker alter --set log.retention.ms=1d --validate-only
  ottla broker alter 1 --unset log.retention.ms
  ottla broker alter 1 --loggers --set kafka.request.logger=DEBUG`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := brokerResource(args, loggers)
			if err != nil {
				return err
			}
			return a.run(f, cmd, r)
		},
	}
	a.add(cmd)
	cmd.Flags().BoolVar(&loggers, "loggers", false, "change log levels: FATAL, ERROR, WARN, INFO, DEBUG, TRACE, OFF")
	return cmd
}
