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

	"ottla/internal/base/configkey"
	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

// resource identifies a config resource, such as a topic, a broker, a broker's loggers or a group.
type resource struct {
	kind kmsg.ConfigResourceType
	name string // for brokers, empty selects the cluster-wide defaults
}

// String formats the resource for messages.
func (r resource) String() string {
	switch {
	case r.kind == kmsg.ConfigResourceTypeBroker && r.name == "":
		return "all brokers"
	case r.kind == kmsg.ConfigResourceTypeBrokerLogger:
		return "loggers of broker " + phrase.Typed(r.name)
	}
	kind := strings.TrimSuffix(strings.ReplaceAll(r.kind.String(), "_", " "), " CONFIG")
	return strings.ToLower(kind) + " " + phrase.Typed(r.name)
}

// configValue returns a value as Kafka's scripts print it: null if it is unset or secret.
func configValue(c *query.Config) string {
	if c.Value == nil {
		return "null"
	}
	return *c.Value
}

// wrapError converts the error of a config request for r to a readable error.
func (r resource) wrapError(err error) error {
	loggers := r.kind == kmsg.ConfigResourceTypeBrokerLogger
	switch {
	case err == nil:
		return nil
	case loggers && (connect.IsTooOld(err) || isUnknownResourceType(err)):
		return fmt.Errorf("%s: this cluster does not support changing log levels at runtime (Apache Kafka does since 2.4)", r)
	case strings.HasSuffix(err.Error(), "unknown broker"): // kgo exports no type for this error
		return fmt.Errorf("%s: the cluster has no such broker, or it is down", r)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%s: permission denied: this user needs DESCRIBE_CONFIGS on the cluster, and ALTER_CONFIGS to make changes", r)
	}
	return connect.BrokerError(r.String(), err, "")
}

// checkBroker returns a usage error if r refers to a broker by an invalid id.
func (r resource) checkBroker() error {
	if r.name == "" || (r.kind != kmsg.ConfigResourceTypeBroker && r.kind != kmsg.ConfigResourceTypeBrokerLogger) {
		return nil
	}
	if id, err := strconv.ParseInt(r.name, 10, 32); err != nil || id < 0 {
		return exit.Usagef("%q is not a broker id: want a number", r.name)
	}
	return nil
}

// resourceConfigs returns the whole configuration of a resource, sorted by key.
func resourceConfigs(ctx context.Context, c connect.Admin, r resource) ([]query.Config, error) {
	if err := r.checkBroker(); err != nil {
		return nil, err
	}
	configs, err := c.Query().Configs(ctx, query.Resource{Kind: r.kind, Name: r.name})
	return configs, r.wrapError(err)
}

// alterConfigs changes config values of a resource, or only validates the change. It is idempotent.
func alterConfigs(
	ctx context.Context, c connect.Admin, r resource, changes []kadm.AlterConfig, validateOnly bool,
) error {
	if err := r.checkBroker(); err != nil {
		return err
	}
	return r.wrapError(c.Query().Alter(ctx, query.Resource{Kind: r.kind, Name: r.name}, changes, validateOnly))
}

// checkUnset returns an error if changes remove a key that is not set on the resource, which would have no effect.
func checkUnset(r resource, current []query.Config, changes []kadm.AlterConfig) error {
	for _, change := range changes {
		// A logger always has a level, so any logger that exists may be unset.
		has := func(s query.Config) bool {
			return s.Name == change.Name && (s.Own || r.kind == kmsg.ConfigResourceTypeBrokerLogger)
		}
		if change.Op != kadm.DeleteConfig || slices.ContainsFunc(current, has) {
			continue
		}
		if key, _, both := strings.Cut(change.Name, "="); both {
			return fmt.Errorf("%s: to remove a setting, specify only its key: %s", r, key)
		}
		var keys []string
		for _, s := range current {
			keys = append(keys, s.Name)
		}
		hint := ""
		if !slices.Contains(keys, change.Name) {
			hint = usage.DidYouMean(change.Name, keys)
		}
		return fmt.Errorf("%s: %s is not set, so there is nothing to remove%s", r, change.Name, hint)
	}
	return nil
}

// alterFlags are the flags of a command that only changes a configuration.
type alterFlags struct {
	set, unset   []string
	validateOnly bool
}

func (a *alterFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&a.set, "set", nil, "configuration to set, key=value; repeatable")
	cmd.Flags().StringArrayVar(&a.unset, "unset", nil, "configuration key to unset; repeatable")
	cmd.Flags().BoolVar(&a.validateOnly, "validate-only", false, validateOnlyHelp)
}

func (a *alterFlags) run(f *clientFlags, cmd *cobra.Command, r resource) error {
	changes, err := configChanges(a.set, a.unset)
	if err == nil && len(changes) == 0 {
		err = exit.Usage(errors.New("nothing to change: specify --set or --unset"))
	}
	if err != nil {
		return err
	}
	f.warnOfMissingUnit(a.set)
	return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
		return f.alterResource(ctx, cmd, c, r, changes, a.validateOnly)
	})
}

// alterResource changes config values of a resource and prints the changes.
func (f *clientFlags) alterResource(
	ctx context.Context, cmd *cobra.Command, c connect.Admin, r resource, changes []kadm.AlterConfig, validateOnly bool,
) error {
	if slices.ContainsFunc(changes, func(change kadm.AlterConfig) bool { return change.Op == kadm.DeleteConfig }) {
		current, err := resourceConfigs(ctx, c, r)
		if err == nil {
			err = checkUnset(r, current, changes)
		}
		if err != nil {
			return err
		}
	}
	// The warnings compare the changes with the current settings, so they are computed first, and printed later.
	var loss, pins string
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		loss = f.lossWarning(ctx, c.Query(), r.name, changes, validateOnly)
	case kmsg.ConfigResourceTypeBroker:
		if err := r.checkBroker(); err != nil {
			return err
		}
		loss = f.defaultLossWarning(ctx, c.Query(), r, changes, validateOnly)
		pins = f.pinWarning(ctx, c.Query(), r, changes)
	}
	if err := alterConfigs(ctx, c, r, changes, validateOnly); err != nil {
		f.warnIfUnknown(loss, err)
		if r.kind == kmsg.ConfigResourceTypeTopic {
			return usage.SuggestKey(err, keysOf(changes))
		}
		if r.kind == kmsg.ConfigResourceTypeGroupConfig {
			return suggestGroupKey(ctx, c, r, err, keysOf(changes))
		}
		return usage.SuggestBrokerKey(err, keysOf(changes))
	}
	name := r.String()
	if r.kind == kmsg.ConfigResourceTypeTopic {
		name = r.name
	}
	if f.Output == output.Text {
		stored, listeners := splitReloads(ctx, c.Query(), r, changes)
		f.printChanges(cmd.OutOrStdout(), r, stored, validateOnly)
		for _, listener := range listeners {
			output.PrintLine(cmd.OutOrStdout(),
				"%s the certificates of listener %s for %s. Its locations, types and passwords are unchanged.",
				verb("Reloaded", "Would reload", validateOnly), phrase.Typed(listener), r)
		}
	}
	if loss != "" {
		f.PrintWarning(loss)
	}
	if pins != "" {
		f.PrintWarning(pins)
	}
	if r.kind == kmsg.ConfigResourceTypeBroker {
		f.warnOfUnknown(ctx, c, r, changes)
	}
	if r.kind == kmsg.ConfigResourceTypeGroupConfig {
		f.warnOfLateReset(ctx, c, r.name, changes)
		f.warnOfDeadLetterTopic(ctx, c.Query(), r.name, changes)
	}
	return f.Finish(cmd, outcome{Name: name}, nil)
}

// splitReloads returns those of the accepted changes that the cluster stores, and the listeners whose certificates the
// others reload. Apache Kafka stores all of them.
func splitReloads(
	ctx context.Context, c *query.Client, r resource, changes []kadm.AlterConfig,
) (stored []kadm.AlterConfig, listeners []string) {
	for _, change := range changes {
		isBrokerSetting := r.kind == kmsg.ConfigResourceTypeBroker && change.Op == kadm.SetConfig
		if isBrokerSetting && configkey.RequestsReload(change.Name) {
			listener, _ := configkey.CutListener(change.Name)
			listeners = append(listeners, listener)
		} else {
			stored = append(stored, change)
		}
	}
	// Only Ottla tracks the sources of producers, which identifies it.
	if len(listeners) == 0 || !c.KnowsSources(ctx) {
		return changes, nil
	}
	slices.Sort(listeners)
	return stored, slices.Compact(listeners)
}

// printChanges confirms each change. It omits values that may be secret.
func (f *clientFlags) printChanges(w io.Writer, r resource, changes []kadm.AlterConfig, validateOnly bool) {
	var shown []configDescription
	for _, change := range changes {
		done := verb("Set", "Would set", validateOnly)
		what := change.Name
		words := ""
		if change.Op == kadm.DeleteConfig {
			done = verb("Unset", "Would unset", validateOnly)
		} else if change.Value != nil && plainValue.MatchString(*change.Value) && !secretKey.MatchString(change.Name) {
			what += "=" + *change.Value
			words = wordsSuffix(f.Env.Terminal && !f.Env.Linked, change.Name, *change.Value)
			shown = append(shown, configDescription{Name: change.Name, Value: *change.Value})
		}
		output.PrintLine(w, "%s %s%s for %s.", done, phrase.Typed(what), strings.TrimPrefix(words, " "), r)
	}
	f.noteWords(shown)
}

// verb returns the start of a confirmation: done, or would for a change that was only validated.
func verb(done, would string, validateOnly bool) string {
	if validateOnly {
		return would
	}
	return done
}

var (
	// plainValue matches numbers, booleans and log levels.
	plainValue = regexp.MustCompile(`^(-?[0-9.]+|true|false|FATAL|ERROR|WARN|INFO|DEBUG|TRACE|OFF)$`)
	secretKey  = regexp.MustCompile(`(?i)password|secret|jaas|key$`)
)

// dynamicOnlyKeys are the keys that Kafka applies, but describes without a type, as it does unknown keys.
var dynamicOnlyKeys = []string{
	"leader.replication.throttled.rate",
	"follower.replication.throttled.rate",
	"replica.alter.log.dirs.io.max.bytes.per.second",
}

// warnOfUnknown warns about keys that the broker does not recognise. Kafka silently stores such keys, in case a plugin
// reads them. The change is already applied, so this check uses a short timeout and ignores errors.
func (f *clientFlags) warnOfUnknown(ctx context.Context, c connect.Admin, r resource, changes []kadm.AlterConfig) {
	ctx, cancel := context.WithTimeout(ctx, connect.NoticeDelay)
	defer cancel()
	if r.name == "" { // the full list of keys is only available from a specific broker
		brokers, err := c.ListBrokers(ctx)
		if err != nil || len(brokers) == 0 {
			return
		}
		r.name = strconv.Itoa(int(brokers[0].NodeID))
	}
	current, err := resourceConfigs(ctx, c, r)
	if err != nil {
		return
	}
	known := slices.Clone(dynamicOnlyKeys)
	for i := range current {
		if current[i].ConfigType != kmsg.ConfigTypeUnknown || current[i].Untyped {
			known = append(known, current[i].Name)
		}
	}
	for _, change := range changes {
		isKnown := slices.Contains(known, change.Name) || strings.HasPrefix(change.Name, "listener.name.")
		if change.Op == kadm.SetConfig && !isKnown {
			f.PrintWarning(fmt.Sprintf("broker %s has no configuration key %s%s: the setting has no effect unless a plugin reads it",
				r.name, phrase.Typed(change.Name), usage.DidYouMean(change.Name, known)))
		}
	}
}

// isUnknownResourceType reports whether a broker has rejected a request for the type of its resource.
func isUnknownResourceType(err error) bool {
	return errors.Is(err, kerr.InvalidRequest) && strings.Contains(strings.ToLower(err.Error()), "resource type")
}
