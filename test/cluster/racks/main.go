// Command racks kills the preferred rack of a cluster while test/cluster/txncheck runs, and starts it again. No record
// may be lost or doubled, and each volume must return exactly once, after the rack has run for a minute. Run it in the
// root of the repository, after make build:
//
//	go run ./test/cluster/racks [-ottla BINARY]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/test/harness"
)

const (
	volumes    = 6
	stableTime = time.Minute      // as the manual promises
	steadyTime = 20 * time.Second // how long no volume may move after the return
	runMax     = 10 * time.Minute
)

// trial is the cluster under test. Its first two brokers are in rack a, and the others in b and c.
type trial struct {
	harness.Cluster
	store objects.Store
}

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` to test")
	flag.Parse()
	if err := run(*binary); err != nil {
		log.Fatal(err)
	}
	fmt.Println("passed")
}

func run(binary string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, runMax)
	defer cancel()
	dir, err := os.MkdirTemp("", "racks-")
	if err != nil {
		return err
	}
	t := &trial{Cluster: harness.Cluster{Binary: binary, Dir: dir, Store: filepath.Join(dir, "store")}}
	if err = t.start(ctx); err == nil {
		err = t.killUnderLoad(ctx)
	}
	if err := errors.Join(err, t.Close()); err != nil {
		return fmt.Errorf("%w\nkept: %s", err, dir)
	}
	return os.RemoveAll(dir)
}

func command(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

func (t *trial) start(ctx context.Context) (err error) {
	if err := command(ctx, "go", "build", "-o", t.Dir, "./test/cluster/txncheck"); err != nil {
		return err
	}
	for _, rack := range []string{"a", "a", "b", "c"} {
		if _, err := t.Add(ctx, "broker.rack="+rack, fmt.Sprint("store.volumes=", volumes)); err != nil {
			return err
		}
	}
	if t.store, _, err = objects.Open(t.Store); err != nil {
		return err
	}
	err = command(ctx, t.Binary, "broker", "alter", "--set", "store.preferred.racks=a,b", "-b", t.Brokers[0].Address)
	if err != nil {
		return err
	}
	_, err = t.awaitRack(ctx, "a", volumes/2)
	return err
}

func (t *trial) killUnderLoad(ctx context.Context) error {
	load, err := harness.StartTransactions(ctx, t.Dir, t.Addresses())
	if err != nil {
		return err
	}
	t.Brokers[0].Kill()
	t.Brokers[1].Kill()
	away, err := t.awaitRack(ctx, "b", volumes)
	if err != nil {
		return err
	}
	if err := load.AwaitCommits("the loss of rack a"); err != nil {
		return err
	}
	if err := t.checkReturn(ctx, away); err != nil {
		return err
	}
	return errors.Join(load.AwaitCommits("the return"), load.Finish(),
		command(ctx, t.Binary, "cluster", "status", "--store", t.Store))
}

// checkReturn starts rack a again. away has the epochs that the volumes have in rack b.
func (t *trial) checkReturn(ctx context.Context, away map[uint32]int32) error {
	started := time.Now()
	if err := errors.Join(t.Relaunch(0), t.Relaunch(1)); err != nil {
		return err
	}
	if _, err := t.awaitRack(ctx, "a", volumes/2); err != nil {
		return err
	}
	if took := time.Since(started); took < stableTime {
		return fmt.Errorf("the volumes have returned after only %s", took)
	}
	timing.Sleep(ctx, steadyTime)
	back, err := t.awaitRack(ctx, "a", volumes/2)
	if err == nil && !maps.EqualFunc(away, back, func(before, after int32) bool { return after == before+1 }) {
		err = fmt.Errorf("the volumes did not move exactly once: their epochs went from %v to %v", away, back)
	}
	return err
}

// awaitRack waits until the brokers of a rack serve all volumes, with the given number each, and returns their epochs.
// The last heartbeat of a killed broker remains in the store, so the highest epoch of a volume decides.
func (t *trial) awaitRack(ctx context.Context, rack string, each int) (map[uint32]int32, error) {
	for started := time.Now(); ; {
		entries, err := member.Entries(ctx, t.store)
		if err != nil {
			return nil, err
		}
		epochs := map[uint32]int32{}
		owners := map[uint32]string{}
		for _, e := range entries {
			for _, v := range e.Volumes {
				if v.Modulus == volumes && v.Epoch > epochs[v.Number] {
					epochs[v.Number] = v.Epoch
					owners[v.Number] = fmt.Sprint(e.Rack, "/", e.ID)
				}
			}
		}
		if isBalancedIn(owners, rack, each) {
			fmt.Printf("rack %s serves after %s: owners %v, epochs %v\n",
				rack, time.Since(started).Round(time.Second), owners, epochs)
			return epochs, nil
		}
		if !timing.Sleep(ctx, 250*time.Millisecond) {
			return nil, fmt.Errorf("the volumes are not balanced in rack %s, but on %v: %w", rack, owners, ctx.Err())
		}
	}
}

func isBalancedIn(owners map[uint32]string, rack string, each int) bool {
	counts := map[string]int{}
	for _, owner := range owners {
		counts[owner]++
	}
	for owner, n := range counts {
		if n != each || !strings.HasPrefix(owner, rack+"/") {
			return false
		}
	}
	return len(owners) == volumes
}
