package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const codeColumnsMax = 120

// errorName matches the variables and fields that hold an error.
var errorName = regexp.MustCompile(`^err|Err$|\.err$`)

// TestPlainLines checks the source files that were added after version 0.1.
func TestPlainLines(t *testing.T) {
	older := olderFiles(t)
	fset, sources := load(t)
	for _, s := range sources {
		if s.test || older[s.path] {
			continue
		}
		for _, fault := range lineFaults(fset, s.file, s.text) {
			t.Error(fault)
		}
	}
}

func lineFaults(fset *token.FileSet, file *ast.File, text string) []string {
	var faults []string
	for node := range ast.Preorder(file) {
		statement, conditions := headOf(node)
		if statement != nil && !servesCondition(statement, conditions) {
			at := fset.Position(node.Pos())
			faults = append(faults, fmt.Sprintf("%s: move the statement before the if or switch", at))
		}
		if mixesOperators(node) {
			at := fset.Position(node.Pos())
			faults = append(faults, fmt.Sprintf("%s: put parentheses around &&, or name the parts", at))
		}
	}
	return append(faults, widthFaults(fset, file, text)...)
}

// headOf returns the statement in the head of an if or a switch, or nil, and the expressions that choose the branch.
func headOf(node ast.Node) (statement ast.Stmt, conditions []ast.Node) {
	switch n := node.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			conditions = append(conditions, n.Tag)
		}
		for _, clause := range n.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return n.Init, conditions
	}
	return nil, nil
}

// servesCondition reports whether a statement declares a variable, or assigns an error, that a condition uses. Any
// other assignment outlives the branch, and a reader overlooks it there.
func servesCondition(statement ast.Stmt, conditions []ast.Node) bool {
	assignment, ok := statement.(*ast.AssignStmt)
	if !ok {
		return false
	}
	for _, target := range assignment.Lhs {
		name := types.ExprString(target)
		if assignment.Tok != token.DEFINE && !errorName.MatchString(name) {
			continue
		}
		if slices.ContainsFunc(conditions, func(condition ast.Node) bool { return uses(condition, name) }) {
			return true
		}
	}
	return false
}

func uses(root ast.Node, name string) bool {
	for node := range ast.Preorder(root) {
		if e, ok := node.(ast.Expr); ok && types.ExprString(e) == name {
			return true
		}
	}
	return false
}

// mixesOperators reports whether node is an || with an operand that is an && without parentheses.
func mixesOperators(node ast.Node) bool {
	or, ok := node.(*ast.BinaryExpr)
	if !ok || or.Op != token.LOR {
		return false
	}
	return slices.ContainsFunc([]ast.Expr{or.X, or.Y}, func(operand ast.Expr) bool {
		and, ok := operand.(*ast.BinaryExpr)
		return ok && and.Op == token.LAND
	})
}

func widthFaults(fset *token.FileSet, file *ast.File, text string) []string {
	lines := strings.Split(text, "\n")
	exempt := singleStringLines(fset, file, lines)
	var faults []string
	for i, line := range lines {
		isDirective := strings.HasPrefix(line, "//go:")
		if n := columns(line); n > codeColumnsMax && !exempt[i+1] && !isDirective {
			name := fset.Position(file.Pos()).Filename
			faults = append(faults, fmt.Sprintf("%s:%d: %d columns: break the line at %d", name, i+1, n, codeColumnsMax))
		}
	}
	return faults
}

// singleStringLines returns the numbers of the lines with one string, and little code before and after it.
func singleStringLines(fset *token.FileSet, file *ast.File, lines []string) map[int]bool {
	found := map[int]bool{}
	for node := range ast.Preorder(file) {
		literal, ok := node.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}
		start, end := fset.Position(literal.Pos()), fset.Position(literal.End())
		for number := start.Line; number <= end.Line; number++ {
			var before, after string
			if number == start.Line {
				before = strings.TrimSpace(lines[number-1][:start.Column-1])
			}
			if number == end.Line {
				after = lines[number-1][end.Column-1:]
			}
			isLong := start.Line != end.Line || columns(literal.Value) >= messageColumnsMin
			if isLong && isShortLead(before) && isShortTail(after) {
				found[number] = true
			}
		}
	}
	return found
}

func TestPlainLineRules(t *testing.T) {
	message := `"` + strings.Repeat("long ", 30) + `"`
	for code, want := range map[string]string{
		"if err := f(); err != nil {}":                   "",
		"if v, err = f(); err != nil {}":                 "",
		"if v, ok := m[k]; ok {}":                        "",
		"switch v := f(); { case v > 0: }":               "",
		"if print(); yes {}":                             "move the statement",
		"if n++; n > 3 {}":                               "move the statement",
		"if v = f(); v > 0 {}":                           "move the statement",
		"if err := f(); yes {}":                          "move the statement",
		"if a {} else if v = f(); v > 0 {}":              "move the statement",
		"switch v := f(); kind { case 1: }":              "move the statement",
		"_ = (a && b) || c":                              "",
		"_ = a && (b || c)":                              "",
		"_ = a && b || c":                                "put parentheses",
		"_ = a || b && c":                                "put parentheses",
		"return errors.New(" + message + ")":             "",
		"f(" + message + ", err)":                        "",
		"if f(" + message + ") {}":                       "break the line",
		"f(" + message + strings.Repeat(", a", 20) + ")": "break the line",
		"f(" + strings.Repeat("a, ", 40) + `"short")`:    "break the line",
	} {
		text := "package p\nfunc _() {\n" + code + "\n}\n"
		p := parse(t, "p.go", text)
		got := strings.Join(lineFaults(p.fset, p.file, text), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%.60s: got %q, want %q", code, got, want)
		}
	}
}
