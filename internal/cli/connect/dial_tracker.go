package connect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/client/connection"
)

// DialTracker records which addresses were reachable. An address that is not a seed must have come from a broker's
// response. If dialing it fails, the cluster advertises an address that this client cannot reach.
type DialTracker struct {
	Seeds    []string
	inflight inflight

	mu         sync.Mutex
	lastSeed   string           // the last seed that accepted a connection
	advertised map[string]error // last dial error per advertised address; nil once any dial has succeeded
}

// addressesShownMax limits the unreachable addresses that an error lists.
const addressesShownMax = 5

var errNoResponse = errors.New("no response")

// Watch returns a function that calls dial, and records the result.
func (r *DialTracker) Watch(dial cmdenv.DialFunc) cmdenv.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		r.record(address, errNoResponse) // placeholder until the dial's result is known
		key := requestKey{node: -1, address: address}
		r.inflight.add(key)
		conn, err := dial(ctx, network, address)
		r.inflight.remove(key)
		if !errors.Is(err, context.Canceled) {
			r.record(address, err)
		}
		return conn, err
	}
}

func (r *DialTracker) reachedSeed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lastSeed != ""
}

// forgetFailures drops the failed addresses, so that a broker that was replaced is not blamed for a later error.
func (r *DialTracker) forgetFailures() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.advertised, func(_ string, err error) bool { return err != nil })
}

func (r *DialTracker) record(address string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.Seeds, address) {
		if err == nil {
			r.lastSeed = address
		}
		return
	}
	if before, seen := r.advertised[address]; seen && before == nil {
		return // the address worked before, so it is not misconfigured
	}
	if connection.IsReset(err) {
		err = nil // the address leads to a broker, which is probably full
	}
	if r.advertised == nil {
		r.advertised = map[string]error{}
	}
	r.advertised[address] = err
}

// Explain returns an error that lists the unreachable advertised addresses and the setting to fix. It returns nil if
// there are none, or if err is nil or a Kafka error code.
func (r *DialTracker) Explain(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	// An error code is the response of a broker, so an unreachable address is not its cause.
	var brokerErr *kerr.Error
	if err == nil || errors.As(err, &brokerErr) {
		return nil
	}
	var failed []string
	for address, why := range r.advertised {
		if why != nil {
			failed = append(failed, address)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	slices.Sort(failed)
	return fmt.Errorf("%s responds, but the cluster advertises %s, which cannot be reached from here: %w\n"+
		"If the broker is running, set its advertised.listeners to an address that clients can reach",
		r.lastSeed, strings.Join(failed[:min(len(failed), addressesShownMax)], ", "), r.advertised[failed[0]])
}

// Seeds returns the addresses of the bootstrap brokers. It needs an earlier call of Dial.
func (f *Client) Seeds() []string { return f.reach.Seeds }

// MissedAllSeeds reports whether the command has dialed, and no bootstrap broker has accepted a connection.
func (f *Client) MissedAllSeeds() bool { return f.reach != nil && !f.reach.reachedSeed() }
