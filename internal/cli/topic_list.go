package cli

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// wideTopic is a row of `topic list --wide`. nil is unknown.
type wideTopic struct {
	topicSummary
	Bytes     *int64         `json:"size_bytes"` // of one replica
	Retention *query.Keeping `json:"retention"`
}

var errNoSize = errors.New("they need DESCRIBE on the cluster, and a leader for each partition")

// printWideTopics prints topics with their size and retention.
func (f *clientFlags) printWideTopics(
	ctx context.Context, cmd *cobra.Command, c *query.Client, topics []*query.Topic,
) error {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	// A figure that cannot be read gets a note, and does not fail the list.
	keepings, err := c.Keepings(ctx, names)
	noteUnknown(cmd, "retentions", err)
	sizeErr := c.Measure(ctx, topics...)
	list := make([]wideTopic, len(topics))
	for i, t := range topics {
		list[i] = wideTopic{summaryOf(t), ifKnown(t.Bytes()), keepings[t.Name]}
		if list[i].Bytes == nil && sizeErr == nil {
			sizeErr = errNoSize
		}
	}
	noteUnknown(cmd, "sizes", sizeErr)
	if f.Output == output.JSON {
		return output.PrintJSON(cmd.OutOrStdout(), list)
	}
	var rows [][]string
	for _, t := range list {
		size := "-"
		retention := "-"
		if t.Bytes != nil {
			size = phrase.Bytes(float64(*t.Bytes))
		}
		if t.Retention != nil {
			retention = t.Retention.String()
		}
		partitions := strconv.Itoa(t.Partitions)
		replicas := strconv.Itoa(t.Replicas)
		rows = append(rows, []string{t.Name, partitions, replicas, t.ID, size, retention})
	}
	heading := []string{"NAME", "PARTITIONS", "REPLICAS", "ID", "SIZE", "RETENTION"}
	return output.PrintTable(cmd.OutOrStdout(), heading, rows)
}
