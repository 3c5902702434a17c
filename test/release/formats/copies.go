package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

// The first run copies both of these topics from the source, and cuts over only the first.
const finished, copying = "finished", "copying"

// useCopies checks that the finished copy accepts writes, that the other one rejects them and still follows the
// source, and that both have all their records.
func (d *data) useCopies(ctx context.Context, b *harness.Broker, client *kgo.Client) error {
	from := d.source
	run := d.run
	source, err := kgo.NewClient(kgo.SeedBrokers(from), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer source.Close()
	if run == 0 {
		for _, name := range []string{finished, copying} {
			if err := errors.Join(createSpread(ctx, source, name), writeSpread(ctx, source, name, 0, 1)); err != nil {
				return err
			}
		}
		err := errors.Join(
			command(ctx, b, "migrate", "start", "--from", from, "--topics", finished+","+copying),
			command(ctx, b, "migrate", "finish", "--topics", finished),
		)
		if err != nil {
			return err
		}
	}
	if d.imported {
		if err := resumeCopy(ctx, b, from); err != nil {
			return err
		}
	}
	if err := (move{b, from, source, client, d.rewinds}).use(ctx, run); err != nil {
		return err
	}
	end := int64(run + 2)
	err = errors.Join(
		writeSpread(ctx, client, finished, end-1, end),
		writeSpread(ctx, source, copying, end-1, end),
	)
	if err != nil {
		return err
	}
	if err := writeSpread(ctx, client, copying, end, end+1); !errors.Is(err, kerr.PolicyViolation) {
		return errors.Join(errors.New("a write to the running copy did not fail with POLICY_VIOLATION"), err)
	}
	return errors.Join(verifySpread(ctx, b.Address, finished, end), verifySpread(ctx, b.Address, copying, end))
}

// resumeCopy checks that an import has paused the running copy, and repeats its start, as the broker advises.
func resumeCopy(ctx context.Context, b *harness.Broker, from string) error {
	if _, err := b.Await(ctx, "copying is paused", "topic="+copying); err != nil {
		return err
	}
	return command(ctx, b, "migrate", "start", "--from", from, "--topics", copying)
}

// command runs a command of the broker's own version against it.
func command(ctx context.Context, b *harness.Broker, args ...string) error {
	if out, err := exec.CommandContext(ctx, b.Binary, append(args, "-b", b.Address)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ottla %v: %w\n%s", args, err, out)
	}
	return nil
}
