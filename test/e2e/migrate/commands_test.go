//go:build e2e

package migrate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/protocol/migrate"
	"ottla/test/harness/e2e"
)

// command returns a subcommand of ottla migrate with s as the target.
func (s *side) command(args ...string) *exec.Cmd {
	return exec.CommandContext(s.Ctx, s.Binary,
		slices.Concat([]string{"migrate"}, args, []string{"-b", s.bootstrap()})...)
}

// tryMigrate runs a subcommand, and prints and returns its output.
func (s *side) tryMigrate(args ...string) (string, error) {
	out, err := s.command(args...).CombinedOutput()
	s.Logf("$ ottla migrate %s\n%s", strings.Join(args, " "), indent(string(out)))
	s.Require(!bytes.Contains(out, []byte(password)), "the output has the password")
	return string(out), err
}

func (s *side) migrate(args ...string) string {
	out, err := s.tryMigrate(args...)
	s.Must(err)
	return out
}

// refuses runs a subcommand that must fail with a message that matches cause.
func (s *side) refuses(cause string, args ...string) {
	out, err := s.tryMigrate(args...)
	exit, failed := errors.AsType[*exec.ExitError](err)
	s.Require(failed && exit.ExitCode() == 1, "the command must exit with 1, but its result is: %v", err)
	s.Require(matches(cause, out), "the message does not match %q", cause)
}

func matches(pattern, text string) bool {
	return regexp.MustCompile("(?i)" + pattern).MatchString(text)
}

// query runs a subcommand, and returns its JSON. It ignores the exit code, which may report the problem of a topic.
func (s *side) query(args ...string) (r migrate.Response, err error) {
	var problems bytes.Buffer
	cmd := s.command(append(args, "-o", "json")...)
	cmd.Stderr = &problems
	out, exit := cmd.Output()
	s.Require(!bytes.Contains(out, []byte(password)), "the output has the password")
	if err := json.Unmarshal(out, &r); err != nil {
		return r, fmt.Errorf("%s: %w\n%s", cmd, errors.Join(exit, err), &problems)
	}
	return r, e2e.Unless(r.Error == "", "%s: %s", cmd, r.Error)
}

// awaitStatus waits until the status of a topic satisfies ok.
func (s *side) awaitStatus(topic string, ok func(migrate.Topic) bool) (r migrate.Response) {
	s.Await("the expected status of "+topic, func() (err error) {
		r, err = s.query("status", "--topics", topic)
		text, _ := json.Marshal(r) // It was just decoded.
		return errors.Join(err, e2e.Unless(len(r.Topics) == 1 && ok(r.Topics[0]), "the status is %s", text))
	})
	return r
}

// awaitProblem waits until the status of a topic has a problem that matches cause.
func (s *side) awaitProblem(topic, cause string) {
	r := s.awaitStatus(topic, func(t migrate.Topic) bool { return matches(cause, t.Problem) })
	s.Logf("%s is %s: %s", topic, r.Topics[0].State, r.Topics[0].Problem)
}

// awaitCopy waits until the target has all that the source has now.
func awaitCopy(source, target *side, topics ...string) {
	var goals [][]int64
	for _, topic := range topics {
		goals = append(goals, source.ends(topic))
	}
	for i, topic := range topics {
		target.awaitOffsets(topic, latest, goals[i])
	}
}

// awaitOffsets waits until the starts or the ends of a topic have reached the goal.
func (s *side) awaitOffsets(topic string, timestamp int64, goal []int64) {
	s.Await("higher offsets of "+topic, func() error {
		got := s.offsets(topic, timestamp)
		return e2e.Unless(reached(got, goal), "its offsets are %v, not %v", got, goal)
	})
}

func reached(offsets, goal []int64) bool {
	return slices.EqualFunc(offsets, goal, func(a, b int64) bool { return a >= b })
}
