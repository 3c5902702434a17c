package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"ottla/bench/bed"
	"ottla/bench/results"
)

// profileOnly turns on profiling, and returns the sections with only the rows whose names contain text. These rows are
// set to run on Ottla without fsync, so that the profile shows the broker's own work. The section quiet keeps fsync,
// because the wait for it is part of a commit's cost.
func (b *bench) profileOnly(all []section, text string) (out []section, err error) {
	b.rounds = 1
	b.profile = true
	out = narrow(all, results.OttlaNoFsync, func(name string) bool { return strings.Contains(name, text) })
	if len(out) == 0 {
		return nil, fmt.Errorf("--profile: no row name contains %q; use --sections to search other sections than %q", text, firstSection)
	}
	for i := range out {
		if out[i].Name == quietSection {
			out[i].brokers = []results.Broker{results.Ottla}
		}
	}
	return out, nil
}

// profiled wraps the load of a row so that it also prints a CPU profile of Ottla. Profiling starts when the load calls
// beginCounting, and lasts b.counted() even if the load ends sooner. The profile's file is kept for go tool pprof.
// Latency loads and floods of single-use producers cannot be profiled, because they do not call beginCounting.
func (b *bench) profiled(r row) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		file, err := os.CreateTemp("", "ottla-*.pprof")
		if err != nil {
			return s, err
		}
		defer file.Close()
		saved := make(chan error, 1)
		b.counting = func(k *bed.Broker) {
			b.counting = nil
			go func() { saved <- saveProfile(ctx, k.HTTP, b.counted(), file) }()
		}
		if s, err = r.load(ctx, k); err == nil && b.counting != nil {
			err = errors.New("this load cannot be profiled")
		}
		if err != nil {
			return s, errors.Join(err, os.Remove(file.Name()))
		}
		if err := <-saved; err != nil {
			return s, err
		}
		top, err := topOfProfiles(ctx, file.Name())
		fmt.Fprintf(b.out, "%s: %s\n%s", r.name, file.Name(), top)
		return s, err
	}
}

// missingProfiles returns the errors of the loads that produced no profile. A normal run lists failed loads on the
// generated page, but a profiling run generates no page.
func missingProfiles(samples []results.Sample) (err error) {
	for _, s := range samples {
		if s.Round > 0 && s.Note != "" {
			err = errors.Join(err, fmt.Errorf("--profile: %s: %s", s.Row, s.Note))
		}
	}
	return err
}

// beginCounting marks the start of the measured part of a load.
func (b *bench) beginCounting(k *bed.Broker) {
	if b.counting != nil {
		b.counting(k)
	}
}

// saveProfile writes the CPU profile of the broker that has an HTTP listener at address.
func saveProfile(ctx context.Context, address string, duration time.Duration, to io.Writer) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", address, max(duration.Seconds(), 1))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(to, response.Body)
	return err
}

// topOfProfiles lists the functions that take the most time in the sum of some profiles.
func topOfProfiles(ctx context.Context, files ...string) ([]byte, error) {
	args := append([]string{"tool", "pprof", "-top", "-nodecount=45"}, files...)
	return exec.CommandContext(ctx, "go", args...).CombinedOutput()
}
