package console

import (
	"bytes"
	"encoding/json"
	"html"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console/match"
)

var paintTags = regexp.MustCompile(`</?mark>|<i class=j[nsv]>|</i>`)

func TestPaintIndentsLikeEncodingJSON(t *testing.T) {
	for _, text := range []string{`1`, `"a\\"`, `[]`, `{ "<b>" : [ {}, [[ ]], -1e400, null ], "a\":": {"é&lt;":"</pre>,{"}}`} {
		var want bytes.Buffer
		if err := json.Indent(&want, []byte(text), "", "  "); err != nil {
			t.Fatal(err)
		}
		for from := range text {
			got := paintTags.ReplaceAllString(string(newPainter([]byte(text), [][2]int{{from, len(text)}}, 0, previewBytes).json()), "")
			if strings.ContainsAny(got, "<>") || html.UnescapeString(got) != want.String() {
				t.Errorf("%s, marked from %d: %s", text, from, got)
			}
		}
	}
}

func TestPaintIsBounded(t *testing.T) {
	f := formatter{maxBytes: previewBytes, search: match.Parse("1")}
	for _, text := range []string{strings.Repeat("[", 20) + strings.Repeat("1,", 400) + "1" + strings.Repeat("]", 20), strings.Repeat("1&", 500), strings.Repeat("€", 500)} {
		got := f.show("value", []byte(text), len(text), formatAuto)
		if len(got.HTML) > (markupFactor+1)*previewBytes || !got.isCut || !strings.HasPrefix(got.Note, "The first") || strings.Contains(string(got.HTML+got.Line), `\x`) {
			t.Errorf("%.30s: %d bytes, note %q, line %s", text, len(got.HTML), got.Note, got.Line)
		}
	}
}

func TestHeaderLinesAreReversible(t *testing.T) {
	var headers []kgo.RecordHeader
	odd := []string{"", "a", " a ", "a=b", `"a"`, "null", "\xff\x00", "a\r\nb", `\x41`, "\u00a0é"}
	for _, key := range odd {
		headers = append(headers, kgo.RecordHeader{Key: key})
		for _, value := range odd {
			headers = append(headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
		}
	}
	if got, err := parseHeaders(lineFeeds.Replace(headerLines(headers))); err != nil || !reflect.DeepEqual(got, headers) {
		t.Errorf("%q, %v", got, err)
	}
	for _, line := range []string{"a", "=b", `"a=b`, `"a"`, `"a"=b`} {
		if _, err := parseHeaders(line); err == nil {
			t.Errorf("%s was accepted", line)
		}
	}
}
