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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/client/query"
	"ottla/internal/investigate/report"
)

// This file has the output of kafka-topics.sh, which the command prints if it was started through a link.

// printTopicNames prints the result of --list. Like Kafka's script, it prints an empty line if there is no topic.
func (f *clientFlags) printTopicNames(w io.Writer, topics []topicSummary) error {
	pattern, err := f.Env.Script.TopicPattern()
	if err != nil {
		return err
	}
	var names []string
	for _, t := range topics {
		if pattern.MatchString(t.Name) {
			names = append(names, report.Clean(t.Name))
		}
	}
	slices.Sort(names)
	_, err = fmt.Fprintln(w, strings.Join(names, "\n"))
	return err
}

// printCreatedAsKafka prints the result of --create for one topic. Other errors go only to standard error.
func printCreatedAsKafka(w io.Writer, name string, err error, ifNotExists bool) {
	switch {
	case err == nil:
		output.PrintLine(w, "Created topic %s.", name)
	case errors.Is(err, kerr.TopicAlreadyExists) && !ifNotExists:
		output.PrintLine(w, "Error while executing topic command : Topic '%s' already exists.", name)
	}
}

// describeAsKafka prints the result of --describe.
func (f *clientFlags) describeAsKafka(cmd *cobra.Command, names []string) error {
	var problems []error
	for batch := range slices.Chunk(slices.Sorted(slices.Values(names)), describeBatch) {
		var failed []error // of the last attempt
		err := f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
			topics, missing, err := existingTopics(ctx, c, batch)
			failed = missing
			if err != nil || len(topics) == 0 {
				return err
			}
			configs, configErrs, err := c.TopicConfigs(ctx, batch...)
			if err != nil {
				return err
			}
			for _, t := range topics {
				if err := configErrs[t.Name]; err != nil {
					failed = append(failed, connect.TopicError(t.Name, err))
				} else {
					printTopicAsKafka(cmd.OutOrStdout(), t, configs[t.Name])
				}
			}
			return nil
		})
		problems = append(problems, failed...)
		if err != nil {
			return errors.Join(append(problems, err)...)
		}
	}
	return errors.Join(problems...)
}

func printTopicAsKafka(w io.Writer, t *query.Topic, configs []query.Config) {
	var set []string
	for _, c := range configs {
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			set = append(set, c.Name+"="+deref(c.Value))
		}
	}
	s := summaryOf(t)
	name := report.Clean(t.Name)
	fmt.Fprintf(w, "Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
		name, s.ID, s.Partitions, s.Replicas, report.Clean(strings.Join(set, ",")))
	for _, p := range t.Partitions {
		leader := "none"
		if p.Leader >= 0 {
			leader = strconv.Itoa(int(p.Leader))
		}
		// Ottla has no eligible leader replicas.
		fmt.Fprintf(w, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s\tElr: \tLastKnownElr: \n",
			name, p.Index, leader, brokerIDs(p.Replicas), brokerIDs(p.InSync))
	}
}

// printsAs reports whether the command must print the same lines as the given script of Kafka.
func (f *clientFlags) printsAs(script string) bool {
	return f.Env.Linked && f.Env.Script.Name == script && f.Output == output.Text
}

// selectTopics returns the topics that a command operates on. For kafka-topics.sh and kafka-get-offsets.sh, --topic is
// a list of regular expressions. If changes is set, the command modifies topics, and selectTopics fails if --topic
// matches any topic other than the one that it names literally.
func (f *clientFlags) selectTopics(cmd *cobra.Command, names []string, changes bool) ([]string, error) {
	s := f.Env.Script
	takesPattern := s.Name == scripts.Topics || s.Name == scripts.Offsets
	hasPlainNames := len(names) > 1 || (len(names) == 1 && s.Topic == nil)
	if !takesPattern || hasPlainNames {
		return names, nil
	}
	text := s.TopicExpression()
	pattern, err := s.TopicPattern()
	if err != nil {
		return nil, err
	}
	_, isLiteral := pattern.LiteralPrefix()
	namesOneTopic := isLiteral && len(names) == 1 && pattern.MatchString(names[0])
	if namesOneTopic {
		return names, nil
	}
	var matches []string
	exists := false
	err = f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
		topics, err := c.Topics(ctx)
		for _, t := range topics {
			if pattern.MatchString(t.Name) {
				matches = append(matches, t.Name)
			}
			exists = exists || slices.Contains(names, t.Name)
		}
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case len(matches) == 0 && exists:
		// Do not fall back to names, from which Translate has removed the backslashes. The pattern log\d would select
		// the unrelated topic logd.
		return nil, fmt.Errorf("--topic %s is a regular expression that matches no topic", phrase.Typed(text))
	case len(matches) == 0:
		return names, nil // the caller reports the missing topic
	case changes && !slices.Equal(matches, names):
		return nil, exit.Usagef("--topic %s is a regular expression that matches %s, among them %s. Nothing was changed: specify one topic with its dots escaped, or use `%s`",
			phrase.Typed(text), output.Quantity(len(matches), "topic"),
			strings.Join(matches[:min(len(matches), 10)], ", "), cmd.CommandPath())
	}
	return matches, nil
}
