package coldstate

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// TestPebbleIsHidden checks that no exported declaration leads to a Pebble type; pebble.go has the reason. It reads the
// source, because reflection does not show unexported methods.
func TestPebbleIsHidden(t *testing.T) {
	declarations, pebblePackages := parseDeclarations(t)
	seen := map[string]bool{}
	var visit func(name, route string)
	visit = func(name, route string) {
		if seen[name] {
			return
		}
		seen[name] = true
		var inspect func(ast.Node) bool
		inspect = func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.Field: // its name is no type
				ast.Inspect(n.Type, inspect)
				return false
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && pebblePackages[pkg.Name] {
					t.Errorf("importers see %s.%s through %s", pkg.Name, n.Sel.Name, route)
				}
				return false
			case *ast.Ident:
				visit(n.Name, route+" > "+n.Name)
			}
			return true
		}
		for _, declaration := range declarations[name] {
			ast.Inspect(declaration, inspect)
		}
	}
	for name := range declarations {
		if ast.IsExported(name) {
			visit(name, name)
		}
	}
	if !seen["guard"] || !pebblePackages["pebble"] {
		t.Fatal("the test did not find the guard of Store, or the import of Pebble")
	}
}

// parseDeclarations returns the signature of each function, the definition and method signatures of each type, and the
// names of the imported packages of Pebble.
func parseDeclarations(t *testing.T) (declarations map[string][]ast.Expr, pebblePackages map[string]bool) {
	declarations, pebblePackages = map[string][]ast.Expr{}, map[string]bool{}
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.ImportSpec:
				if imported, _ := strconv.Unquote(n.Path.Value); strings.Contains(imported, "cockroachdb/pebble") {
					pebblePackages[path.Base(strings.TrimSuffix(imported, "/v2"))] = true
				}
			case *ast.TypeSpec:
				declarations[n.Name.Name] = append(declarations[n.Name.Name], n.Type)
			case *ast.FuncDecl:
				owner := ownerName(n)
				declarations[owner] = append(declarations[owner], n.Type)
				return false
			}
			return true
		})
	}
	return declarations, pebblePackages
}

// ownerName returns the name of a function, or that of the receiver's type for a method.
func ownerName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	receiver := f.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	return receiver.(*ast.Ident).Name
}
