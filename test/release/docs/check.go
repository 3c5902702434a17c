package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/cli"
)

// check validates the shell blocks without running them: their syntax, and ottla's commands and flags. ciScript has
// the commands that CI runs, one in each line.
func check(blocks []block, ciScript string) error {
	var errs []error
	for _, b := range blocks {
		if b.language != "sh" {
			continue
		}
		if err := checkBlock(b, ciScript); err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", b.line, err))
		}
	}
	return errors.Join(errs...)
}

func checkBlock(b block, ciScript string) error {
	if out, err := exec.Command("bash", "-n", "-c", b.text).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	for line := range strings.Lines(b.text) {
		isLine := func(step string) bool { return strings.TrimSpace(step) == strings.TrimSpace(line) }
		if b.ci && !slices.ContainsFunc(strings.Split(ciScript, "\n"), isLine) {
			return fmt.Errorf("no step of CI runs %q", strings.TrimSpace(line))
		}
	}
	for _, args := range ottlaCommands(b.text) {
		if err := checkFlags(args); err != nil {
			return err
		}
	}
	return nil
}

// makeRule matches a rule of the Makefile, and captures its target and its recipe.
var makeRule = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):.*\n((?:\t.*\n)+)`)

// ciCommands returns the text of .ci/run, followed by the recipes of the targets that are its steps.
func ciCommands(script, makefile string) string {
	variables := strings.NewReplacer("$(GO)", "go", "$(MAKE)", "make")
	commands := []string{script}
	for _, rule := range makeRule.FindAllStringSubmatch(makefile, -1) {
		target := rule[1]
		recipe := rule[2]
		if strings.Contains(script, "step_"+target+"()") {
			commands = append(commands, variables.Replace(recipe))
		}
	}
	return strings.Join(commands, "\n")
}

// checkFlags makes ottla parse a command line without executing it, by appending --help. It appends the flag twice,
// because a final flag without a value would consume the first one.
func checkFlags(args []string) error {
	if at := slices.Index(args, "--"); at >= 0 {
		args = args[:at]
	}
	// With --help, an unknown subcommand is ignored, so it is checked separately.
	cmd, rest, err := cli.Commands().Find(args)
	isGroup := err == nil && cmd.HasParent() && cmd.HasSubCommands()
	if isGroup && len(rest) > 0 && commandName.MatchString(rest[0]) {
		if err := cmd.ValidateArgs(rest[:1]); err != nil {
			return err
		}
	}
	var out bytes.Buffer
	env := cli.Env{
		Args:   slices.Concat(args, []string{"--help", "--help"}),
		Stdin:  strings.NewReader(""),
		Stdout: &out,
		Stderr: &out,
		FS:     disk.NewMem(),
	}
	if cli.Run(context.Background(), env) != 0 {
		return fmt.Errorf("ottla %s: %.300s", strings.Join(args, " "), out.String())
	}
	return nil
}

var (
	// token matches a comment, a redirection, a command separator, or a word including its quotes.
	token       = regexp.MustCompile(`#.*|\d?[<>]+&?\s*[^\s;|&()]+|\$\(|[\n;|&()]|(?:'[^']*'|"[^"]*"|\$[^(\s]|[^\s;|&()<>'"$])+`)
	commandName = regexp.MustCompile(`^[a-z][a-z-]*$`)
	assignment  = regexp.MustCompile(`^\w+=`)
	// wrappers are words after which a command may begin.
	wrappers = []string{"sudo", "exec", "time", "if", "until", "while", "then", "do", "!"}
)

// ottlaCommands returns the arguments of each call of ottla in a script. An argument with a variable becomes "1", which
// most flags accept.
func ottlaCommands(script string) (commands [][]string) {
	var words []string
	for _, t := range token.FindAllString(strings.ReplaceAll(script, "\\\n", " ")+"\n", -1) {
		switch {
		case t == "$(" && len(words) > 0 && path.Base(words[0]) == "ottla":
			words = append(words, "1")
			fallthrough
		case t == "$(" || (len(t) == 1 && strings.Contains("\n;|&()", t)):
			if len(words) > 0 && path.Base(words[0]) == "ottla" {
				commands = append(commands, words[1:])
			}
			words = nil
		case t[0] == '#' || strings.IndexAny(strings.TrimLeft(t, "012"), "<>") == 0:
		case len(words) == 0 && (assignment.MatchString(t) || slices.Contains(wrappers, t)):
		case strings.Contains(t, "$") && t[0] != '-':
			words = append(words, "1")
		default:
			words = append(words, strings.NewReplacer(`"`, "", "'", "").Replace(t))
		}
	}
	return commands
}
