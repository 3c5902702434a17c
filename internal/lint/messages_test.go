package lint

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
)

const (
	// messageColumnsMin is the length from which a string counts as a long message.
	messageColumnsMin = 50
	// messageColumnsMax is the length above which a string is a paragraph, which may be split.
	messageColumnsMax = 300
	// messageLeadColumnsMax is how much code may precede a message on a long line, such as `return nil, fmt.Errorf(`.
	messageLeadColumnsMax = 60
	// messageTailColumnsMax is how much code may follow it, such as `, name, err)`.
	messageTailColumnsMax = 40
)

// TestMessagesStayWhole keeps a message on one line, so that a search for its text finds it.
func TestMessagesStayWhole(t *testing.T) { checkLayout(t, brokenMessages) }

func brokenMessages(p parsed) []finding {
	var findings []finding
	inner := map[ast.Node]bool{}
	for node := range ast.Preorder(p.file) {
		switch n := node.(type) {
		case *ast.BinaryExpr:
			inner[n.X] = n.Op == token.ADD
			if !inner[n] {
				findings = append(findings, splitStrings(p, terms(n))...)
			}
		case *ast.CallExpr:
			findings = append(findings, strayArguments(p, n)...)
		}
	}
	return findings
}

// terms returns the operands of a sum.
func terms(e ast.Expr) []ast.Expr {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return append(terms(sum.X), sum.Y)
	}
	return []ast.Expr{e}
}

// quoted returns the source of a string in double quotes, or "" for any other expression.
func quoted(e ast.Expr) string {
	if literal, ok := e.(*ast.BasicLit); ok && strings.HasPrefix(literal.Value, `"`) {
		return literal.Value
	}
	return ""
}

// splitStrings finds the runs of string literals that are one line of text.
func splitStrings(p parsed, operands []ast.Expr) []finding {
	var findings []finding
	for len(operands) > 0 {
		text := quoted(operands[0])
		n := 1
		for n < len(operands) && continues(operands[n-1], operands[n]) {
			text = text[:len(text)-1] + quoted(operands[n])[1:]
			n++
		}
		start, end := operands[0].Pos(), operands[n-1].End()
		isSplit := n > 1 && p.line(start) != p.line(end)
		if isSplit && columns(text) <= messageColumnsMax && !p.hasComment(start, end) {
			findings = append(findings, finding{start, "write the message as one string", []edit{{start, end, text}}})
		}
		operands = operands[n:]
	}
	return findings
}

// continues reports whether two strings follow each other without a line break in the text.
func continues(first, second ast.Expr) bool {
	if quoted(first) == "" || quoted(second) == "" {
		return false
	}
	return !strings.HasSuffix(quoted(first), `\n"`) && !strings.HasPrefix(quoted(second), `"\n`)
}

// strayArguments finds the line breaks around the one long message of a call whose other arguments are short.
func strayArguments(p parsed, call *ast.CallExpr) []finding {
	isMessage := func(e ast.Expr) bool { return columns(quoted(e)) >= messageColumnsMin }
	isTall := func(e ast.Expr) bool { return p.line(e.Pos()) != p.line(e.End()) }
	i := slices.IndexFunc(call.Args, isMessage)
	if i < 0 || slices.ContainsFunc(call.Args, isTall) || p.hasComment(call.Lparen, call.Rparen) {
		return nil
	}
	message := call.Args[i]
	var lead, tail string
	for _, argument := range call.Args[:i] {
		lead += p.source(argument) + ", "
	}
	for _, argument := range call.Args[i+1:] {
		tail += ", " + p.source(argument)
	}
	if call.Ellipsis.IsValid() {
		tail += "..."
	}
	if !isShortTail(tail + p.after(call.Rparen)) {
		return nil
	}
	// The help text of a flag or a metric may have a line to itself, if it fits there.
	indentation := strings.Repeat("\t", p.fset.Position(message.Pos()).Column-1)
	standsAlone := i > 0 && p.before(message.Pos()) == "" && columns(indentation+quoted(message)+tail) < codeColumnsMax
	var edits []edit
	if p.line(call.Lparen) != p.line(message.Pos()) && !standsAlone && isShortLead(p.before(call.Lparen+1)+lead) {
		edits = append(edits, edit{call.Lparen + 1, message.Pos(), lead})
	}
	if p.line(message.End()) != p.line(call.Rparen) {
		edits = append(edits, edit{message.End(), call.Rparen, tail})
	}
	if len(edits) == 0 {
		return nil
	}
	return []finding{{call.Pos(), "keep the short arguments on the line of the message", edits}}
}

func isShortLead(code string) bool { return columns(code) <= messageLeadColumnsMax }

// isShortTail reports whether code may follow a message beyond the right margin. A reader must not miss a block, a
// condition or a comment there.
func isShortTail(code string) bool {
	hidesMore := strings.ContainsAny(code, "{;&|") || strings.Contains(code, "//")
	return columns(code) <= messageTailColumnsMax && !hidesMore
}

func TestMessageRule(t *testing.T) {
	long := strings.Repeat("long ", 25)
	message := `"` + long + `"`
	many := strings.Repeat("argument, ", 7) + "err"
	checkRewrites(t, brokenMessages, map[string]string{
		"f(" + message + ",\nerr)":                           "f(" + message + ", err)",
		"f(\n" + message + ",\nall...,\n)":                   "f(" + message + ", all...)",
		"f(" + many + ",\n" + message + ",\nerr)":            "f(" + many + ",\n" + message + ", err)",
		"f(" + message + "+\n\"%w\",\nerr)":                  `f("` + long + `%w", err)`,
		"_ = s + \"a \" +\n\"b\" + s":                        `_ = s + "a b" + s`,
		"f(" + message + ",\n" + many + ")":                  "",
		"f(" + message + ", // why\nerr)":                    "",
		"f(name,\n\"" + long[:60] + "\")":                    "",
		"_ = s + f(\na)":                                     "",
		"f(\"short\",\nerr)":                                 "",
		"if f(" + message + ",\nerr) {\n}":                   "",
		"_ = \"a line\\n\" +\n\"another\"":                   "",
		"_ = " + message + "+\n" + message + "+\n" + message: "",
	})
}
