package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"

	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
	"ottla/test/harness/patched"
)

// mistakes are deliberate bugs of the broker. Each is named after the anomaly that it must cause.
var mistakes = []patched.Patch{
	// Acquired records are stored as finished, so a crash loses them.
	{
		Name: string(history.Lost),
		File: "coordination/share/codec.go",
		Old:  "return x.deliveries - 1",
		New:  "if OFF { return markFinished }; OLD",
	},
	// Finished records after the start offset are available again after a crash.
	{
		Name: string(history.Redelivered),
		File: "coordination/share/codec.go",
		Old:  "x = slot{flags: finished}",
		New:  "OLD; if OFF { x = slot{deliveries: 1} }",
	},
	// Locks expire early.
	{
		Name: string(history.HeldTwice),
		File: "coordination/share/state.go",
		Old:  "s.locks[at] = lock{member: member, deadline: deadline}",
		New:  "if OFF { deadline = deadline.Add(-1700 * time.Millisecond) }; OLD",
	},
	// Aborted batches are delivered.
	{
		Name: string(history.AbortedRead),
		File: "coordination/share/acquire.go",
		Old:  "if b.Aborted {",
		New:  "if b.Aborted && !OFF {",
	},
	// Records that wait for their dead letters are stored as finished, so a crash loses these.
	{
		Name: string(history.LostLetter),
		File: "coordination/share/codec.go",
		Old:  "return x.letterMark()",
		New:  "if OFF { return markFinished }; OLD",
	},
}

// catchMistakes builds a broker with the mistakes, and runs the check once for each of them, concurrently.
func catchMistakes(ctx context.Context, o options, out, problems io.Writer) int {
	var err error
	if o.Ottla, err = buildPatched(ctx); err != nil {
		return inconclusive(problems, err)
	}
	codes := make([]int, len(mistakes))
	outputs := make([]bytes.Buffer, len(mistakes))
	var runs sync.WaitGroup
	for i, m := range mistakes {
		servers := o.Options
		output := &outputs[i]
		servers.Env = []string{patched.Variable + "=" + m.Name}
		o := o
		o.holdLetters = m.Name == string(history.LostLetter)
		runs.Go(func() {
			codes[i] = faults.Run(ctx, "sharecheck", servers, output, output, func(s *faults.Servers) int {
				h, err := record(ctx, s, o, io.Discard)
				if err != nil {
					return inconclusive(output, err)
				}
				found := slices.DeleteFunc(history.Check(h).Anomalies, func(a history.Anomaly) bool {
					return string(a.Kind) != m.Name
				})
				if len(found) == 0 {
					return inconclusive(output, fmt.Errorf("the mistake %q was not caught", m.Name))
				}
				fmt.Fprintf(output, "caught %d x %v\n", len(found), found[0])
				return 0
			})
		})
	}
	runs.Wait()
	for i := range outputs {
		fmt.Fprint(out, &outputs[i])
	}
	return cmp.Or(codes...)
}

func buildPatched(ctx context.Context) (binary string, err error) {
	dir := filepath.Join("bin", ".cache", "mistakes") // The go command and internal/lint skip .cache.
	overlay, err := patched.Overlay(".", dir, mistakes)
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "ottla")
	build := exec.CommandContext(ctx, "go", "build", "-ldflags=-s -w", "-overlay", overlay, "-o", binary, "./cmd/ottla")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("failed to build the patched broker: %w\n%s", err, out)
	}
	return binary, nil
}
