package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"

	"ottla/test/tools/interleavings/point"
)

// A rewriter puts a call before each statement of Go sources, on the line of that statement, so that all lines keep
// their numbers.
type rewriter struct {
	places int // the yield points inserted so far, in all files
}

const pointImport = `; import interleavingsPoint "ottla/test/tools/interleavings/point"`

type insertion struct {
	at   int // byte offset in the source
	text string
}

func (w *rewriter) file(name string, source []byte) ([]byte, error) {
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	offset := func(pos token.Pos) int { return fset.Position(pos).Offset }
	insertions := []insertion{{offset(f.Name.End()), pointImport}}
	ast.Inspect(f, func(n ast.Node) bool {
		for _, s := range statements(n) {
			if empty, ok := s.(*ast.EmptyStmt); ok && empty.Implicit {
				continue
			}
			call := fmt.Sprintf("interleavingsPoint.At(%d); ", w.places)
			insertions = append(insertions, insertion{offset(s.Pos()), call})
			w.places++
		}
		return true
	})
	switch {
	case w.places > point.PlacesMax:
		return nil, fmt.Errorf("more than %d statements: choose fewer packages", point.PlacesMax)
	case len(insertions) == 1:
		return source, nil // no yield points, so do not add an import that would be unused
	}
	return insert(source, insertions), nil
}

// statements returns the statement list of a node. It returns nil for the body of a switch or select, which contains
// only clauses.
func statements(n ast.Node) []ast.Stmt {
	switch n := n.(type) {
	case *ast.BlockStmt:
		if len(n.List) > 0 {
			switch n.List[0].(type) {
			case *ast.CaseClause, *ast.CommClause:
				return nil
			}
		}
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}

func insert(source []byte, insertions []insertion) []byte {
	slices.SortStableFunc(insertions, func(a, b insertion) int { return cmp.Compare(a.at, b.at) })
	var out strings.Builder
	from := 0
	for _, i := range insertions {
		out.Write(source[from:i.at])
		out.WriteString(i.text)
		from = i.at
	}
	out.Write(source[from:])
	return []byte(out.String())
}
