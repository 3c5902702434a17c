package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/test/harness"
)

// Failover.java and failover.py take BROKERS TOPIC PARTITIONS HEALTHY_GROUP FAILING_GROUP, and run a client for each
// role until they are killed. They print "ROLE PARTITION" when a client has written or read a record, and exit if a
// record of the running producer fails.

// The roles of the clients.
const (
	roleNew      = "new" // a new producer every second
	roleProducer = "producer"
	roleConsumer = "consumer" // its group's coordinator is on a healthy broker
	roleOrphan   = "orphan"   // a consumer whose group's coordinator is on the broker that fails
)

const javaLibrary = "Java"

// libraries also are the names of the topics, because each library has its own.
var libraries = []string{"librdkafka", javaLibrary}

// flowingGap is the longest time between two records of a stream that is not stalled.
const flowingGap = 3 * time.Second

// stream is the records of one role on one partition.
type stream struct {
	role      string
	partition int32
}

// pauses finds the longest pause of each stream in the output of a library's clients. It is safe for concurrent use.
type pauses struct {
	mu      sync.Mutex
	partial []byte // the output after the last newline
	last    map[stream]time.Time
	longest map[stream]time.Duration
}

func newPauses() *pauses {
	p := &pauses{last: map[stream]time.Time{}, longest: map[stream]time.Duration{}}
	for _, role := range []string{roleNew, roleProducer, roleConsumer, roleOrphan} {
		for partition := range int32(clusterBrokers) {
			p.last[stream{role, partition}] = time.Time{}
		}
	}
	return p
}

// Write takes the clients' output. It skips the lines that a library logs.
func (p *pauses) Write(output []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.partial = append(p.partial, output...)
	for {
		line, rest, whole := bytes.Cut(p.partial, []byte("\n"))
		if !whole {
			return len(output), nil
		}
		p.partial = rest
		var s stream
		_, err := fmt.Sscan(string(line), &s.role, &s.partition)
		if last, known := p.last[s]; known && err == nil {
			p.longest[s] = max(p.longest[s], time.Since(last))
			p.last[s] = time.Now()
		}
	}
}

// reset starts the measurement.
func (p *pauses) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.longest)
	for s := range p.last {
		p.last[s] = time.Now()
	}
}

// checkFlowing fails unless each stream has had a record after since, and none is stalled now.
func (p *pauses) checkFlowing(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s, last := range p.last {
		if !last.After(since) || time.Since(last) > flowingGap {
			return fmt.Errorf("the client %q makes no progress on partition %d", s.role, s.partition)
		}
	}
	return nil
}

// longestOf returns the longest pause in the streams of a row, given the partition of the broker that has failed.
func (p *pauses) longestOf(r pauseRow, failed int32) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s, pause := range p.longest {
		if slices.Contains(r.roles, s.role) && (!r.healthyOnly || s.partition != failed) {
			longest = max(longest, pause)
		}
	}
	return longest
}

// application is the process with the clients of one library.
type application struct {
	*harness.Process
	*pauses
	library string
}

// startApplication starts clients in new groups. They bootstrap from the healthy brokers, so that a new client's pause
// does not depend on the address that it happens to try first.
func (s *failingSystem) startApplication(ctx context.Context, library string) (*application, error) {
	name := fmt.Sprint(library, "-", time.Now().UnixMilli())
	healthy, failing, err := s.findGroups(ctx, name)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(clientPython, "bench/clients/failover.py")
	if library == javaLibrary {
		cmd = exec.Command("java", "-XX:+UseSerialGC", quickCompiler, "-cp", s.classPath, "Failover")
	}
	seeds := slices.Delete(slices.Clone(s.addresses), s.victim, s.victim+1)
	cmd.Args = append(cmd.Args, strings.Join(seeds, ","), library, fmt.Sprint(clusterBrokers), healthy, failing)
	a := &application{pauses: newPauses(), library: library}
	cmd.Stdout = a.pauses
	a.Process, err = harness.StartProcess(cmd, filepath.Join(s.dir, name+".log"))
	return a, err
}

// awaitFlowing waits for the time hold, and then until all clients make progress.
func awaitFlowing(ctx context.Context, applications []*application, hold time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, hold+silenceMax)
	defer cancel()
	since := time.Now().Add(hold)
	return each(ctx, applications, func(ctx context.Context, a *application) error {
		return a.Poll(ctx, func() error { return a.checkFlowing(since) })
	})
}
