package lint

import (
	"cmp"
	"flag"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

var fix = flag.Bool("fix", false, "rewrite the literals, assignments and messages that break a rule")

// A layoutRule finds code that can be rewritten without a change of its behaviour.
type layoutRule func(parsed) []finding

// A finding is a violation of a layoutRule, with the edits that remove it.
type finding struct {
	at     token.Pos
	advice string
	edits  []edit
}

// An edit replaces the source from start up to end.
type edit struct {
	start, end token.Pos
	text       string
}

// parsed is the syntax of a file together with its text.
type parsed struct {
	fset *token.FileSet
	file *ast.File
	text string
}

func parse(t *testing.T, name, text string) parsed {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, text, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	return parsed{fset, file, text}
}

func (p parsed) line(at token.Pos) int   { return p.fset.Position(at).Line }
func (p parsed) offset(at token.Pos) int { return p.fset.Position(at).Offset }

func (p parsed) between(start, end token.Pos) string { return p.text[p.offset(start):p.offset(end)] }
func (p parsed) source(node ast.Node) string         { return p.between(node.Pos(), node.End()) }

// before returns the part of a line that precedes a position, without the indentation.
func (p parsed) before(at token.Pos) string {
	text := p.text[:p.offset(at)]
	return strings.TrimLeft(text[strings.LastIndexByte(text, '\n')+1:], "\t")
}

// after returns the part of a line that starts at a position.
func (p parsed) after(at token.Pos) string {
	rest, _, _ := strings.Cut(p.text[p.offset(at):], "\n")
	return rest
}

func (p parsed) hasComment(start, end token.Pos) bool {
	return slices.ContainsFunc(p.file.Comments, func(c *ast.CommentGroup) bool { return c.End() > start && c.Pos() < end })
}

// checkLayout applies a rule to the source files that were added after version 0.1.
func checkLayout(t *testing.T, rule layoutRule) {
	older := olderFiles(t)
	fset, sources := load(t)
	for _, s := range sources {
		if s.test || older[s.path] || ast.IsGenerated(s.file) {
			continue
		}
		p := parsed{fset, s.file, s.text}
		findings := rule(p)
		if *fix && len(findings) > 0 {
			if err := os.WriteFile(filepath.Join("..", "..", s.path), []byte(rewrite(t, p, rule)), 0o644); err != nil {
				t.Fatal(err)
			}
			// The parsed files are shared, so another rule would overwrite this result with the former text.
			parseAll = sync.OnceValues(parseModule)
			continue
		}
		for _, f := range findings {
			t.Errorf("%s:%d: %s (go test ./internal/lint -fix)", s.path, p.line(f.at), f.advice)
		}
	}
}

// rewrite returns the text of a file without the findings of a rule. It takes several passes, because findings can be
// nested, and one edit can lead to another finding.
func rewrite(t *testing.T, p parsed, rule layoutRule) string {
	t.Helper()
	const passesMax = 20
	name := p.fset.Position(p.file.Pos()).Filename
	for range passesMax {
		findings := rule(p)
		if len(findings) == 0 {
			return p.text
		}
		formatted, err := format.Source([]byte(p.apply(findings)))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		p = parse(t, name, string(formatted))
	}
	t.Fatalf("%s still has findings after %d passes", name, passesMax)
	return ""
}

// apply returns the edited text. It leaves a finding that overlaps an earlier one to the next pass.
func (p parsed) apply(findings []finding) string {
	slices.SortStableFunc(findings, func(a, b finding) int { return cmp.Compare(a.edits[0].start, b.edits[0].start) })
	var text strings.Builder
	copied := p.file.FileStart
	for _, f := range findings {
		if f.edits[0].start < copied {
			continue
		}
		for _, e := range f.edits {
			text.WriteString(p.between(copied, e.start))
			text.WriteString(e.text)
			copied = e.end
		}
	}
	return text.String() + p.text[p.offset(copied):]
}

// checkRewrites compares the result of a rule for each function body with the wanted one. An empty result stands for
// a body that must remain as it is.
func checkRewrites(t *testing.T, rule layoutRule, cases map[string]string) {
	t.Helper()
	inFile := func(body string) string {
		const head = "package p\n\nimport (\n\"slices\"\n\"time\"\n\n\"ottla/other\"\n)\n\nfunc _(a, b int) {\n"
		formatted, err := format.Source([]byte(head + body + "\n}\n"))
		if err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		return string(formatted)
	}
	for body, want := range cases {
		got := rewrite(t, parse(t, "p.go", inFile(body)), rule)
		if want := inFile(cmp.Or(want, body)); got != want {
			t.Errorf("%s\nbecame\n%s\nwant\n%s", body, got, want)
		}
	}
}
