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

// section is a table: rows, each of which is measured with each broker.
type section struct {
	results.Section
	brokers []results.Broker // the columns
	rows    []row
	// fresh gives each measurement a broker of its own, which it may stop and start, and takes one round. Otherwise the brokers
	// keep running from one section to the next, and one of them has work.
	fresh   bool
	options bed.Options
}

// row is a line of a table: a load.
type row struct {
	name    string
	brokers []results.Broker // only these; empty: all of the section
	load    load
	idle    bool // it only reads a value, so there is nothing to warm up
}

// load puts work on a broker and returns what came out.
type load func(ctx context.Context, k *bed.Broker) (results.Sample, error)

// values makes a sample of values alone.
func values(v map[string]float64) results.Sample { return results.Sample{Values: v} }

// bench is one run of the benchmark.
type bench struct {
	bed     *bed.Bed
	log     io.Writer
	rounds  int
	quick   bool // everything small, to see whether it works
	warming bool // the round under way does not count
	profile bool // print where the processor time of Ottla goes
	// counting is called when the part of a load begins that counts; nil: nobody wants to know.
	counting func(k *bed.Broker)
	run      results.Run

	running  map[results.Broker]*bed.Broker
	backlogs map[backlog]string // the names of their topics
}

// measure takes the samples of a section: round by round, row by row, broker by broker. Every other round takes the brokers in
// the reverse order, so that none always follows the same one. Kafka warms up just before its first run of a row.
func (b *bench) measure(ctx context.Context, s section) error {
	b.run.Sections = append(b.run.Sections, s.Section)
	rounds := b.rounds
	if s.fresh {
		rounds = 1
		b.discard()
	}
	for round := 1; round <= rounds; round++ {
		for _, r := range s.rows {
			kinds := slices.Clone(s.brokers)
			if len(r.brokers) > 0 {
				kinds = slices.Clone(r.brokers)
			}
			if round%2 == 0 {
				slices.Reverse(kinds)
			}
			for _, kind := range kinds {
				if kind.Limit() && round < rounds { // once is enough for a limit
					continue
				}
				if err := b.measureOne(ctx, s, r, kind, round); err != nil {
					return err
				}
			}
		}
	}
	return ctx.Err()
}

func (b *bench) measureOne(ctx context.Context, s section, r row, kind results.Broker, round int) error {
	k, err := b.broker(ctx, kind, s.options)
	if err != nil {
		return err
	}
	if kafka := kind == results.Kafka || kind == results.KafkaFsync; kafka && round == 1 && !s.fresh && !b.quick && !r.idle {
		if err := b.warm(ctx, s, r, k); err != nil {
			return err
		}
	}
	if err := b.bed.Sync(ctx); err != nil { // so that no broker pays for the writes of the one before
		return err
	}
	b.record(ctx, s.Name, r, k, round)
	if s.fresh {
		b.discard()
	}
	return nil
}

// broker returns the running broker of a kind, and starts it if necessary. One that has exited is an error,
// because a new Kafka would be cold.
func (b *bench) broker(ctx context.Context, kind results.Broker, o bed.Options) (k *bed.Broker, err error) {
	process := kind
	if kind == results.KafkaFsync {
		process = results.Kafka
	}
	if k = b.running[process]; k != nil && !k.Alive() {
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
			fmt.Fprintln(b.log, err)
		}
	}
	clear(b.running)
}

// record puts a load on a broker, and keeps what came out, or why nothing did.
func (b *bench) record(ctx context.Context, section string, r row, k *bed.Broker, round int) {
	began, take := time.Now(), r.load
	b.warming = round == 0
	if b.profile && round > 0 {
		take = b.profiled(r)
	}
	s, err := take(ctx, k)
	s.Section, s.Row, s.Broker, s.Round = section, r.name, k.Kind, round
	s.Seconds = time.Since(began).Seconds()
	if err != nil {
		s.Note = err.Error()
	}
	b.run.Samples = append(b.run.Samples, s)
	var text []string
	for _, name := range slices.Sorted(maps.Keys(s.Values)) {
		text = append(text, fmt.Sprintf("%s %.4g", name, s.Values[name]))
	}
	fmt.Fprintf(b.log, "%s, %s, round %d, %.1f s: %s %s\n", r.name, k.Kind, round, s.Seconds, strings.Join(text, ", "), s.Note)
}

// seconds is a time at full size, and less for --quick.
func (b *bench) seconds(n float64) time.Duration {
	if b.quick {
		n = max(n/4, 0.5)
	}
	return time.Duration(n * float64(time.Second))
}

// counted is how long the part of a load is that counts. Profiles need more of it.
func (b *bench) counted() time.Duration {
	if b.profile {
		return 4 * b.seconds(2)
	}
	return b.seconds(2)
}

// number is how many of something there are at full size, and less for --quick.
func (b *bench) number(n int64) int64 {
	if b.quick {
		return max(n/100, min(n, 1000))
	}
	return n
}

// withTopic makes a topic for one measurement.
func withTopic(ctx context.Context, k *bed.Broker, partitions int, use func(topic string) error) (err error) {
	topic := fmt.Sprintf("ottla-storm-%d", time.Now().UnixNano()) // a name that storms may write to
	if err := k.CreateTopic(ctx, topic, partitions); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, k.DeleteTopic(ctx, topic)) }()
	return use(topic)
}

// pause lets time pass in which something is measured.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
