package versions

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Packages below these directories only read or print stored data.
var toolDirs = []string{"cli", "client", "console", "investigate", "lint", "sim"}

// declaration is a named type of the source.
type declaration struct {
	tagged bool     // it has a JSON tag
	fields []string // the JSON names, without those of embedded types
	uses   []string // the types in its stored fields, named as in the table
}

// source has the types of internal/, and its string constants, by directory and name.
type source struct {
	types     map[string]*declaration
	constants map[string]string
}

func parseSource(t *testing.T) source {
	s := source{map[string]*declaration{}, map[string]string{}}
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (slices.Contains(toolDirs, name) || entry.Name() == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), "../../"+name, nil, parser.SkipObjectResolution)
		if err == nil {
			s.addFile(path.Dir(name), file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s source) addFile(dir string, file *ast.File) {
	imports := map[string]string{"": dir}
	for _, spec := range file.Imports {
		imported := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), "ottla/internal/")
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
	}
	for _, decl := range file.Decls {
		if function, ok := decl.(*ast.FuncDecl); ok { // It may declare a structure without a name.
			local := &declaration{}
			ast.Inspect(function, func(n ast.Node) bool {
				literal, isStruct := n.(*ast.StructType)
				if isStruct {
					local.add(literal, imports)
				}
				return !isStruct
			})
			if local.tagged {
				s.types[dir+"."+function.Name.Name+"()"] = local
			}
			continue
		}
		for _, spec := range decl.(*ast.GenDecl).Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				d := &declaration{}
				d.add(spec.Type, imports)
				s.types[dir+"."+spec.Name.Name] = d
			case *ast.ValueSpec:
				for i, value := range spec.Values {
					if literal, ok := value.(*ast.BasicLit); ok {
						s.constants[dir+"."+spec.Names[i].Name], _ = strconv.Unquote(literal.Value)
					}
				}
			}
		}
	}
}

// add collects the fields and types in a node, as package encoding/json would see them.
func (d *declaration) add(node ast.Node, imports map[string]string) {
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.StructType:
			for _, field := range n.Fields.List {
				d.addField(field, imports)
			}
			return false
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok {
				d.uses = append(d.uses, imports[pkg.Name]+"."+n.Sel.Name)
				return false
			}
		case *ast.Ident:
			d.uses = append(d.uses, imports[""]+"."+n.Name)
		}
		return true
	})
}

func (d *declaration) addField(field *ast.Field, imports map[string]string) {
	var name string
	if field.Tag != nil {
		tag, tagged := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Lookup("json")
		d.tagged = d.tagged || tagged
		name, _, _ = strings.Cut(tag, ",")
	}
	if name == "-" || (len(field.Names) > 0 && !slices.ContainsFunc(field.Names, (*ast.Ident).IsExported)) {
		return
	}
	if name != "" {
		d.fields = append(d.fields, name)
	} else {
		for _, ident := range field.Names {
			d.fields = append(d.fields, ident.Name)
		}
	}
	d.add(field.Type, imports)
}

func (s structure) names() (names []string) {
	for _, f := range s.fields {
		names = append(names, strings.Fields(f.names)...)
	}
	return names
}

func isListed(name string) bool {
	return slices.ContainsFunc(structures, func(s structure) bool { return s.name == name })
}

func TestEveryStoredFieldHasVersion(t *testing.T) {
	src := parseSource(t)
	for _, s := range structures {
		d := src.types[s.name]
		if value, isConstant := src.constants[s.name]; isConstant {
			d = &declaration{fields: []string{value}}
		}
		if d == nil {
			t.Errorf("fields.go lists %s, which does not exist", s.name)
			continue
		}
		for _, name := range d.fields {
			if !slices.Contains(s.names(), name) {
				t.Errorf("%s: the stored field %s is not in fields.go; add it with version %s", s.name, name, Current)
			}
		}
		for _, name := range s.names() {
			if !slices.Contains(d.fields, name) {
				t.Errorf("%s no longer has the stored field %s", s.name, name)
			}
		}
	}
}

func TestEveryStructureIsStoredOrNot(t *testing.T) {
	text, err := os.ReadFile("testdata/not-stored.txt")
	if err != nil {
		t.Fatal(err)
	}
	notStored := strings.Fields(regexp.MustCompile(`#.*`).ReplaceAllString(string(text), ""))
	src := parseSource(t)
	for _, name := range slices.Sorted(maps.Keys(src.types)) {
		if src.types[name].tagged && isListed(name) == slices.Contains(notStored, name) {
			t.Errorf("%s has JSON fields, so it belongs in either fields.go or testdata/not-stored.txt", name)
		}
	}
	for _, name := range notStored {
		if src.types[name] == nil {
			t.Errorf("testdata/not-stored.txt lists %s, which does not exist", name)
		}
	}
	var queue []string
	for _, s := range structures {
		queue = append(queue, s.name)
	}
	for i := 0; i < len(queue); i++ {
		d := src.types[queue[i]]
		if d == nil {
			continue
		}
		if len(d.fields) > 0 && !isListed(queue[i]) {
			t.Errorf("%s is part of a stored structure, but is not in fields.go", queue[i])
		}
		for _, used := range d.uses {
			if !slices.Contains(queue, used) {
				queue = append(queue, used)
			}
		}
	}
}

func TestEveryStoredFieldIsOnItsPage(t *testing.T) {
	for _, s := range structures {
		page, err := os.ReadFile("../../../docs/internals/formats/" + s.page)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range s.names() {
			// A field may stand alone, in a JSON example, or in a path such as `ring.end`.
			if !regexp.MustCompile("[`\".]" + regexp.QuoteMeta(name) + "[`\".]").Match(page) {
				t.Errorf("%s: the stored field %s is not in docs/internals/formats/%s", s.name, name, s.page)
			}
		}
	}
}

// The formats and levels of the versions up to 0.6 keep older ones away from their fields. Later ones have added none.
func TestLaterFieldsHaveGuardOrReason(t *testing.T) {
	for _, s := range structures {
		for _, f := range s.fields {
			guarded := f.guard != FirstCatalog
			if V0_6.Before(f.since) && guarded == (f.harmless != "") {
				t.Errorf("%s: %s needs either a guard, or a reason why going back is harmless", s.name, f.names)
			}
			if guarded && f.guard.Since() != f.since {
				t.Errorf("%s: %s has version %s, but its guard has %s", s.name, f.names, f.since, f.guard.Since())
			}
		}
	}
}
