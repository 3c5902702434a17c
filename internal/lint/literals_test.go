package lint

import (
	"go/ast"
	"go/token"
	"slices"
	"testing"
)

// TestOneFieldOnALine keeps a new field of a literal to one line in a diff.
func TestOneFieldOnALine(t *testing.T) { checkLayout(t, denseLiterals) }

// denseLiterals finds the struct literals of several lines in which a field shares a line with another field or with a
// brace. It skips the rows of tables.
func denseLiterals(p parsed) []finding {
	var findings []finding
	rows := map[ast.Expr]bool{}
	for node := range ast.Preorder(p.file) {
		literal, ok := node.(*ast.CompositeLit)
		if !ok {
			continue
		}
		if !hasFields(literal) {
			for _, row := range tableRows(literal) {
				rows[row] = true
			}
			continue
		}
		if rows[literal] || len(literal.Elts) < 2 || p.line(literal.Lbrace) == p.line(literal.Rbrace) {
			continue
		}
		if edits := missingBreaks(p, literal); len(edits) > 0 {
			findings = append(findings, finding{literal.Pos(), "put each field on a separate line", edits})
		}
	}
	return findings
}

// hasFields reports whether a literal is a struct with named fields, as far as the syntax shows.
func hasFields(literal *ast.CompositeLit) bool {
	switch literal.Type.(type) {
	case *ast.MapType, *ast.ArrayType:
		return false
	}
	return !slices.ContainsFunc(literal.Elts, func(element ast.Expr) bool {
		pair, ok := element.(*ast.KeyValueExpr)
		if !ok {
			return true
		}
		_, isName := pair.Key.(*ast.Ident)
		return !isName
	})
}

// tableRows returns the elements of a slice or a map whose type is omitted.
func tableRows(table *ast.CompositeLit) []ast.Expr {
	var rows []ast.Expr
	for _, element := range table.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			element = pair.Value
		}
		if row, ok := element.(*ast.CompositeLit); ok && row.Type == nil {
			rows = append(rows, row)
		}
	}
	return rows
}

func missingBreaks(p parsed, literal *ast.CompositeLit) []edit {
	var edits []edit
	previous := literal.Lbrace
	for _, field := range literal.Elts {
		if p.line(field.Pos()) == p.line(previous) {
			edits = append(edits, insert(field.Pos(), "\n"))
		}
		previous = field.End()
	}
	if p.line(literal.Rbrace) == p.line(previous) {
		edits = append(edits, insert(previous, ",\n"))
	}
	return edits
}

func insert(at token.Pos, text string) edit { return edit{at, at, text} }

func TestLiteralRule(t *testing.T) {
	checkRewrites(t, denseLiterals, map[string]string{
		"_ = T{a: 1, b: 2}":                       "",
		"_ = T{\na: 1,\nb: 2,\n}":                 "",
		"_ = T{f: func() {\n}}":                   "",
		"_ = []T{{a: 1, b: 2,\nc: 3}}":            "",
		"_ = map[K]T{k: {a: 1, b: 2,\nc: 3}}":     "",
		"_ = map[K]int{a: 1, b: 2,\nc: 3}":        "",
		"_ = T{a: 1, b: 2,\nc: 3}":                "_ = T{\na: 1,\nb: 2,\nc: 3,\n}",
		"_ = T{\na: 1, b: 2, // why\n}":           "_ = T{\na: 1,\nb: 2, // why\n}",
		"_ = T{a: U{b: 1,\nc: 2}, d: 3}":          "_ = T{\na: U{\nb: 1,\nc: 2,\n},\nd: 3,\n}",
		"_ = []T{{a: 1, u: U{b: 1,\nc: 2}}}":      "_ = []T{{a: 1, u: U{\nb: 1,\nc: 2,\n}}}",
		"_ = []any{T{a: 1, f: func() {\nf()\n}}}": "_ = []any{T{\na: 1,\nf: func() {\nf()\n},\n}}",
	})
}
