package manager

import (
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

// continuity tracks whether a link has opened a connection since the logs were last compared. The client's goroutines
// count the connections. The other fields belong to the job or follower that uses the link.
type continuity struct {
	connections     atomic.Int64
	comparedAt      int64     // the value of connections before the last comparison that passed
	uncomparedSince time.Time // since when some partition could not be compared; zero if the last comparison passed
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *continuity) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		c.connections.Add(1)
	}
}

// checkLogs returns nil if the source's logs continue the copies of a standby. If they show a restore, it stops all
// copies of the source. Jobs and followers, which both call it, are described in the package comment.
func (m *Manager) checkLogs(ctx context.Context, l *link, cs copies) error {
	if len(cs) == 0 {
		return nil
	}
	state := l.continuity
	// This is read first, so that a connection that is opened during the comparison causes another one.
	connections := state.connections.Load()
	if connections == state.comparedAt {
		return nil
	}
	found := findDiscontinuities(cs, m.logReports(ctx, l, cs))
	if found.restored {
		return m.stopAsRestored(l)
	}
	if found.olderEpoch != nil {
		return found.olderEpoch
	}
	if found.uncompared != nil && l.isFollower() {
		if state.uncomparedSince.IsZero() {
			state.uncomparedSince = time.Now()
		}
		if time.Since(state.uncomparedSince) < uncomparedMax {
			return found.uncompared
		}
	}
	state.comparedAt = connections
	state.uncomparedSince = time.Time{}
	return nil
}

// logReports returns the volumes' reports on the copies. For a follower, the volumes first compare their logs with the
// source. A job takes what they have already noticed: a status must be quick, and a finish compares the logs itself.
func (m *Manager) logReports(ctx context.Context, l *link, cs copies) reports {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	if l.isFollower() {
		return newReports(m.opts.Volumes.Verify(ctx, cs.ids()))
	}
	return m.poll(ctx, cs)
}

// discontinuities are the signs that a source's logs may not continue the copies, from the strongest to the weakest.
type discontinuities struct {
	restored   bool  // a log has gone back
	olderEpoch error // the source reports an outdated leader epoch for a partition
	uncompared error // a partition could not be compared
}

func findDiscontinuities(cs copies, r reports) (found discontinuities) {
	for _, c := range cs {
		for _, p := range r.of(c) {
			isNew := p.End == 0 && time.Since(c.Started) <= pollTimeout // Its volume may not know it yet.
			switch {
			case p.Diverged && c.showsRestore(p.Problem):
				return discontinuities{restored: true}
			case strings.Contains(p.Problem, migrate.SourceEpochOld):
				found.olderEpoch = errOlderEpoch(c.Name)
			case p.Problem != "" && !p.Diverged && !isNew:
				found.uncompared = fmt.Errorf("failed to check whether the source was restored: topic %s, %s", c.Name, p.Problem)
			}
		}
	}
	return found
}

// errOlderEpoch stops no copy, because a former leader also reports an older epoch.
func errOlderEpoch(topic string) error {
	return errors.New("nothing is followed, because " + migrate.SourceEpochOld + " for topic " + topic +
		"; if that lasts, the source was restored, and this cluster may hold the only copy of some records; read docs/runbooks/migration-stuck.md")
}
