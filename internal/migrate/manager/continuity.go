package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/migrate"
)

// A source that was started on a plain copy of its files has no higher epochs, but its logs no longer continue the
// copies. No connection outlives such a restore, so a link has the logs compared once after each new connection.

const (
	// linkIdleMax is long, so that the pause between two rounds causes no new connection.
	linkIdleMax = 15 * time.Minute
	// uncomparedMax is how long a follower waits for partitions that cannot be compared. After that it goes by the
	// others, so that one such partition does not keep revoked ACLs in effect.
	uncomparedMax = 30 * time.Second
)

// continuity is what a link knows about the logs behind its connections.
type continuity struct {
	opened   atomic.Int64 // counts the connections
	compared int64        // the value of opened before the last comparison that passed
	waiting  time.Time    // since when some partition could not be compared
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *continuity) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		c.opened.Add(1)
	}
}

// checkLogs returns nil if the source's logs continue the copies of a standby. A job goes by what the volumes have
// noticed, because a status must be quick, and a finish compares the logs itself.
func (m *Manager) checkLogs(ctx context.Context, l *link, cs copies) error {
	if len(cs) == 0 {
		return nil
	}
	state := l.continuity
	opened := state.opened.Load()
	if opened == state.compared {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var r reports
	if l.follows == "" {
		r = m.poll(ctx, cs)
	} else {
		r = newReports(m.opts.Volumes.Verify(ctx, cs.ids()))
	}
	var older, uncompared error
	for _, c := range cs {
		for _, p := range r.of(c) {
			isNew := p.End == 0 && time.Since(c.Started) <= pollTimeout // Its volume may not know it yet.
			switch {
			case p.Diverged && c.showsRestore(p.Problem):
				return cmp.Or(m.stopRestored(l.source.ClusterID), errRestored)
			case strings.Contains(p.Problem, migrate.SourceEpochOld):
				older = errOlderEpoch(c.Name)
			case p.Problem != "" && !p.Diverged && !isNew:
				uncompared = fmt.Errorf("failed to check whether the source was restored: topic %s, %s", c.Name, p.Problem)
			}
		}
	}
	if older != nil {
		return older
	}
	if uncompared != nil && l.follows != "" {
		if state.waiting.IsZero() {
			state.waiting = time.Now()
		}
		if time.Since(state.waiting) < uncomparedMax {
			return uncompared
		}
	}
	state.compared = opened
	state.waiting = time.Time{}
	return nil
}

// errOlderEpoch stops no copy, because a former leader also reports an older epoch.
func errOlderEpoch(topic string) error {
	return errors.New("nothing is followed, because " + migrate.SourceEpochOld + " for topic " + topic +
		"; if that lasts, the source was restored, and this cluster may hold the only copy of some records; read docs/runbooks/migration-stuck.md")
}
