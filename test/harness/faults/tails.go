package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

// This file has the checks and the faults of a store at level 3, whose owners open and close their tails.

const (
	// usualDatabase is the one in harness.Postgres.URL. otherDatabase is a second one on the same server.
	usualDatabase, otherDatabase = "ottla", "other"
	// lagTime is how long commits continue without the asynchronous standby.
	lagTime = 1500 * time.Millisecond
	// flaps is how often the database goes and comes back.
	flaps = 5
)

// switches reports whether the brokers have a database, and can do without it.
func (o Options) switches() bool { return o.Log != "" && o.Level != 2 }

// awaitTails waits until all volumes commit to the named database, and that has no records of former tails. It does
// nothing at level 2, or without a database.
func (c *cluster) awaitTails(database string) error {
	if !c.switches() {
		return nil
	}
	if err := c.awaitWrites(); err != nil { // An idle owner may not have noticed that its tail must close.
		return err
	}
	return Retry(context.Background(), c.Settle, func(ctx context.Context) error {
		tails, err := harness.Tails(ctx, c.objects)
		if number := slices.Index(tails, ""); number >= 0 || err != nil {
			return errors.Join(fmt.Errorf("not all volumes commit to the database; the tails are %q", tails), err)
		}
		list := "('" + strings.Join(tails, "', '") + "')"
		query := "SELECT count(DISTINCT log) FILTER (WHERE log IN " + list +
			") || ' tails, and ' || count(*) FILTER (WHERE log NOT IN " + list +
			" AND log <> 'table' AND data <> '') || ' former rows' FROM ottla_log"
		got, err := c.database.QueryIn(ctx, database, query)
		if want := fmt.Sprint(len(tails), " tails, and 0 former rows"); err == nil && got != want {
			err = fmt.Errorf("the database %s has %s; want %s", database, got, want)
		}
		return err
	})
}

// checkClosed fails unless the store is complete for all volumes.
func (s *Servers) checkClosed(ctx context.Context) error {
	tails, err := harness.Tails(ctx, s.objects)
	if number := slices.IndexFunc(tails, func(id string) bool { return id != "" }); number >= 0 {
		err = fmt.Errorf("the tail of volume %d is still open", number)
	}
	return err
}

// writeToStore checks for the time d that all partitions take records, and that no tail is open when they have. Each
// volume needs a partition of the probe topic.
func (c *cluster) writeToStore(d time.Duration) error {
	ctx := context.Background()
	for end := time.Now().Add(d); time.Now().Before(end); timing.Sleep(ctx, probeInterval) {
		if _, err := c.promptOutage(time.Now()); err != nil {
			return err
		}
		if err := c.checkClosed(ctx); err != nil {
			return fmt.Errorf("records were acknowledged while the database could make nothing durable: %w", err)
		}
	}
	return nil
}

// failOverWithLag makes the standby asynchronous, stops it while the brokers commit, and promotes it. It then lacks
// acknowledged rows. The owners live, so nothing may be lost, not even with acks=1.
func (c *cluster) failOverWithLag() (time.Duration, error) {
	ctx := context.Background()
	db := c.database
	awaitTails := func(context.Context) error { return c.awaitTails(usualDatabase) }
	err := runSteps(db.MakeAsync, awaitTails, db.AwaitStandby, db.StopStandby)
	if err != nil {
		return 0, err
	}
	before, err := c.countRows(ctx)
	if err == nil {
		err = c.awaitWrites()
	}
	if err != nil {
		return 0, err
	}
	acknowledged := c.writeHastily(lagTime)
	after, err := c.countRows(ctx)
	c.note("the standby lacked %d rows", after-before)
	if err != nil || after <= before {
		return 0, errors.Join(errors.New("the standby does not lag, so the fault has no effect"), err)
	}
	outage, err := c.resumeAfter(db.Failover)
	if err == nil {
		err = c.findValues(acknowledged)
	}
	return c.replaceStandby(outage, err)
}

// countRows returns how many rows the sequences in the database have had, including those that are deleted.
func (c *cluster) countRows(ctx context.Context) (rows int64, err error) {
	value, err := c.database.Query(ctx, "SELECT sum(n) FROM (SELECT max(number) AS n FROM ottla_log GROUP BY log, volume) newest")
	if err == nil {
		_, err = fmt.Sscan(value, &rows)
	}
	return rows, err
}

// flap kills and starts the primary repeatedly. The times grow with that between two faults. The outage is the longest
// wait for a record in each partition.
func (c *cluster) flap() (longest time.Duration, err error) {
	var steps []step
	for range flaps {
		steps = append(steps, c.database.KillPrimary, pause(c.KillEvery/2+c.upTo(c.KillEvery)),
			c.database.StartPrimary, pause(c.upTo(4*c.KillEvery)))
	}
	flapping, stop := context.WithCancel(context.Background())
	var writer sync.WaitGroup
	var writeErr error
	writer.Go(func() {
		for writeErr == nil && timing.Sleep(flapping, probeInterval) {
			var outage time.Duration
			outage, writeErr = c.promptOutage(time.Now())
			longest = max(longest, outage)
		}
	})
	err = runSteps(steps...)
	stop()
	writer.Wait()
	return longest, errors.Join(err, writeErr)
}

func pause(d time.Duration) step {
	return func(ctx context.Context) error {
		timing.Sleep(ctx, d)
		return nil
	}
}

// changeDatabase has three rolling restarts: to another database, to none, and back. The outage is the longest one.
func (c *cluster) changeDatabase() (longest time.Duration, err error) {
	if c.otherURL == "" {
		if c.otherURL, err = c.database.AddDatabase(context.Background(), otherDatabase); err != nil {
			return 0, err
		}
	}
	defer func(before view) { c.view = before }(c.view) // The output shows the leaders before the fault.
	for _, to := range []struct{ name, url string }{{otherDatabase, c.otherURL}, {}, {usualDatabase, c.database.URL}} {
		for i, b := range c.random.Perm(len(c.Brokers)) {
			outage, err := c.restartWithLog(b, to.url)
			longest = max(longest, outage)
			if err == nil && i == 0 { // This broker could not take over an open tail.
				err = Retry(context.Background(), resumeMax, c.checkClosed)
			}
			if err != nil {
				return 0, fmt.Errorf("%s with the database %q: %w", brokerName(b), to.name, err)
			}
		}
		if to.url == "" {
			err = c.checkClosed(context.Background())
		} else {
			err = c.awaitTails(to.name)
		}
		if err != nil {
			return 0, err
		}
	}
	return longest, nil
}

// restartWithLog stops a broker, and returns when it has joined again with another value of store.log, or none.
func (c *cluster) restartWithLog(broker int, url string) (time.Duration, error) {
	o := &c.cluster.Brokers[broker].Options
	o.Settings = slices.DeleteFunc(slices.Clone(o.Settings), func(s string) bool {
		return strings.HasPrefix(s, logSetting)
	})
	if url != "" {
		o.Settings = append(o.Settings, logSetting+url)
	}
	outage, err := c.terminate(broker)
	if err != nil {
		return 0, err
	}
	if outage > recoveryMax {
		return 0, fmt.Errorf("clients could write only after %.1f s; the limit is %v", outage.Seconds(), recoveryMax)
	}
	return outage, c.awaitAgreement(context.Background(), c.Settle, false)
}
