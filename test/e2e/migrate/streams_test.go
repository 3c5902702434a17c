//go:build e2e

package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const (
	countsTopic = "mail.counts"
	application = "mail.counter" // Its internal topics match allTopics too.

	// install.sh creates these.
	python    = "test/compat/.cache/confluent-kafka/bin/python"
	ecosystem = "test/compat/.cache/ecosystem/"
	classPath = ecosystem + "kafka-" + harness.KafkaVersion + "/*:" + ecosystem + "streams-classes:" +
		ecosystem + "migrate-classes"
)

func java(args ...string) []string {
	return slices.Concat([]string{"java", "-cp", classPath}, smallJVM, args)
}

// startStreams counts the words of ordersTopic exactly once. Each name has a new state directory, so the application
// must restore its counts from the changelog. Without a cache, it writes each count from 1 up.
func (s *side) startStreams(name string) *harness.Process {
	command := java("-Djava.io.tmpdir="+s.Dir, "WordCount", s.bootstrap(), application, ordersTopic, countsTopic,
		s.File(name), "processing.guarantee=exactly_once_v2", "statestore.cache.max.bytes=0", "commit.interval.ms=500",
		"repartition.purge.interval.ms=2000", "session.timeout.ms=10000", "topic.segment.ms=2000")
	return s.startClient(name, command)
}

// counts returns the application's committed result, and its sum. It fails if a count is skipped or repeated.
func (s *side) counts() (counts map[string]int, total int) {
	counts = map[string]int{}
	for _, v := range s.read(countsTopic, committed) {
		for _, r := range v.data() {
			counts[r.key]++
			total++
			s.Require(r.value == strconv.Itoa(counts[r.key]), "Kafka Streams wrote %+v instead of the count %d",
				r, counts[r.key])
		}
	}
	return counts, total
}

// awaitCounting waits until the application commits more counts.
func (s *side) awaitCounting() {
	_, before := s.counts()
	s.Await("Kafka Streams", func() error {
		_, total := s.counts()
		return e2e.Unless(total > before, "it has counted %d words", total)
	})
}

// awaitResult waits until the application's result is that of a batch computation, and returns the number of words.
func (s *side) awaitResult() (total int) {
	want := map[string]int{}
	for _, v := range s.read(ordersTopic, committed) {
		for _, r := range v.data() {
			for word := range strings.FieldsSeq(r.value) {
				want[word]++
				total++
			}
		}
	}
	s.Await("the result of Kafka Streams", func() error {
		if got, _ := s.counts(); !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
	return total
}
