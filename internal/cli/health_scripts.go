package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/investigate/report"
)

// This file has the two scripts of Kafka that exist here for the health checks of containers.

// brokerMetadata requests the cluster's id and its brokers.
func brokerMetadata(ctx context.Context, c connect.Admin) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would request all topics
	return req.RequestWith(ctx, c.Raw)
}

// bootstrapOnly accepts no arguments. Through a link it also requires a broker's address, as Kafka's scripts do.
func (f *clientFlags) bootstrapOnly(cmd *cobra.Command, args []string) error {
	if f.Env.Linked && !f.Given("bootstrap") {
		return exit.Usage(errors.New("--bootstrap-server is required"))
	}
	return usage.NoArgs(cmd, args)
}

func newClusterID(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{
		Use:     "cluster-id",
		Short:   "Print the id of a running cluster, as kafka-cluster.sh does",
		Args:    f.bootstrapOnly,
		Example: "  ottla cluster cluster-id -b kafka1.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				metadata, err := brokerMetadata(ctx, c)
				switch {
				case err != nil:
					return err
				case deref(metadata.ClusterID) == "":
					return errors.New("the broker reports no cluster id")
				case f.Output == output.Text:
					output.PrintLine(cmd.OutOrStdout(), "Cluster ID: %s", *metadata.ClusterID)
				}
				return f.Finish(cmd, map[string]string{"cluster_id": *metadata.ClusterID}, nil)
			})
		},
	}
	f.Add(cmd, env)
	cmd.Flags().StringVarP(&f.Config, "command-config", "c", "", "the same as --config")
	return cmd
}

// brokerAPIs lists the requests that a broker supports.
type brokerAPIs struct {
	ID      int32         `json:"id"`
	Address string        `json:"address"`
	Rack    *string       `json:"rack"`
	APIs    []apiVersions `json:"apis"`
}

type apiVersions struct {
	Key int16 `json:"key"`
	Min int16 `json:"min_version"`
	Max int16 `json:"max_version"`
}

func newBrokerAPIVersions(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{
		Use:     "broker-api-versions",
		Short:   "List the request versions of each broker, as Kafka's script does",
		Args:    f.bootstrapOnly,
		Example: "  ottla broker-api-versions -b kafka1.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				metadata, err := brokerMetadata(ctx, c)
				if err != nil {
					return err
				}
				if len(metadata.Brokers) == 0 {
					return errors.New("the cluster lists no broker")
				}
				return f.printBrokerAPIs(ctx, cmd, c, metadata.Brokers)
			})
		},
	}
	f.Add(cmd, env)
	return cmd
}

// printBrokerAPIs queries each broker at its advertised address. Kafka's script succeeds even if that fails, and health
// checks depend on it: the address that a container advertises is often unreachable from inside. Through a link,
// the text form of this command therefore succeeds too.
func (f *clientFlags) printBrokerAPIs(
	ctx context.Context, cmd *cobra.Command, c connect.Admin, brokers []kmsg.MetadataResponseBroker,
) error {
	slices.SortFunc(brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	out := []brokerAPIs{}
	errs := []error(nil)
	for _, b := range brokers {
		one := brokerAPIs{ID: b.NodeID, Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Rack: b.Rack}
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName = "ottla-cli"
		req.ClientSoftwareVersion = "1"
		resp, err := req.RequestWith(ctx, c.Raw.Broker(int(b.NodeID)))
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		switch {
		case err != nil && f.Env.Linked && f.Output == output.Text:
			output.PrintLine(cmd.OutOrStdout(), "%s -> ERROR: %v", one.title(), err)
		case err != nil:
			errs = append(errs, fmt.Errorf("broker %d at %s: %w", one.ID, one.Address, err))
		default:
			for _, k := range resp.ApiKeys {
				one.APIs = append(one.APIs, apiVersions{k.ApiKey, k.MinVersion, k.MaxVersion})
			}
			out = append(out, one)
			if f.Output == output.Text {
				one.print(cmd.OutOrStdout())
			}
		}
	}
	return f.Finish(cmd, out, errs)
}

// title identifies the broker. Metadata never lists a fenced one.
func (b *brokerAPIs) title() string {
	return report.Clean(fmt.Sprintf("%s (id: %d rack: %s isFenced: false)",
		b.Address, b.ID, cmp.Or(deref(b.Rack), "null")))
}

// internalAPIs are the keys of requests that only controllers serve, or that Kafka has removed. Kafka's script does not
// list them as unsupported.
var internalAPIs = []int16{4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82}

// listedAPIsEnd is one more than the highest request key of Kafka 4.4. Later keys are listed only if supported.
const listedAPIsEnd = 95

// javaSpelling converts the name of a request from Go's spelling to Kafka's.
var javaSpelling = strings.NewReplacer("ID", "Id", "ACL", "Acl", "SASL", "Sasl", "SCRAM", "Scram",
	"PartitionAssignments", "PartitionReassignments")

func (b *brokerAPIs) print(w io.Writer) {
	lines := map[int16]string{}
	for key := range int16(listedAPIsEnd) {
		if kmsg.RequestForKey(key) != nil && !slices.Contains(internalAPIs, key) {
			lines[key] = fmt.Sprintf("%s(%d): UNSUPPORTED", javaSpelling.Replace(kmsg.NameForKey(key)), key)
		}
	}
	for _, api := range b.APIs {
		lines[api.Key] = api.String()
	}
	var sorted []string
	for _, key := range slices.Sorted(maps.Keys(lines)) {
		sorted = append(sorted, lines[key])
	}
	fmt.Fprintf(w, "%s -> (\n\t%s\n)\n", b.title(), strings.Join(sorted, ",\n\t"))
}

// String returns the broker's range of versions, and the highest one that this program supports too.
func (a apiVersions) String() string {
	versions := strconv.Itoa(int(a.Min))
	if a.Max != a.Min {
		versions += " to " + strconv.Itoa(int(a.Max))
	}
	req := kmsg.RequestForKey(a.Key)
	if req == nil {
		return fmt.Sprintf("UNKNOWN(%d): %s", a.Key, versions)
	}
	usable := fmt.Sprintf("usable: %d", min(a.Max, req.MaxVersion()))
	if req.MaxVersion() < a.Min {
		usable = "unusable: node too new"
	}
	return fmt.Sprintf("%s(%d): %s [%s]", javaSpelling.Replace(kmsg.NameForKey(a.Key)), a.Key, versions, usable)
}
