package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/test/kit/worktree"
)

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)

// simulationDir has tests whose helpers are in ordinary files.
const simulationDir = "internal/sim"

// changedTests returns the names of the tests that have changed since the work branched from base, by directory. If
// dirs are given, it returns only the tests in and below them. Those that a build constraint excludes are in omitted.
func changedTests(base string, dirs ...string) (tests, omitted map[string][]string, err error) {
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err != nil || !info.IsDir() || !filepath.IsLocal(dir) {
			return nil, nil, fmt.Errorf("%q is not the relative path of a directory of the repository", dir)
		}
	}
	changes, err := worktree.Since(base, "*_test.go", simulationDir+"/*.go", ":!*/testdata/*")
	if err != nil {
		return nil, nil, err
	}
	known := map[string]bool{}
	for _, name := range changes.Before {
		source, err := worktree.Git("show", changes.Commit+":"+name)
		if err != nil {
			return nil, nil, err
		}
		decls, _ := declarations(name, []byte(source)) // If the old file is invalid, all its tests count as changed.
		for _, d := range decls {
			known[d.code()] = true
		}
	}
	tests = map[string][]string{}
	omitted = map[string][]string{}
	for _, name := range changes.After {
		if len(dirs) > 0 && !isBelow(name, dirs) {
			continue
		}
		var decls []declaration
		for _, file := range withCompanion(name) {
			source, err := os.ReadFile(file)
			if err != nil {
				return nil, nil, err
			}
			own, err := declarations(file, source)
			if err != nil {
				return nil, nil, err
			}
			if !slices.Contains(changes.After, file) {
				for _, d := range own {
					known[d.code()] = true
				}
			}
			decls = append(decls, own...)
		}
		dir := path.Dir(name)
		built, err := build.Default.MatchFile(dir, path.Base(name))
		if err != nil {
			return nil, nil, err
		}
		into := tests
		if !built {
			into = omitted
		}
		for _, test := range affected(decls, known) {
			if !slices.Contains(into[dir], test) {
				into[dir] = append(into[dir], test)
			}
		}
	}
	return tests, omitted, nil
}

// withCompanion returns the files that count as one with a file: in the simulation, NAME.go and NAME_test.go.
func withCompanion(name string) []string {
	if !isBelow(name, []string{simulationDir}) {
		return []string{name}
	}
	stem := strings.TrimSuffix(strings.TrimSuffix(name, ".go"), "_test")
	var files []string
	for _, file := range []string{stem + ".go", stem + "_test.go"} {
		if _, err := os.Stat(file); !os.IsNotExist(err) {
			files = append(files, file)
		}
	}
	return files
}

// isBelow reports whether a file is in or below one of dirs.
func isBelow(file string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		relative, err := filepath.Rel(dir, file)
		return err == nil && filepath.IsLocal(relative)
	})
}

// declaration is a function, type, variable or constant at the top level of a file.
type declaration struct {
	name   string
	isTest bool
	tokens []string
}

func (d declaration) code() string { return strings.Join(d.tokens, " ") }

func declarations(name string, source []byte) (decls []declaration, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	add := func(name string, isTest bool, n ast.Node) {
		decls = append(decls, declaration{
			name, isTest, tokens(source[n.Pos()-file.FileStart : n.End()-file.FileStart]),
		})
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncDecl:
			add(n.Name.Name, n.Recv == nil && testName.MatchString(n.Name.Name) && n.Name.Name != "TestMain", n)
		case *ast.TypeSpec:
			add(n.Name.Name, false, n)
		case *ast.ValueSpec:
			for _, id := range n.Names {
				add(id.Name, false, n)
			}
		default:
			return true
		}
		return false
	})
	return decls, nil
}

// tokens splits code into tokens, without the comments and the separators that depend on line breaks.
func tokens(code []byte) (all []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(code)), code, nil, 0)
	for {
		switch _, kind, text := s.Scan(); {
		case kind == token.EOF:
			return all
		case kind.IsLiteral():
			all = append(all, text)
		case kind != token.SEMICOLON && kind != token.COMMA:
			all = append(all, kind.String())
		}
	}
}

// affected returns the tests whose code is not known, or that use such a declaration, even indirectly.
func affected(decls []declaration, known map[string]bool) (tests []string) {
	changed := map[string]bool{}
	isChanged := func(name string) bool { return changed[name] }
	for found := true; found; {
		found = false
		for _, d := range decls {
			if d.name != "_" && !changed[d.name] && (!known[d.code()] || slices.ContainsFunc(d.tokens, isChanged)) {
				changed[d.name] = true
				found = true
			}
		}
	}
	for _, d := range decls {
		if d.isTest && changed[d.name] {
			tests = append(tests, d.name)
		}
	}
	return tests
}
