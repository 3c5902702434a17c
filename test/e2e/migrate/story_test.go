//go:build e2e

package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/protocol/migrate"
	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const (
	leakerName   = "/shop/invoice-mailer" // in the headers of Leaker.java
	leakedBefore = 1300                   // producers; fewer than 1,000 could be a rolling restart
)

// story takes a leaking application and its consumers from a version of Kafka to Ottla. They keep the client library
// of that version, and only their address changes.
func story(version string) func(*trial) {
	return func(t *trial) {
		k := t.launchKafka("kafka", harness.KafkaOptions{Version: version})
		jvm := t.compileClients(version)
		source := t.connectKafka(k)
		target := t.startOttla("target", keepAll...)
		source.replicas = 1 // Kafka 2.3 has no default for it.
		source.create(ordersTopic, partitions)
		m := &move{trial: t, source: source, target: target.side}
		app := &leaker{trial: t, jvm: jvm}
		app.start(source)
		m.addConsumer("java", slices.Concat(jvm, []string{"Reader"})...)
		m.addConsumer("franz-go")
		app.awaitMore(leakedBefore)
		source.investigate()

		target.migrate("check", "--from", source.bootstrap(), "--topics", allTopics)
		target.migrate("start", "--from", source.bootstrap(), "--topics", allTopics)
		b := badSource{t, k, source, target}
		b.oldFormat()
		b.recreatedTopic()
		m.requireReaders()
		for _, c := range m.consumers {
			c.leave()
		}
		app.awaitMore(20) // The consumers must find these records on the target.
		app.stop()
		printed := target.migrate("finish", "--topics", allTopics)
		t.Require(!matches("has members", printed), "finish takes an empty group for an active one")
		compare(source, target.side, ordersTopic)
		m.compareOffsets()
		k.Kill()

		onKafka := len(app.acknowledged())
		app.start(target.side)
		for _, c := range m.consumers {
			c.join(target.side)
		}
		app.awaitMore(100)
		app.stop()
		app.checkRecords(target.side)
		t.Logf("Ottla has each of the %d acknowledged records at its offset, %d of them from Kafka", len(app.acknowledged()), onKafka)
		for _, c := range m.consumers {
			before := c.delivered
			c.awaitEnd(target.side)
			c.leave()
			c.awaitEnd(target.side)
			t.Logf("%s has read each record once: %d before the move, %d after it", c.name, before, c.delivered-before)
		}
		target.stopAndCheck()
	}
}

// compileClients compiles the Java clients for a version of Kafka, and returns the command that runs a class.
func (t *trial) compileClients(version string) []string {
	jars, err := harness.KafkaClassPath(t.Ctx, version)
	t.Must(err)
	t.CombinedOutput("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, "-d", t.File("classes"),
		"test/e2e/migrate/Leaker.java", "test/e2e/migrate/Reader.java")
	return slices.Concat([]string{"java", "-cp", jars + ":" + t.File("classes")}, smallJVM)
}

// investigate requires that a report names the leaking topic and application, and mentions the move.
func (s *side) investigate() {
	common := []string{"investigate", "-q", "--heap", "320m", "--fail-on", "never"}
	recording := s.File("scan.json")
	text := s.CombinedOutput(slices.Concat([]string{s.Binary}, common,
		[]string{"-b", s.bootstrap(), "--interval", "10s", "--record", recording})...)
	s.Logf("$ ottla investigate\n%s", indent(text))
	out, err := exec.CommandContext(s.Ctx, s.Binary, append(common, "--replay", recording, "-o", "json")...).Output()
	var v diagnose.Verdict
	s.Must(err, json.Unmarshal(out, &v))
	leaks := v.Leaks()
	s.Require(len(leaks) == 1 && leaks[0].Name == ordersTopic, "the report has %d leaks, want %s",
		len(leaks), ordersTopic)
	s.Require(len(leaks[0].Who) > 0 && leaks[0].Who[0].Name == leakerName, "the report suspects %+v", leaks[0].Who)
	s.Require(v.Migration != "", "the report does not mention ottla migrate")
}

// requireReaders requires that a dry run reports each group as active.
func (m *move) requireReaders() {
	r, err := m.target.query("finish", "--dry-run", "--topics", allTopics)
	m.Require(len(r.Topics) > 0, "the dry run has failed: %v", err)
	for _, c := range m.consumers {
		reported := slices.ContainsFunc(r.Differences, func(d migrate.Difference) bool {
			return d.Kind == migrate.OfReaders && d.Name == c.name
		})
		m.Require(reported, "the group %s is active, but the differences are %+v", c.name, r.Differences)
	}
}

// compareOffsets requires that each consumer's group has the same offsets on both sides, and records left to read.
func (m *move) compareOffsets() {
	for _, c := range m.consumers {
		var offsets [2][partitions]int64
		for i, s := range []*side{m.source, m.target} {
			committed, err := s.admin.FetchOffsets(m.Ctx, c.name)
			m.Must(err, committed.Error())
			for p, o := range committed[ordersTopic] {
				offsets[i][p] = o.At
			}
		}
		sameAndMidway := offsets[0] == offsets[1] && slices.Max(offsets[0][:]) > 0 &&
			!reached(offsets[0][:], m.source.ends(ordersTopic))
		m.Require(sameAndMidway, "the offsets of %s on both sides are %v", c.name, offsets)
		m.Logf("the group %s is at %v on both sides", c.name, offsets[0])
	}
}

// leaker runs Leaker.java.
type leaker struct {
	*trial
	jvm     []string
	process *harness.Process
}

func (l *leaker) results() string { return l.File("leaker") }

func (l *leaker) start(s *side) {
	l.Must(os.RemoveAll(l.results() + ".stop"))
	args := []string{"Leaker", s.bootstrap(), ordersTopic, l.results()}
	l.process = l.startClient("leaker", slices.Concat(l.jvm, args))
}

func (l *leaker) stop() {
	l.Must(os.WriteFile(l.results()+".stop", nil, 0o644))
	if err := l.process.Wait(); err != nil {
		l.Must(l.process.Failure("has failed", err))
	}
}

// acknowledged returns the lines of the results.
func (l *leaker) acknowledged() []string {
	text, err := os.ReadFile(l.results())
	l.Require(err == nil || errors.Is(err, os.ErrNotExist), "%v", err)
	return slices.Collect(strings.Lines(string(text)))
}

func (l *leaker) awaitMore(n int) {
	goal := len(l.acknowledged()) + n
	l.Await("the application", func() error {
		if !l.process.Alive() {
			l.Must(l.process.Failure("has exited by itself", l.process.Wait()))
		}
		return e2e.Unless(len(l.acknowledged()) >= goal, "it has sent fewer than %d records", goal)
	})
}

// checkRecords requires that s has exactly the acknowledged records, each from another producer.
func (l *leaker) checkRecords(s *side) {
	var stored []string
	views := s.read(ordersTopic, committed)
	for p, v := range views {
		for _, r := range v.data() {
			stored = append(stored, fmt.Sprintln(p, r.offset, r.value))
		}
	}
	want := l.acknowledged()
	slices.Sort(stored)
	slices.Sort(want)
	l.Require(slices.Equal(stored, want), "the %d stored records differ from the %d acknowledged ones", len(stored), len(want))
	l.Require(len(sum(views).producers) == len(want), "%d records have %d producers",
		len(want), len(sum(views).producers))
}
