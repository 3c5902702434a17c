package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestOneEffectInAnAssignment rejects a, b = x, y, unless the order of its parts could matter, as in a swap.
func TestOneEffectInAnAssignment(t *testing.T) {
	_, sources := load(t)
	checkLayout(t, func(p parsed) []finding { return parallelAssignments(p, sources) })
}

// parallelAssignments finds the other files of p's package among sources.
func parallelAssignments(p parsed, sources []source) []finding {
	var findings []finding
	var names *fileNames
	for node := range ast.Preorder(p.file) {
		for _, statement := range statementsOf(node) {
			assignment, ok := statement.(*ast.AssignStmt)
			if !ok || len(assignment.Rhs) < 2 || p.hasComment(assignment.Pos(), assignment.End()) {
				continue
			}
			if names == nil {
				names = resolve(p, sources)
			}
			if !names.orderMatters(assignment) {
				edits := []edit{names.split(p, assignment)}
				findings = append(findings, finding{assignment.Pos(), "assign each value on a separate line", edits})
			}
		}
	}
	return findings
}

// statementsOf returns the statements of a block or a case. The head of an if or a for has room for only one.
func statementsOf(node ast.Node) []ast.Stmt {
	switch n := node.(type) {
	case *ast.BlockStmt:
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}

// fileNames describes the names of one file. The rule needs no types, so it runs without compiling the module. It
// cannot see an alias that another file has made, or the embedded fields of another package: read the output of -fix.
type fileNames struct {
	declared map[*ast.Ident]types.Object
	// standard has the names of all imported packages, and is true for those of the standard library.
	standard map[string]bool
	// local has the names that the file declares as values. Each may shadow a package or a built-in function.
	local map[string]bool
	// addressed has the variables and fields of which the file takes the address.
	addressed map[string]bool
	// overlapping has the embedded fields of the package, and its methods with a value receiver. Selecting one of them
	// can read or write a field that has another name.
	overlapping map[string]bool
}

func resolve(p parsed, sources []source) *fileNames {
	names := &fileNames{
		declared:    map[*ast.Ident]types.Object{},
		standard:    map[string]bool{},
		local:       map[string]bool{},
		addressed:   map[string]bool{},
		overlapping: map[string]bool{},
	}
	// The names of other files are undefined here, so errors are expected. They do not affect the scopes.
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check("p", p.fset, []*ast.File{p.file}, &types.Info{Defs: names.declared})
	for _, spec := range p.file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		first, _, _ := strings.Cut(imported, "/")
		names.standard[path.Base(imported)] = first != "ottla" && !strings.Contains(first, ".")
	}
	for name, object := range names.declared {
		if variable, ok := object.(*types.Var); ok && !variable.IsField() {
			names.local[name.Name] = true
		}
	}
	for node := range ast.Preorder(p.file) {
		if unary, ok := node.(*ast.UnaryExpr); ok && unary.Op == token.AND {
			names.addressed[baseName(unary.X)] = true
		}
	}
	names.addOverlapping(p.file)
	dir := filepath.Dir(p.fset.Position(p.file.Pos()).Filename)
	for _, s := range sources {
		if filepath.Join("..", "..", filepath.Dir(s.path)) == dir {
			names.addOverlapping(s.file)
		}
	}
	return names
}

func (n *fileNames) addOverlapping(file *ast.File) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.StructType:
			for _, field := range node.Fields.List {
				if len(field.Names) == 0 {
					n.overlapping[baseName(field.Type)] = true
				}
			}
		case *ast.FuncDecl:
			if node.Recv != nil && !contains[*ast.StarExpr](node.Recv) {
				n.overlapping[node.Name.Name] = true
			}
		}
	}
}

// baseName returns the name of the variable, field or type that e denotes, or of which it is an element.
func baseName(e ast.Expr) string {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.StarExpr:
		return baseName(e.X)
	case *ast.IndexExpr:
		return baseName(e.X)
	case *ast.IndexListExpr:
		return baseName(e.X)
	}
	return ""
}

// mayAlias reports whether e could reach target under another name: through a pointer to it, a promoted field, an
// embedded struct, or a method value that copies its receiver.
func (n *fileNames) mayAlias(e, target ast.Expr) bool {
	if n.isNew(target) {
		return false
	}
	_, isVariable := target.(*ast.Ident)
	name := baseName(target)
	for node := range ast.Preorder(e) {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok || n.isPackage(selector.X) {
			continue
		}
		if n.addressed[name] || (!isVariable && (n.overlapping[name] || n.overlapping[selector.Sel.Name])) {
			return true
		}
	}
	return false
}

func (n *fileNames) isPackage(e ast.Expr) bool {
	name := types.ExprString(e)
	_, imported := n.standard[name]
	return imported && !n.local[name]
}

func (n *fileNames) isNew(target ast.Expr) bool {
	name, ok := target.(*ast.Ident)
	return ok && name.Name != "_" && n.declared[name] != nil
}

// split returns the edit that gives each target its own statement. A comment at the end of the line applies to all of
// them, so it moves before the first.
func (n *fileNames) split(p parsed, assignment *ast.AssignStmt) edit {
	var lines []string
	end := assignment.End()
	if rest := p.after(end); strings.HasPrefix(rest, " ") && strings.HasPrefix(strings.TrimSpace(rest), "//") {
		lines = append(lines, strings.TrimSpace(rest))
		end += token.Pos(len(rest))
	}
	for i, target := range assignment.Lhs {
		operator := " = "
		if n.isNew(target) {
			operator = " := "
		}
		lines = append(lines, p.source(target)+operator+p.source(assignment.Rhs[i]))
	}
	return edit{assignment.Pos(), end, strings.Join(lines, "\n")}
}

// orderMatters reports whether separate statements could behave differently. In doubt, it reports that they could.
func (n *fileNames) orderMatters(assignment *ast.AssignStmt) bool {
	for i, target := range assignment.Lhs {
		for later := i + 1; later < len(assignment.Lhs); later++ {
			if observes(assignment.Rhs[later], target) || locates(target, assignment.Lhs[later]) {
				return true
			}
			for _, e := range []ast.Expr{assignment.Lhs[later], assignment.Rhs[later]} {
				if n.mayAlias(e, target) || n.callsInterfere(e, target, assignment.Rhs[i]) {
					return true
				}
			}
		}
	}
	return false
}

// observes reports whether the value of e could depend on an assignment to target. Any field of the same name could be
// the same variable, through a pointer.
func observes(e, target ast.Expr) bool {
	switch target := ast.Unparen(target).(type) {
	case *ast.Ident:
		return mentions(e, target.Name) || contains[*ast.StarExpr](e)
	case *ast.SelectorExpr:
		return selects(e, target.Sel.Name) || contains[*ast.StarExpr](e) || usesWhole(e, target.X)
	case *ast.IndexExpr:
		return contains[*ast.IndexExpr](e) || observes(e, target.X)
	}
	return contains[*ast.SelectorExpr](e) || contains[*ast.IndexExpr](e) || contains[*ast.StarExpr](e)
}

// locates reports whether an assignment to target could change the variable that a later target denotes.
func locates(target, later ast.Expr) bool {
	switch later := ast.Unparen(later).(type) {
	case *ast.Ident:
		return false
	case *ast.SelectorExpr:
		if field, ok := target.(*ast.SelectorExpr); ok {
			return selects(later.X, field.Sel.Name)
		}
		return observes(later.X, target)
	case *ast.IndexExpr:
		return observes(later.X, target) || observes(later.Index, target)
	case *ast.StarExpr:
		return observes(later.X, target)
	}
	return true
}

// callsInterfere reports whether a call or a receive in e could see an earlier target, or change its value.
func (n *fileNames) callsInterfere(e, target, value ast.Expr) bool {
	for node := range ast.Preorder(e) {
		if !isCallOrReceive(node) {
			continue
		}
		if n.usesOnlyArguments(node) {
			// Functions such as append and slices.Delete overwrite the elements of their arguments.
			if contains[*ast.IndexExpr](value) && !isLength(node) {
				return true
			}
			continue
		}
		if !n.isNew(target) || !n.isSettled(value, e) {
			return true
		}
	}
	return false
}

func isCallOrReceive(node ast.Node) bool {
	if unary, ok := node.(*ast.UnaryExpr); ok {
		return unary.Op == token.ARROW
	}
	_, ok := node.(*ast.CallExpr)
	return ok
}

func isLength(node ast.Node) bool {
	call, ok := node.(*ast.CallExpr)
	return ok && types.ExprString(call.Fun) == "len"
}

// usesOnlyArguments reports whether node is a conversion to a predeclared type, or a call of a built-in function or of
// the standard library that gets no function. The names of those that take one end in Func.
func (n *fileNames) usesOnlyArguments(node ast.Node) bool {
	call, ok := node.(*ast.CallExpr)
	if !ok || contains[*ast.FuncLit](call) {
		return false
	}
	switch function := call.Fun.(type) {
	case *ast.ArrayType:
		return true
	case *ast.Ident:
		return types.Universe.Lookup(function.Name) != nil && !n.local[function.Name]
	case *ast.SelectorExpr:
		isStandard := n.isPackage(function.X) && n.standard[types.ExprString(function.X)]
		return isStandard && !strings.HasSuffix(function.Sel.Name, "Func")
	}
	return false
}

// isSettled reports whether a value is fixed before a later call runs. Go makes calls from left to right, but may read
// a variable after all of them.
func (n *fileNames) isSettled(value, later ast.Expr) bool {
	switch value := ast.Unparen(value).(type) {
	case *ast.BasicLit, *ast.FuncLit:
		return true
	case *ast.Ident:
		return !mentions(later, value.Name)
	case *ast.CompositeLit:
		return len(value.Elts) == 0
	case *ast.SelectorExpr:
		return n.isPackage(value.X)
	case *ast.CallExpr:
		if _, isBuiltIn := value.Fun.(*ast.Ident); !isBuiltIn || !n.usesOnlyArguments(value) {
			return true
		}
		if types.ExprString(value.Fun) == "make" {
			return true
		}
		return len(value.Args) == 1 && n.isSettled(value.Args[0], later)
	}
	return false
}

func contains[T ast.Node](root ast.Node) bool {
	for node := range ast.Preorder(root) {
		if _, ok := node.(T); ok {
			return true
		}
	}
	return false
}

// mentions reports whether e uses a variable. A field of the same name does not count.
func mentions(e ast.Expr, variable string) bool {
	fields := map[ast.Node]bool{}
	for node := range ast.Preorder(e) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			fields[selector.Sel] = true
		}
		if name, ok := node.(*ast.Ident); ok && name.Name == variable && !fields[name] {
			return true
		}
	}
	return false
}

func selects(e ast.Expr, field string) bool {
	for node := range ast.Preorder(e) {
		if selector, ok := node.(*ast.SelectorExpr); ok && selector.Sel.Name == field {
			return true
		}
	}
	return false
}

// usesWhole reports whether e uses owner, or a struct around it, other than to select a field.
func usesWhole(e, owner ast.Expr) bool {
	owners := []string{types.ExprString(owner)}
	for outer, ok := owner.(*ast.SelectorExpr); ok; outer, ok = outer.X.(*ast.SelectorExpr) {
		owners = append(owners, types.ExprString(outer.X))
	}
	parts := map[ast.Node]bool{}
	for node := range ast.Preorder(e) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			parts[selector.X] = true
			parts[selector.Sel] = true
		}
		if used, ok := node.(ast.Expr); ok && !parts[used] && slices.Contains(owners, types.ExprString(used)) {
			return true
		}
	}
	return false
}

func TestAssignmentRule(t *testing.T) {
	rule := func(p parsed) []finding { return parallelAssignments(p, nil) }
	checkRewrites(t, rule, map[string]string{
		"a, b = 1, 2":                         "a = 1\nb = 2",
		"a, b = 1, 2 // why":                  "// why\na = 1\nb = 2",
		"a, c := 1, 2":                        "a = 1\nc := 2",
		"s.a, s.b = append(s.a, 1), s.b+1":    "s.a = append(s.a, 1)\ns.b = s.b + 1",
		"s.a, s.b = f(), time.Now()":          "s.a = f()\ns.b = time.Now()",
		"c, d := f(), g()":                    "c := f()\nd := g()",
		"old, s.a = s.a, nil":                 "old = s.a\ns.a = nil",
		"a, b = b, a":                         "",
		"s.a, old = nil, s.a":                 "",
		"s.a, old = nil, alias.a":             "",
		"s.in.a, old = nil, s.in":             "",
		"s.a, old = nil, *s":                  "",
		"q[a], q[b] = q[b], q[a]":             "",
		"a, q[a] = 1, 2":                      "",
		"s, s.next = t, nil":                  "",
		"s.last, s.last.next = t, t":          "",
		"*p, a = 1, s.n":                      "",
		"s.a, s.b = 1, s.count()":             "",
		"s.a, s.b = 1, other.Count()":         "",
		"s.a, s.b = 1, <-ready":               "",
		"c, d := s.n, s.step()":               "",
		"c, d := len(s.q), s.pop()":           "",
		"a, q = q[0], slices.Delete(q, 0, 1)": "",
		"{\na, c := 1, func() { b = a }\n}":   "",
		"for a, b = 0, 1; a < b; {\n}":        "",
	})
	// In these, a later part reaches an earlier target without naming it.
	checkRewrites(t, rule, map[string]string{
		"type outer struct{ *inner }\ns.inner, s.a = t, 1":  "",
		"type outer struct{ inner }\ns.inner, old = t, s.a": "",
		"type outer struct{ inner }\ns.a, old = 1, s.inner": "",
		"s.a, f = 1, s.get\n}\n\nfunc (s outer) get() {":    "",
		"p := &s.in\ns.in, old = t, p.a":                    "",
		"p := &s\ns, old = t, p.a":                          "",
		"time := s\ns.a, s.b = 1, time.Now()":               "",
		"time := s\nc, d := time.n, s.step()":               "",
		"min := func() int { return a }\na, b = 1, min()":   "",
		"a, b = 1, slices.IndexFunc(q, readsA)":             "",
	})
}
