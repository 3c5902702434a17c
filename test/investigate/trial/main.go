// Command trial compares the verdicts of ottla with a known truth, on three brokers of Apache Kafka.
//
//	go run ./test/investigate/trial -ottla bin/ottla -dir DIR
//	go run ./test/investigate/trial -ottla bin/ottla -replay DIR
//
// Three applications leak: one creates idempotent producers, one transactional ids, and one consumer groups. A
// long-lived producer and short jobs run next to them. The trial counts the leaked state, takes the cluster through
// the phases in phases.go, and prints truth and verdict in one table. judge.go has the checks and their tolerances.
//
// DIR keeps the truth, the recorded scans, and the files of the broker that died: about 300 MB. With -replay, the trial
// runs no broker, and checks the verdicts of any binary on these files.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ottla/internal/base/timing"
)

const (
	truthFile = "truth.json"
	// runMax is the timeout of the whole test. A normal run takes about a third of it.
	runMax = 30 * time.Minute
)

// A trial is one run of this test against an ottla binary. It keeps its files in dir.
type trial struct {
	ottla, dir string
	phases     []*phase
	faults     int
}

func main() {
	ottla := flag.String("ottla", "bin/ottla", "the `binary` to check")
	dir := flag.String("dir", "", "run the brokers, and keep all files in this new `directory`")
	replay := flag.String("replay", "", "check the verdicts on the files that a run has left in this `directory`")
	flag.Parse()
	if (*dir == "") == (*replay == "") || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := start(ctx, *ottla, *dir+*replay, *replay != "")
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "trial:", err)
		os.Exit(1)
	}
}

func start(ctx context.Context, ottla, dir string, replay bool) error {
	ctx, cancel := context.WithTimeout(ctx, runMax)
	defer cancel()
	ottla, err1 := filepath.Abs(ottla)
	dir, err2 := filepath.Abs(dir)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	t := &trial{ottla: ottla, dir: dir}
	run := t.run
	if replay {
		run = t.replay
	}
	fmt.Printf(rowFormat, "PHASE", "SUBJECT", "TRUTH", "VERDICT")
	if err := run(ctx); err != nil {
		return err
	}
	if t.faults > 0 {
		return fmt.Errorf("%d faults in %d phases; the recordings are in %s", t.faults, len(t.phases), dir)
	}
	fmt.Printf("No fault in %d phases.\n", len(t.phases))
	return nil
}

func (t *trial) replay(ctx context.Context) error {
	text, err := os.ReadFile(filepath.Join(t.dir, truthFile))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &t.phases); err != nil {
		return fmt.Errorf("failed to read %s: %w", truthFile, err)
	}
	for _, p := range t.phases {
		r, err := t.report(ctx, p.replayArguments()...)
		if err != nil {
			return err
		}
		if err := t.check(ctx, p, r); err != nil {
			return err
		}
	}
	return nil
}

// add appends p, the true state of the cluster, to truthFile, and checks ottla's report r against it.
func (t *trial) add(ctx context.Context, p *phase, r *report) error {
	t.phases = append(t.phases, p)
	text, err := json.MarshalIndent(t.phases, "", "  ")
	if err := errors.Join(err, os.WriteFile(filepath.Join(t.dir, truthFile), text, 0o644)); err != nil {
		return err
	}
	return t.check(ctx, p, r)
}

const rowFormat = "%-24s %-18s %-44s %s\n"

// check compares ottla's report r with the true state p, prints the results, and adds the mismatches to t.faults.
func (t *trial) check(ctx context.Context, p *phase, r *report) error {
	rows := judge(p, r)
	if p.Scan != "" {
		// If the topic is healthy, ottla may reject --remedies-for. There are then no remedies to check.
		if asked, err := t.report(ctx, append(p.replayArguments(), "--remedies-for", jobsTopic)...); err == nil {
			rows = append(rows, judgeRequest(asked))
		}
	}
	if p.Before != "" {
		fix, err := t.report(ctx, append(p.replayArguments(), "--verify-fix", p.Before)...)
		if err != nil {
			return err
		}
		rows = append(rows, judgeFix(p, fix))
	}
	name := p.Name
	for _, row := range rows {
		fmt.Printf(rowFormat, name, row.subject, row.truth, row.verdict)
		for _, fault := range row.faults {
			fmt.Printf("  FAULT in %q, %s: %s\n", p.Name, row.subject, fault)
			t.faults++
		}
		name = ""
	}
	fmt.Println()
	return nil
}

// report runs ottla in the trial's directory, and decodes its JSON report.
func (t *trial) report(ctx context.Context, args ...string) (*report, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, t.ottla, slices.Concat(args, []string{"-o", "json"})...)
	// Clear the environment, which could point ottla at another cluster.
	cmd.Dir = t.dir
	cmd.Stderr = &stderr
	cmd.Env = []string{}
	out, exit := cmd.Output()
	r := new(report)
	if err := json.Unmarshal(out, r); err != nil {
		return nil, fmt.Errorf("ottla %q printed no report: %w\n%s", args, errors.Join(exit, err), &stderr)
	}
	return r, nil
}

// retry calls try twice a second until it succeeds. If the time limit passes first, it returns the last error.
func retry(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		timing.Sleep(ctx, time.Second/2)
		if ctx.Err() != nil {
			return err
		}
	}
}
