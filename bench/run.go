package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/bench/bed"
	"ottla/bench/results"
)

// section is a measurement that the command line can select. Unless own is set, it is a table of the report: each row
// is a load, which is measured against each of the section's brokers.
type section struct {
	results.Section
	brokers []results.Broker // the brokers to measure, one per table column
	rows    []row
	// If fresh is set, each measurement gets a new broker that the load may restart, and the section runs only one
	// round. Otherwise the brokers keep running from one section to the next, and only one is under load at a time.
	fresh   bool
	options bed.Options
	// setUp, if not nil, is called once for each broker. The section then shares no broker with other sections.
	setUp func(context.Context, *bed.Broker) error
	// If endRow is not nil, all rounds of a row run before the next row, and it is called after them. The section then
	// shares no broker with other sections.
	endRow func(context.Context) error

	own    func(context.Context) error // measures the section on servers that it starts itself
	reach  bool                        // it only checks limits, and has no table
	counts bool                        // it needs the request counts of the delayed store
}

// row is a named load in a section.
type row struct {
	name    string
	brokers []results.Broker // if not empty, replaces the section's brokers
	load    load
	idle    bool // the load only observes the broker (e.g. its memory use), so it needs no warm-up
}

// load runs a workload against a broker and returns the measured sample.
type load func(ctx context.Context, k *bed.Broker) (results.Sample, error)

// values returns a sample that contains only the given values.
func values(v map[string]float64) results.Sample { return results.Sample{Values: v} }

// bench is one run of the benchmark.
type bench struct {
	options
	bed     *bed.Bed // nil if all sections are of reach
	out     io.Writer
	failed  []string // names of sections
	warming bool     // the current round is a warm-up
	profile bool     // print a CPU profile of Ottla
	// counting, if not nil, is called when the measured part of a load starts.
	counting func(k *bed.Broker)
	run      results.Run

	running  map[results.Broker]*bed.Broker
	backlogs map[backlog]string     // names of the topics that prepare has filled for consumers
	crowds   map[*bed.Broker]*crowd // the clients of the current row of the section quiet
}

// measure runs each load of a section against each broker, and repeats that for the configured number of rounds. Every
// second round reverses the order of the brokers, so that no broker always follows the same one. Kafka is warmed up
// just before its first measurement of each load.
func (b *bench) measure(ctx context.Context, s section) error {
	b.run.Sections = append(b.run.Sections, s.Section)
	if s.endRow != nil {
		return b.measureByRow(ctx, s)
	}
	rounds := b.rounds
	if s.fresh {
		b.discard()
		rounds = 1
	}
	if s.setUp != nil || len(s.options.Config) > 0 { // The brokers differ from those of other sections.
		b.discard()
		defer b.discard()
	}
	for round := 1; round <= rounds; round++ {
		for _, r := range s.rows {
			if err := b.measureRound(ctx, s, r, round); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// measureRound measures a row once on each of its brokers.
func (b *bench) measureRound(ctx context.Context, s section, r row, round int) error {
	kinds := slices.Clone(s.brokers)
	if len(r.brokers) > 0 {
		kinds = slices.Clone(r.brokers)
	}
	if round%2 == 0 {
		slices.Reverse(kinds)
	}
	for _, kind := range kinds {
		if err := b.measureOne(ctx, s, r, kind, round); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) measureOne(ctx context.Context, s section, r row, kind results.Broker, round int) error {
	isNew := b.running[kind] == nil
	k, err := b.broker(ctx, kind, s.options)
	if err == nil && isNew && s.setUp != nil {
		err = s.setUp(ctx, k)
	}
	if err != nil {
		return err
	}
	isJVM := kind.IsKafka() || kind == results.MirrorMaker
	skipsWarmUp := s.fresh || b.quick || r.idle
	if isJVM && round == 1 && !skipsWarmUp {
		if err := b.warm(ctx, s, r, k); err != nil {
			return err
		}
	}
	if err := b.bed.Sync(ctx); err != nil { // flush the previous broker's writes, so they do not slow this one
		return err
	}
	b.record(ctx, s.Name, r, k, round)
	if s.fresh {
		b.discard()
	}
	return nil
}

// broker returns the running broker of a kind, and starts it on first use. It fails if that broker has exited, because
// a restarted Kafka would be cold.
func (b *bench) broker(ctx context.Context, kind results.Broker, o bed.Options) (k *bed.Broker, err error) {
	process := kind
	if kind == results.KafkaFsync {
		process = results.Kafka
	}
	k = b.running[process]
	if k != nil && !k.Alive() {
		return nil, fmt.Errorf("%s has exited", process)
	}
	if k == nil {
		if k, err = b.bed.NewBroker(ctx, process, o); err != nil {
			return nil, err
		}
		b.running[process] = k
	}
	return k, k.Become(ctx, kind)
}

// discard stops all brokers and removes their data.
func (b *bench) discard() {
	for _, k := range b.running {
		if err := k.Discard(); err != nil {
			fmt.Fprintln(b.out, err)
		}
	}
	clear(b.running)
}

// record runs the load of a row on a broker, and stores the sample along with any error.
func (b *bench) record(ctx context.Context, section string, r row, k *bed.Broker, round int) {
	began := time.Now()
	take := r.load
	b.warming = round == 0
	if b.profile && round > 0 {
		take = b.profiled(r)
	}
	s, err := take(ctx, k)
	s.Section = section
	s.Row = r.name
	s.Broker = k.Kind
	s.Round = round
	s.Seconds = time.Since(began).Seconds()
	if err != nil {
		s.Note = err.Error()
	}
	b.run.Samples = append(b.run.Samples, s)
	var text []string
	for _, name := range slices.Sorted(maps.Keys(s.Values)) {
		text = append(text, fmt.Sprintf("%s %.4g", name, s.Values[name]))
	}
	fmt.Fprintf(b.out, "%s, %s, round %d, %.1f s: %s %s\n",
		r.name, k.Kind, round, s.Seconds, strings.Join(text, ", "), s.Note)
}

// seconds returns a duration of n seconds, scaled down for --quick.
func (b *bench) seconds(n float64) time.Duration {
	if b.quick {
		n = max(n/4, 0.5)
	}
	return time.Duration(n * float64(time.Second))
}

// counted returns for how long a load is measured, excluding its startup. The duration is longer when profiling.
func (b *bench) counted() time.Duration {
	if b.profile {
		return 4 * b.seconds(2)
	}
	return b.seconds(2)
}

// number returns n, scaled down for --quick.
func (b *bench) number(n int64) int64 {
	if b.quick {
		return max(n/100, min(n, 1000))
	}
	return n
}

// withTopic calls use with a temporary topic.
func withTopic(ctx context.Context, k *bed.Broker, partitions int, use func(topic string) error) (err error) {
	// package storm writes only to topics with this prefix
	topic := fmt.Sprintf("ottla-storm-%d", time.Now().UnixNano())
	if err := k.CreateTopic(ctx, topic, partitions); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, k.DeleteTopic(ctx, topic)) }()
	return use(topic)
}
