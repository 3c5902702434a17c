package gatecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/investigate/gate"
	"ottla/internal/protocol/sources"
)

// running is an Ottla broker or cluster that is only read.
type running struct {
	client *connect.Client
	seeds  []string
	before map[int32]sources.Activity // by broker id, without events
}

func openRunning(ctx context.Context, client *connect.Client) (broker, error) {
	settings, err := client.Settings(client.Env.Environ)
	if err != nil {
		return nil, exit.Usage(err)
	}
	r := &running{client: client, seeds: settings.Brokers}
	r.before, err = r.read(ctx, func(int32) int64 { return math.MaxInt64 })
	return r, err
}

func (r *running) address() string { return strings.Join(r.seeds, ",") }

func (r *running) finish(ctx context.Context) (e gate.Evidence) {
	if ctx.Err() != nil {
		return gate.Evidence{Gaps: []string{"stopped before the broker was read."}}
	}
	after, err := r.read(ctx, func(id int32) int64 { return r.before[id].End })
	if err != nil {
		return gate.Evidence{Gaps: []string{"failed to read the broker after the tests: " + connect.Advised(err)}}
	}
	for _, id := range slices.Sorted(maps.Keys(r.before)) {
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
	return e
}

// read returns the activity of every broker, each from its own position on.
func (r *running) read(ctx context.Context, position func(id int32) int64) (map[int32]sources.Activity, error) {
	all := map[int32]sources.Activity{}
	err := r.client.Do(ctx, func(ctx context.Context, c connect.Admin) error {
		clear(all)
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
