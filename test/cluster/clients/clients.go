// Package clients checks that brokers keep the records that they have acknowledged to franz-go, librdkafka and the Java
// client.
//
// Each client has an idempotent producer with otherwise default settings. It numbers its records from 0 in each
// partition until it is stopped, and then waits for the last responses. For each record it writes a tab-separated line
// to the file RESULTS: the partition, the number, the offset or "refused" with the reason, and the time of the response
// in milliseconds. Producer.java and producer.py take BROKERS TOPIC PARTITIONS RESULTS, and stop when the file
// RESULTS.stop exists.
//
// Copier.java and copier.py take BROKERS TOPIC RESULTS. They read the topic in a group and copy it to TOPIC-copy in
// transactions, until RESULTS.stop exists and they have reached the end of the topic.
package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

const (
	partitions = 6               // one for each volume of the largest cluster
	waitMax    = 5 * time.Minute // timeout for a client to start or to stop
	// quickJIT saves processor time: under this light load, optimizing costs more than it gains.
	quickJIT = "-XX:TieredStopAtLevel=1"

	// The paths are relative to the root of the repository.
	sources = "test/cluster/clients/"
	python  = "test/compat/.cache/confluent-kafka/bin/python"
	jars    = "test/compat/.cache/libs/*"
	install = "bash test/compat/jars.sh && bash test/compat/clients/python/confluent-kafka/install.sh"
)

// Each client is named after the topic that it writes.
var (
	producers = []string{"franz-go", "librdkafka", "java"}
	copiers   = []string{"librdkafka-copy", "java-copy"}
)

// Group is the set of running clients.
type Group struct {
	brokers   []string
	dir       string
	processes map[string]*harness.Process // the clients by name, except franz-go, which runs in this process
	stop      context.CancelFunc          // stops the franz-go producer
	produced  chan error                  // receives the result of the franz-go producer
}

// Start installs the clients, creates their topics and starts them. Their results and logs go to dir. It must be called
// in the root of the repository. The caller must kill the group.
func Start(ctx context.Context, brokers []string, dir string) (*Group, error) {
	if out, err := exec.CommandContext(ctx, "bash", "-c", install).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("failed to install the clients: %w\n%s", err, out)
	}
	if err := create(brokers, slices.Concat(producers, copiers)); err != nil {
		return nil, err
	}
	g := &Group{brokers: brokers, dir: dir, processes: map[string]*harness.Process{}, produced: make(chan error, 1)}
	ctx, g.stop = context.WithCancel(ctx)
	go func() { g.produced <- produce(ctx, brokers, "franz-go", filepath.Join(dir, "franz-go")) }()
	seeds := strings.Join(brokers, ",")
	count := strconv.Itoa(partitions)
	for name, args := range map[string][]string{
		"librdkafka":      {python, sources + "producer.py", seeds, "librdkafka", count},
		"librdkafka-copy": {python, sources + "copier.py", seeds, "librdkafka"},
		"java":            {"java", "-Xmx256m", quickJIT, "-cp", jars, sources + "Producer.java", seeds, "java", count},
		"java-copy":       {"java", "-Xmx256m", quickJIT, "-cp", jars, sources + "Copier.java", seeds, "java"},
	} {
		results := filepath.Join(dir, name)
		p, err := harness.StartProcess(exec.Command(args[0], append(args[1:], results)...), results+".log")
		if err != nil {
			g.Kill()
			return nil, err
		}
		g.processes[name] = p
	}
	// Wait for the producers to start. On a busy machine, the fault injection could otherwise be over before the Java
	// client is running.
	starting, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	for _, name := range []string{"librdkafka", "java"} {
		err := g.processes[name].Poll(starting, func() error {
			info, err := os.Stat(filepath.Join(dir, name))
			if err == nil && info.Size() == 0 {
				err = errors.New("the client has written no results yet")
			}
			return err
		})
		if err != nil {
			g.Kill()
			return nil, err
		}
	}
	return g, nil
}

// Kill kills the clients that are still running.
func (g *Group) Kill() {
	g.stop()
	for _, p := range g.processes {
		p.Kill()
	}
}

// Finish stops the clients, and checks that their topics and the copies of those topics contain each record exactly
// once and in order. It prints the violations, and returns their number. A client that has failed counts as one
// violation.
func (g *Group) Finish(out io.Writer) (faults int, err error) {
	g.stop()
	for _, names := range [][]string{producers, copiers} { // Stop producers first, so that copiers see all records.
		for _, name := range names {
			if err := os.WriteFile(filepath.Join(g.dir, name+".stop"), nil, 0o644); err != nil {
				return faults, err
			}
		}
		for _, name := range names {
			if err := g.wait(name); err != nil {
				fmt.Fprintf(out, "the client %s has failed: %v\n", name, err)
				faults++
			}
		}
	}
	wrong, err := check(g.brokers, g.dir, out)
	differ, copyErr := checkCopies(g.brokers, out)
	return faults + wrong + differ, errors.Join(err, copyErr)
}

func (g *Group) wait(name string) error {
	p := g.processes[name]
	if p == nil {
		return <-g.produced
	}
	defer time.AfterFunc(waitMax, p.Kill).Stop()
	if err := p.Wait(); err != nil {
		return fmt.Errorf("%w; see %s.log", err, filepath.Join(g.dir, name))
	}
	return nil
}

func create(brokers, topics []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := map[string]*string{"min.insync.replicas": new("2")}
	made, err := kadm.NewClient(client).CreateTopics(ctx, partitions, 3, config, topics...)
	return errors.Join(err, made.Error())
}

// produce runs the franz-go producer until ctx is done.
func produce(ctx context.Context, brokers []string, topic, results string) error {
	out, err := os.Create(results)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	sending, cancel := context.WithCancel(context.Background())
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(waitMax, cancel) })
	for number := 0; ctx.Err() == nil; number++ {
		for p := range int32(partitions) {
			record := &kgo.Record{Topic: topic, Partition: p, Value: strconv.AppendInt(nil, int64(number), 10)}
			client.Produce(sending, record, func(r *kgo.Record, err error) {
				result := strconv.FormatInt(r.Offset, 10)
				if err != nil {
					result = "refused " + err.Error()
				}
				fmt.Fprintf(out, "%d\t%d\t%s\t%d\n", p, number, result, time.Now().UnixMilli())
			})
		}
		<-time.After(20 * time.Millisecond)
	}
	return errors.Join(client.Flush(sending), out.Close())
}

// check compares each producer's results with its topic. It prints the faults and returns their number.
func check(brokers []string, dir string, out io.Writer) (wrong int, err error) {
	for _, topic := range producers {
		file := filepath.Join(dir, topic)
		results, err := os.ReadFile(file)
		if err != nil {
			return wrong, err
		}
		deliveries, err := parse(string(results))
		if err == nil && len(deliveries) == 0 {
			err = errors.New("the producer has sent no record")
		}
		if err != nil {
			return wrong, fmt.Errorf("%s: %w", file, err)
		}
		log, err := read(brokers, topic)
		if err != nil {
			return wrong, fmt.Errorf("%s: %w", topic, err)
		}
		faults := verify(deliveries, log)
		fmt.Fprintf(out, "%s: %d records, %d faults; at most %.2f s without a response\n",
			topic, len(deliveries), len(faults), longestPause(deliveries).Seconds())
		for _, f := range faults[:min(len(faults), 10)] {
			fmt.Fprintf(out, "  %s\n", f)
		}
		wrong += len(faults)
	}
	return wrong, nil
}

// checkCopies prints the partitions whose copies differ, and returns their number.
func checkCopies(brokers []string, out io.Writer) (wrong int, err error) {
	for _, copier := range copiers {
		topic := strings.TrimSuffix(copier, "-copy")
		from, err := read(brokers, topic)
		to, copyErr := read(brokers, copier)
		if err = errors.Join(err, copyErr); err != nil {
			return wrong, fmt.Errorf("%s: %w", topic, err)
		}
		records := 0
		differ := 0
		for p := range from {
			records += len(to[p])
			if !slices.EqualFunc(from[p], to[p], func(a, b *kgo.Record) bool { return bytes.Equal(a.Value, b.Value) }) {
				fmt.Fprintf(out, "  partition %d (%d records) differs from its copy (%d records)\n", p, len(from[p]), len(to[p]))
				differ++
			}
		}
		fmt.Fprintf(out, "%s: %d records were copied in transactions, %d partitions differ\n", topic, records, differ)
		wrong += differ
	}
	return wrong, nil
}

// read returns the committed records of a topic, by partition.
func read(brokers []string, topic string) (log [partitions][]*kgo.Record, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return log, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return log, err
	}
	left := ends[topic]
	maps.DeleteFunc(left, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return log, fmt.Errorf("%d partitions could not be read to their ends: %w",
				len(left), errors.Join(ctx.Err(), fetches.Err()))
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				log[r.Partition] = append(log[r.Partition], r)
			}
			if r.Offset+1 >= left[r.Partition].Offset {
				delete(left, r.Partition)
			}
		})
	}
	return log, nil
}
