package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/test/tools/interleavings/point"
)

func rewrite(t *testing.T, name string) (before, after []byte, places int) {
	t.Helper()
	before, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	var w rewriter
	after, err = w.file(name, before)
	if err != nil {
		t.Fatal(err)
	}
	return before, after, w.places
}

// lines returns the type and line number of every statement, except the inserted calls.
func lines(t *testing.T, fset *token.FileSet, f *ast.File) (out []string) {
	t.Helper()
	ast.Inspect(f, func(n ast.Node) bool {
		if call, ok := n.(*ast.ExprStmt); ok && strings.HasPrefix(types.ExprString(call.X), "interleavingsPoint.") {
			return false
		}
		if s, ok := n.(ast.Stmt); ok {
			out = append(out, fmt.Sprintf("%T in line %d", s, fset.Position(s.Pos()).Line))
		}
		return true
	})
	return out
}

// pointOnly is an importer that provides a stub of package point, the only import that rewriting adds.
type pointOnly struct{}

func (pointOnly) Import(path string) (*types.Package, error) {
	p := types.NewPackage(path, "point")
	n := types.NewParam(token.NoPos, p, "n", types.Typ[types.Uint16])
	p.Scope().Insert(types.NewFunc(token.NoPos, p, "At", types.NewSignatureType(nil, nil, nil, types.NewTuple(n), nil, false)))
	p.MarkComplete()
	return p, nil
}

// TestRewrite checks that a rewritten file compiles, keeps each statement on its line, and has the expected number of
// yield points.
func TestRewrite(t *testing.T) {
	before, after, places := rewrite(t, "statements.go")
	if got := strings.Count(string(after), "interleavingsPoint.At("); got != places || places != 24 {
		t.Errorf("%d calls, %d places, want 24", got, places)
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, source := range [][]byte{before, after} {
		f, err := parser.ParseFile(fset, "statements.go", source, 0)
		if err != nil {
			t.Fatalf("%v\n%s", err, source)
		}
		files = append(files, f)
	}
	if want, got := lines(t, fset, files[0]), lines(t, fset, files[1]); !slices.Equal(got, want) {
		t.Errorf("got %v\nwant %v\n%s", got, want, after)
	}
	check := types.Config{Importer: pointOnly{}}
	if _, err := check.Check("statements", fset, files[1:], nil); err != nil {
		t.Errorf("%v\n%s", err, after)
	}
}

// TestPlantedRace checks that one of the first seeds exposes a deliberate race that does not show in normal runs.
func TestPlantedRace(t *testing.T) {
	b, err := newBuilder()
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := rewrite(t, "planted.go")
	o := overlay{dir: t.TempDir(), Replace: map[string]string{}}
	if err := o.add(filepath.Join(b.root, "test", "tools", "interleavings", "planted", "main.go"), after); err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(o.dir, "planted")
	if err := o.build(b.root, []string{"build", "-o", binary}, []string{"./test/tools/interleavings/planted"}); err != nil {
		t.Fatal(err)
	}
	var found []int
	for seed := 1; seed <= 40; seed++ {
		cmd := exec.Command(binary)
		cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", point.SeedVariable, seed))
		if out, err := cmd.CombinedOutput(); err != nil {
			if !strings.Contains(string(out), "taken for successes") {
				t.Fatalf("seed %d: %v\n%s", seed, err, out)
			}
			found = append(found, seed)
		}
	}
	if t.Logf("found with the seeds %v", found); len(found) == 0 {
		t.Error("the race was not found")
	}
}

func TestEachPackageHasTests(t *testing.T) {
	b := &builder{root: filepath.Join("..", "..", "..")}
	for _, pkg := range tested {
		if names, err := b.tests(pkg, false); len(names) == 0 {
			t.Errorf("%s has no tests: %v", pkg, err)
		}
	}
	if _, err := b.tests("moved", true); err == nil {
		t.Error("a package that does not exist was accepted")
	}
}
