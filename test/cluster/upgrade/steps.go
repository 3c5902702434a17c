package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

const (
	// checkpointBytes exceeds the log between two checkpoints.
	checkpointBytes, recordBytes = 200 << 20, 512 << 10
	// refusalTime exceeds the 9 seconds after which ottla cluster upgrade takes a silent broker for dead.
	refusalTime = 11 * time.Second
)

func (t *trial) start(settings ...string) step {
	settings = append(settings, "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000")
	return func(ctx context.Context) error {
		for range 3 {
			if _, err := t.Add(ctx, settings...); err != nil {
				return err
			}
		}
		return nil
	}
}

func (t *trial) stop(ctx context.Context) (err error) {
	for _, b := range t.Brokers {
		err = errors.Join(err, b.Stop(ctx))
	}
	return err
}

// roll restarts brokers one by one, so that at least one takeover happens while both versions are running.
func (t *trial) roll(binary string, brokers ...int) step {
	return func(ctx context.Context) error {
		t.Binary = binary
		for _, i := range brokers {
			if err := t.Brokers[i].Stop(ctx); err != nil {
				return err
			}
			if err := t.relaunch(ctx, i); err != nil {
				return err
			}
		}
		return nil
	}
}

// relaunch starts broker i again, and lets the clients run against the new mix of versions.
func (t *trial) relaunch(ctx context.Context, i int) error {
	if err := t.Relaunch(i); err != nil {
		return err
	}
	if _, err := t.Brokers[i].Await(ctx, "msg=ready", "stands by"); err != nil {
		return err
	}
	event := fmt.Sprintf("the start of broker %d with %s", i+1, filepath.Base(t.Binary))
	if err := t.load.AwaitCommits(event); err != nil {
		return err
	}
	_, err := output(ctx, t.Binary, "cluster", "status", "--store", t.Store)
	return err
}

// upgrade runs ottla cluster upgrade while the last broker is still old. It must wait until that one is replaced.
func (t *trial) upgrade(ctx context.Context) error {
	cmd := exec.Command(t.current, "cluster", "upgrade", "--yes", "--store", t.Store)
	p, err := harness.StartProcess(cmd, filepath.Join(t.Dir, "upgrade.log"))
	if err != nil {
		return err
	}
	defer p.Kill()
	fmt.Println("$", cmd)
	show := func(text string) error {
		line, err := p.Await(ctx, text)
		fmt.Print(line.Text)
		return err
	}
	if err := errors.Join(show("no way back"), show("waiting for broker")); err != nil {
		return err
	}
	select {
	case <-p.Exited():
		return p.Failure("has not waited for the old broker", p.Wait())
	case <-time.After(refusalTime):
	}
	if _, err := output(ctx, t.old, "cluster", "status", "--store", t.Store); err != nil {
		return err
	}
	fmt.Printf("after %v, the command still waits, and the old version still reads the store\n", refusalTime)
	if err := t.roll(t.current, len(t.Brokers)-1)(ctx); err != nil {
		return err
	}
	if err := show("is now at level 3"); err != nil {
		return err
	}
	return errors.Join(p.Wait(), t.load.AwaitCommits("the upgrade"))
}

// checkpoint writes until the serving broker has stored a checkpoint, which its successor must then read.
func (t *trial) checkpoint(ctx context.Context) error {
	before, err := t.objects("base/*/*")
	if err != nil {
		return err
	}
	topic := fmt.Sprint("filler-", len(before))
	client, err := kgo.NewClient(kgo.SeedBrokers(t.Addresses()...), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	const partitions = 8 // A client has only five batches in flight for each.
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return err
	}
	records := make([]*kgo.Record, checkpointBytes/recordBytes)
	value := make([]byte, recordBytes)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: value}
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	err = t.Brokers[0].Poll(ctx, func() error {
		now, err := t.objects("base/*/*")
		if err == nil && slices.Equal(now, before) {
			return errors.New("the store has no new checkpoint")
		}
		return err
	})
	return errors.Join(err, t.load.AwaitCommits("a checkpoint"))
}

// killController kills the broker that leads all partitions, and restarts it after another one has taken over.
func (t *trial) killController(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.Addresses()...))
	if err != nil {
		return err
	}
	defer client.Close()
	owner := kadm.NewClient(client).FindGroupCoordinators(ctx, "any")["any"]
	i := slices.Index(t.Addresses(), fmt.Sprint(owner.Host, ":", owner.Port))
	if i < 0 {
		return fmt.Errorf("failed to find the controller: %+v", owner)
	}
	t.Brokers[i].Kill()
	if err := t.load.AwaitCommits(fmt.Sprintf("kill -9 of broker %d, the controller", i+1)); err != nil {
		return err
	}
	return t.relaunch(ctx, i)
}

// grow splits the volumes, whose older objects are still those of level 1.
func (t *trial) grow(volumes int) step {
	return func(ctx context.Context) error {
		out, err := output(ctx, t.current, "cluster", "grow", "--volumes", fmt.Sprint(volumes), "--yes",
			"--store", t.Store)
		if err != nil {
			return err
		}
		fmt.Print(out)
		return errors.Join(t.awaitSpread(ctx), t.load.AwaitCommits(fmt.Sprintf("growing to %d volumes", volumes)))
	}
}

// awaitSpread waits until every broker coordinates transactions.
func (t *trial) awaitSpread(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.Addresses()...), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	return t.Brokers[0].Poll(ctx, func() error {
		topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, "__transaction_state")
		leaders := map[int32]int{}
		topics.EachPartition(func(p kadm.PartitionDetail) { leaders[p.Leader]++ })
		if err == nil && (len(leaders) != len(t.Brokers) || leaders[-1] > 0) {
			err = fmt.Errorf("the numbers of partitions by leader are %v", leaders)
		}
		return err
	})
}
