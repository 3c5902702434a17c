package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

// reconnectMax is the time that a consumer gets to reconnect to a restarted broker, and to query the end offsets of its
// leader epochs.
const reconnectMax = 3 * time.Second

// idleGroup is the name of a consumer group whose committed offset is the end of the partition, taken from a
// ListOffsets response.
const idleGroup = "idle-java"

// idleReader is a consumer that waits at the end of a partition. If it concludes that the log was truncated, it
// restarts from the beginning.
type idleReader struct {
	name  string
	args  []string
	ready func(ctx context.Context, r *idleReader) (bool, error) // reports whether the consumer has reached the end
	cmd   *exec.Cmd

	mu     sync.Mutex
	values []string
	stderr strings.Builder
}

// Write receives the consumer's standard output, which arrives in whole lines.
func (r *idleReader) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values = append(r.values, strings.Fields(string(b))...)
	return len(b), nil
}

func (r *idleReader) read() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.values)
}

// stderrWriter receives the standard error of an idleReader.
type stderrWriter struct{ r *idleReader }

func (n stderrWriter) Write(b []byte) (int, error) {
	n.r.mu.Lock()
	defer n.r.mu.Unlock()
	return n.r.stderr.Write(b)
}

func (s *suite) idleReaders(topic string) []*idleReader {
	return []*idleReader{
		{
			name: "kcat",
			args: []string{
				"kcat", "-b", s.broker.bootstrap, "-C", "-E", "-u", "-t", topic, "-p", "0", "-o", "end",
				"-X", "auto.offset.reset=earliest", "-X", "topic.metadata.refresh.interval.ms=500",
			},
			ready: func(_ context.Context, r *idleReader) (bool, error) {
				r.mu.Lock()
				defer r.mu.Unlock()
				return strings.Contains(r.stderr.String(), "Reached end of topic"), nil
			},
		},
		{
			name: "java",
			args: []string{
				"java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
				"-cp", filepath.Join(s.options.cache, "libs", "*"), kafkaConsole,
				"--bootstrap-server", s.broker.bootstrap, "--topic", topic, "--group", idleGroup,
				"--command-property", "auto.offset.reset=earliest",
			},
			ready: func(ctx context.Context, _ *idleReader) (stable bool, err error) {
				err = s.admin(ctx, func(a *kadm.Client) error {
					groups, err := a.DescribeGroups(ctx, idleGroup)
					stable = groups[idleGroup].State == "Stable"
					return err
				})
				return stable, err
			},
		},
	}
}

// idle kills the broker twice, without writes in between, while consumers wait at the end of a partition. It then
// writes records, and the consumers must read only those, once and in order. If the broker forgot a leader epoch that
// it had reported, they would conclude that the log was truncated.
func (s *suite) idle(ctx context.Context) {
	const name, topic = "consumers at the end of an idle partition, two kills", "idle"
	if s.broker.launch == nil {
		s.check(ctx, name, func(context.Context) error { return fmt.Errorf("%w: not our process", errSkip) })
		return
	}
	s.check(ctx, name, func(ctx context.Context) error {
		if err := s.createTopic(ctx, topic, 1, nil); err != nil {
			return err
		}
		if err := s.writeValues(ctx, topic, "old-1", "old-2"); err != nil {
			return err
		}
		if err := s.killed(ctx); err != nil { // the restart begins a leader epoch that has no records
			return err
		}
		err := s.admin(ctx, func(a *kadm.Client) error {
			ends, err := a.ListEndOffsets(ctx, topic)
			if err != nil {
				return err
			}
			return a.CommitAllOffsets(ctx, idleGroup, ends.Offsets())
		})
		if err != nil {
			return err
		}
		readers := s.idleReaders(topic)
		for _, r := range readers {
			r.cmd = exec.CommandContext(ctx, r.args[0], r.args[1:]...)
			r.cmd.Stdout = r
			r.cmd.Stderr = stderrWriter{r}
			r.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			if err := r.cmd.Start(); err != nil {
				return err
			}
			defer func() { _ = r.cmd.Process.Kill(); _ = r.cmd.Wait() }()
		}
		return s.killUnder(ctx, topic, readers)
	})
}

func (s *suite) killUnder(ctx context.Context, topic string, readers []*idleReader) error {
	for _, r := range readers {
		if err := poll(ctx, func() (bool, error) { return r.ready(ctx, r) }); err != nil {
			return fmt.Errorf("%s has not found the end: %w", r.name, err)
		}
	}
	for range 2 {
		if err := s.killed(ctx); err != nil {
			return err
		}
		timing.Sleep(ctx, reconnectMax)
	}
	want := []string{"new-1", "new-2", "new-3"}
	if err := s.writeValues(ctx, topic, want...); err != nil {
		return err
	}
	var errs []error
	for _, r := range readers {
		err := poll(ctx, func() (bool, error) { return slices.Contains(r.read(), want[len(want)-1]), nil })
		if got := r.read(); !slices.Equal(got, want) {
			errs = append(errs, fmt.Errorf("%s read %q, want %q", r.name, got, want))
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (s *suite) killed(ctx context.Context) error {
	s.broker.kill()
	return s.broker.start(ctx)
}

func (s *suite) writeValues(ctx context.Context, topic string, values ...string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.broker.bootstrap), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	for _, v := range values {
		if err := cl.ProduceSync(ctx, kgo.StringRecord(v)).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// poll calls done until it returns true or an error, or until ctx is done.
func poll(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !timing.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}
