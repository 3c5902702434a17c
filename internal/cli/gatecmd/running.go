package gatecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/investigate/gate"
	"ottla/internal/protocol/sources"
)

const (
	// quietTime is how long a broker is watched for other clients before the tests. It exceeds the 500 ms for which
	// most consumers wait in a fetch.
	quietTime = 600 * time.Millisecond
	// followInterval is the time between two readings during the tests.
	followInterval = time.Second
	// chunkEvents is the least number of events that such a reading keeps. Each response numbers hidden names anew, so
	// a small run is best judged from one.
	chunkEvents = 4096
)

// running is an Ottla broker or cluster that is only read.
type running struct {
	client *connect.Client
	seeds  []string
	before map[int32]sources.Activity // by broker id, without events
	busy   bool                       // other clients were producing or consuming before the tests

	stopFollowing func()                       // returns when follow has returned
	chunks        map[int32][]sources.Activity // by broker id; owned by follow until then
}

func openRunning(ctx context.Context, client *connect.Client) (broker, error) {
	settings, err := client.Settings(client.Env.Environ)
	if err != nil {
		return nil, exit.Usage(err)
	}
	r := &running{client: client, seeds: settings.Brokers, chunks: map[int32][]sources.Activity{}}
	if err := r.readStart(ctx); err != nil {
		return nil, err
	}
	// ctx covers only the opening. The goroutine runs during the tests, until finish stops it.
	following, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.follow(following)
	}()
	r.stopFollowing = func() {
		cancel()
		<-done
	}
	return r, nil
}

// readStart sets before and busy.
func (r *running) readStart(ctx context.Context) error {
	noEvents := func(int32) int64 { return math.MaxInt64 }
	earlier, err := r.read(ctx, noEvents)
	if err != nil {
		return err
	}
	if !timing.Sleep(ctx, quietTime) {
		return ctx.Err()
	}
	if r.before, err = r.read(ctx, noEvents); err != nil {
		return err
	}
	for id, a := range r.before {
		r.busy = r.busy || a.Requests > earlier[id].Requests
	}
	return nil
}

// follow collects events before the brokers overwrite them, until ctx is cancelled.
func (r *running) follow(ctx context.Context) {
	for timing.Sleep(ctx, followInterval) {
		r.collect(ctx)
	}
}

// collect adds a chunk for each broker that has enough new events.
func (r *running) collect(ctx context.Context) {
	latest, err := r.read(ctx, r.position)
	if err != nil {
		return // finish reads the same events again, and reports those that are lost.
	}
	for id, a := range latest {
		before := r.before[id]
		if a.Run == before.Run && a.End-r.position(id) >= chunkEvents && a.End-before.End <= gate.EventsMax {
			a.Requests = 0 // The last reading has the total.
			r.chunks[id] = append(r.chunks[id], a)
		}
	}
}

// position returns the position of a broker's first event that is not in chunks.
func (r *running) position(id int32) int64 {
	if chunks := r.chunks[id]; len(chunks) > 0 {
		return chunks[len(chunks)-1].End
	}
	return r.before[id].End
}

func (r *running) address() string { return strings.Join(r.seeds, ",") }

func (r *running) finish(ctx context.Context) (e gate.Evidence) {
	r.stopFollowing()
	r.client.ForgetTakeover() // A failed reading during the tests must not shorten the wait of the last one.
	if ctx.Err() != nil {
		return gate.Evidence{Gaps: []string{"stopped before the broker was read."}}
	}
	after, err := r.read(ctx, r.position)
	if err != nil {
		return gate.Evidence{Gaps: []string{"failed to read the broker after the tests: " + connect.Advised(err)}}
	}
	for _, id := range slices.Sorted(maps.Keys(r.before)) {
		e.Activities = append(e.Activities, r.chunks[id]...)
		if after[id].Run != r.before[id].Run {
			e.Gaps = append(e.Gaps, fmt.Sprintf("broker %d has stopped or restarted during the tests.", id))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(after)) {
		a := after[id]
		switch before, known := r.before[id]; {
		case !known: // It may have served the tests in an earlier process too.
			e.Gaps = append(e.Gaps, fmt.Sprintf("broker %d has joined the cluster during the tests.", id))
		case a.Run == before.Run:
			a.Requests -= before.Requests
			e.Activities = append(e.Activities, a)
		}
	}
	if r.busy && !slices.ContainsFunc(e.Activities, func(a sources.Activity) bool { return len(a.Clients) > 0 }) {
		e.Gaps = append(e.Gaps, "other clients were already using this broker, and no new idempotent producer appeared.\n"+
			"The tests may not have connected. Omit the connection flags to use a temporary broker.")
	}
	return e
}

// read returns the activity of every broker, each from its own position on.
func (r *running) read(ctx context.Context, position func(id int32) int64) (map[int32]sources.Activity, error) {
	all := map[int32]sources.Activity{}
	err := r.client.Do(ctx, func(ctx context.Context, c connect.Admin) error {
		clear(all) // Do runs this function again after a takeover.
		cluster, err := c.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		for _, id := range cluster.Brokers.NodeIDs() {
			if all[id], err = sources.AskActivity(ctx, c.Raw.Broker(int(id)), position(id)); err != nil {
				return err
			}
		}
		return nil
	})
	const alternatives = "Omit the connection flags to use a temporary broker, or use deploy/ci-gate/gate.sh, which only counts producers."
	switch {
	case errors.Is(err, sources.ErrNoActivity):
		return nil, fmt.Errorf("%w; that needs Ottla 0.8 or later.\n%s", sources.ErrNoActivity, alternatives)
	case errors.Is(err, sources.ErrUnsupported), connect.IsTooOld(err):
		return nil, fmt.Errorf("%w.\n%s", sources.ErrUnsupported, alternatives)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return nil, errors.New("permission denied: this user needs DESCRIBE on the cluster")
	case err == nil && len(all) == 0:
		return nil, errors.New("the cluster lists no broker")
	}
	return all, err
}
