package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// runDescribe prints the configs or the quotas of entities. For users alone, it also prints their SCRAM mechanisms.
func (f *scriptFlags) runDescribe(cmd *cobra.Command, entities []scriptEntity) error {
	e := entities[0]
	typ := entityTypes[entities[0].typeIndex]
	if f.Output == output.JSON && typ.kind == kmsg.ConfigResourceTypeTopic && e.named {
		return f.describeTopics(cmd, []string{e.name}, true)
	}
	if typ.kind != 0 {
		return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
			resources, err := findResources(ctx, c, typ.kind, &e)
			if err != nil {
				return err
			}
			return f.describeResources(ctx, cmd, c, resources)
		})
	}
	entity, more := quotaEntity(entities)
	return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
		found, err := describeQuotas(ctx, c, true, entity, more...)
		if err != nil {
			return err
		}
		if typ.quota != quotaUser || len(entities) > 1 {
			if f.Output == output.JSON {
				return output.PrintJSON(cmd.OutOrStdout(), showQuotas(found))
			}
			printScriptQuotas(cmd.OutOrStdout(), found)
			return nil
		}
		users := kadm.DescribedUserSCRAMs{}
		if !e.all {
			var names []string
			if e.named {
				names = []string{e.name}
			}
			users, err = c.Query().Users(ctx, names...)
			// Ignore ResourceNotFound, which the broker returns for a user that has quotas but no password.
			if err != nil && !connect.IsTooOld(err) && !errors.Is(err, kerr.ResourceNotFound) {
				return userError(e.name, err, "")
			}
		}
		if f.Output == output.JSON {
			return output.PrintJSON(cmd.OutOrStdout(), scriptUsers(found, users))
		}
		printScriptQuotas(cmd.OutOrStdout(), found)
		printScriptUsers(cmd.OutOrStdout(), users)
		return nil
	})
}

// scriptUser holds a user's SCRAM mechanisms and quotas, for JSON output.
type scriptUser struct {
	userSummary
	Default bool               `json:"default,omitempty"` // the default for users without their own quotas
	Quotas  map[string]float64 `json:"quotas,omitempty"`
}

func scriptUsers(quotas kadm.DescribedClientQuotas, users kadm.DescribedUserSCRAMs) []*scriptUser {
	out := []*scriptUser{}
	// A user may have a password, quotas or both, and gets one entry in any case.
	findOrAdd := func(name string, isDefault bool) *scriptUser {
		for _, user := range out {
			if user.Name == name && user.Default == isDefault {
				return user
			}
		}
		out = append(out, &scriptUser{
			userSummary: userSummary{Name: name, Mechanisms: []userMechanism{}},
			Default:     isDefault,
		})
		return out[len(out)-1]
	}
	for _, user := range users.Sorted() {
		for _, c := range user.CredInfos {
			u := findOrAdd(user.User, false)
			u.Mechanisms = append(u.Mechanisms, userMechanism{c.Mechanism.String(), c.Iterations})
		}
	}
	for _, q := range showQuotas(quotas) {
		if q.User == nil {
			findOrAdd("", true).Quotas = q.Quotas
		} else {
			findOrAdd(*q.User, false).Quotas = q.Quotas
		}
	}
	return out
}

// printScriptQuotas prints quotas in the format of kafka-configs.sh.
func printScriptQuotas(w io.Writer, quotas kadm.DescribedClientQuotas) {
	words := map[string]string{quotaUser: "user-principal", quotaClientID: "client-id", quotaIP: "ip"}
	for _, q := range quotas {
		var whose, values []string
		for _, e := range q.Entity {
			if e.Name == nil {
				whose = append(whose, "the default "+words[e.Type])
			} else {
				whose = append(whose, words[e.Type]+" '"+*e.Name+"'")
			}
		}
		for _, value := range q.Values {
			values = append(values, value.Key+"="+javaDouble(value.Value))
		}
		output.PrintLine(w, "Quota configs for %s are %s", strings.Join(whose, ", "), strings.Join(values, ", "))
	}
}

// javaDouble formats a quota like Java's Double.toString.
func javaDouble(v float64) string {
	digits := strconv.FormatFloat(v, 'f', -1, 64)
	exponent := ""
	if v >= 1e7 || (v > 0 && v < 1e-3) {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(v, 'E', -1, 64), "E")
		n, _ := strconv.Atoi(exponent) // drops the plus sign and leading zeros
		exponent = "E" + strconv.Itoa(n)
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}

func printScriptUsers(w io.Writer, users kadm.DescribedUserSCRAMs) {
	for _, user := range users.Sorted() {
		if len(user.CredInfos) == 0 {
			continue
		}
		var values []string
		for _, c := range user.CredInfos {
			values = append(values, fmt.Sprintf("%s=iterations=%d", c.Mechanism, c.Iterations))
		}
		output.PrintLine(w, "SCRAM credential configs for user-principal '%s' are %s", user.User, strings.Join(values, ", "))
	}
}

// findResources returns the resource that e selects with --entity-name or --entity-default. If e has neither, it
// returns all resources of the given kind.
func findResources(
	ctx context.Context, c connect.Admin,
	kind kmsg.ConfigResourceType, e *scriptEntity,
) (out []resource, err error) {
	switch {
	case e.named, e.all:
		return []resource{{kind, e.name}}, nil
	case kind == kmsg.ConfigResourceTypeTopic:
		topics, err := c.Query().Topics(ctx)
		for _, t := range topics {
			out = append(out, resource{kind, t.Name})
		}
		return out, err
	case kind == kmsg.ConfigResourceTypeBroker:
		brokers, err := c.ListBrokers(ctx)
		for _, id := range brokers.NodeIDs() {
			out = append(out, resource{kind, strconv.Itoa(int(id))})
		}
		// The resource without a name holds the cluster-wide defaults.
		return append(out, resource{kind: kind}), err
	}
	listed, err := c.ListConfigResources(ctx, kind)
	for _, r := range listed.Resources {
		out = append(out, resource{kind, r.Name})
	}
	return out, err
}

func (f *scriptFlags) describeResources(
	ctx context.Context, cmd *cobra.Command, c connect.Admin, resources []resource,
) error {
	type description struct {
		Name    string              `json:"name"`
		Configs []configDescription `json:"configs"`
	}
	out := []description{}
	for _, r := range resources {
		found, err := resourceConfigs(ctx, c, r)
		if err != nil {
			return err
		}
		d := description{r.name, []configDescription{}}
		if f.Output == output.Text {
			output.PrintLine(cmd.OutOrStdout(), "%s", scriptHeading(r, f.all))
		}
		for i := range found {
			s := &found[i]
			declared := s.Own && !s.Pinned // Kafka's script goes by the source, so it omits pins too.
			if !declared && !f.all && r.kind != kmsg.ConfigResourceTypeBrokerLogger {
				continue
			}
			d.Configs = append(d.Configs, describeConfig(s, configValue(s)))
			if f.Output == output.Text {
				output.PrintLine(cmd.OutOrStdout(), "  %s=%s sensitive=%t synonyms={%s}",
					s.Name, configValue(s), s.IsSensitive, synonyms(s))
			}
		}
		out = append(out, d)
	}
	return f.Finish(cmd, out, nil)
}

func synonyms(s *query.Config) string {
	var out []string
	for _, x := range s.ConfigSynonyms {
		value := "null"
		if x.Value != nil {
			value = *x.Value
		}
		out = append(out, fmt.Sprintf("%s:%s=%s", x.Source, x.Name, value))
	}
	return strings.Join(out, ", ")
}

func scriptHeading(r resource, all bool) string {
	if r.kind == kmsg.ConfigResourceTypeBroker && r.name == "" {
		return "Default configs for brokers in the cluster are:"
	}
	which := "Dynamic"
	if all {
		which = "All"
	}
	i := slices.IndexFunc(entityTypes, func(typ entityType) bool { return typ.kind == r.kind })
	return fmt.Sprintf("%s configs for %s %s are:", which, entityTypes[i].flag, r.name)
}
