// Command clients tells whether brokers keep what they have acknowledged to the idempotent producers of other people's clients.
//
//	clients create BROKERS TOPIC...                       makes the topics
//	clients produce BROKERS TOPIC PARTITIONS RESULTS      is the producer of franz-go
//	clients check BROKERS TOPIC=RESULTS...                reads the topics, and holds them against what their producers were told
//	clients copied BROKERS TOPIC...                       holds each topic against what is committed in TOPIC-copy
//
// A producer numbers its records, from 0 on in each partition, until the file RESULTS.stop exists. Then it waits for the last answers and ends. For each record it writes a
// line: partition, number, offset or "refused" with the reason, and the time of the answer in milliseconds, with tabs. Settings are the client's defaults, but that
// it is idempotent.
//
// Copier.java and copier.py take BROKERS TOPIC RESULTS. They read the topic in a group and copy it in transactions, until RESULTS.stop exists and they
// are at its end.
//
// check and copied end with code 0 if each record is there once and in order, 1 if not, 2 if that could not be told.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const partitions = 4

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: clients create|produce|check|copied BROKERS TOPIC...")
		os.Exit(2)
	}
	brokers, args, wrong, err := strings.Split(os.Args[2], ","), os.Args[3:], 0, error(nil)
	switch os.Args[1] {
	case "create":
		err = create(brokers, args)
	case "produce":
		err = produce(brokers, args[0], args[2])
	case "check":
		wrong, err = check(brokers, args, os.Stdout)
	case "copied":
		wrong, err = copied(brokers, args, os.Stdout)
	default:
		err = fmt.Errorf("%s is not known", os.Args[1])
	}
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "clients:", err)
		os.Exit(2)
	case wrong > 0:
		os.Exit(1)
	}
}

func create(brokers, topics []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	made, err := kadm.NewClient(client).CreateTopics(ctx, partitions, 3, map[string]*string{"min.insync.replicas": new("2")}, topics...)
	return errors.Join(err, made.Error())
}

func produce(brokers []string, topic, results string) error {
	out, err := os.Create(results)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	for number := 0; ; number++ {
		if _, err := os.Stat(results + ".stop"); err == nil {
			break
		}
		for p := range int32(partitions) {
			client.Produce(context.Background(), &kgo.Record{Topic: topic, Partition: p, Value: strconv.AppendInt(nil, int64(number), 10)}, func(r *kgo.Record, err error) {
				answer := strconv.FormatInt(r.Offset, 10)
				if err != nil {
					answer = "refused " + err.Error()
				}
				fmt.Fprintf(out, "%d\t%d\t%s\t%d\n", p, number, answer, time.Now().UnixMilli())
			})
		}
		<-time.After(10 * time.Millisecond)
	}
	return errors.Join(client.Flush(context.Background()), out.Close())
}

// check prints what is wrong, and returns how much that is.
func check(brokers, pairs []string, out io.Writer) (wrong int, err error) {
	for _, pair := range pairs {
		topic, file, _ := strings.Cut(pair, "=")
		results, err := os.ReadFile(file)
		if err != nil {
			return wrong, err
		}
		answers, err := parse(string(results))
		if err != nil {
			return wrong, fmt.Errorf("%s: %w", file, err)
		}
		log, err := read(brokers, topic)
		if err != nil {
			return wrong, fmt.Errorf("%s: %w", topic, err)
		}
		faults := judge(answers, log)
		fmt.Fprintf(out, "%s: %d records, %d faults; at most %.2f s without an answer\n", topic, len(answers), len(faults), longestPause(answers).Seconds())
		for _, f := range faults[:min(len(faults), 10)] {
			fmt.Fprintf(out, "  %s\n", f)
		}
		wrong += len(faults)
	}
	return wrong, nil
}

// copied prints the partitions whose copies differ, and returns how many those are.
func copied(brokers, topics []string, out io.Writer) (wrong int, err error) {
	for _, topic := range topics {
		from, err := read(brokers, topic)
		to, copyErr := read(brokers, topic+"-copy")
		if err = errors.Join(err, copyErr); err != nil {
			return wrong, fmt.Errorf("%s: %w", topic, err)
		}
		records, differ := 0, 0
		for p := range from {
			records += len(to[p])
			if !slices.EqualFunc(from[p], to[p], func(a, b *kgo.Record) bool { return bytes.Equal(a.Value, b.Value) }) {
				fmt.Fprintf(out, "  partition %d has %d records, its copy %d, or others\n", p, len(from[p]), len(to[p]))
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
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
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
			return log, fmt.Errorf("%d partitions could not be read to their ends: %w", len(left), errors.Join(ctx.Err(), fetches.Err()))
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
