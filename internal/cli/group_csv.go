package cli

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/base/userfile"
	"ottla/internal/client/query"
)

// The CSV files of kafka-consumer-groups.sh have no header. Their lines are TOPIC,PARTITION,OFFSET if the command
// specifies exactly one group, and GROUP,TOPIC,PARTITION,OFFSET otherwise. The second form is also accepted as input
// for one group.

// These lines precede the former offsets on standard error, which people save as it is.
const (
	undoHeading    = "to undo the reset, save these former offsets in a file, and pass it to --from-file:"
	restoreHeading = "to restore these former offsets, save them in a file, stop the group's members, and pass it to reset-offsets --from-file:"
)

// offsetLine is one line of a CSV file.
type offsetLine struct {
	number    int
	group     string // as written, with any spaces around it
	partition query.TopicPartition
	offset    int64
}

func (l offsetLine) hasSpacesAroundGroup() bool { return l.group != strings.TrimSpace(l.group) }

// offsetsByGroup holds offsets by group and partition.
type offsetsByGroup map[string]map[query.TopicPartition]int64

// selectOffsets returns the offsets of the groups, and the number of lines that belong to other groups. Spaces around
// a name are ignored, unless one of the groups, or of the existing ones, has them. As in Kafka's script, the last line
// for a partition wins.
func selectOffsets(lines []offsetLine, groups, existing []string) (selected offsetsByGroup, skipped int, err error) {
	exists := map[string]bool{}
	for _, group := range existing {
		exists[group], exists[phrase.Cell(group)] = true, true
	}
	written := map[string]bool{}
	for _, l := range lines {
		written[l.group], written[strings.TrimSpace(l.group)] = true, true
	}
	byName := map[string]map[query.TopicPartition]offsetLine{}
	for _, group := range groups {
		byName[nameInFile(group, written)] = map[query.TopicPartition]offsetLine{}
	}
	for _, l := range lines {
		own := byName[l.group]
		if own == nil && !exists[l.group] {
			own = byName[strings.TrimSpace(l.group)]
		}
		if own == nil {
			skipped++
			continue
		}
		if before, found := own[l.partition]; found && before.group != l.group && before.offset != l.offset {
			return nil, 0, fmt.Errorf("lines %d and %d have different offsets for one partition, and their groups %q and %q differ only in spaces; remove one of them",
				before.number, l.number, before.group, l.group)
		}
		own[l.partition] = l
	}
	selected = offsetsByGroup{}
	for _, group := range groups {
		selected[group] = map[query.TopicPartition]int64{}
		for partition, l := range byName[nameInFile(group, written)] {
			selected[group][partition] = l.offset
		}
	}
	return selected, skipped, nil
}

// nameInFile returns how a file spells a group. A name that looks like a formula has apostrophes in a file of --export,
// but not in one of Kafka's script, where the name with apostrophes would be that of another group.
func nameInFile(group string, written map[string]bool) string {
	exported := phrase.Cell(group)
	if !written[exported] || (written[group] && !strings.Contains(group, "'")) {
		return group
	}
	return exported
}

// readOffsets parses the --from-file CSV file. groups lists the groups on the command line.
func readOffsets(path string, groups []string) ([]offsetLine, error) {
	text, err := userfile.Read(path, offsetsFileMax)
	if err != nil {
		return nil, err
	}
	rows, err := offsetsReader(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var out []offsetLine
	columns := 0 // number of columns in the first line
	for {
		fields, err := rows.Read()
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
		case len(fields) == 0, isOffsetsHeader(fields):
			continue
		case len(fields) != columns:
			line, _ := rows.FieldPos(0)
			return nil, fmt.Errorf("%s, line %d: want %d fields as in the first line, got %d", path, line, columns, len(fields))
		case len(fields) == 3 && len(groups) == 1:
			fields = append([]string{groups[0]}, fields...)
		}
		l, err := parseOffsetLine(fields)
		l.number, _ = rows.FieldPos(0)
		if err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, l.number, err)
		}
		out = append(out, l)
	}
}

// offsetsHeader matches titles such as "Group ID" or "NEW-OFFSET", separated by commas. A header in another order must
// not be skipped, because its columns would then be misread.
var offsetsHeader = regexp.MustCompile(`(?i)^([^,]*group[^,]*,)?[^,]*topic[^,]*,[^,]*partition[^,]*,[^,]*offset[^,]*$`)

func isOffsetsHeader(fields []string) bool {
	return offsetsHeader.MatchString(strings.Join(fields, ","))
}

var (
	// lastColumns matches the partition and the offset at the end of a line, and captures the separator between them.
	lastColumns = regexp.MustCompile(`(?m)\d[" ]*([,;\t])[" ]*(?:\d+|none)[",;\t\r ]*$`)
	// separatorHint matches the first line by which Excel learns the separator. The offsets show it too.
	separatorHint = regexp.MustCompile(`(?i)^"?sep=[,;\t][^\w\n]*`)
)

// offsetsReader returns a reader that also accepts the separators and line endings that spreadsheets write.
func offsetsReader(text string) (*csv.Reader, error) {
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	text, err := withoutMessages(separatorHint.ReplaceAllString(text, ""))
	if err != nil {
		return nil, err
	}
	r := csv.NewReader(strings.NewReader(text))
	r.FieldsPerRecord = -1
	if m := lastColumns.FindStringSubmatch(text); m != nil {
		r.Comma = rune(m[1][0])
	}
	return r, nil
}

// withoutMessages empties the lines of Ottla's messages, if text is the standard error of a command that has printed
// former offsets. After the heading it empties only errors, so that a mistyped offset is still reported.
func withoutMessages(text string) (string, error) {
	lines := strings.Split(text, "\n")
	isHeading := func(line string) bool {
		return strings.Contains(line, undoHeading) || strings.Contains(line, restoreHeading)
	}
	heading := slices.IndexFunc(lines, isHeading)
	if heading < 0 {
		return text, nil
	}
	for i, line := range lines {
		if i > heading && isHeading(line) {
			return "", fmt.Errorf("lines %d and %d start the former offsets of different commands; keep only those that you want to restore", heading+1, i+1)
		}
		if (i <= heading || strings.HasPrefix(line, "ottla: ")) && !lastColumns.MatchString(line) {
			lines[i] = ""
		}
	}
	return strings.Join(lines, "\n"), nil
}

func parseOffsetLine(fields []string) (l offsetLine, err error) {
	if len(fields) != 4 || strings.TrimSpace(fields[1]) == "" {
		return l, errors.New("want GROUP,TOPIC,PARTITION,OFFSET, or TOPIC,PARTITION,OFFSET for a single group")
	}
	partition, err := strconv.ParseInt(strings.TrimSpace(fields[2]), 10, 32)
	if err != nil || partition < 0 {
		return l, fmt.Errorf("partition %.50q: want a number from 0 to 2147483647", fields[2])
	}
	l.offset, err = strconv.ParseInt(strings.TrimSpace(fields[3]), 10, 64)
	if strings.TrimSpace(fields[3]) == query.NoOffset {
		l.offset = query.Unknown
	} else if err != nil || l.offset < 0 {
		return l, fmt.Errorf("offset %.50q: want a number from 0 to 9223372036854775807, or %s", fields[3], query.NoOffset)
	}
	topic := strings.TrimPrefix(strings.TrimSpace(fields[1]), "'") // See phrase.Cell. No topic has an apostrophe.
	l.group, l.partition = fields[0], query.TopicPartition{Topic: topic, Partition: int32(partition)}
	return l, nil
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
		fmt.Fprintf(f.Env.Stderr, "%s\n%s", undoHeading, file)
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
