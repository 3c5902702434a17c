package history

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// gapsPrintedMax is how many gaps a search prints. The file has all.
const gapsPrintedMax = 40

// coverageGap is a run of consecutive blocks of one function that no history has reached.
type coverageGap struct {
	file, function string
	line, lastLine int
	statements     int
}

func (g coverageGap) String() string {
	return fmt.Sprintf("%4d  %s:%d-%d  %s\n", g.statements, g.file, g.line, g.lastLine, g.function)
}

// report describes the coverage, and saves all gaps in a file. The workers must have exited. root is the module's.
func (c *searchCoverage) report(root, gapsFile string) (string, error) {
	text := "statement coverage:\n" + c.percentages()
	if len(c.missing) > 0 {
		text += fmt.Sprintf("The counts lack the seeds %v, whose workers have crashed or hung.\n", c.missing)
	}
	gaps, err := c.gaps(root)
	if err != nil {
		return text, err
	}
	var lines []string
	for _, gap := range gaps {
		lines = append(lines, gap.String())
	}
	text += fmt.Sprintf("the largest unreached blocks, with their numbers of statements; all are in %s:\n%s",
		gapsFile, strings.Join(lines[:min(len(lines), gapsPrintedMax)], ""))
	if err := os.MkdirAll(filepath.Dir(gapsFile), 0o755); err != nil {
		return text, err
	}
	return text, os.WriteFile(gapsFile, []byte(strings.Join(lines, "")), 0o644)
}

// percentages returns a line for each folder of internal.
func (c *searchCoverage) percentages() string {
	all := map[string]int{}
	reached := map[string]int{}
	for b, isReached := range c.reached {
		layer, _, _ := strings.Cut(strings.TrimPrefix(b.file, "internal/"), "/")
		all[layer] += b.statements
		if isReached {
			reached[layer] += b.statements
		}
	}
	var text strings.Builder
	for _, layer := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&text, "%-14s %5.1f %%  %d of %d\n",
			layer, 100*float64(reached[layer])/float64(all[layer]), reached[layer], all[layer])
	}
	return text.String()
}

// gaps returns the largest first. Go ends a block at each branch, so single blocks would hide a long path.
func (c *searchCoverage) gaps(root string) (gaps []coverageGap, err error) {
	byFile := map[string][]codeBlock{}
	for b := range c.reached {
		byFile[b.file] = append(byFile[b.file], b)
	}
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		functions, err := functionsByLine(filepath.Join(root, file))
		if err != nil {
			return nil, err
		}
		blocks := byFile[file]
		slices.SortFunc(blocks, func(a, b codeBlock) int { return cmp.Or(a.line-b.line, a.column-b.column) })
		for i, b := range blocks {
			if c.reached[b] {
				continue
			}
			function := functions[b.line]
			if i == 0 || c.reached[blocks[i-1]] || functions[blocks[i-1].line] != function {
				gaps = append(gaps, coverageGap{file: file, function: function, line: b.line})
			}
			gap := &gaps[len(gaps)-1]
			gap.lastLine = max(gap.lastLine, b.lastLine)
			gap.statements += b.statements
		}
	}
	slices.SortStableFunc(gaps, func(a, b coverageGap) int { return b.statements - a.statements })
	return gaps, nil
}

// functionsByLine returns the name of the function at each line of a source file.
func functionsByLine(file string) (map[int]string, error) {
	positions := token.NewFileSet()
	parsed, err := parser.ParseFile(positions, file, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	names := map[int]string{}
	for _, declaration := range parsed.Decls {
		function, isFunction := declaration.(*ast.FuncDecl)
		if !isFunction {
			continue
		}
		name := function.Name.Name
		if function.Recv != nil {
			name = strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*") + "." + name
		}
		for line := positions.Position(function.Pos()).Line; line <= positions.Position(function.End()).Line; line++ {
			names[line] = name
		}
	}
	return names, nil
}
