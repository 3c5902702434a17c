package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

// This file plays the operator, who watches the metrics, and follows "Rows are missing" in docs/runbooks/database.md.

// What the operator had to do.
const (
	noAction      = "do nothing"
	saveRows      = "save the rows of the former primary"
	acceptLoss    = "accept the loss"
	saveAndAccept = "accept the loss with the rows of the former primary"
)

const (
	// alertDelay is how long ottla_database_rows_lost must be 1 before the operator acts.
	alertDelay     = 3 * time.Second
	scrapeInterval = 250 * time.Millisecond
)

// lossMetrics has the metrics that report a loss.
type lossMetrics struct {
	rowsLost float64 // a gauge
	critical float64 // the counters of the alert OttlaRecordsLost
	possible float64 // the counter of volumes that have continued after a failover
}

func scrapeLosses(ctx context.Context, address string) (m lossMetrics, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return m, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return m, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(text), "\nottla_database_rows_lost ") {
		return m, errors.Join(fmt.Errorf("%s has no metric ottla_database_rows_lost", req.URL), err)
	}
	sums := map[string]*float64{
		"ottla_database_rows_lost": &m.rowsLost, "ottla_database_possible_losses_total": &m.possible,
		"ottla_log_losses_total": &m.critical, "ottla_log_missing_offsets_total": &m.critical,
	}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if sum := sums[name]; sum != nil {
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return m, err
			}
			*sum += n
		}
	}
	return m, nil
}

// scrapeAll returns the metrics of the running brokers that respond, by process id.
func (c *cluster) scrapeAll(ctx context.Context) (all map[int]lossMetrics, err error) {
	all = map[int]lossMetrics{}
	for _, b := range c.cluster.Brokers {
		if !b.Alive() {
			continue
		}
		m, failure := scrapeLosses(ctx, b.HTTP)
		if failure == nil {
			all[b.Pid()] = m
		}
		err = errors.Join(err, failure)
	}
	return all, err
}

// awaitLossMetrics is like scrapeAll, but waits for each running broker.
func (c *cluster) awaitLossMetrics() (all map[int]lossMetrics, err error) {
	err = Retry(context.Background(), c.Settle, func(ctx context.Context) (err error) {
		all, err = c.scrapeAll(ctx)
		return err
	})
	return all, err
}

// lossesSince sums the gauges of now, and the increases of its counters.
func lossesSince(before, now map[int]lossMetrics) (sum lossMetrics) {
	for pid, m := range now {
		sum.rowsLost += m.rowsLost
		sum.critical += m.critical - before[pid].critical
		sum.possible += m.possible - before[pid].possible
	}
	return sum
}

// awaitWritesOrAlert waits until clients can write to all partitions, or the brokers ask for the operator.
func (c *cluster) awaitWritesOrAlert() (alerted bool, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		for quiet := time.Now(); !alerted && timing.Sleep(ctx, scrapeInterval); {
			attempt, end := context.WithTimeout(ctx, probeMax)
			all, _ := c.scrapeAll(attempt) // A broker may be starting.
			end()
			if lossesSince(nil, all).rowsLost == 0 {
				quiet = time.Now()
			}
			alerted = time.Since(quiet) >= alertDelay
		}
	})
	err = c.writeToAll(ctx, probeRecords())
	cancel()
	watcher.Wait()
	if err != nil && !alerted {
		return false, fmt.Errorf("the cluster neither recovers nor asks for the operator: %w", err)
	}
	return err != nil, nil
}

// operate stops the brokers, repairs the store, and starts them again. For each fault, the former primary still has its
// disk every other time.
func (c *cluster) operate(r *crash) (action string, err error) {
	ctx := context.Background()
	if err := c.stop(ctx); err != nil {
		return "", err
	}
	c.repairs[r.name]++
	if (c.Seed+c.repairs[r.name])%2 == 0 {
		action, err = c.saveRows(ctx, r)
	} else {
		action = acceptLoss
		err = c.moveLog(ctx, c.database.PrimaryURL(), "--accept-loss", "--yes")
	}
	if err != nil {
		return "", err
	}
	return action, c.restart(c.random.Perm(len(c.Brokers))...)
}

// saveRows saves the rows of both servers. That must be enough, unless a volume has already continued without its rows.
// The command then asks for --accept-loss with the former primary.
func (c *cluster) saveRows(ctx context.Context, r *crash) (action string, err error) {
	action = saveRows
	var formerErr error // The second server may have the rows that the first lacks.
	err = c.database.WithFormerPrimary(ctx, func(url string) error {
		formerErr = c.moveLog(ctx, url)
		if formerErr == nil || !r.continued() || !strings.Contains(formerErr.Error(), "--accept-loss") {
			return nil
		}
		action = saveAndAccept
		return c.moveLog(ctx, url, "--accept-loss", "--yes")
	})
	if err != nil {
		return "", err
	}
	if err := c.moveLog(ctx, c.database.PrimaryURL()); err != nil {
		return "", fmt.Errorf("failed to save the rows of the former primary: %w", errors.Join(formerErr, err))
	}
	return action, c.checkWithLog(ctx)
}

func (c *cluster) checkWithLog(ctx context.Context) error {
	return c.logged(c.command(ctx, "check", "--log", c.database.PrimaryURL()))
}

func (c *cluster) moveLog(ctx context.Context, url string, args ...string) error {
	return c.logged(c.command(ctx, "move-log", append(args, "--log", url)...))
}

// logged appends the result of a command to operator.log, and returns its error.
func (c *cluster) logged(output string, failure error) error {
	f, err := os.OpenFile(filepath.Join(c.Dir(), "operator.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return errors.Join(failure, err)
	}
	if failure != nil {
		output = failure.Error()
	}
	_, err = fmt.Fprintf(f, "%s\n%s\n", time.Now().Format(time.TimeOnly), output)
	return errors.Join(failure, err, f.Close())
}

// clearAlerts restarts each broker that still reports the rows without which one of its volumes has continued. The next
// round would take that for a new alert.
func (c *cluster) clearAlerts() error {
	all, err := c.awaitLossMetrics()
	if err != nil {
		return err
	}
	for i, b := range c.cluster.Brokers {
		if all[b.Pid()].rowsLost == 0 {
			continue
		}
		c.note("%s was restarted to end its alert", brokerName(i))
		if _, err := c.terminate(i); err != nil {
			return err
		}
	}
	return nil
}
