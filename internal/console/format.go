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
	// previewBytes limits the displayed size of a key or value in a list. wholeBytes is the limit on the page of a
	// single record.
	previewBytes, wholeBytes = 1 << 10, 256 << 10
	// headersShown limits the record headers that are displayed. The limit grows with the space allowed for a value:
	// this many headers are shown for each KiB.
	headersShown = 10
	// indentDepthMax is the deepest nesting at which JSON is still indented. Indenting deeper JSON could inflate the
	// page, because each level lengthens all lines inside it.
	indentDepthMax = 20
)

// Display formats for keys and values.
const (
	formatAuto = "auto"
	formatJSON = "json"
	formatText = "text"
	formatHex  = "hex"
	formatAvro = "avro"
)

// formatter formats the records of one request for display.
type formatter struct {
	format   string
	maxBytes int       // display limit for a key or value
	registry *registry // nil if no schema registry is configured
}

func (r *request) formatter(maxBytes int) (*formatter, error) {
	f := &formatter{format: cmp.Or(r.get("format"), formatAuto), maxBytes: maxBytes}
	if !slices.Contains([]string{formatAuto, formatJSON, formatText, formatHex, formatAvro}, f.format) {
		return nil, invalid("Unknown display format %.50q. Use auto, json, text, hex or avro.", f.format)
	}
	if r.c.o.Schemas.HasRegistry() {
		f.registry = &registry{r.schemas()}
	}
	return f, nil
}

// shown is a key or value formatted for display.
type shown struct {
	Text string
	Kind string // one of the format constants, or "null"
	Note string // explains why Text is truncated or not in the requested format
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
	Outcome     string // transaction state; empty for a committed or non-transactional record
}

var outcomeLabels = map[query.Outcome]string{
	query.Aborted:        "aborted transaction",
	query.Uncommitted:    "open transaction, not committed yet",
	query.OutcomeUnknown: "transaction with unknown outcome",
}

func (f *formatter) row(r *query.Record) recordRow {
	row := recordRow{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: clock(r.Timestamp), ProducerID: r.ProducerID, Bytes: r.ValueBytes}
	row.Outcome = outcomeLabels[r.Outcome]
	// Detect the key's format unless the user selected hex or text, because keys are rarely encoded like values.
	keyFormat := formatAuto
	if f.format == formatHex || f.format == formatText {
		keyFormat = f.format
	}
	row.Key, row.Value = f.show(r.Key, r.KeyBytes, keyFormat), f.show(r.Value, r.ValueBytes, f.format)
	count := min(len(r.Headers), headersShown*f.maxBytes/previewBytes)
	for _, h := range r.Headers[:count] {
		maxBytes := max(f.maxBytes/count, 100)
		value := "null"
		if h.Value != nil {
			value = visible(h.Value, maxBytes)
		}
		row.Headers = append(row.Headers, [2]string{visible([]byte(h.Key), maxBytes), value})
	}
	row.MoreHeaders = count < len(r.Headers) || r.HeadersClipped
	return row
}

// show formats b for display. size is the original length, which exceeds len(b) if b was truncated.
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
	first := b[:min(len(b), f.maxBytes)]
	switch isJSON := (format == formatAuto || format == formatJSON) && whole && json.Valid(b); {
	case isJSON && (format == formatJSON || bytes.ContainsAny(first, "{[")):
		var indented bytes.Buffer
		if f.maxBytes > previewBytes && size <= f.maxBytes && depth(b) <= indentDepthMax && json.Indent(&indented, b, "", "  ") == nil {
			return shown{visible(indented.Bytes(), indented.Len()), formatJSON, out.Note}
		}
		out.Kind, out.Text = formatJSON, visible(b, f.maxBytes)
	case format == formatHex || format != formatText && !isText(first):
		first = first[:min(len(first), f.maxBytes/4)]
		out.Kind, out.Text = formatHex, hex.Dump(first)
	default:
		out.Kind, out.Text = formatText, visible(b, f.maxBytes)
	}
	if format == formatJSON && out.Kind != formatJSON && whole {
		out.Note += "This is not JSON. "
	}
	if len(first) < size {
		out.Note += fmt.Sprintf("The first %s of %s bytes.", number(len(first)), number(size))
	}
	return out
}

// depth returns the nesting depth of b, which must be valid JSON.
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

// isText reports whether b is UTF-8 without control characters other than tabs and line breaks. An incomplete last
// character is allowed.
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

// visible returns roughly the first maxBytes of b as text. It escapes invalid UTF-8, control characters and
// bidirectional control characters.
func visible(b []byte, maxBytes int) string {
	var out strings.Builder
	for at := 0; at < len(b); {
		if at >= maxBytes {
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

// avroAsJSON converts an Avro value to JSON. It returns nil if b cannot be decoded, or if the user selected another
// format.
func (f *formatter) avroAsJSON(b []byte) []byte {
	if f.registry == nil || f.format != formatAuto && f.format != formatAvro {
		return nil
	}
	decoded, _ := f.registry.decode(b, len(b) <= decodedBytesMax)
	return decoded
}
