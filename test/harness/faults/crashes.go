package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/test/harness"
)

// This file has the faults in which a broker dies together with the primary of the database. Two of them lose commits,
// so the three run only if -fault names them. operator.go has the operator's part.

// The faults, named after the standby that is promoted.
const (
	crashSync  = "crash-sync"
	crashAsync = "crash-async"
	crashWrong = "crash-wrong" // there is a synchronous standby, but another one is promoted
)

// crashLagMax limits the pause before the crash, in which the standby falls further behind. It is short, because the
// next bundle or heartbeat would prove the loss, and the hard cases are those without proof.
const crashLagMax = 300 * time.Millisecond

// Failover is the death of a broker together with the primary of the database.
type Failover struct {
	// The promoted standby has all commits before Lagging. Clients could write again at Recovered.
	Lagging, Died, Recovered time.Time
	// Lossy is set if the operator has accepted a loss, or the brokers were allowed to continue and have reported one.
	Lossy bool
}

// crash is one round of these faults.
type crash struct {
	Failover
	name     string
	before   map[int]lossMetrics // by process id
	markers  []string            // values in the probe topic that were acknowledged just before the crash
	topic    string              // created just before the crash, or empty
	mustStop bool                // the victim had an open tail, in a store with several volumes
	reported lossMetrics         // since the crash
	action   string              // of the operator

	abort, resume func() // see Load.Straddle
}

func crashFaults() (all []fault) {
	for _, name := range []string{crashSync, crashAsync, crashWrong} {
		do := func(c *cluster) (time.Duration, error) { return c.crashTogether(name) }
		all = append(all, fault{name: name, do: do, needsLog: true, needsLevel3: true, lasts: true, crashes: true})
	}
	return all
}

// Crashes reports whether a broker will die together with the primary of the database.
func (o Options) Crashes() bool {
	return o.selects(crashSync) || o.selects(crashAsync) || o.selects(crashWrong)
}

// chooseOwner makes the controller the victim, or the owner of any volume.
func (c *cluster) chooseOwner() error {
	if err := c.awaitAgreement(context.Background(), c.Settle, false); err != nil {
		return err
	}
	c.victim = c.view.leaders[c.random.IntN(c.Partitions)]
	if c.random.IntN(4) == 0 {
		c.victim = c.view.controller
	}
	return nil
}

func (c *cluster) crashTogether(name string) (time.Duration, error) {
	if err := c.checkLogs(); err != nil {
		return 0, err
	}
	defer func(before view) { c.view = before }(c.view) // The output shows the leaders before the fault.
	r := &crash{name: name, abort: func() {}, resume: func() {}}
	for _, do := range []func(*crash) error{c.prepareStandby, c.fallBehind, c.killBoth, c.recoverFrom, c.judge} {
		if err := do(r); err != nil {
			return 0, err
		}
	}
	c.Failovers = append(c.Failovers, r.Failover)
	if err := runSteps(c.database.RebuildStandby, c.AwaitProgress); err != nil {
		return 0, err
	}
	if name == crashSync {
		return r.Recovered.Sub(r.Died), c.checkLogs()
	}
	return r.Recovered.Sub(r.Died), errors.Join(c.clearAlerts(), c.skipLogs())
}

// prepareStandby returns when the tails know the kind of standby, and the clients are busy.
func (c *cluster) prepareStandby(r *crash) (err error) {
	ctx := context.Background()
	switch r.name {
	case crashAsync:
		err = c.database.MakeAsync(ctx)
	case crashWrong:
		err = c.database.AddAsyncStandby(ctx)
	}
	if err != nil {
		return err
	}
	if err := c.awaitTails(usualDatabase); err != nil {
		return err
	}
	if r.before, err = c.awaitLossMetrics(); err != nil {
		return err
	}
	return c.AwaitProgress(ctx)
}

// fallBehind makes the commits that an asynchronous standby lacks, and a synchronous one must have.
func (c *cluster) fallBehind(r *crash) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.Settle)
	defer cancel()
	if c.Straddle != nil {
		r.abort, r.resume = c.Straddle()
	}
	r.Lagging = time.Now()
	if r.name != crashSync {
		if err := runSteps(c.database.AwaitStandby, c.database.StopStandby); err != nil {
			return err
		}
	}
	var writes sync.WaitGroup // They run concurrently, to keep the lag short.
	var topicErr error
	writes.Go(r.abort)
	if c.victim == c.view.controller && c.random.IntN(2) == 0 {
		r.topic = fmt.Sprintf("%s-late-%d", c.Probes, len(c.Failovers))
		c.note("just after the creation of a topic")
		writes.Go(func() { _, topicErr = kadm.NewClient(c.Admin).CreateTopic(ctx, 1, 1, nil, r.topic) })
	}
	r.markers, err = c.writeMarkers()
	writes.Wait()
	if err := errors.Join(err, topicErr); err != nil {
		return err
	}
	return runSteps(pause(c.upTo(crashLagMax)))
}

// killBoth kills the primary and the victim, and promotes the standby.
func (c *cluster) killBoth(r *crash) error {
	ctx := context.Background()
	// In the other order, another broker might read the victim's rows from the primary in between.
	if err := errors.Join(c.database.KillPrimary(ctx), c.kill(c.victim)); err != nil {
		return err
	}
	r.Died = time.Now()
	tails, err := harness.Tails(ctx, c.objects)
	if err != nil {
		return err
	}
	if !slices.Contains(tails, "") && slices.Contains(c.leaders, c.victim) {
		r.mustStop = r.name == crashAsync && len(tails) > 1
	} else {
		c.note("perhaps without an open tail")
	}
	return c.database.Promote(ctx)
}

// recoverFrom returns when clients can write again, and all brokers run.
func (c *cluster) recoverFrom(r *crash) (err error) {
	if c.random.IntN(2) == 0 {
		c.note("restarted immediately")
		if err := c.restart(c.victim); err != nil {
			return err
		}
	}
	stopped, err := c.awaitWritesOrAlert()
	if err != nil {
		return err
	}
	r.Recovered = time.Now()
	now, err := c.awaitLossMetrics()
	if err != nil {
		return err
	}
	r.reported = lossesSince(r.before, now)
	r.action = noAction
	if stopped {
		if r.action, err = c.operate(r); err != nil {
			return err
		}
		if err := c.awaitWrites(); err != nil {
			return fmt.Errorf("after the operator had to %s: %w", r.action, err)
		}
		r.Recovered = time.Now()
	}
	r.resume()
	if !c.cluster.Brokers[c.victim].Alive() {
		if err := c.restart(c.victim); err != nil {
			return err
		}
	}
	return c.awaitAgreement(context.Background(), c.Settle, false)
}

// judge compares what is lost with what was reported. The run continues after a breach, so that the history shows its
// effects.
func (c *cluster) judge(r *crash) error {
	lost, err := c.findLost(r)
	if err != nil {
		return err
	}
	continued := r.continued()
	r.Lossy = r.name != crashSync && (r.action == acceptLoss || r.action == saveAndAccept || continued)
	var breach string
	switch {
	case r.name == crashSync && r.action != noAction:
		breach = "an operator was needed after a failover to the synchronous standby"
	case r.name == crashSync && r.reported.critical+r.reported.rowsLost > 0:
		breach = "a critical metric reports a loss after a failover to the synchronous standby"
	case r.mustStop && (r.action == noAction || continued):
		breach = "one of several volumes has continued by itself after a failover without a synchronous standby"
	case len(lost) > 0 && !r.Lossy:
		breach = "nothing reports a loss, but these are gone: " + strings.Join(lost, ", ")
	}
	if breach != "" {
		c.note("FAILURE: %s", breach)
		c.breaches = append(c.breaches, fmt.Errorf("%s at %s: %s", r.name, r.Died.Format(time.TimeOnly), breach))
	}
	outcome := r.action
	if continued {
		outcome += " (a possible loss was reported)"
	}
	c.note("lost %d of the last %d writes, the operator had to %s", len(lost), r.writes(), outcome)
	if c.actions[r.name] == nil {
		c.actions[r.name] = map[string]int{}
	}
	c.actions[r.name][outcome]++
	return nil
}

// continued reports whether a volume has continued without the operator, and has reported a possible loss.
func (r *crash) continued() bool { return r.reported.possible+r.reported.critical > 0 }

func (r *crash) writes() int {
	if r.topic != "" {
		return len(r.markers) + 1
	}
	return len(r.markers)
}

// findLost describes the writes of fallBehind that are gone.
func (c *cluster) findLost(r *crash) (lost []string, err error) {
	found, err := c.readMarkers()
	if err != nil {
		return nil, err
	}
	for p, value := range r.markers {
		if !found[value] {
			lost = append(lost, fmt.Sprintf("a record with acks=all in %s-%d", c.Probes, p))
		}
	}
	if r.topic == "" {
		return lost, nil
	}
	var topics kadm.TopicDetails
	err = Retry(context.Background(), c.Settle, func(ctx context.Context) error {
		client, err := c.newDirect() // Another client may have cached the topic.
		if err != nil {
			return err
		}
		defer client.Close()
		topics, err = kadm.NewClient(client).ListTopics(ctx)
		return err
	})
	if !topics.Has(r.topic) {
		lost = append(lost, "the topic "+r.topic)
	}
	return lost, err
}

// summarizeActions prints how often the operator had to do what.
func (c *cluster) summarizeActions(name string) {
	for _, action := range slices.Sorted(maps.Keys(c.actions[name])) {
		fmt.Fprintf(c.Out, "%14s %2d times, the operator had to %s\n", "", c.actions[name][action], action)
	}
}
