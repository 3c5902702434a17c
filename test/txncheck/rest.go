package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// checkAtRest checks a cluster whose clients have finished. It stops the brokers, which would otherwise delete objects
// while the store is being read.
func checkAtRest(ctx context.Context, o options, out io.Writer) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(o.brokers...), kgo.Dialer(dial))
	if err != nil {
		return err
	}
	err = retry(ctx, o.stallMax(), func(ctx context.Context) error { return checkNothingOpen(ctx, kadm.NewClient(client), out) })
	client.Close()
	return errors.Join(err, o.servers.stop(ctx), checkStore(ctx, o, out))
}

// checkNothingOpen fails if a coordinator or a partition, including those of internal topics, has an open transaction.
func checkNothingOpen(ctx context.Context, admin *kadm.Client, out io.Writer) error {
	open, err := admin.ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	if err != nil {
		return err
	}
	if len(open) > 0 {
		return fmt.Errorf("unfinished transactions: %+v", open.Sorted())
	}
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err = errors.Join(err, topics.Error()); err != nil {
		return err
	}
	described, err := admin.DescribeProducers(ctx, topics.TopicsSet())
	if err != nil {
		return err
	}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if d, found := described[p.Topic].Partitions[p.Partition]; !found || d.Err != nil {
			err = errors.Join(fmt.Errorf("failed to describe the producers of %s-%d", p.Topic, p.Partition), d.Err)
		}
	})
	described.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset >= 0 {
			err = errors.Join(err, fmt.Errorf("hanging transaction: %+v", p))
		}
	})
	if err == nil {
		fmt.Fprintf(out, "no transaction is open on any of %d partitions\n", len(described.SortedPartitions()))
	}
	return err
}

// stop shuts all brokers down together.
func (s *servers) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	errs := make([]error, len(s.cluster.Brokers))
	var stops sync.WaitGroup
	for i, b := range s.cluster.Brokers {
		stops.Go(func() {
			errs[i] = b.Stop(ctx)
			s.exited(i)
		})
	}
	stops.Wait()
	return errors.Join(errs...)
}

// checkStore checks that Ottla and the independent reader get the same valid files from the store.
func checkStore(ctx context.Context, o options, out io.Writer) error {
	s := o.servers
	read, exported := filepath.Join(s.cluster.Dir, "read"), filepath.Join(s.cluster.Dir, "exported")
	summary, err := output(ctx, "go", "run", "ottla/test/cluster/bucket", "-out", read, s.store.Location)
	checked, checkErr := s.command(ctx, "check")
	fmt.Fprint(out, summary, checked)
	if err := errors.Join(err, checkErr); err != nil {
		return err
	}
	if _, err := s.command(ctx, "export", exported); err != nil {
		return err
	}
	if _, err := output(ctx, "diff", "-rq", "-x", "ottla-export.json", "-x", "ottla-volume.json", read, exported); err != nil {
		return err
	}
	fmt.Fprintln(out, "the independent reader and ottla cluster export return the same files")
	if len(o.grow) == 0 {
		return nil
	}
	want := o.grow[len(o.grow)-1]
	if got := len(regexp.MustCompile(fmt.Sprintf(`(?m)^volume \d+ of %d:`, want)).FindAllString(summary, -1)); got != want {
		return fmt.Errorf("the store has %d of %d volumes", got, want)
	}
	if !regexp.MustCompile(`\([1-9]\d* deleted\)`).MatchString(summary) {
		return errors.New("no object was deleted, so sweeps were not tested")
	}
	return nil
}

// command runs a subcommand of ottla cluster on the store.
func (s *servers) command(ctx context.Context, name string, args ...string) (string, error) {
	return output(ctx, s.cluster.Binary, append([]string{"cluster", name, "--store", s.store.Location}, args...)...)
}

// output runs a program, and returns all that it has printed.
func output(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}
