package membership

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
)

// A copy of a store has the secret of the original, and the addresses of its brokers. A broker on the copy would join
// them, and could be given their volumes, or become their controller.

const (
	// heartbeatWaitMax is how long a broker with another spelling of the store has to show that it writes to this one.
	heartbeatWaitMax      = 10 * time.Second
	heartbeatPollInterval = 500 * time.Millisecond
)

// presenceCall has no handler. Every version says so, but only to a caller with the secret of its cluster.
var presenceCall = peers.Call[struct{}, struct{}]{
	Name:             "presence",
	RequestBytesMax:  1 << 10,
	ResponseBytesMax: 1 << 10,
	Timeout:          2 * time.Second,
}

// refuseCopiedStore returns an error if brokers of this cluster run with another value of store, and no broker writes
// to this store. It must precede the opening of the peer port, which may have the address of a former broker.
func (p *process) refuseCopiedStore(ctx context.Context) error {
	before, err := member.Entries(ctx, p.store)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(before), func(e member.Entry) bool {
		store := e.Settings["store"]
		// No broker calls one that has left.
		return e.State == member.Left || store == "" || store == p.options.Config.Text("store")
	})
	if others, err = p.responding(ctx, others); err != nil || len(others) == 0 {
		return err
	}
	// The two values may be spellings of one store. A new heartbeat then arrives here.
	for began := time.Now(); time.Since(began) < heartbeatWaitMax; {
		if !timing.Sleep(ctx, heartbeatPollInterval) {
			return ctx.Err()
		}
		now, err := member.Entries(ctx, p.store)
		if err != nil {
			return err
		}
		if hasNewHeartbeat(before, now) {
			return nil
		}
	}
	if others, err = p.responding(ctx, others); err != nil || len(others) == 0 { // They may have been stopping.
		return err
	}
	return fmt.Errorf("this store seems to be a copy of %s, whose broker at %s is running and does not write here; a broker on the copy would disrupt that cluster. Stop its brokers, or serve the result of `ottla cluster export` and `ottla cluster import` instead",
		others[0].Settings["store"], others[0].Address)
}

// hasNewHeartbeat reports whether a broker has written between two readings of the heartbeats.
func hasNewHeartbeat(before, now []member.Entry) bool {
	for _, e := range now {
		same := func(old member.Entry) bool { return old.Process == e.Process && old.Beat == e.Beat }
		if !slices.ContainsFunc(before, same) {
			return true
		}
	}
	return false
}

// responding returns the entries at whose address a broker with the secret of this store runs.
func (p *process) responding(ctx context.Context, entries []member.Entry) (found []member.Entry, err error) {
	if len(entries) == 0 {
		return nil, nil
	}
	calling, cancel := context.WithCancel(ctx)
	defer cancel()
	transport, err := peers.Connect(calling, p.store)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(entries))
	var calls sync.WaitGroup
	for i, e := range entries {
		calls.Go(func() { _, errs[i] = presenceCall.Do(calling, transport, e.Address, &struct{}{}) })
	}
	calls.Wait()
	for i, e := range entries {
		if peers.IsUnknownCall(errs[i]) { // see presenceCall
			found = append(found, e)
		}
	}
	return found, ctx.Err()
}
