package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// block is a fenced code block in a Markdown page. The fields from serve to file hold the options that follow its
// opening fence. docs/internals/writing.md explains them, and calls them marks.
type block struct {
	line     int // the line number of the opening fence
	language string
	text     string

	serve, stopped, clone, ci, downloads, output bool
	exit, port                                   int
	input, needs, file                           string
}

// needs lists the valid values of a code block's needs= option. Each is a prerequisite that CI lacks.
var needs = []string{"s3", "postgres", "kubernetes", "systemd", "docker", "kafka", "release", "time"}

// otherShells are block languages that are rejected, because commands in such blocks would go untested.
var otherShells = []string{"", "bash", "shell", "console", "zsh"}

// otherFence matches the Markdown fences that parse does not support.
var otherFence = regexp.MustCompile("^[ >]*(~~~|```)")

func (b *block) runs() bool { return b.language == "sh" && b.needs == "" && !b.ci }

// pages returns the paths of the manual's pages, relative to the root of the repository.
func pages(root string) ([]string, error) {
	names := []string{"README.md", "CONTRIBUTING.md", "deploy/README.md"}
	err := fs.WalkDir(os.DirFS(root), "docs", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

// parse finds the blocks of a page, and of the fixtures that it calls. A fence may be indented, as in a list.
func parse(page, fixtures string) (blocks []block, err error) {
	lines, numbers, err := withFixtures(page, fixtures)
	if err != nil {
		return nil, err
	}
	var open *block
	var indent string
	for i, line := range lines {
		trimmed := strings.TrimLeft(line, " ")
		info, fence := strings.CutPrefix(trimmed, "```")
		switch {
		case open == nil && fence:
			open = &block{line: numbers[i]}
			indent = line[:len(line)-len(trimmed)]
			if err := open.mark(strings.Fields(info)); err != nil {
				return nil, fmt.Errorf("line %d: %w", open.line, err)
			}
		case open == nil && otherFence.MatchString(line):
			return nil, fmt.Errorf("line %d: write a fence with backticks, and not in a quote", numbers[i])
		case open == nil:
		case fence && info == "":
			if open.output && (len(blocks) == 0 || !blocks[len(blocks)-1].runs()) {
				return nil, fmt.Errorf("line %d: the output does not follow a block that runs", open.line)
			}
			blocks = append(blocks, *open)
			open = nil
		default:
			open.text += strings.TrimPrefix(line, indent) + "\n"
		}
	}
	if open != nil {
		return nil, fmt.Errorf("line %d: the block is not closed", open.line)
	}
	return blocks, nil
}

// mark sets the language and the options of a code block from the words after its opening fence.
func (b *block) mark(words []string) error {
	if len(words) == 0 || slices.Contains(otherShells, words[0]) {
		return errors.New("write sh after the fence for commands, and text for output")
	}
	b.language = words[0]
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		switch {
		case name == "file" && filepath.IsLocal(value):
			b.file = value
		case word == "output" && b.language == "text":
			b.output = true
		case b.language != "sh" || !b.markShell(name, value):
			return fmt.Errorf("%q is not a valid mark for a %s block", word, b.language)
		}
	}
	return nil
}

func (b *block) markShell(name, value string) (known bool) {
	flag := map[string]*bool{
		"serve":     &b.serve,
		"stopped":   &b.stopped,
		"clone":     &b.clone,
		"ci":        &b.ci,
		"downloads": &b.downloads,
	}[name]
	if flag != nil {
		*flag = true
		return value == ""
	}
	var err error
	switch name {
	case "exit":
		b.exit, err = strconv.Atoi(value)
	case "port":
		b.port, err = strconv.Atoi(value)
	case "input":
		b.input = value
	case "needs":
		b.needs = value
		return slices.Contains(needs, value)
	default:
		return false
	}
	return err == nil && value != ""
}
