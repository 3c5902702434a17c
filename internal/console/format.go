package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"ottla/internal/query"
)

const (
	// previewBytes is how much of a key or value a list shows, and wholeBytes how much the page of one record does.
	previewBytes, wholeBytes = 1 << 10, 256 << 10
	// headersShown is how many headers of a record are shown, for each KiB that is shown of its value.
	headersShown = 10
	// indentDepthMax is how deep JSON may be that is indented: each level makes all lines within it longer.
	indentDepthMax = 20
)

// The ways to show bytes.
const (
	formatAuto = "auto"
	formatJSON = "json"
	formatText = "text"
	formatHex  = "hex"
	formatAvro = "avro"
)

// formatter shows the records of one request.
type formatter struct {
	format   string
	most     int       // bytes
	registry *registry // nil: there is none
}

func (r *request) formatter(most int) (*formatter, error) {
	f := &formatter{format: cmp.Or(r.get("format"), formatAuto), most: most}
	if !slices.Contains([]string{formatAuto, formatJSON, formatText, formatHex, formatAvro}, f.format) {
		return nil, invalid("Records are shown as auto, json, text, hex or avro, not as %.50q.", f.format)
	}
	if r.c.o.SchemaRegistry != "" {
		f.registry = newRegistry(r.ctx, r.c.o.SchemaRegistry)
	}
	return f, nil
}

// shown is bytes as text.
type shown struct {
	Text string
	Kind string // one of the formats, or null
	Note string // why it is not shown as it was asked for, or not all of it
}

type recordRow struct {
	Topic       string
	Partition   int32
	Offset      int64
	Time        string
	ProducerID  int64
	Bytes       int
	Key, Value  shown
	Headers     [][2]string
	MoreHeaders bool
	Outcome     string // empty if the record is committed
}

var outcomeLabels = map[query.Outcome]string{
	query.Aborted:        "aborted transaction",
	query.Uncommitted:    "open transaction, not committed yet",
	query.OutcomeUnknown: "transaction with unknown outcome",
}

func (f *formatter) row(r *query.Record) recordRow {
	row := recordRow{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: clock(r.Timestamp), ProducerID: r.ProducerID, Bytes: r.ValueBytes}
	row.Outcome = outcomeLabels[r.Outcome]
	keyFormat := formatAuto // keys are seldom what values are
	if f.format == formatHex || f.format == formatText {
		keyFormat = f.format
	}
	row.Key, row.Value = f.show(r.Key, r.KeyBytes, keyFormat), f.show(r.Value, r.ValueBytes, f.format)
	count := min(len(r.Headers), headersShown*f.most/previewBytes)
	for _, h := range r.Headers[:count] {
		most := max(f.most/count, 100)
		value := "null"
		if h.Value != nil {
			value = visible(h.Value, most)
		}
		row.Headers = append(row.Headers, [2]string{visible([]byte(h.Key), most), value})
	}
	row.MoreHeaders = count < len(r.Headers) || r.HeadersClipped
	return row
}

// show shows bytes, which may be the beginning of size bytes.
func (f *formatter) show(b []byte, size int, format string) (out shown) {
	if b == nil {
		return shown{Kind: "null"}
	}
	whole := len(b) == size && size <= decodedBytesMax
	if format == formatAvro || format == formatAuto && f.registry != nil && isFramed(b) {
		decoded, err := f.registry.decode(b, whole)
		if err == nil {
			out = f.show(decoded, len(decoded), formatJSON)
			out.Kind = formatAvro
			return out
		}
		out.Note, format = "Not shown as Avro: "+err.Error()+". ", formatAuto
	}
	first := b[:min(len(b), f.most)]
	switch isJSON := (format == formatAuto || format == formatJSON) && whole && json.Valid(b); {
	case isJSON && (format == formatJSON || bytes.ContainsAny(first, "{[")):
		var indented bytes.Buffer
		if f.most > previewBytes && size <= f.most && depth(b) <= indentDepthMax && json.Indent(&indented, b, "", "  ") == nil {
			return shown{visible(indented.Bytes(), indented.Len()), formatJSON, out.Note}
		}
		out.Kind, out.Text = formatJSON, visible(b, f.most)
	case format == formatHex || format != formatText && !isText(first):
		first = first[:min(len(first), f.most/4)]
		out.Kind, out.Text = formatHex, hex.Dump(first)
	default:
		out.Kind, out.Text = formatText, visible(b, f.most)
	}
	if format == formatJSON && out.Kind != formatJSON && whole {
		out.Note += "This is not JSON. "
	}
	if len(first) < size {
		out.Note += fmt.Sprintf("The first %s of %s bytes.", number(len(first)), number(size))
	}
	return out
}

// depth is how deep valid JSON is nested.
func depth(b []byte) (deepest int) {
	level, quoted := 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			level++
			deepest = max(deepest, level)
		case c == '}' || c == ']':
			level--
		}
	}
	return deepest
}

// isText says whether bytes are UTF-8 without control characters but for those of lines. They may end within a character.
func isText(b []byte) bool {
	for len(b) > 0 && utf8.FullRune(b) {
		r, size := utf8.DecodeRune(b)
		if r == utf8.RuneError && size == 1 || unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r) {
			return false
		}
		b = b[size:]
	}
	return true
}

// visible returns about the first most bytes as text. Bytes that are no UTF-8, control characters, and those that turn the direction of text are escaped.
func visible(b []byte, most int) string {
	var out strings.Builder
	for at := 0; at < len(b); {
		if at >= most {
			return out.String() + "…"
		}
		r, size := utf8.DecodeRune(b[at:])
		switch {
		case r == '\n' || r == '\t':
			out.WriteRune(r)
		case size == 1 && (r == utf8.RuneError || unicode.IsControl(r)):
			fmt.Fprintf(&out, `\x%02x`, b[at])
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r):
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.WriteRune(r)
		}
		at += size
	}
	return out.String()
}

// avroOrNothing returns Avro as JSON; nil if the bytes are not that, or the query asks for another format.
func (f *formatter) avroOrNothing(b []byte) []byte {
	if f.registry == nil || f.format != formatAuto && f.format != formatAvro {
		return nil
	}
	decoded, _ := f.registry.decode(b, len(b) <= decodedBytesMax)
	return decoded
}
