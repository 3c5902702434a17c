package manager

import (
	"context"

	"ottla/internal/protocol/migrate"
)

// standbyManager owns the state that a standby has in addition to its copies: its patterns (scope.go), the list of its
// last round (inventory.go), and the offsets that wait for records (holdback.go). It also reports on them
// (standby_report.go). It starts and ends no copy; the Manager does, and calls it.
//
// It shares the locks of copyState, because a standby changes together with its copies, and a snapshot of offsets
// together with their trackers.
type standbyManager struct {
	*copyState

	// These are the checks of the Manager that apply to other kinds of copies too.
	readSource      func(context.Context, *link) sourceState
	recordOmissions func(topicCopy) []migrate.Difference

	// All are guarded by mu, and have the key of the source.
	standbys map[string]storedStandby // as stored; a change also needs write
	lists    map[string]inventory     // A move or a restore has one too, but only that of a standby is stored.
	held     map[string]*holdback
}

func newStandbyManager(owner *Manager) *standbyManager {
	m := &standbyManager{
		copyState:       owner.copyState,
		readSource:      owner.readSource,
		recordOmissions: owner.recordOmissions,
		standbys:        map[string]storedStandby{},
		lists:           map[string]inventory{},
		held:            map[string]*holdback{},
	}
	m.loadStandbys()
	return m
}
