package manager

import (
	"context"
	"fmt"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A backup of a standby has its connection to the primary. If it followed that when it is opened, it would copy the
// mistake that it is meant to undo. So its sources are paused, durably, until a start stores them again.

// PauseSources sets migrate.Source.Paused for all stored sources. It must precede the manager and the copiers.
func PauseSources(c *catalog.Catalog) error {
	var entries []catalog.Entry
	for key, s := range storedSources(c) {
		if !s.Paused && len(s.Connection.Brokers) > 0 { // An invalid source is never followed.
			s.Paused = true
			entries = append(entries, catalog.Entry{Key: key, Value: encode(s)})
		}
	}
	if err := c.SetEntries(catalog.TableSources, entries); err != nil {
		return fmt.Errorf("failed to pause the copies from other clusters: %w", err)
	}
	return nil
}

// awaitResume returns true once a source is not paused, or false if ctx is cancelled before.
func (m *Manager) awaitResume(ctx context.Context, key string) bool {
	s := m.sources()[key]
	if !s.Paused {
		return true
	}
	m.opts.Logger.Warn("the copies of a source are paused, because the data was restored or opened as a backup; to follow it again, run `ottla migrate start`", "source", some(s.Connection.Brokers))
	cs := m.copies().bySource()[key].in(migrate.Copying)
	m.setProblem(cs, migrate.ErrPaused)
	defer func() { m.setProblem(m.reread(cs).in(migrate.Copying), nil) }()
	for m.sources()[key].Paused {
		if !timing.Sleep(ctx, copyingInterval) {
			return false
		}
	}
	return true
}
