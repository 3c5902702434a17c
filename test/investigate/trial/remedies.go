package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/timing"
)

// requestLogFor is how long the request log is collected. It replaces the one-minute sleep in the printed remedy.
const requestLogFor = 15 * time.Second

// groupsFile is where a remedy lists the groups that it then deletes.
const groupsFile = "groups.txt"

type remedy struct {
	ID, Kind, Title      string
	Command, Undo, Check string
}

// lossy matches the commands that delete or reject records. The test does not rely on the report to mark them.
var lossy = regexp.MustCompile(`max\.message\.bytes=|--delete --topic|delete-records|--deny-principal|[ ,]retention\.(ms|bytes)=`)

func (r remedy) losesRecords() bool { return lossy.MatchString(r.Command) }
func (r remedy) restarts() bool     { return strings.Contains(r.Command, "${RESTART") }

// treats reports whether the remedy changes a running cluster without losing records. It excludes the remedy for a
// broker that cannot start, which ../crash.sh tests.
func (r remedy) treats() bool {
	relieves := r.Kind == "free memory" || r.Kind == "throttle"
	return relieves && r.Command != "" && !r.losesRecords() && r.ID != "R1-crash-loop"
}

// remedies runs ottla on the scan that was recorded in phase p, and returns the suggested remedies for which wanted
// returns true. It records a failure if there are none. If topic is set, it is passed as --remedies-for, which makes
// ottla also suggest destructive remedies for that topic.
func (s *session) remedies(ctx context.Context, p *phase, topic string, wanted func(remedy) bool) []remedy {
	args := p.replayArguments()
	if topic != "" {
		args = append(args, "--remedies-for", topic)
	}
	r, err := s.report(ctx, args...)
	if err != nil {
		s.failures = append(s.failures, err.Error())
		return nil
	}
	for _, remedy := range r.Remedies {
		for _, other := range []string{mailTopic, invoicesTopic, jobsTopic, ordersTopic} {
			if topic != "" && other != topic && remedy.losesRecords() && strings.Contains(remedy.Command, other) {
				s.failures = append(s.failures,
					fmt.Sprintf("remedy %s from ottla %q loses records of the unrelated topic %s", remedy.ID, args, other))
			}
		}
	}
	found := slices.DeleteFunc(r.Remedies, func(r remedy) bool { return !wanted(r) })
	if len(found) == 0 {
		s.failures = append(s.failures,
			fmt.Sprintf("ottla %q did not suggest the remedy that the test applies next", args))
	}
	return found
}

func (s *session) apply(ctx context.Context, r remedy) {
	s.paste(ctx, r.Command)
	s.paste(ctx, r.Check)
	if r.ID == "R1-delete-groups" {
		deleted, err := os.ReadFile(filepath.Join(s.dir, groupsFile))
		if len(deleted) == 0 {
			s.failures = append(s.failures, fmt.Sprintf("%s has listed no group: %v", r.ID, err))
		}
		s.load.groups.forget(strings.Count(string(deleted), "\n"))
	}
}

// applyWithRestart applies all remedies that edit server.properties, in one rolling restart.
func (s *session) applyWithRestart(ctx context.Context, p *phase) (restarted bool, err error) {
	r, err := s.report(ctx, p.replayArguments()...)
	if err != nil {
		return false, err
	}
	static := slices.DeleteFunc(r.Remedies, func(r remedy) bool { return !r.treats() || !r.restarts() })
	if len(static) == 0 {
		return false, nil
	}
	for _, k := range s.cluster.brokers {
		for _, r := range static {
			s.paste(ctx, r.Command, "SERVER_PROPERTIES="+filepath.Join(k.Dir, "server.properties"), "RESTART=true")
		}
		if err := s.cluster.restart(ctx, k); err != nil {
			return false, err
		}
	}
	for _, r := range static {
		s.paste(ctx, r.Check)
	}
	return true, nil
}

var loggerOf = regexp.MustCompile(`broker-loggers --entity-name (\d)`)

// paste runs the commands of a remedy, and records those that fail. It skips ottla investigate, because a scan follows
// anyway. Commands are retried, because a change takes a moment to reach all brokers.
func (s *session) paste(ctx context.Context, text string, variables ...string) {
	for line := range strings.Lines(text) {
		if m := loggerOf.FindStringSubmatch(line); m != nil {
			s.logs = []string{"--logs", "broker-" + m[1] + "/logs/kafka-request.log"}
		}
		if strings.HasPrefix(line, "ottla investigate ") {
			continue
		}
		if strings.HasPrefix(line, "sleep ") {
			timing.Sleep(ctx, requestLogFor)
			continue
		}
		var out []byte
		err := retry(ctx, 20*time.Second, func(context.Context) (err error) {
			cmd := exec.CommandContext(ctx, "bash", "-c", line)
			// Set the variables that the commands expect from the operator: ADDRESS is an IP address, and REVIEWED is a
			// file that lists the groups that may be deleted.
			cmd.Env = append([]string{
				"PATH=" + s.dir + ":" + os.Getenv("PATH"), "ADDRESS=127.0.0.2", "REVIEWED=" + groupsFile,
			}, variables...)
			cmd.Dir = s.dir
			out, err = cmd.CombinedOutput()
			return err
		})
		if err != nil {
			s.failures = append(s.failures, fmt.Sprintf("%s: %v: %s", strings.TrimSpace(line), err, out))
		}
	}
}
