package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// changeOnlyRate serves a start that could not examine its source. An overloaded source is the main reason to lower the
// rate, so that must not need the source. It returns cause unless the request has a rate, and selects running copies
// by the connection that they already use.
func (m *Manager) changeOnlyRate(ctx context.Context, j *job, cause error) error {
	if j.request.BytesPerSecond == nil || j.request.As != "" || ctx.Err() != nil {
		return cause
	}
	sources := m.sources()
	running := filter(m.copies().in(migrate.Copying), func(c topicCopy) bool {
		return j.patterns.match(c.Name) && sameConnection(sources[c.Source].Connection, *j.request.Source)
	})
	names := running.names()
	isRunning := running.nameSet()
	isNew := func(row migrate.Topic) bool { return row.State == migrate.Blocked && !isRunning[row.Name] }
	// If the request also selects a topic that is not running, it asks for more than a new rate.
	if len(j.patterns.unmatched(names)) > 0 || slices.ContainsFunc(j.result.Topics, isNew) {
		return cause
	}
	if err := j.confirmClient(ctx); err != nil {
		return err
	}
	if err := m.setRate(sources[running[0].Source].ClusterID, *j.request.BytesPerSecond); err != nil {
		return errors.Join(cause, fmt.Errorf("failed to change the rate: %w", err))
	}
	j.result = migrate.Response{}
	for _, c := range running {
		j.result.Topics = append(j.result.Topics, migrate.Topic{
			Name:       c.Name,
			Source:     j.request.Source.Brokers,
			State:      c.State,
			Partitions: int32(c.PartitionCount()),
			Started:    c.Started,
		})
	}
	j.warnf("only the rate was changed, and no topic was added, because the source could not be examined: %v", cause)
	return nil
}

// setRate stores the rate for all connections to a cluster.
func (m *Manager) setRate(clusterID string, bytesPerSecond int64) error {
	m.write.Lock()
	defer m.write.Unlock()
	return m.opts.Catalog.SetEntries(catalog.TableSources, rateEntries(m.sources(), clusterID, bytesPerSecond))
}

// rateEntries returns the changes that give all connections to a cluster the rate.
func rateEntries(sources map[string]migrate.Source, clusterID string, bytesPerSecond int64) (entries []catalog.Entry) {
	for key, s := range sources {
		if s.ClusterID == clusterID && s.BytesPerSecond != bytesPerSecond {
			s.BytesPerSecond = bytesPerSecond
			entries = append(entries, catalog.Entry{Key: key, Value: encode(s)})
		}
	}
	return entries
}

// isBlocked reports whether a start has failed because of one of its topics.
func (j *job) isBlocked() bool {
	return slices.ContainsFunc(j.result.Topics, func(row migrate.Topic) bool { return row.State == migrate.Blocked })
}
