package cli

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/base/userfile"
	"ottla/internal/client/query"
)

// The CSV files of kafka-consumer-groups.sh have no header. Their lines are TOPIC,PARTITION,OFFSET if the command
// specifies exactly one group, and GROUP,TOPIC,PARTITION,OFFSET otherwise. The second form is also accepted as input
// for one group.

// offsetsByGroup holds the offsets read from a CSV file, by group and partition.
type offsetsByGroup map[string]map[query.TopicPartition]int64

// of returns the offsets of a group. A name that looks like a formula has apostrophes in a file of --export, but not in
// one of Kafka's script, where the name with apostrophes would be that of another group.
func (o offsetsByGroup) of(group string) map[query.TopicPartition]int64 {
	exact := o[group]
	exported := o[phrase.Cell(group)]
	if exported == nil || (exact != nil && !strings.Contains(group, "'")) {
		return exact
	}
	return exported
}

// readOffsets parses the --from-file CSV file. groups lists the groups on the command line.
func readOffsets(path string, groups []string) (offsetsByGroup, error) {
	text, err := userfile.Read(path, offsetsFileMax)
	if err != nil {
		return nil, err
	}
	out := offsetsByGroup{}
	lines := offsetsReader(text)
	columns := 0 // number of columns in the first line
	for {
		fields, err := lines.Read()
		// Drop the trailing empty cells that spreadsheets write.
		for len(fields) > 0 && strings.TrimSpace(fields[len(fields)-1]) == "" {
			fields = fields[:len(fields)-1]
		}
		columns = cmp.Or(columns, len(fields))
		switch {
		case errors.Is(err, io.EOF) && len(out) == 0:
			return nil, fmt.Errorf("%s has no offsets", path)
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, fmt.Errorf("%s: %w", path, err)
		case len(fields) == 0:
			continue
		case len(fields) != columns:
			line, _ := lines.FieldPos(0)
			return nil, fmt.Errorf("%s, line %d: want %d fields as in the first line, got %d", path, line, columns, len(fields))
		case len(fields) == 3 && len(groups) == 1:
			fields = append([]string{groups[0]}, fields...)
		}
		if err := out.add(fields); err != nil {
			line, _ := lines.FieldPos(0)
			return nil, fmt.Errorf("%s, line %d: %w", path, line, err)
		}
	}
}

// lastColumns matches the partition and the offset at the end of a line, and captures the separator between them.
var lastColumns = regexp.MustCompile(`(?m)\d[" ]*([,;\t])[" ]*(?:\d+|none)[",;\t\r ]*$`)

// offsetsReader returns a reader that also accepts the separators and line endings that spreadsheets write.
func offsetsReader(text []byte) *csv.Reader {
	if !bytes.Contains(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	r := csv.NewReader(bytes.NewReader(text))
	r.FieldsPerRecord = -1
	if m := lastColumns.FindSubmatch(text); m != nil {
		r.Comma = rune(m[1][0])
	}
	return r
}

// add adds one line. As in Kafka's script, the last line for a partition wins.
func (o offsetsByGroup) add(fields []string) error {
	if len(fields) != 4 || strings.TrimSpace(fields[1]) == "" {
		return errors.New("want GROUP,TOPIC,PARTITION,OFFSET, or TOPIC,PARTITION,OFFSET for a single group")
	}
	partition, err := strconv.ParseInt(strings.TrimSpace(fields[2]), 10, 32)
	if err != nil || partition < 0 {
		return fmt.Errorf("partition %.50q: want a number from 0 to 2147483647", fields[2])
	}
	offset, err := strconv.ParseInt(strings.TrimSpace(fields[3]), 10, 64)
	if strings.TrimSpace(fields[3]) == query.NoOffset {
		offset = query.Unknown
	} else if err != nil || offset < 0 {
		return fmt.Errorf("offset %.50q: want a number from 0 to 9223372036854775807, or %s", fields[3], query.NoOffset)
	}
	topic := strings.TrimPrefix(strings.TrimSpace(fields[1]), "'") // See phrase.Cell. No topic has an apostrophe.
	if o[fields[0]] == nil {
		o[fields[0]] = map[query.TopicPartition]int64{}
	}
	o[fields[0]][query.TopicPartition{Topic: topic, Partition: int32(partition)}] = offset
	return nil
}

// groupColumn returns nil unless the lines of a file have the group.
func groupColumn(group string, withGroup bool) *string {
	if withGroup {
		return &group
	}
	return nil
}

// printFormer prints the file that undoes a reset. Standard output remains as scripts expect it.
func (f *clientFlags) printFormer(file string) {
	if file != "" {
		fmt.Fprintf(f.Env.Stderr,
			"to undo the reset, save these former offsets in a file, and pass it to --from-file:\n%s", file)
	}
}

// export writes the new offsets, except those that the broker rejected.
func (d *resetDocument) export(w io.Writer, withGroup bool) error {
	var lines strings.Builder
	for _, o := range d.Offsets {
		if o.Error == "" {
			partition := query.TopicPartition{Topic: o.Topic, Partition: o.Partition}
			lines.WriteString(query.OffsetLine(groupColumn(d.Group, withGroup), partition, o.To))
		}
	}
	_, err := io.WriteString(w, lines.String())
	return err
}
