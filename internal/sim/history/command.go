package history

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cli"
	"ottla/internal/cluster/objects"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const (
	// commandMax is how long a command may run. One that takes longer waits without an end.
	commandMax = 20 * time.Minute
	// operatorID selects the host of the operator's machine.
	operatorID = 250
	// idsPerSite separates the ids of the brokers of different clusters.
	idsPerSite = 10
)

// storeLocations counts the locations of simulated stores, which must differ within the process.
var storeLocations atomic.Int64

// addSite makes the store of a cluster reachable for commands.
func (h *simHistory) addSite(c *world.Cluster) {
	c.Location = fmt.Sprint("s3://simulated/site", storeLocations.Add(1))
	h.sites = append(h.sites, c)
	h.cleanUp = append(h.cleanUp, objects.Substitute(c.Location, c.Store))
}

// newSite returns another cluster, whose brokers have not started. The history closes it.
func (h *simHistory) newSite(o world.Options) *world.Cluster {
	o.IDsAfter = int32(len(h.sites)) * idsPerSite
	o.Seed = h.plan.seed
	c := h.C.Neighbour(o)
	h.addSite(c)
	return c
}

// simCommand is a command line of the real binary.
type simCommand struct {
	site  *world.Cluster // nil stands for the primary
	args  []string       // the environment gives the site's brokers, store and database
	stdin string
	// abandonAfter, if set, is when the operator interrupts the command.
	abandonAfter time.Duration
	// abandonWhen, if set, is polled. It makes the operator interrupt the command earlier.
	abandonWhen func() bool
}

// commandResult is all that the operator learns.
type commandResult struct {
	code           int
	stdout, stderr string
	abandoned      bool
}

func (r commandResult) output() string { return r.stdout + r.stderr }

func (r commandResult) decode(into any) error {
	if err := json.Unmarshal([]byte(r.stdout), into); err != nil {
		return fmt.Errorf("%w; the command has exited with %d and printed: %s", err, r.code, r.output())
	}
	return nil
}

// ottla runs a command on the primary, and adds it to the story.
func (h *simHistory) ottla(args ...string) commandResult { return h.tell(simCommand{args: args}) }

// tell is like execute, and adds the command to the story.
func (h *simHistory) tell(command simCommand) commandResult {
	started := time.Now()
	r := h.execute(command)
	line := strings.Join(command.args, " ")
	switch {
	case r.abandoned:
		h.say("the operator runs `ottla %s`, and interrupts it after %v", line, time.Since(started))
	case r.code == 0:
		h.say("the operator runs `ottla %s`", line)
	default:
		h.say("the operator runs `ottla %s`, which fails: %.300s", line, strings.Join(strings.Fields(r.stderr), " "))
	}
	return r
}

// execute runs a command of the real binary. Its output goes to the log of its site.
func (h *simHistory) execute(command simCommand) commandResult {
	c := command.site
	if c == nil {
		c = h.C
	}
	limit := commandMax
	if command.abandonAfter > 0 {
		limit = command.abandonAfter
	}
	ctx, cancel := context.WithTimeout(h.t.Context(), limit)
	defer cancel()
	if command.abandonWhen != nil {
		go timing.Every(ctx, world.Backoff, func(time.Time) {
			if command.abandonWhen() {
				cancel()
			}
		})
	}
	port := c.Peers.Listen(world.PeerAddress(operatorID))
	defer port.Close()
	var stdout, stderr lockedBuffer
	env := cli.Env{
		Program:      "ottla",
		Args:         command.args,
		Stdin:        strings.NewReader(command.stdin),
		Stdout:       &stdout,
		Stderr:       &stderr,
		Environ:      []string{"RPK_BROKERS=" + c.Bootstrap()},
		FS:           h.laptop,
		Dial:         c.Dial,
		Peers:        port,
		OpenDatabase: h.openDatabase,
	}
	if !c.O.Single {
		env.Environ = append(env.Environ, "OTTLA_STORE="+c.Location)
	}
	if c.O.Database != nil {
		env.Environ = append(env.Environ, "OTTLA_STORE_LOG="+h.serverOf(c.O.Database).url)
	}
	code := cli.Run(ctx, env)
	// Until a sync, the simulated disk keeps the temporary files that the command has removed.
	h.Report("sync the operator's disk", h.laptop.SyncFS("/"))
	r := commandResult{code: code, stdout: stdout.String(), stderr: stderr.String(), abandoned: ctx.Err() != nil}
	c.Note("ottla %s: exit code %d\n%s", strings.Join(command.args, " "), r.code, r.loggedOutput())
	if r.abandoned && command.abandonAfter == 0 {
		h.Report("ottla "+strings.Join(command.args, " "),
			ledger.RuleWayOut.Broken("the command has not ended after %v", limit))
	}
	return r
}

// loggedOutputBytesMax keeps a command that prints the records of a large topic from filling the log of its cluster.
const loggedOutputBytesMax = 256 << 10

// loggedOutput returns the output, without its middle if it is too long for the log.
func (r commandResult) loggedOutput() string {
	all := r.output()
	omitted := len(all) - loggedOutputBytesMax
	if omitted <= 0 {
		return all
	}
	const half = loggedOutputBytesMax / 2
	return fmt.Sprintf("%s\n[%d bytes are omitted]\n%s", all[:half], omitted, all[len(all)-half:])
}

// fate returns what the operator concludes from a command that changes something. A failure that does not call its
// outcome unknown is a refusal.
func (r commandResult) fate() ledger.TxnFate {
	switch {
	case r.code == 0:
		return ledger.FateCommitted
	case r.abandoned, strings.Contains(r.output(), "The outcome is unknown"):
		return ledger.FateUnknown
	case strings.Contains(r.output(), "The request may still take effect"): // after --timeout
		return ledger.FateUnknown
	}
	return ledger.FateRefused
}

// lockedBuffer takes the output of a command, whose goroutines may write at the same time.
type lockedBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}
