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
	// fresh gives each measurement a broker of its own, which it may stop and start, and takes one round. Else all brokers of the
	// section run until its end, one of them has work, and a round that does not count warms them up.
	fresh   bool
	options bed.Options
}

// row is a line of a table: a load.
type row struct {
	name    string
	brokers []results.Broker // only these; empty: all of the section
	load    load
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
}

// measure takes the samples of a section: round by round, row by row, broker by broker. Every other round takes the brokers in
// the reverse order, so that none always follows the same one.
func (b *bench) measure(ctx context.Context, s section) error {
	b.run.Sections = append(b.run.Sections, s.Section)
	running := map[results.Broker]*bed.Broker{}
	end := func(kind results.Broker) {
		if k := running[kind]; k != nil {
			if err := k.Discard(); err != nil {
				fmt.Fprintln(b.log, err)
			}
			delete(running, kind)
		}
	}
	defer func() {
		for kind := range running {
			end(kind)
		}
	}()
	first, last := 0, b.rounds
	if s.fresh || b.quick {
		first, last = 1, 1
	}
	for round := first; round <= last; round++ {
		for _, r := range s.rows {
			kinds := slices.Clone(s.brokers)
			if len(r.brokers) > 0 {
				kinds = slices.Clone(r.brokers)
			}
			if round%2 == 0 {
				slices.Reverse(kinds)
			}
			for _, kind := range kinds {
				if kind.Limit() && round < last { // once is enough for a limit
					continue
				}
				if k := running[kind]; k == nil || !k.Alive() { // it may have died of the load before
					end(kind)
					k, err := b.bed.NewBroker(ctx, kind, s.options)
					if err != nil {
						return err
					}
					running[kind] = k
				}
				if err := b.bed.Sync(ctx); err != nil { // so that no broker pays for the writes of the one before
					return err
				}
				b.record(ctx, s.Name, r, running[kind], round)
				if s.fresh {
					end(kind)
				}
			}
		}
	}
	return ctx.Err()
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
	if err != nil {
		s.Note = err.Error()
	}
	b.run.Samples = append(b.run.Samples, s)
	var text []string
	for _, name := range slices.Sorted(maps.Keys(s.Values)) {
		text = append(text, fmt.Sprintf("%s %.4g", name, s.Values[name]))
	}
	fmt.Fprintf(b.log, "%s, %s, round %d, %.1f s: %s %s\n", r.name, k.Kind, round, time.Since(began).Seconds(), strings.Join(text, ", "), s.Note)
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
