package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialTracker records which addresses were reachable. An address that is not a seed must have come from a broker's
// response. If dialing it fails, the cluster advertises an address that this client cannot reach.
type dialTracker struct {
	seeds    []string
	inflight inflight

	mu         sync.Mutex
	lastSeed   string           // the last seed that accepted a connection
	refused    time.Time        // when a connection was first refused after a seed had responded
	advertised map[string]error // last dial error per advertised address; nil once any dial has succeeded
}

var errNoResponse = errors.New("no response")

func (r *dialTracker) watch(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		r.record(address, errNoResponse) // placeholder until the dial's result is known
		connection := requestKey{node: -1, address: address}
		r.inflight.add(connection)
		conn, err := dial(ctx, network, address)
		r.inflight.remove(connection)
		if !errors.Is(err, context.Canceled) {
			r.record(address, err)
		}
		return conn, err
	}
}

// takeoverPause is the delay before a refused request is retried with new metadata.
const takeoverPause = time.Second

// refusedError is a refused connection that the Kafka client retries. It does not wrap the cause, because franz-go
// never retries a failed dial.
type refusedError struct{ error }

// Temporary marks the error as retriable.
func (refusedError) Temporary() bool { return true }

// awaitTakeover makes refused connections retriable for a short time. A cluster lists a broker that has just died until
// it has noticed that. The last attempt of a request returns the original error.
func (r *dialTracker) awaitTakeover(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if !errors.Is(err, syscall.ECONNREFUSED) || !r.mayBeTakeover() {
			return conn, err
		}
		select {
		case <-time.After(takeoverPause):
			return nil, refusedError{err}
		case <-ctx.Done():
			return nil, err
		}
	}
}

func (r *dialTracker) mayBeTakeover() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lastSeed != "" && r.refused.IsZero() {
		r.refused = time.Now()
	}
	return time.Since(r.refused) < (tries-1)*takeoverPause
}

func (r *dialTracker) record(address string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.seeds, address) {
		if err == nil {
			r.lastSeed = address
		}
		return
	}
	if before, seen := r.advertised[address]; seen && before == nil {
		return // the address worked before, so it is not misconfigured
	}
	if r.advertised == nil {
		r.advertised = map[string]error{}
	}
	r.advertised[address] = err
}

// explain returns an error that lists the unreachable advertised addresses and the setting to fix. It returns nil if
// there are none, or if err is nil or a Kafka error code.
func (r *dialTracker) explain(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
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
		r.lastSeed, strings.Join(failed[:min(len(failed), 5)], ", "), r.advertised[failed[0]])
}
