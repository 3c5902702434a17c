package cli

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// lineFormat is how consume prints a record as text. Its columns are those of Kafka's default formatter.
type lineFormat struct {
	timestamp, partition, offset, headers, key, value bool
	// afterTimestamp is printed after the timestamp. separator is printed between the other columns.
	afterTimestamp, separator string
	betweenHeaders, end, null string
}

// lineFormat combines the properties of Kafka's formatter with the command's own flags, which take precedence.
func (f *consumeFlags) lineFormat() (*lineFormat, error) {
	l := &lineFormat{value: true, separator: "\t", betweenHeaders: ",", end: "\n"}
	if f.script {
		l.null = "null"
	} else {
		// In ottla consume, setting key.separator turns on the printing of keys. kafka-console-consumer.sh also
		// requires print.key=true.
		l.key = hasProperty(f.properties, "key.separator")
	}
	err := setProperties(f.properties, map[string]any{
		"print.timestamp":   &l.timestamp,
		"print.partition":   &l.partition,
		"print.offset":      &l.offset,
		"print.headers":     &l.headers,
		"print.key":         &l.key,
		"print.value":       &l.value,
		"key.separator":     &l.separator,
		"headers.separator": &l.betweenHeaders,
		"line.separator":    &l.end,
		"null.literal":      &l.null,
	})
	if !f.script {
		l.separator = unescape(l.separator)
	}
	l.afterTimestamp = "\t"
	if l.timestamp {
		l.afterTimestamp = l.separator
	}
	l.timestamp = l.timestamp || f.timestamps
	if f.keySeparator != "" {
		l.key = true
		l.separator = unescape(f.keySeparator)
	}
	if f.Given("null-text") {
		l.null = f.nullText
	}
	return l, err
}

// line returns the text of a record with its line end, or nil if no column is selected.
func (l *lineFormat) line(r *kgo.Record) (out []byte) {
	hasColumn := l.timestamp || l.partition || l.offset || l.headers || l.key || l.value
	if !hasColumn {
		return nil
	}
	next := "" // separator before the next column
	column := func(wanted bool, text func() string) {
		if wanted {
			out = append(append(out, next...), text()...)
			next = l.separator
		}
	}
	column(l.timestamp, func() string { return timestampText(r) })
	if l.timestamp {
		next = l.afterTimestamp
	}
	column(l.partition, func() string { return fmt.Sprint("Partition:", r.Partition) })
	column(l.offset, func() string { return fmt.Sprint("Offset:", r.Offset) })
	column(l.headers, func() string { return l.headersText(r.Headers) })
	column(l.key, func() string { return l.text(r.Key) })
	column(l.value, func() string { return l.text(r.Value) })
	return append(out, l.end...)
}

func timestampText(r *kgo.Record) string {
	switch r.Attrs.TimestampType() {
	case 0:
		return fmt.Sprint("CreateTime:", r.Timestamp.UnixMilli())
	case 1:
		return fmt.Sprint("LogAppendTime:", r.Timestamp.UnixMilli())
	}
	return "NO_TIMESTAMP"
}

func (l *lineFormat) headersText(headers []kgo.RecordHeader) string {
	if len(headers) == 0 {
		return "NO_HEADERS"
	}
	pairs := make([]string, len(headers))
	for i, h := range headers {
		pairs[i] = h.Key + ":" + l.text(h.Value)
	}
	return strings.Join(pairs, l.betweenHeaders)
}

func (l *lineFormat) text(b []byte) string {
	if b == nil {
		return l.null
	}
	return string(b)
}
