package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

// cluster injects faults into brokers that share a store.
type cluster struct {
	*Servers
	Load
	random  *rand.Rand
	direct  *kgo.Client // its seeds are the brokers, in order
	volumes int
	view    view     // the metadata before the current fault
	victim  int      // the broker that the current fault hits
	leaders []int    // the broker that last acknowledged a record, for each partition of the probe topic
	left    []fault  // the faults still to inject before any fault is repeated
	notes   []string // details of the current fault, for the output
	outages map[string][]time.Duration

	actions map[string]map[string]int // how often the operator had to do what, for each fault
	repairs map[string]uint64         // how often the operator was needed, for each fault

	otherURL string // of otherDatabase, once it exists
}

// fault is a kind of failure. Its function injects the failure, and returns how long clients could not write to all
// partitions.
type fault struct {
	name                        string
	do                          func(*cluster) (time.Duration, error)
	needsStoreServer, needsGrow bool
	needsLog, needsLevel3       bool
	lasts                       bool // it needs a cluster at rest, and checks it while the fault lasts; see endure
	crashes                     bool // the primary of the database dies with the victim; see crashes.go
}

const drainFault, authorizerFault = "drain", "no-authorizer"

// These values of -fault stand for all faults that the other options allow, and for those of the database. Neither
// includes crashFaults.
const allFaults, allDatabaseFaults = "all", "database"

func faults() []fault {
	return append([]fault{
		{name: "kill", do: (*cluster).killVictim},
		{name: "kill-all", do: (*cluster).killAll},
		{name: "kill-next", do: (*cluster).killNext},
		{name: "stop", do: (*cluster).freeze},
		{name: "terminate", do: func(c *cluster) (time.Duration, error) { return c.terminate(c.victim) }},
		{name: "store", do: (*cluster).interruptStore, needsStoreServer: true},
		{name: drainFault, do: (*cluster).drain, needsGrow: true},
		{name: "cut-peers", do: (*cluster).cutPeers, needsGrow: true},
		{name: "isolate", do: (*cluster).isolate, needsGrow: true},
		{name: "cut-store", do: (*cluster).cutStore, needsStoreServer: true, needsGrow: true},
		{name: "no-creates", do: (*cluster).failCreates, needsStoreServer: true, needsGrow: true, lasts: true},
		{name: "full-disk", do: (*cluster).fillDisk, needsGrow: true, lasts: true},
		{name: "closed-port", do: (*cluster).closePeerPort, needsGrow: true, lasts: true},
		{name: "retention", do: (*cluster).shortenRetention, needsGrow: true, lasts: true},
		{name: "no-listener", do: (*cluster).dropListener, needsGrow: true, lasts: true},
		{name: authorizerFault, do: (*cluster).dropAuthorizer, needsGrow: true, lasts: true},
		{name: "outage", do: (*cluster).outlastLease, needsStoreServer: true, needsGrow: true, lasts: true},
		{name: "drain-marker", do: (*cluster).hideDrainMarker, needsStoreServer: true, needsGrow: true, lasts: true},
		forbiddenFault(),
	}, slices.Concat(databaseFaults(), crashFaults())...)
}

// forbiddenFault performs the last growth itself, so nextFault never returns it.
func forbiddenFault() fault {
	return fault{name: "forbidden", do: (*cluster).growWithForbiddenObject, needsStoreServer: true, needsGrow: true}
}

// selects reports whether the options include the named fault.
func (o Options) selects(name string) bool {
	f := faults()[slices.Index(faultNames(), name)]
	if f.crashes {
		return slices.Contains(o.Only, name) && f.check(o) == nil
	}
	listed := slices.ContainsFunc(o.Only, func(only string) bool {
		return only == name || only == allFaults || (only == allDatabaseFaults && f.needsLog)
	})
	return (len(o.Only) == 0 || listed) && f.check(o) == nil
}

// owesFaults reports whether a fault that the options list has not been injected yet.
func (c *cluster) owesFaults() bool {
	return len(c.Only) > 0 && slices.ContainsFunc(faultNames(), func(name string) bool {
		return c.selects(name) && len(c.outages[name]) == 0
	})
}

// check returns an error if the options do not allow the fault.
func (f fault) check(o Options) error {
	switch {
	case f.needsStoreServer && !o.hasStoreServer():
		return errors.New("-fault " + f.name + " needs a -store other than dir")
	case f.needsGrow && len(o.Grow) == 0:
		return errors.New("-fault " + f.name + " needs -grow")
	case f.needsLog && o.Log == "":
		return errors.New("-fault " + f.name + " needs -log")
	case f.needsLevel3 && o.Level == 2:
		return errors.New("-fault " + f.name + " needs -level 3")
	case f.name == forbiddenFault().name && (len(o.Grow) < 2 || slices.Equal(o.Only, []string{f.name})):
		return errors.New("-fault " + f.name + " needs two steps in -grow, and another fault")
	}
	return nil
}

func faultNames() (names []string) {
	for _, f := range faults() {
		names = append(names, f.name)
	}
	return names
}

// nextFault returns the next fault of a random order. For a split, it prefers one that can hit the split.
func (c *cluster) nextFault(forSplit bool) fault {
	if len(c.left) == 0 {
		c.left = slices.DeleteFunc(faults(), func(f fault) bool {
			return !c.selects(f.name) || f.name == forbiddenFault().name
		})
		c.random.Shuffle(len(c.left), func(i, k int) { c.left[i], c.left[k] = c.left[k], c.left[i] })
	}
	i := max(slices.IndexFunc(c.left, func(f fault) bool { return !forSplit || !f.lasts }), 0)
	f := c.left[i]
	c.left = slices.Delete(c.left, i, i+1)
	return f
}

// injectIntoOwner injects the next fault into the owner of the only volume.
func (c *cluster) injectIntoOwner() error {
	if err := c.awaitWrites(); err != nil {
		return err
	}
	c.victim = c.leaders[0]
	c.view = view{controller: c.victim, leaders: c.leaders}
	f := c.nextFault(false)
	// At level 2, a broker exits if the database fails while it starts, and the last fault may have restarted one.
	if f.needsLog && !c.switches() {
		if err := c.awaitStarted(); err != nil {
			return err
		}
	}
	return c.inject(f)
}

// awaitStarted waits until each broker serves metadata.
func (c *cluster) awaitStarted() error {
	return Retry(context.Background(), c.Settle, func(ctx context.Context) error {
		for b, seed := range c.direct.SeedBrokers() {
			if _, err := c.viewOf(ctx, seed); err != nil {
				return fmt.Errorf("%s: %w", brokerName(b), err)
			}
		}
		return nil
	})
}

// inject injects a fault, and returns when it has ended and clients can write again. At level 3, the volumes must then
// return to the database, so that the next fault hits open tails.
func (c *cluster) inject(f fault) error {
	if f.crashes {
		if err := c.chooseOwner(); err != nil {
			return err
		}
	}
	line := fmt.Sprintf("%s %-14s %s", time.Now().Format("15:04:05.000"), f.name, brokerName(c.victim))
	if c.victim == c.view.controller {
		line += " (controller)"
	}
	outage, err := f.do(c)
	line += strings.Join(c.notes, "")
	c.notes = nil
	if err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	c.outages[f.name] = append(c.outages[f.name], outage)
	line += fmt.Sprintf(": leaders %s, then %s; clients could write after %.2f s",
		digits(c.view.leaders), digits(c.leaders), outage.Seconds())
	ended := time.Now()
	if c.switches() {
		if err := c.awaitTails(usualDatabase); err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
		line += fmt.Sprintf("; the tails were open %.1f s after its end", time.Since(ended).Seconds())
	}
	fmt.Fprintln(c.Out, line)
	return nil
}

func (c *cluster) note(format string, args ...any) {
	c.notes = append(c.notes, ", "+fmt.Sprintf(format, args...))
}

func (c *cluster) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(limit)))
}

// summarize prints how long clients could not write.
func (c *cluster) summarize() {
	for _, name := range faultNames() {
		if all := c.outages[name]; len(all) > 0 {
			slices.Sort(all)
			fmt.Fprintf(c.Out, "%-14s %2d times; clients could write after %.2f s in the median, %.2f s at most\n",
				name, len(all), all[len(all)/2].Seconds(), all[len(all)-1].Seconds())
			c.summarizeActions(name)
		}
	}
}

// killVictim kills the victim. In half of the cases it restarts the broker immediately, as a supervisor would.
func (c *cluster) killVictim() (outage time.Duration, err error) {
	dead := c.victim
	began := time.Now()
	if err := c.kill(dead); err != nil {
		return 0, err
	}
	if c.random.IntN(2) == 0 {
		c.note("restarted immediately")
		if err := c.restart(dead); err != nil {
			return 0, err
		}
		return c.outage(began)
	}
	outage, err = c.outage(began)
	return outage, errors.Join(err, c.restart(dead))
}

// killAll kills all brokers together. The outage is measured from their restart.
func (c *cluster) killAll() (time.Duration, error) {
	all := c.random.Perm(len(c.Brokers))
	if err := c.kill(all...); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := c.restart(all...); err != nil {
		return 0, err
	}
	return c.outage(began)
}

// killNext kills the victim, and a second one at about the time of the takeover. The outage is measured from
// the second kill.
func (c *cluster) killNext() (outage time.Duration, err error) {
	const takeOver = 1500 * time.Millisecond
	first := c.victim
	if err := c.kill(first); err != nil {
		return 0, err
	}
	timing.Sleep(context.Background(), c.upTo(takeOver))
	second := (first + 1 + c.random.IntN(len(c.Brokers)-1)) % len(c.Brokers)
	c.note("%s was killed next", brokerName(second))
	began := time.Now()
	if err := c.kill(second); err != nil {
		return 0, err
	}
	if len(c.Brokers) > 2 {
		outage, err = c.outage(began)
		return outage, errors.Join(err, c.restart(first, second))
	}
	if err := c.restart(first, second); err != nil {
		return 0, err
	}
	return c.outage(began)
}

// freeze suspends the victim to simulate a hung machine.
func (c *cluster) freeze() (time.Duration, error) {
	if err := c.signal(c.victim, syscall.SIGSTOP); err != nil {
		return 0, err
	}
	return c.outlast(func() error { return c.signal(c.victim, syscall.SIGCONT) })
}

// outlast ends a fault some time after other brokers have taken over. The victim then acts as a former owner.
func (c *cluster) outlast(repair func() error) (time.Duration, error) {
	const longer = 3 * time.Second
	outage, err := c.outage(time.Now())
	timing.Sleep(context.Background(), c.upTo(longer))
	return outage, errors.Join(err, repair())
}

// terminate shuts a broker down with SIGTERM, and restarts it after the takeover.
func (c *cluster) terminate(ended int) (outage time.Duration, err error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	b, stopped := c.cluster.Brokers[ended], make(chan error, 1)
	go func() {
		err := b.Stop(ctx)
		c.exited(ended)
		stopped <- err
	}()
	if err := c.awaitEnd(ended); err != nil {
		return 0, err
	}
	outage, err = c.outage(began)
	return outage, errors.Join(err, <-stopped, c.restart(ended))
}

// interruptStore kills the store's server, and restarts it a little later. The outage is measured from the restart.
func (c *cluster) interruptStore() (time.Duration, error) {
	const down = 2 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	c.store.Interrupt()
	timing.Sleep(ctx, down)
	if err := c.store.Restart(ctx); err != nil {
		return 0, err
	}
	return c.outage(time.Now())
}

// restart starts brokers that have exited. It first deletes the local data of some of them.
func (c *cluster) restart(brokers ...int) (err error) {
	for _, b := range brokers {
		if c.random.IntN(3) == 0 {
			c.note("%s has lost its local data", brokerName(b))
			err = errors.Join(err, os.RemoveAll(c.cluster.Brokers[b].Data))
		}
		err = errors.Join(err, c.relaunch(b))
	}
	return err
}

// outage waits until clients can write to all partitions, and returns the time since began.
func (c *cluster) outage(began time.Time) (time.Duration, error) {
	err := c.awaitWrites()
	return time.Since(began), err
}
