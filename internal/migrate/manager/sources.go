package manager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

const (
	sourcesMax     = 64               // stored connections; each has a follower
	retainSecrets  = time.Hour        // in memory after a finish, so that the status can check the source
	sourceTimeout  = 10 * time.Second // for a query about topics
	listingTimeout = 2 * time.Minute  // for a query about all groups or ACLs, and for a sample
)

// retained is a connection whose secrets are no longer stored.
type retained struct {
	connection migrate.Connection
	until      time.Time
}

// sources returns the stored sources by key. An invalid one has no address, which connect reports.
func (m *copyState) sources() map[string]migrate.Source { return storedSources(m.opts.Catalog) }

func storedSources(c *catalog.Catalog) map[string]migrate.Source {
	all := map[string]migrate.Source{}
	for key, value := range c.Entries(catalog.TableSources) {
		var s migrate.Source
		if json.Unmarshal([]byte(value), &s) != nil {
			s.Connection.Brokers = nil
		}
		all[key] = s
	}
	return all
}

// tidy removes the secrets that no active copy or standby uses, and the sources and trackers without a record. It
// derives this from the catalog, so it also covers deleted topics and crashes.
func (m *Manager) tidy() error {
	m.write.Lock()
	defer m.write.Unlock()
	users := m.copies().bySource()
	sources := m.sources()
	living, err := m.standbys.tidyStandbysLocked(users, sources)
	if err != nil {
		return err
	}
	var changes []catalog.Entry
	m.mu.Lock()
	for key, s := range sources {
		if living[key] { // A standby needs its connection even without a copy.
			continue
		}
		switch {
		case len(users[key]) == 0:
			changes = append(changes, catalog.Entry{Key: key, Removed: true})
		case len(users[key].active()) == 0 && len(s.Connection.Secrets) > 0:
			m.retained[key] = retained{connection: s.Connection, until: time.Now().Add(retainSecrets)}
			s.Connection.Secrets = nil
			s.SecretsRemoved = true
			changes = append(changes, catalog.Entry{Key: key, Value: encode(s)})
		}
	}
	maps.DeleteFunc(m.retained, func(key string, r retained) bool {
		return time.Now().After(r.until) || len(users[key].in(migrate.Finished)) == 0
	})
	maps.DeleteFunc(m.trackers, func(id topicID, _ *tracker) bool {
		t, ok := m.opts.Catalog.TopicByID(id)
		return !ok || t.Import.Record == ""
	})
	m.mu.Unlock()
	if len(changes) == 0 {
		return nil
	}
	if err := m.opts.Catalog.ReplaceSecrets(catalog.TableSources, changes); err != nil {
		return fmt.Errorf("failed to remove the secrets of a source: %w", err)
	}
	return nil
}

func sameConnection(a, b migrate.Connection) bool {
	return slices.Equal(a.Brokers, b.Brokers) && maps.Equal(a.Settings, b.Settings) && maps.Equal(a.Secrets, b.Secrets)
}

// link is a client of a source, whose queries have time limits.
type link struct {
	survey *survey.Source
	source migrate.Source
	topics []string // all of the source, as of the last call of cluster
	closed *bool    // the result of deniesByDefault, once it is known

	transactionMax cachedTimeout

	followed   copies      // the copies that the caller is following
	state      sourceState // the last result of readSource
	removes    bool        // a removal waits for the verdict
	follows    string      // the key of the source, if the link is that of its follower
	continuity *continuity
	resuming   bool // the link reads a source that is known to be restored, and nothing is followed from it

	ownID, ownInstance string                  // of this cluster
	ownDefault         func(key string) string // returns this cluster's default for a key of topics

	expired map[int64]expiredOffsets // by retention.ms; see offsetsOlderThan
}

// isFollower reports whether the link belongs to the follower of its source, and not to a job.
func (l *link) isFollower() bool { return l.follows != "" }

// connect returns a link that is closed when ctx is cancelled. Only jobs and followers may call it.
func (m *Manager) connect(ctx context.Context, s migrate.Source) (*link, error) {
	if len(s.Connection.Brokers) == 0 { // See sources.
		return nil, errors.New("the stored connection to the source is missing or invalid")
	}
	if s.Paused {
		return nil, migrate.ErrPaused
	}
	state := &continuity{}
	client, err := m.opts.Connect(s.Connection, kgo.WithHooks(state), kgo.ConnIdleTimeout(linkIdleMax))
	if err != nil {
		return nil, fmt.Errorf("invalid settings for the source: %w", err)
	}
	m.running.Go(func() {
		<-ctx.Done()
		client.Close()
	})
	return &link{
		survey:      survey.New(client),
		source:      s,
		ownID:       m.opts.Catalog.ClusterID(),
		ownInstance: m.opts.Instance,
		ownDefault:  func(key string) string { return m.opts.Catalog.TopicValue(key, nil) },
		expired:     map[int64]expiredOffsets{},
		continuity:  state,
	}, nil
}

// timeoutFor returns the time that a query about a number of topics may take. With a fixed one, a large standby of a
// slow source would never complete a round.
func timeoutFor(topics int) time.Duration {
	const topicsPerTimeout = 1000
	return sourceTimeout * time.Duration(1+topics/topicsPerTimeout)
}

// query runs a query about topics within its timeout.
func query[T any](ctx context.Context, f func(context.Context, []string) (T, error), names []string) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(len(names)))
	defer cancel()
	return f(ctx, names)
}

// catchUp is survey.Source.CatchUp within the timeout of a query.
func (l *link) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return l.survey.CatchUp(ctx)
}

// listCurrent is like cluster, for callers that need every topic that was created before the call.
func (l *link) listCurrent(ctx context.Context) error {
	if err := l.catchUp(ctx); err != nil {
		return err
	}
	_, err := l.cluster(ctx)
	return err
}

// cluster describes the source. It fails if its addresses lead to this cluster, or to another than that of a known id.
func (l *link) cluster(ctx context.Context) (survey.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	c, err := l.survey.Cluster(ctx)
	l.topics = c.Topics
	if want := l.source.ClusterID; err == nil && want != "" && c.ID != want {
		err = fmt.Errorf("%s belongs to cluster %s, but the source was cluster %s",
			some(l.source.Connection.Brokers), c.ID, want)
	}
	if err == nil && c.ID == l.ownID {
		err = l.checkNotSelf(ctx)
	}
	return c, err
}

// extent is the log start and the high watermark of a source's partition at one time, or their sums for a topic.
type extent struct {
	start, end int64
	at         time.Time
}

func extentOf(ends []survey.Ends) (extent, error) {
	if len(ends) == 0 {
		return extent{}, errors.New("the source reports no partitions")
	}
	sum := extent{at: time.Now()}
	for i, e := range ends {
		if e.Err != nil {
			return extent{}, fmt.Errorf("partition %d: %w", i, e.Err)
		}
		sum.start += e.Start
		sum.end += e.End
	}
	return sum, nil
}

func storedExtent(r migrate.Record) extent {
	return extent{start: r.SourceStart, end: r.SourceEnd, at: r.Contact}
}

func (e extent) storeIn(r *migrate.Record) {
	r.SourceStart = e.start
	r.SourceEnd = e.end
	r.Contact = e.at.UTC()
}

// merge combines two observations. The offsets of a source only increase.
func (e extent) merge(other extent) extent {
	if other.at.After(e.at) {
		e.at = other.at
	}
	return extent{start: max(e.start, other.start), end: max(e.end, other.end), at: e.at}
}

// after returns the number of offsets that a copy lacks, given the sum of its ends.
func (e extent) after(copied int64) int64 { return max(0, e.end-max(copied, e.start)) }
