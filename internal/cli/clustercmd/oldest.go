package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"ottla/internal/base/versions"
	"ottla/internal/cli/inspect"
	"ottla/internal/node/clustertool"
)

// oldestWait limits the time that ottla cluster status spends on reading volumes.
const oldestWait = 10 * time.Second

// oldestOfCluster returns the oldest version that can open a store. A failure only makes the result unknown, because
// the rest of the status is needed most when something fails.
func oldestOfCluster(ctx context.Context, s *clustertool.ClusterStatus, o clustertool.InspectOptions) versions.Oldest {
	// If the level needs a version that has all of today's formats and stored settings, only a later one than this can
	// have stored something that needs more.
	later := slices.ContainsFunc(s.Brokers, func(b clustertool.BrokerStatus) bool {
		return b.CatalogFormat > versions.CatalogMax || b.Formats > versions.LevelMax
	})
	if level := inspect.OldestOfLevel(s.Level, false); level.Version == versions.NewestStored() && !later {
		return level
	}
	ctx, cancel := context.WithTimeout(ctx, oldestWait)
	defer cancel()
	o.Logger = slog.New(slog.DiscardHandler)
	oldest, err := inspect.OldestOfStore(ctx, o)
	switch {
	case err == nil:
		return oldest
	case errors.Is(err, clustertool.ErrNoDatabase):
		return versions.Oldest{Version: versions.Unknown, Reason: "this needs --log"}
	case ctx.Err() != nil:
		err = fmt.Errorf("no result within %s", oldestWait)
	}
	return versions.Oldest{
		Version: versions.Unknown,
		Reason:  fmt.Sprintf("run ottla cluster check; failed to read the volumes: %v", err),
	}
}
