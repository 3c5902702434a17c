package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// resource is what has a configuration: a topic, a broker, the loggers of a broker, a group.
type resource struct {
	kind kmsg.ConfigResourceType
	name string // empty with the kind of brokers: what counts for all that have no value of their own
}

// String names it in messages.
func (r resource) String() string {
	switch {
	case r.kind == kmsg.ConfigResourceTypeBroker && r.name == "":
		return "all brokers"
	case r.kind == kmsg.ConfigResourceTypeBrokerLogger:
		return "loggers of broker " + typed(r.name)
	}
	return strings.ToLower(strings.TrimSuffix(strings.ReplaceAll(r.kind.String(), "_", " "), " CONFIG")) + " " + typed(r.name)
}

// source is where a value comes from that was set for this resource, not for a larger whole.
func (r resource) source() kmsg.ConfigSource {
	switch {
	case r.kind == kmsg.ConfigResourceTypeBroker && r.name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case r.kind == kmsg.ConfigResourceTypeBroker:
		return kmsg.ConfigSourceDynamicBrokerConfig
	case r.kind == kmsg.ConfigResourceTypeBrokerLogger:
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	case r.kind == kmsg.ConfigResourceTypeClientMetrics:
		return kmsg.ConfigSourceClientMetricsConfig
	case r.kind == kmsg.ConfigResourceTypeGroupConfig:
		return kmsg.ConfigSourceGroupConfig
	}
	return kmsg.ConfigSourceDynamicTopicConfig
}

// setting is a value that a resource has.
type setting struct {
	kmsg.DescribeConfigsResponseResourceConfig
	own     bool // it was set for this resource
	untyped bool // the broker, before 2.6, does not say which type it has; others do for all keys that they know
}

func (s *setting) value() string {
	if s.Value == nil {
		return "null" // as Kafka's scripts: not set, or secret
	}
	return *s.Value
}

// failed puts a refusal into words.
func (r resource) failed(err error, message *string) error {
	text := ""
	if message != nil {
		text = *message
	}
	loggers := r.kind == kmsg.ConfigResourceTypeBrokerLogger
	switch {
	case loggers && (isTooOld(err) || errors.Is(err, kerr.InvalidRequest) && strings.Contains(strings.ToLower(text), "resource type")):
		return fmt.Errorf("%s: this cluster cannot change them while it runs: Apache Kafka can from 2.4 on", r)
	case strings.HasSuffix(err.Error(), "unknown broker"): // kgo has no type for it
		return fmt.Errorf("%s: the cluster has no such broker, or it is down", r)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%s: this user may not: it needs DESCRIBE_CONFIGS on the cluster, and ALTER_CONFIGS to change something", r)
	}
	return brokerError(r.String(), err, text)
}

// checkBroker refuses what cannot be the id of a broker.
func (r resource) checkBroker() error {
	if r.name == "" || r.kind != kmsg.ConfigResourceTypeBroker && r.kind != kmsg.ConfigResourceTypeBrokerLogger {
		return nil
	}
	if id, err := strconv.ParseInt(r.name, 10, 32); err != nil || id < 0 {
		return usageError{fmt.Errorf("%q is not the id of a broker, which is a number", r.name)}
	}
	return nil
}

// settings asks for the whole configuration of a resource, in the order of the keys.
func (c groupClient) settings(ctx context.Context, r resource) (out []setting, err error) {
	if err := r.checkBroker(); err != nil {
		return nil, err
	}
	req, one := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName = r.kind, r.name
	req.IncludeSynonyms, req.Resources = true, append(req.Resources, one)
	err = again(ctx, func() error {
		resp, err := req.RequestWith(ctx, c.raw)
		if err != nil {
			return r.failed(err, nil)
		}
		out = nil
		for _, answer := range resp.Resources {
			if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
				return r.failed(err, answer.ErrorMessage)
			}
			for _, config := range answer.Configs {
				own := config.Source == r.source()
				if resp.Version == 0 { // before 1.1 the source is not told, and only topics have values of their own
					own = r.kind == kmsg.ConfigResourceTypeTopic && !config.IsDefault
				}
				out = append(out, setting{config, own, resp.Version < 3})
			}
		}
		return nil
	})
	slices.SortFunc(out, func(a, b setting) int { return strings.Compare(a.Name, b.Name) })
	return out, err
}

// alter changes some values of a resource; with validateOnly it only asks whether the cluster would. It may be done twice.
func (c groupClient) alter(ctx context.Context, r resource, changes []kadm.AlterConfig, validateOnly bool) error {
	if err := r.checkBroker(); err != nil {
		return err
	}
	req, one := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	one.ResourceType, one.ResourceName = r.kind, r.name
	for _, change := range changes {
		config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		config.Name, config.Op, config.Value = change.Name, kmsg.IncrementalAlterConfigOp(change.Op), change.Value
		one.Configs = append(one.Configs, config)
	}
	req.ValidateOnly, req.Resources = validateOnly, append(req.Resources, one)
	tooOld := false
	err := again(ctx, func() error {
		resp, err := req.RequestWith(ctx, c.raw)
		if tooOld = isTooOld(err) && r.kind != kmsg.ConfigResourceTypeBrokerLogger; err != nil {
			return r.failed(err, nil)
		}
		for _, answer := range resp.Resources {
			if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
				return r.failed(err, answer.ErrorMessage)
			}
		}
		return nil
	})
	if tooOld {
		return c.replace(ctx, r, changes, validateOnly)
	}
	return err
}

// replace is alter for Apache Kafka before 2.3, which only knows a request that replaces all values: those that stay have to be in it.
func (c groupClient) replace(ctx context.Context, r resource, changes []kadm.AlterConfig, validateOnly bool) error {
	there, err := c.settings(ctx, r)
	if err != nil {
		return err
	}
	req, one := kmsg.NewPtrAlterConfigsRequest(), kmsg.NewAlterConfigsRequestResource()
	one.ResourceType, one.ResourceName = r.kind, r.name
	add := func(name string, value *string) {
		config := kmsg.NewAlterConfigsRequestResourceConfig()
		config.Name, config.Value = name, value
		one.Configs = append(one.Configs, config)
	}
	for i := range there {
		s := &there[i]
		switch {
		case !s.own || slices.ContainsFunc(changes, func(change kadm.AlterConfig) bool { return change.Name == s.Name }):
		case s.Value == nil:
			return fmt.Errorf("%s: %s is set and secret. Apache Kafka before 2.3 replaces all values at once, so it has to be set again in the same command", r, s.Name)
		default:
			add(s.Name, s.Value)
		}
	}
	for _, change := range changes {
		if change.Op == kadm.SetConfig {
			add(change.Name, change.Value)
		}
	}
	req.ValidateOnly, req.Resources = validateOnly, append(req.Resources, one)
	return again(ctx, func() error {
		resp, err := req.RequestWith(ctx, c.raw)
		if err != nil {
			return r.failed(err, nil)
		}
		for _, answer := range resp.Resources {
			if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
				return r.failed(err, answer.ErrorMessage)
			}
		}
		return nil
	})
}

// refuseUnset finds keys to unset that have no value of the resource's own: the command would change nothing.
func refuseUnset(r resource, there []setting, changes []kadm.AlterConfig) error {
	for _, change := range changes {
		has := func(s setting) bool {
			return s.Name == change.Name && (s.own || r.kind == kmsg.ConfigResourceTypeBrokerLogger)
		}
		if change.Op != kadm.DeleteConfig || slices.ContainsFunc(there, has) {
			continue
		}
		if key, _, both := strings.Cut(change.Name, "="); both {
			return fmt.Errorf("%s: to remove a setting takes its key alone: %s", r, key)
		}
		var keys []string
		for _, s := range there {
			keys = append(keys, s.Name)
		}
		hint := ""
		if !slices.Contains(keys, change.Name) {
			hint = meant(change.Name, keys)
		}
		return fmt.Errorf("%s: %s is not set there, so there is nothing to remove%s", r, change.Name, hint)
	}
	return nil
}

// alterResource changes values of a resource, and prints which one it was.
func (f *clientFlags) alterResource(ctx context.Context, cmd *cobra.Command, c groupClient, r resource, changes []kadm.AlterConfig, validateOnly bool) error {
	if slices.ContainsFunc(changes, func(change kadm.AlterConfig) bool { return change.Op == kadm.DeleteConfig }) {
		there, err := c.settings(ctx, r)
		if err == nil {
			err = refuseUnset(r, there, changes)
		}
		if err != nil {
			return err
		}
	}
	if err := c.alter(ctx, r, changes, validateOnly); err != nil {
		if r.kind == kmsg.ConfigResourceTypeTopic {
			return meantKey(err, keysOf(changes))
		}
		return err
	}
	name := r.String()
	if r.kind == kmsg.ConfigResourceTypeTopic {
		name = r.name
	}
	if f.output == outputText {
		printChanges(cmd.OutOrStdout(), r, changes, validateOnly)
	}
	if r.kind == kmsg.ConfigResourceTypeBroker {
		f.warnOfUnknown(ctx, c, r, changes)
	}
	return f.finish(cmd, outcome{Name: name}, nil)
}

// printChanges confirms each change. It omits values that may be secret.
func printChanges(w io.Writer, r resource, changes []kadm.AlterConfig, validateOnly bool) {
	for _, change := range changes {
		done, would, what := "Set", "Would set", change.Name
		if change.Op == kadm.DeleteConfig {
			done, would = "Unset", "Would unset"
		} else if change.Value != nil && plainValue.MatchString(*change.Value) && !secretKey.MatchString(change.Name) {
			what += "=" + *change.Value
		}
		if validateOnly {
			done = would
		}
		printLine(w, "%s %s for %s.", done, typed(what), r)
	}
}

var (
	// plainValue matches numbers, booleans and levels of loggers.
	plainValue = regexp.MustCompile(`^(-?[0-9.]+|true|false|FATAL|ERROR|WARN|INFO|DEBUG|TRACE|OFF)$`)
	secretKey  = regexp.MustCompile(`(?i)password|secret|jaas|key$`)
)

// warnOfUnknown names keys that brokers do not have. Kafka takes them for those of a plug-in, keeps them, and goes on as before. The change is
// made by then: a broker that takes its time is not waited for.
func (f *clientFlags) warnOfUnknown(ctx context.Context, c groupClient, r resource, changes []kadm.AlterConfig) {
	ctx, cancel := context.WithTimeout(ctx, quiet)
	defer cancel()
	if r.name == "" { // only a single broker tells all its keys
		brokers, err := c.ListBrokers(ctx)
		if err != nil || len(brokers) == 0 {
			return
		}
		r.name = strconv.Itoa(int(brokers[0].NodeID))
	}
	there, err := c.settings(ctx, r)
	if err != nil {
		return
	}
	var known []string
	for i := range there {
		if there[i].ConfigType != kmsg.ConfigTypeUnknown || there[i].untyped {
			known = append(known, there[i].Name)
		}
	}
	for _, change := range changes {
		if change.Op == kadm.SetConfig && !slices.Contains(known, change.Name) && !strings.HasPrefix(change.Name, "listener.name.") {
			f.warn(fmt.Sprintf("broker %s has no configuration key %s%s: what is set changes nothing, unless a plug-in reads it", r.name, typed(change.Name), meant(change.Name, known)))
		}
	}
}
