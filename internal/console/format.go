package console

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/console/match"
	"ottla/internal/schema"
)

const (
	// previewBytes limits the displayed size of a key or value in a list. wholeBytes is the limit on the page of a
	// single record.
	previewBytes, wholeBytes = 1 << 10, 256 << 10
	// decodedBytesMax is the largest text that is shown as JSON. Hits after it are not marked.
	decodedBytesMax = 1 << 20
	// headersShown limits the record headers that are displayed. The limit grows with the space allowed for a value:
	// this many headers are shown for each KiB.
	headersShown = 10
	// headerBytesMin is the least that is displayed of the name and of the value of a header.
	headerBytesMin = 100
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
	format      string
	maxBytes    int // display limit for a key or value
	schemas     *schema.Session
	hasRegistry bool
	message     string       // the local Protobuf type that the user chose for values; may be empty
	search      *match.Query // nil marks nothing
	in          string       // the part that is searched; empty for all parts
}

func (r *request) formatter(maxBytes int) (f *formatter, err error) {
	f = &formatter{
		format:      cmp.Or(r.get("format"), formatAuto),
		maxBytes:    maxBytes,
		schemas:     r.schemas(),
		hasRegistry: r.schemaSources().HasRegistry(),
		message:     r.get("message"),
		in:          r.get("in"),
	}
	if !slices.Contains([]string{formatAuto, formatJSON, formatText, formatHex, formatAvro}, f.format) {
		return nil, invalid("Unknown display format %.50q. Use auto, json, text, hex or avro.", f.format)
	}
	f.search, err = r.matcher()
	return f, err
}

// shown is a key or value formatted for display.
type shown struct {
	Line, HTML   template.HTML // the one-line form and the expanded form
	Kind         string        // formatJSON, formatText, formatHex or "null"
	Schema       string        // describes the schema that decoded it
	Type         string        // the name of the decoded type; may be empty
	Note         string        // explains why HTML is truncated or not in the requested format
	Failed       bool          // a schema applies, but decoding failed
	isCut, isHit bool
}

type recordRow struct {
	Letter *query.DeadLetter // nil unless the record is a dead letter

	Topic       string
	Partition   int32
	Offset      int64
	Time        time.Time
	ProducerID  int64
	Bytes       int
	Key, Value  shown
	Headers     [][2]template.HTML
	HeaderHit   template.HTML // the first header with a hit, if the key and the value have none
	MoreHeaders bool
	IsCut       bool   // some part is truncated
	Outcome     string // transaction state; empty for a committed or non-transactional record
}

var outcomeLabels = map[query.Outcome]string{
	query.Aborted:        "aborted transaction",
	query.Uncommitted:    "open transaction, not committed yet",
	query.OutcomeUnknown: "transaction with unknown outcome",
}

func (f *formatter) row(r *query.Record) recordRow {
	row := recordRow{
		Letter:     query.AsDeadLetter(&r.Record),
		Topic:      r.Topic,
		Partition:  r.Partition,
		Offset:     r.Offset,
		Time:       r.Timestamp,
		ProducerID: r.ProducerID,
		Bytes:      r.ValueBytes,
	}
	row.Outcome = outcomeLabels[r.Outcome]
	row.Key = f.part(&r.Record, true, r.KeyBytes)
	row.Value = f.part(&r.Record, false, r.ValueBytes)
	count := min(len(r.Headers), headersShown*f.maxBytes/previewBytes)
	row.MoreHeaders = count < len(r.Headers) || r.HeadersClipped
	row.IsCut = row.MoreHeaders || row.Key.isCut || row.Value.isCut
	for _, h := range r.Headers[:count] {
		maxBytes := max(f.maxBytes/count, headerBytesMin) // The headers share the space of one value.
		name := []byte(h.Key)
		nameMarks, valueMarks := f.headerMarks(name, h.Value)
		value := template.HTML("null")
		if h.Value != nil {
			value = newPainter(h.Value, valueMarks, 0, maxBytes).plain()
		}
		row.Headers = append(row.Headers, [2]template.HTML{newPainter(name, nameMarks, 0, maxBytes).plain(), value})
		row.IsCut = row.IsCut || max(len(name), len(h.Value)) > maxBytes
		showsHit := row.HeaderHit != "" || row.Key.isHit || row.Value.isHit
		if !showsHit && len(nameMarks)+len(valueMarks) > 0 {
			row.HeaderHit = oneLine(name, nameMarks) + "=" + oneLine(h.Value, valueMarks)
		}
	}
	return row
}

// marks returns the hits in text, which belongs to the given part of a record.
func (f *formatter) marks(part string, text []byte) [][2]int {
	if f.in != "" && f.in != part {
		return nil
	}
	return f.search.Marks(text[:min(len(text), decodedBytesMax)])
}

// headerMarks returns the hits in a header. One hit can cover both parts, because a page shows them on one line.
func (f *formatter) headerMarks(name, value []byte) (inName, inValue [][2]int) {
	inName = f.marks("headers", name)
	inValue = f.marks("headers", value)
	if f.search == nil || len(inName)+len(inValue) > 0 {
		return inName, inValue
	}
	for _, m := range f.marks("headers", slices.Concat(name, []byte(" "), value)) {
		if start := len(name) + 1; m[0] < len(name) && m[1] > start {
			return [][2]int{{m[0], len(name)}}, [][2]int{{0, m[1] - start}}
		}
	}
	return nil, nil
}

// partOf returns the key or the value of a record. The message type applies only to the value.
func partOf(r *kgo.Record, key bool, message string) (schema.Part, []byte) {
	if key {
		return schema.Part{Topic: r.Topic, Key: true, Headers: r.Headers}, r.Key
	}
	return schema.Part{Topic: r.Topic, Message: message, Headers: r.Headers}, r.Value
}

// isRaw reports whether the user selected a format that shows the stored bytes.
func (f *formatter) isRaw() bool { return f.format == formatHex || f.format == formatText }

func (f *formatter) decode(r *kgo.Record, key bool) ([]byte, schema.Ref, error) {
	part, b := partOf(r, key, f.message)
	if b == nil || f.isRaw() {
		return nil, schema.Ref{}, schema.ErrPlain
	}
	return f.schemas.Decode(nil, part, b)
}

// part formats the key or the value of a record. size is its length before any truncation.
func (f *formatter) part(r *kgo.Record, key bool, size int) shown {
	name := "value"
	b := r.Value
	format := f.format
	if key {
		name = "key"
		b = r.Key
	}
	if b == nil {
		return shown{Kind: "null"}
	}
	// Keys are rarely encoded like values, so only the raw formats apply to them.
	if (key && !f.isRaw()) || format == formatAvro {
		format = formatAuto
	}
	decoded, ref, err := f.decode(r, key)
	if err == nil && len(b) == size { // truncated Protobuf may decode without an error
		out := f.show(name, decoded, len(decoded), formatJSON)
		out.Schema = schemaLabel(ref)
		out.Type = shortTypeName(ref)
		return out
	}
	out := f.show(name, b, size, format)
	plain := errors.Is(err, schema.ErrPlain)
	expectsSchema := !key && f.format == formatAvro
	if plain && !expectsSchema {
		out.Note = strings.TrimSpace(out.Note)
		return out
	}
	note := ""
	switch {
	case plain && !f.hasRegistry:
		note = "Not shown as Avro: this console has no schema registry. Set schema.registry.listener or console.schema.registry.url, or pass --schema-registry."
	case plain:
		note = "Not shown as Avro: no schema of a registry applies to the value."
	case len(b) < size:
		out.Line = "Expand to decode this large record."
		note = "Too large to decode in a list."
	case key && len(b) == 8:
		// Most 64-bit numbers start with a zero byte, as a schema id does, so this is no reason for a warning.
		note = fmt.Sprintf("Probably the 64-bit number %d. %s", int64(binary.BigEndian.Uint64(b)), notDecoded(err))
	default:
		out.Failed = true
		note = notDecoded(err)
	}
	out.Note = strings.TrimSpace(note + " " + out.Note)
	return out
}

func notDecoded(err error) string {
	return "Not decoded: " + visible([]byte(err.Error()), previewBytes) + "."
}

var schemaFormats = map[string]string{
	schema.Avro: "Avro", schema.JSONSchema: "JSON Schema", schema.Protobuf: "Protobuf",
}

// shortTypeName returns the name of a type without its namespace, which would leave little room for the value.
func shortTypeName(ref schema.Ref) string {
	name := ref.TypeName()
	return visible([]byte(name[strings.LastIndex(name, ".")+1:]), lineBytes)
}

func schemaLabel(ref schema.Ref) string {
	label := strings.TrimSpace(schemaFormats[ref.Format] + " " + visible([]byte(ref.TypeName()), lineBytes))
	if ref.ID == 0 && ref.GUID == "" {
		return label + ", from a local file"
	}
	return label + ", " + ref.String()
}

// show formats b, which belongs to the given part of a record. size exceeds len(b) if b was truncated.
func (f *formatter) show(part string, b []byte, size int, format string) shown {
	whole := len(b) == size && size <= decodedBytesMax
	first := b[:min(len(b), f.maxBytes)]
	marks := f.marks(part, b)
	out := shown{Line: oneLine(b, marks), isHit: len(marks) > 0}
	p := newPainter(b, marks, 0, f.maxBytes)
	triesJSON := format == formatJSON || (format == formatAuto && bytes.ContainsAny(first, "{["))
	isJSON := whole && triesJSON && json.Valid(b)
	switch {
	case isJSON && depth(b) <= indentDepthMax:
		out.Kind = formatJSON
		out.HTML = p.json()
	case isJSON:
		out.Kind = formatJSON
		out.HTML = p.plain()
	case format == formatHex || (format != formatText && !isText(first)):
		out.Kind = formatHex
		out.HTML = p.hex(f.maxBytes / 4)
		if !out.isHit {
			out.Line = oneLine(fmt.Appendf(nil, "% x", b[:min(len(b), lineBytes)]), nil)
		}
	default:
		out.Kind = formatText
		out.HTML = p.plain()
	}
	if format == formatJSON && out.Kind != formatJSON && whole {
		out.Note = "This is not JSON. "
	}
	// The painter may stop before maxBytes, so only its position shows how much is displayed.
	out.isCut = p.at < size
	if out.isCut {
		out.Note += fmt.Sprintf("The first %s of %s bytes.", number(p.at), number(size))
	}
	return out
}

// depth returns the nesting depth of b, which must be valid JSON.
func depth(b []byte) (deepest int) {
	level := 0
	quoted := false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && (c == '{' || c == '['):
			level++
			deepest = max(deepest, level)
		case !quoted && (c == '}' || c == ']'):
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
		if (r == utf8.RuneError && size == 1) || (unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r)) {
			return false
		}
		b = b[size:]
	}
	return true
}

// visible returns roughly the first maxBytes of b as text. It escapes invalid UTF-8, control characters and
// bidirectional control characters.
func visible(b []byte, maxBytes int) string {
	var out []byte
	for at, size := 0, 0; at < len(b); at += size {
		if at >= maxBytes {
			return string(out) + "…"
		}
		out, size = match.AppendEscape(out, b[at:])
		if size == 0 {
			_, size = utf8.DecodeRune(b[at:])
			out = append(out, b[at:at+size]...)
		}
	}
	return string(out)
}
