package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// lineParser turns the lines of produce's input into records.
type lineParser struct {
	flags   *produceFlags
	notes   io.Writer
	headers []kgo.RecordHeader // added to every record
	// If keyed is set, each line is a key, the separator and a value. If optionalKey is also set, a line without the
	// separator is accepted as a value without a key.
	keyed, optionalKey   bool
	separator            string
	nullKeys, nullValues []string // texts that stand for null
	topic                *recordLimits
	target               string // the topic's name
	encoder              recordEncoder

	blank    int           // line number of the first blank line since the last record, or 0
	previous *query.Record // topic, partition and offset of the previous JSON line
	oldest   time.Time     // the earliest record timestamp kept from the JSON input; zero if none
	noted    []string      // the messages that note has printed
}

// parser combines the properties of Kafka's line reader with the command's own flags, which take precedence.
func (f *produceFlags) parser(notes io.Writer) (*lineParser, error) {
	l := &lineParser{flags: f, notes: notes, separator: "\t", optionalKey: f.kcat}
	for _, h := range f.headers {
		key, value, ok := strings.Cut(h, "=")
		if !ok {
			return nil, fmt.Errorf("--header %q: want key=value", h)
		}
		l.headers = append(l.headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	if err := f.checkInput(); err != nil {
		return nil, err
	}
	// In ottla produce, a separator is enough to parse keys. kafka-console-producer.sh also requires parse.key=true.
	l.keyed = !f.script && hasProperty(f.properties, "key.separator")
	var marker string
	err := setProperties(f.properties, map[string]any{
		"parse.key": &l.keyed, "key.separator": &l.separator, "null.marker": &marker, "ignore.error": &l.optionalKey,
	})
	if !f.script {
		l.separator = unescape(l.separator)
	}
	switch {
	case err != nil:
		return nil, err
	case f.keySeparator != "":
		l.keyed = true
		l.separator = unescape(f.keySeparator)
	case hasProperty(f.properties, "key.separator") && !l.keyed:
		l.note("key.separator has no effect without parse.key=true: each line is a value without a key")
	}
	if hasProperty(f.properties, "null.marker") {
		if marker == l.separator {
			return nil, errors.New("null.marker and key.separator must differ")
		}
		l.nullKeys = []string{marker}
		l.nullValues = []string{marker}
	}
	if f.Given("null-value") {
		l.nullValues = []string{f.nullValue}
	}
	if f.emptyAsNull {
		l.nullKeys = append(l.nullKeys, "")
		l.nullValues = append(l.nullValues, "")
	}
	return l, nil
}

// checkInput rejects flags that have no effect on the chosen kind of input.
func (f *produceFlags) checkInput() error {
	others, known := map[string][]string{
		output.Text: {"keep-partitions", "keep-timestamps"},
		output.JSON: {"key-separator", "null-value", "empty-as-null", "binary", "property"},
	}[f.input]
	switch i := slices.IndexFunc(others, f.Given); {
	case !known:
		return fmt.Errorf("--input %q: allowed: text, json", f.input)
	case i >= 0:
		return fmt.Errorf("--%s does not apply to --input %s", others[i], f.input)
	case f.keepPartitions && f.partition >= 0:
		return errors.New("specify only one of --keep-partitions and --partition")
	}
	return nil
}

// note prints a message unless it has already been printed.
func (l *lineParser) note(text string) {
	if !slices.Contains(l.noted, text) {
		l.noted = append(l.noted, text)
		fmt.Fprintln(l.notes, text)
	}
}

// parse returns the record of a line, or nil if the line has none.
func (l *lineParser) parse(number int, line []byte) (*kgo.Record, error) {
	if l.flags.input == output.Text {
		return l.parseText(number, line)
	}
	if len(bytes.TrimSpace(line)) == 0 {
		return nil, nil
	}
	// In concatenated files, any line may start with a byte-order mark.
	record, err := l.parseJSON(bytes.TrimPrefix(line, []byte("\ufeff")))
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", number, err)
	}
	return record, nil
}

func (l *lineParser) parseText(number int, line []byte) (*kgo.Record, error) {
	f := l.flags
	value := string(line)
	switch {
	case f.kcat && len(line) == 0:
		return nil, nil
	case f.script && !f.binary && !utf8.Valid(line):
		// kafka-console-producer.sh would silently replace the invalid bytes.
		return nil, fmt.Errorf("line %d is not UTF-8 (--binary writes the bytes unchanged)", number)
	case number == 1 && bytes.HasPrefix(line, []byte(`{"topic":`)) && bytes.Contains(line, []byte(`"timestamp_ms":`)):
		l.note("the input looks like saved records, but each line is written as a value: --input json restores them")
	}
	record := &kgo.Record{Headers: l.headers, Partition: f.partition}
	if !l.keyed {
		record.Value = bytesOrNull(value, l.nullValues)
		return record, nil
	}
	key, rest, ok := strings.Cut(value, l.separator)
	switch {
	case !ok && l.optionalKey:
		record.Value = bytesOrNull(value, l.nullValues)
	case !ok && !f.script && strings.TrimSpace(key) == "":
		l.blank = cmp.Or(l.blank, number) // a blank line is an error only if a record follows it
		return nil, nil
	case l.blank > 0:
		return nil, fmt.Errorf("line %d is blank: it has no %q between key and value", l.blank, l.separator)
	case !ok:
		return nil, fmt.Errorf("line %d has no %q between key and value", number, l.separator)
	default:
		record.Key = bytesOrNull(key, l.nullKeys)
		record.Value = bytesOrNull(rest, l.nullValues)
	}
	return record, nil
}

func bytesOrNull(text string, nulls []string) []byte {
	if slices.Contains(nulls, text) {
		return nil
	}
	return []byte(text)
}

func (l *lineParser) parseJSON(line []byte) (*kgo.Record, error) {
	saved, err := query.ParseLine(line)
	if err != nil {
		return nil, err
	}
	record := &kgo.Record{
		Key:       saved.Key,
		Value:     saved.Value,
		Headers:   append(saved.Headers, l.headers...),
		Timestamp: saved.Timestamp,
		Partition: saved.Partition,
	}
	switch {
	case !l.flags.keepPartitions:
		record.Partition = l.flags.partition
	case saved.Partition < 0:
		return nil, errors.New(`--keep-partitions needs the field "partition", 0 or above`)
	case l.topic.partitions > 0 && saved.Partition >= l.topic.partitions:
		return nil, fmt.Errorf("the topic has no partition %d: add partitions, or omit --keep-partitions", saved.Partition)
	}
	if err := l.checkDeadLetter(&saved.Record); err != nil {
		return nil, err
	}
	if l.topic.needsKey && record.Key == nil {
		return nil, errors.New("the topic is compacted, so each record needs a key")
	}
	if !l.flags.keepTimestamps {
		record.Timestamp = time.Time{}
	} else if l.topic.appendTime && !record.Timestamp.IsZero() {
		l.note("the topic has message.timestamp.type=LogAppendTime: the broker replaces the saved timestamps")
	}
	// The zero time, which stands for no saved timestamp, is negative here.
	if record.Timestamp.UnixMilli() >= 0 && (l.oldest.IsZero() || record.Timestamp.Before(l.oldest)) {
		l.oldest = record.Timestamp
	}
	if saved.Outcome != query.Committed {
		l.note("the input has records of transactions that were not committed: they are written as ordinary records")
	}
	l.trackOrder(&saved.Record)
	return record, nil
}

// trackOrder prints a note if a saved record has a lower offset than the previous line, in the same partition.
func (l *lineParser) trackOrder(saved *kgo.Record) {
	p := l.previous
	samePartition := p != nil && p.Topic == saved.Topic && p.Partition == saved.Partition
	if samePartition && saved.Offset >= 0 && saved.Offset < p.Offset {
		l.note("the input is not sorted by offset; records are written in input order")
	}
	l.previous = &query.Record{Record: kgo.Record{Topic: saved.Topic, Partition: saved.Partition, Offset: saved.Offset}}
}

// checkDeadLetter rejects a dead letter without a key and a value on its way to its own queue, where it would be an
// empty job. In another topic it may be part of a backup.
func (l *lineParser) checkDeadLetter(saved *kgo.Record) error {
	letter := query.AsDeadLetter(saved)
	if !letter.IsBare() || saved.Topic == l.target {
		return nil
	}
	if letter.Topic == l.target {
		return fmt.Errorf("this dead letter has no key and no value, so it would be an empty job; its original is at offset %d of partition %d; to repeat the originals, use \"Send all matches to a topic\" in the console", letter.Offset, letter.Partition)
	}
	l.note("the input has dead letters without the keys and values of their records: they are written as empty records")
	return nil
}

// upToLineFeed is like bufio.ScanLines, but keeps a trailing CR.
func upToLineFeed(data []byte, atEOF bool) (advance int, token []byte, err error) {
	switch i := bytes.IndexByte(data, '\n'); {
	case i >= 0:
		return i + 1, data[:i], nil
	case atEOF && len(data) > 0:
		return len(data), data, nil
	}
	return 0, nil, nil
}

// upToAnyLineEnd is like bufio.ScanLines, but a lone CR ends a line too, as in Java.
func upToAnyLineEnd(data []byte, atEOF bool) (advance int, token []byte, err error) {
	if i := bytes.IndexAny(data, "\r\n"); i >= 0 && i+1 < len(data) && data[i] == '\r' && data[i+1] != '\n' {
		return i + 1, data[:i], nil
	}
	return bufio.ScanLines(data, atEOF)
}
