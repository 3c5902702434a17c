package console

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Encodings of the text in a form field.
const (
	asSchema = ""       // with the schema that applies, or as typed if there is none
	asLatest = "latest" // with the latest schema of the target topic
	asOwn    = "own"    // with the schema of the edited record, also in another topic
	asText   = "text"
	asBase64 = "base64"
)

// draft is the content of the form that sends a new or an edited record.
type draft struct {
	Edits               bool // whether the URL specifies a record that is being edited
	Target, To          string
	Key, Value, Headers draftField
	Problem             string // a failure that concerns no single field
	Plan                *plan  // nil until the draft has been encoded
	Held                bool   // the record was not sent, because the plan has new warnings
}

// draftField is the key, the value or the headers of a draft.
type draftField struct {
	Name, Text, As string
	Null           bool
	Edits          bool // whether the field has an original
	// Was is the digest of the field as it was first shown for editing. Converting the record again would not reveal
	// whether the user changed it, because the registry may have failed or recovered in the meantime.
	Was           string
	Note, Problem string
}

// lineFeeds normalises line breaks. Browsers send each line break of a text area as CR LF, whatever it was before.
var lineFeeds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

func (f *draftField) digest() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %t %s", f.As, f.Null, lineFeeds.Replace(f.Text))))
}

func (f *draftField) isUnchanged() bool { return f.Was == f.digest() }

// Rows returns the height of the field's text area.
func (f *draftField) Rows(minRows int) int {
	return min(max(strings.Count(f.Text, "\n")+1, minRows), 20)
}

// offer sets the text that the user starts to edit.
func (f *draftField) offer(text string) {
	f.Text = text
	if len(text) > wholeBytes {
		f.Text = ""
		f.Note = "Too large to edit here. Leave the field empty to keep its content."
	}
	f.Was = f.digest()
}

// Draft returns the empty form for a new record.
func (p *page) Draft() *draft { return p.request.draft() }

// draft returns the submitted form, which is empty for a GET request.
func (r *request) draft() *draft {
	field := func(name string) draftField {
		return draftField{
			Name:  name,
			Text:  lineFeeds.Replace(r.PostFormValue(name)),
			As:    r.PostFormValue(name + "_as"),
			Was:   r.PostFormValue(name + "_was"),
			Edits: strings.HasSuffix(r.URL.Path, "/edit"),
		}
	}
	d := &draft{
		Target:  r.get("topic"),
		To:      r.PostFormValue("to"),
		Key:     field("key"),
		Value:   field("value"),
		Headers: field("headers"),
	}
	d.Value.Null = r.PostFormValue("null") != ""
	return d
}

// asTyped returns b as text that a text area or the clipboard can hold: unchanged if possible, or else in base64.
func asTyped(b []byte) (text string, isBase64 bool) {
	if isText(b) && utf8.Valid(b) {
		return string(b), false
	}
	return base64.StdEncoding.EncodeToString(b), true
}

// indented indents valid JSON, unless that makes it too large to show.
func indented(b []byte) string {
	if len(b) > wholeBytes || depth(b) > indentDepthMax {
		return string(b)
	}
	var out bytes.Buffer
	err := json.Indent(&out, b, "", "  ")
	if err != nil || out.Len() > wholeBytes {
		return string(b)
	}
	return out.String()
}

// headerLines returns one line for each header, which parseHeaders converts back to the same bytes. A header that does
// not fit KEY=VALUE is written as "KEY"="VALUE" with Go's escapes, or as "KEY"=null.
func headerLines(headers []kgo.RecordHeader) string {
	var out strings.Builder
	for _, h := range headers {
		line := h.Key + "=" + string(h.Value)
		switch {
		case h.Value == nil:
			line = fmt.Sprintf("%q=null", h.Key)
		case h.Key == "", strings.ContainsAny(h.Key, `"= `), !utf8.ValidString(line),
			strings.ContainsFunc(line, func(r rune) bool { return !strconv.IsPrint(r) }):
			line = fmt.Sprintf("%q=%q", h.Key, h.Value)
		}
		out.WriteString(line + "\n")
	}
	return out.String()
}

func parseHeaders(text string) (headers []kgo.RecordHeader, err error) {
	for line := range strings.SplitSeq(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		h, ok := parseHeader(line)
		if !ok {
			return nil, invalid(`The field headers contains the invalid line %.50q. `+
				`Use KEY=VALUE, "KEY"="VALUE" with escapes such as \xff, or "KEY"=null.`, line)
		}
		headers = append(headers, h)
	}
	return headers, nil
}

func parseHeader(line string) (h kgo.RecordHeader, ok bool) {
	if line[0] != '"' {
		key, value, found := strings.Cut(line, "=")
		h = kgo.RecordHeader{Key: strings.TrimSpace(key), Value: []byte(value)}
		return h, found && h.Key != ""
	}
	quoted, err := strconv.QuotedPrefix(line)
	value, found := strings.CutPrefix(line[len(quoted):], "=")
	if err != nil || !found {
		return h, false
	}
	if h.Key, err = strconv.Unquote(quoted); err == nil && value != "null" {
		value, err = strconv.Unquote(value)
		h.Value = []byte(value)
	}
	return h, err == nil
}
