package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

// This file has the faults of the database that holds the log. At level 3, each outage is measured from the start
// of the fault. At level 2, it is measured from the database's return.

const (
	// resumeMax is how soon after that all partitions must take records.
	resumeMax = 10 * time.Second
	// commitHits is the number of times that a fault interrupts commits.
	commitHits = 3
)

var reportedLoss = regexp.MustCompile(`.*(commits may be lost|has continued without|--accept-loss).*`)

func databaseFaults() []fault {
	return []fault{
		{name: "db-failover", do: (*cluster).failOver, needsLog: true},
		{name: "db-old-primary", do: (*cluster).keepOldPrimary, needsLog: true},
		{name: "db-break", do: (*cluster).breakCommits, needsLog: true},
		{name: "db-cancel", do: (*cluster).cancelCommits, needsLog: true},
		{name: "db-standby", do: (*cluster).loseStandby, needsLog: true},
		{name: "db-full", do: (*cluster).fillDatabase, needsLog: true},
		{name: "db-read-only", do: (*cluster).forbidWrites, needsLog: true},
		{name: "db-connections", do: (*cluster).forbidConnections, needsLog: true},
		{name: "db-outage", do: (*cluster).stopDatabase, needsLog: true, lasts: true},
		{name: "db-no-bucket", do: (*cluster).floodWithoutBucket, needsLog: true, needsStoreServer: true, lasts: true},
		{name: "db-lagging", do: (*cluster).failOverWithLag, needsLog: true, needsLevel3: true, lasts: true},
		{name: "db-flapping", do: (*cluster).flap, needsLog: true, needsLevel3: true},
		{name: "db-change", do: (*cluster).changeDatabase, needsLog: true, needsLevel3: true, lasts: true},
	}
}

// step is a part of a fault.
type step = func(context.Context) error

func runSteps(steps ...step) error {
	for _, do := range steps {
		if err := do(context.Background()); err != nil { // Each step has its own time limit.
			return err
		}
	}
	return nil
}

// resumeAfter runs brief steps that break and repair the database, and then checks that clients can write in time.
func (c *cluster) resumeAfter(steps ...step) (time.Duration, error) {
	began := time.Now()
	if err := runSteps(steps...); err != nil {
		return 0, err
	}
	if !c.switches() {
		began = time.Now()
	}
	return c.promptOutage(began)
}

// withoutDatabase runs start, after which the database can make nothing durable, and then the other steps, the last of
// which repairs it. At level 3, clients must be able to write before those.
func (c *cluster) withoutDatabase(start step, steps ...step) (time.Duration, error) {
	if !c.switches() {
		return c.resumeAfter(append([]step{start}, steps...)...)
	}
	outage, err := c.resumeAfter(start)
	if err != nil {
		return 0, err
	}
	return outage, runSteps(steps...)
}

// promptOutage is like outage, but fails if that exceeds resumeMax.
func (c *cluster) promptOutage(began time.Time) (time.Duration, error) {
	outage, err := c.outage(began)
	return outage, cmp.Or(err, checkPrompt(outage))
}

func checkPrompt(outage time.Duration) error {
	if outage > resumeMax {
		return fmt.Errorf("clients could write only after %.1f s; the limit is %v", outage.Seconds(), resumeMax)
	}
	return nil
}

// replaceStandby ends a fault in which the standby was promoted, unless that has failed.
func (c *cluster) replaceStandby(outage time.Duration, err error) (time.Duration, error) {
	if err != nil {
		return 0, err
	}
	return outage, c.database.RebuildStandby(context.Background())
}

func (c *cluster) failOver() (time.Duration, error) {
	return c.replaceStandby(c.resumeAfter(c.database.Failover))
}

// keepOldPrimary promotes the standby while the primary lives on. In half of the cases, it then kills the victim, so
// that the next owner of its volumes has two primaries to choose from.
func (c *cluster) keepOldPrimary() (time.Duration, error) {
	outage, err := c.resumeAfter(c.database.Promote)
	if err == nil && c.random.IntN(2) == 0 {
		c.note("killed while there were two primaries")
		if err = c.awaitTails(usualDatabase); err == nil {
			_, err = c.killVictim()
		}
	}
	return c.replaceStandby(outage, err)
}

func (c *cluster) breakCommits() (time.Duration, error) {
	return c.resumeAfter(c.hitting(c.database.BreakCommits), c.database.BreakConnections)
}

// cancelCommits makes commits succeed that the standby lacks, and then promotes that standby. A broker that has relied
// on one of them loses records.
func (c *cluster) cancelCommits() (time.Duration, error) {
	db := c.database
	start := func(context.Context) error { return runSteps(db.StopStandby, c.hitting(db.CancelCommits)) }
	return c.replaceStandby(c.withoutDatabase(start, c.lastingBriefly(), db.Failover))
}

// loseStandby stops the standby for a while. In half of the cases, the primary restarts in that time, which makes the
// waiting commits visible.
func (c *cluster) loseStandby() (time.Duration, error) {
	steps := []step{c.lastingBriefly()}
	if c.random.IntN(2) == 0 {
		c.note("with a restart of the primary")
		steps = append(steps, c.database.RestartPrimary, c.lastingBriefly())
	}
	return c.withoutDatabase(c.database.StopStandby, append(steps, c.database.StartStandby)...)
}

func (c *cluster) fillDatabase() (time.Duration, error) { return c.toggle(c.database.SetFull) }

func (c *cluster) forbidWrites() (time.Duration, error) { return c.toggle(c.database.SetReadOnly) }

func (c *cluster) forbidConnections() (time.Duration, error) {
	return c.toggle(func(ctx context.Context, on bool) error {
		if on {
			return c.database.LimitConnections(ctx, 0)
		}
		return c.database.LimitConnections(ctx, -1)
	})
}

// toggle turns a condition on in which nothing can be committed, and off again.
func (c *cluster) toggle(set func(ctx context.Context, on bool) error) (time.Duration, error) {
	return c.withoutDatabase(
		func(ctx context.Context) error { return set(ctx, true) },
		c.lastingBriefly(),
		func(ctx context.Context) error { return set(ctx, false) })
}

// stopDatabase kills the primary for longer than the lease, so that all timeouts of the brokers expire. At level 3, the
// victim is killed too once the tails are closed. Its volumes must move, and it must start, without the database.
func (c *cluster) stopDatabase() (time.Duration, error) {
	steps := []step{c.lasting(longOutage)}
	if c.switches() {
		steps = append(steps, func(context.Context) error {
			c.note("killed without the database")
			_, err := c.killVictim()
			return err
		}, c.lastingBriefly())
	}
	return c.withoutDatabase(c.database.KillPrimary, append(steps, c.database.StartPrimary)...)
}

// hitting returns a step that calls hit until that has interrupted commits commitHits times. Probes supply commits,
// because the other clients may all be waiting.
func (c *cluster) hitting(hit func(context.Context) (int, error)) step {
	return func(ctx context.Context) error {
		probing, stop := context.WithCancel(ctx)
		var probes sync.WaitGroup
		probes.Go(func() { c.probeUntilDone(probing) })
		rounds := 0
		commits := 0
		err := Retry(ctx, c.Settle, func(ctx context.Context) error {
			n, err := hit(ctx)
			rounds += min(n, 1)
			commits += n
			if err == nil && rounds < commitHits {
				err = fmt.Errorf("only %d commits were interrupted", commits)
			}
			return err
		})
		stop()
		probes.Wait()
		c.note("%d commits were interrupted", commits)
		return err
	}
}

// lastingBriefly is like lasting, for a random time that grows with the time between two faults.
func (c *cluster) lastingBriefly() step { return c.lasting(c.KillEvery/2 + c.upTo(3*c.KillEvery)) }

// lasting returns a step that lasts for d, while the database can make nothing durable. At level 2, it fails if a
// record is acknowledged in that time.
func (c *cluster) lasting(d time.Duration) step {
	return func(ctx context.Context) error {
		c.note("for %.1f s", d.Seconds())
		if c.switches() {
			return c.writeToStore(d)
		}
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		if n := c.probeUntilDone(ctx); n > 0 {
			return fmt.Errorf("%d records were acknowledged while the database could make nothing durable", n)
		}
		return nil
	}
}

// probeUntilDone sends records for each partition of the probe topic to each broker until ctx is done. It returns how
// many were acknowledged.
func (c *cluster) probeUntilDone(ctx context.Context) (acknowledged int) {
	c.leaders = slices.Repeat([]int{noBroker}, c.Partitions)
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, seed := range c.direct.SeedBrokers() {
		probes.Go(func() {
			for ; ctx.Err() == nil; timing.Sleep(ctx, probeInterval) {
				resp, err := c.probeRequest(probeRecords()).RequestWith(ctx, seed)
				if err != nil {
					continue
				}
				mu.Lock()
				for _, t := range resp.Topics {
					for _, p := range t.Partitions {
						if p.ErrorCode == 0 {
							acknowledged++
						}
					}
				}
				mu.Unlock()
			}
		})
	}
	probes.Wait()
	return acknowledged
}

// checkLogs fails if a broker has logged the password of the database, or a loss. Only the faults that call skipLogs
// may cause one.
func (s *Servers) checkLogs() error {
	if s.database == nil {
		return nil
	}
	var errs []error
	for _, b := range s.cluster.Brokers {
		text, err := os.ReadFile(b.Log)
		if bytes.Contains(text, []byte(harness.PostgresPassword)) {
			err = fmt.Errorf("%s has the password of the database", b.Log)
		} else if line := reportedLoss.Find(text[min(s.logsSkipped[b.Log], int64(len(text))):]); line != nil {
			err = fmt.Errorf("%s reports a loss: %s", b.Log, line)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// skipLogs makes checkLogs ignore the losses that the brokers have logged so far.
func (s *Servers) skipLogs() error {
	s.logsSkipped = map[string]int64{}
	for _, b := range s.cluster.Brokers {
		info, err := os.Stat(b.Log)
		if err != nil {
			return err
		}
		s.logsSkipped[b.Log] = info.Size()
	}
	return nil
}
