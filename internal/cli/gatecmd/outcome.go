package gatecmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/investigate/gate"
)

// legacyCommand starts a command to the runner of GitHub Actions, at any position in a line (ActionCommand.TryParse in
// actions/runner). A client must not be able to issue one through its id.
const legacyCommand = "##["

// flagSyntax writes the options of the rule as flags.
var flagSyntax = gate.Syntax{
	AllowTopic: func(topic string) string { return "--allow-topic " + phrase.ShellWord(topic) },
	AllowClientID: func(id string) string {
		return "--allow-client-id " + phrase.ShellWord(strings.ReplaceAll(id, legacyCommand, "##*"))
	},
	Records:      func(n int) string { return fmt.Sprintf("--records %d", n) },
	MaxProducers: func(n int) string { return fmt.Sprintf("--max-producers %d", n) },
}

// outcome is the end of a run. The text, the annotations, the files and the exit code are all derived from it.
type outcome struct {
	result  gate.Result
	tests   status
	address string // of the broker
}

// unchecked returns the outcome of a run that has no evidence.
func unchecked(reason string) outcome {
	return outcome{result: gate.Result{Gaps: []string{reason}}}
}

// stopped returns the outcome of a run that a signal has ended.
func stopped(signal syscall.Signal) outcome {
	o := unchecked(fmt.Sprintf("stopped by a signal (%s).", signal))
	o.tests.signal = signal
	return o
}

func (o outcome) code() exit.Code {
	verdict := o.result.Verdict()
	switch {
	case o.tests.signal != 0:
		return codeSignalBase + exit.Code(o.tests.signal)
	case o.tests.failure != nil:
		return codeTestsFailed
	case verdict == gate.Passed:
		return 0
	case verdict == gate.Leak:
		return codeLeak
	case verdict == gate.NoClient:
		return codeNoClient
	}
	return codeUnchecked
}

func (o outcome) testsFailed() string {
	return fmt.Sprintf("FAILED: the test command ended with %v.", o.tests.failure)
}

// messages returns all that needs attention. Tests that fail may not have reached the code that leaks.
func (o outcome) messages() []gate.Message {
	messages := o.result.Messages(flagSyntax)
	if o.tests.failure != nil {
		messages = append(messages, gate.Message{
			Severity: gate.Incomplete,
			Title:    "The test command failed",
			Text:     o.testsFailed(),
		})
	}
	return messages
}

func (o outcome) text() string {
	text := o.result.Text(flagSyntax)
	if o.result.Verdict() == gate.NoClient {
		text += fmt.Sprintf("The tests must use %s, which was in %s.\n"+
			"To pass the address in another way, see --env, --port and %s in `ottla gate --help`.\n"+
			"A build tool that reuses cached results runs no tests: use go test -count=1, or gradle --rerun-tasks.\n",
			o.address, addressVariables[0], placeholder)
	}
	if o.tests.failure != nil {
		text += "\n" + o.testsFailed() + "\n"
	}
	return text
}

// print writes to standard error, because standard output belongs to the test command. GitHub's runner reads both.
func (o outcome) print(env *cmdenv.Env) {
	fmt.Fprint(env.Stderr, "\n", forLog(o.text()))
	if slices.Contains(env.Environ, "GITHUB_ACTIONS=true") {
		annotate(env.Stderr, o.messages())
	}
}

// forLog returns text that neither a terminal nor a CI runner interprets. Names are printed as quoted strings, in
// which the escape stands for the same character.
func forLog(text string) string {
	return strings.ReplaceAll(output.CleanLines(text), legacyCommand, `##\x5b`)
}

// These are the escapes of GitHub's workflow commands. forLog has already removed any carriage return.
var (
	escapeData     = strings.NewReplacer("%", "%25", "\n", "%0A")
	escapeProperty = strings.NewReplacer("%", "%25", "\n", "%0A", ":", "%3A", ",", "%2C")
)

// annotate prints each message as an annotation of GitHub Actions, which shows on the page of the run.
func annotate(w io.Writer, messages []gate.Message) {
	for _, m := range messages {
		command := "error"
		if m.Severity == gate.Warning {
			command = "warning"
		}
		fmt.Fprintf(w, "::%s title=%s::%s\n",
			command, escapeProperty.Replace(forLog(m.Title)), escapeData.Replace(forLog(m.Text)))
	}
}
