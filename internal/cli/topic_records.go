package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/phrase"
	"ottla/internal/base/userfile"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/client/query"
)

// offsetsFileMax is the maximum size in bytes of an offsets file (--offset-json-file or --from-file).
const offsetsFileMax = 64 << 20

const offsetsFileExample = `{"partitions": [{"topic": "orders", "partition": 0, "offset": 1000}], "version": 1}`

// deletedRecords holds a partition's log start offset after a deletion.
type deletedRecords struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start_offset"`
	Error     string `json:"error,omitempty"`
}

func newTopicDeleteRecords(f *clientFlags) *cobra.Command {
	file := ""
	cmd := &cobra.Command{
		Use:   "delete-records [TOPIC:PARTITION:OFFSET]...",
		Short: "Delete the oldest records of partitions",
		Long: `Deletes all records before an offset, and prints each partition's new start offset. Offset -1 means
the end of the partition. The deletion cannot be undone.`,
		Example: `  ottla topic delete-records orders:0:1000 orders:1:-1
  ottla topic delete-records --offset-json-file trim.json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			offsets := kadm.Offsets{}
			for _, arg := range args {
				if err := addOffset(offsets, arg); err != nil {
					return exit.Usage(err)
				}
			}
			if file != "" {
				if err := addOffsetsOf(offsets, file); err != nil {
					return exit.Usagef("--offset-json-file: %w", err)
				}
			}
			if len(offsets) == 0 {
				return exit.Usage(errors.New("specify TOPIC:PARTITION:OFFSET, or --offset-json-file FILE"))
			}
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				return f.deleteRecords(ctx, cmd, c, offsets)
			})
		},
	}
	cmd.Flags().StringVar(&file, "offset-json-file", "",
		"file in the format of kafka-delete-records.sh: "+offsetsFileExample)
	return cmd
}

// addOffset parses TOPIC:PARTITION:OFFSET and adds it to the offsets.
func addOffset(to kadm.Offsets, text string) error {
	parts := strings.Split(text, ":")
	if len(parts) != 3 {
		return fmt.Errorf("%q: want TOPIC:PARTITION:OFFSET", text)
	}
	partition, err := strconv.ParseInt(parts[1], 10, 32)
	if err != nil {
		return fmt.Errorf("%q: the partition is not a number", text)
	}
	offset, err := strconv.ParseInt(parts[2], 10, 64)
	if err != nil {
		return fmt.Errorf("%q: the offset is not a number", text)
	}
	return addOnce(to, parts[0], int32(partition), offset)
}

func addOnce(to kadm.Offsets, topic string, partition int32, offset int64) error {
	_, twice := to.Lookup(topic, partition)
	switch {
	case topic == "":
		return errors.New("a topic name is empty")
	case partition < 0:
		return fmt.Errorf("topic %s: there is no partition %d", phrase.Typed(topic), partition)
	case offset < -1:
		return fmt.Errorf("topic %s partition %d: offset %d: want 0 or more, or -1 for the end",
			phrase.Typed(topic), partition, offset)
	case twice:
		return fmt.Errorf("topic %s partition %d is specified twice", phrase.Typed(topic), partition)
	}
	to.AddOffset(topic, partition, offset, -1)
	return nil
}

func addOffsetsOf(to kadm.Offsets, path string) error {
	text, err := userfile.Read(path, offsetsFileMax)
	if err != nil {
		return err
	}
	// Pointers distinguish a missing field from 0, which is a valid partition and offset.
	var file struct {
		Version    *int
		Partitions []struct {
			Topic     *string
			Partition *int32
			Offset    *int64
		}
	}
	if err := userfile.JSON(text, &file); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if file.Version != nil && *file.Version != 1 {
		return fmt.Errorf("%s: version %d is not supported; want 1", path, *file.Version)
	}
	if file.Partitions == nil || len(file.Partitions)+len(to) == 0 {
		return fmt.Errorf("%s lists no partitions; want %s", path, offsetsFileExample)
	}
	for i, p := range file.Partitions {
		err := fmt.Errorf(`entry %d of partitions lacks its "topic", "partition" or "offset"`, i+1)
		if p.Topic != nil && p.Partition != nil && p.Offset != nil {
			err = addOnce(to, *p.Topic, *p.Partition, *p.Offset)
		}
		if err != nil {
			return fmt.Errorf("%s: line %d: %w", path, entryLine(text, i), err)
		}
	}
	return nil
}

// entryLine returns the line on which an entry of a valid offsets file starts.
func entryLine(text []byte, index int) int {
	var file struct{ Partitions []json.RawMessage }
	_ = json.Unmarshal(text, &file) // The caller has parsed the text.
	start := 0
	end := 0
	for _, entry := range file.Partitions[:index+1] {
		start = end + bytes.Index(text[end:], entry)
		end = start + len(entry)
	}
	line, _ := userfile.Position(text, start)
	return line
}

func (f *clientFlags) deleteRecords(
	ctx context.Context, cmd *cobra.Command, c *query.Client, offsets kadm.Offsets,
) error {
	starts, err := c.DeleteRecords(ctx, offsets)
	if f.AwaitsTakeover(ctx, append(offsetErrors(starts), err)...) {
		return connect.ErrRepeat
	} else if err != nil {
		return connect.NamedError(err)
	}
	var errs []error
	out := []deletedRecords{}
	var rows [][]string
	for _, r := range starts {
		one := deletedRecords{Topic: r.Topic, Partition: r.Partition, Start: r.At}
		if r.Err != nil {
			what := fmt.Sprintf("topic %s partition %d", phrase.Typed(r.Topic), r.Partition)
			err := connect.BrokerError(what, r.Err, "")
			errs = append(errs, err)
			one.Error = err.Error()
		} else {
			rows = append(rows, []string{r.Topic, strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.At, 10)})
		}
		out = append(out, one)
	}
	if f.Output == output.Text && len(rows) > 0 {
		if err := output.PrintTable(cmd.OutOrStdout(), []string{"TOPIC", "PARTITION", "START"}, rows); err != nil {
			return err
		}
		f.Confirm("Deleted the records before START in %s.", output.Quantity(len(rows), "partition"))
	}
	return f.Finish(cmd, out, errs)
}

func offsetErrors(offsets []query.Offset) (errs []error) {
	for _, o := range offsets {
		if o.Err != nil {
			errs = append(errs, o.Err)
		}
	}
	return errs
}

// offsetAt is the result of looking up a partition's offset by timestamp.
type offsetAt struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // -1 if no record was found
	Timestamp int64  `json:"timestamp_ms"`
	Error     string `json:"error,omitempty"`
}

// offsetTimes maps the special --time values of kafka-get-offsets.sh to ListOffsets timestamps.
var offsetTimes = map[string]int64{"latest": -1, "-1": -1, "earliest": -2, "-2": -2, "max-timestamp": -3, "-3": -3}

// parseOffsetTime reads --time. For kafka-get-offsets.sh, every number is in milliseconds.
func parseOffsetTime(at string, script bool) (int64, error) {
	if millis, found := offsetTimes[at]; found {
		return millis, nil
	}
	if millis, err := strconv.ParseInt(at, 10, 64); script && err == nil && millis >= 0 {
		return millis, nil
	}
	moment, err := parseMoment(at, time.Now())
	if err != nil {
		return 0, exit.Usagef("--time: %w; also allowed: a duration such as 1h, earliest, latest, max-timestamp", err)
	}
	return max(moment.UnixMilli(), 0), nil // ListOffsets gives negative timestamps special meanings
}

// describeOffsets prints TOPIC:PARTITION:OFFSET, as kafka-get-offsets.sh does. If a partition has no record at or after
// the time, it prints the end offset. When invoked as that script, it omits such partitions, as Kafka does.
func (f *clientFlags) describeOffsets(cmd *cobra.Command, names []string, at string) error {
	script := f.Env.Script.Name == scripts.Offsets
	millis, err := parseOffsetTime(at, script)
	if err != nil {
		return err
	}
	return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
		topics, errs, err := existingTopics(ctx, c, slices.Compact(slices.Sorted(slices.Values(names))))
		if err != nil {
			return err
		}
		offsets, err := c.OffsetsAt(ctx, millis, !script, topics...)
		if err != nil {
			return err
		}
		if f.AwaitsTakeover(ctx, offsetErrors(offsets)...) {
			return connect.ErrRepeat
		}
		out := []offsetAt{}
		for _, o := range offsets {
			one := offsetAt{o.Topic, o.Partition, o.At, o.Timestamp, ""}
			if o.Err != nil {
				what := fmt.Sprintf("topic %s partition %d", phrase.Typed(o.Topic), o.Partition)
				err := connect.BrokerError(what, o.Err, "")
				errs = append(errs, err)
				one.Error = err.Error()
			} else if f.Output == output.Text && (o.At >= 0 || !script) {
				output.PrintLine(cmd.OutOrStdout(), "%s:%d:%d", o.Topic, o.Partition, o.At)
			}
			out = append(out, one)
		}
		return f.Finish(cmd, out, errs)
	})
}
