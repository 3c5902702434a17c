package catalog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/disk"
)

// If the volumes of a cluster lose their newest commits, their catalogs still have one history, but that of volume 0
// may no longer be the newest. The others cannot go back, because they may have records of a new topic, or have removed
// a deleted one. So all of them advance to the newest, while no broker runs.

const (
	// lostIDsMax exceeds the producer ids that lost commits can have reserved, even with 200 new controllers.
	lostIDsMax = 256 * jumpMax
	// lostRevisionsMax exceeds the steps that can be lost. A broker that was left running then gets a snapshot, which
	// it checks against its copy, instead of steps from another history.
	lostRevisionsMax = 1 << 20
)

// Directory is the data directory of a volume, whose catalog is not open.
type Directory struct {
	FS   disk.FS
	Path string
}

// Align advances the catalogs of all volumes of a cluster to the newest among them. Each keeps its run number and its
// tables, which no other has. It may be repeated after an interruption.
func Align(all []Directory) error { return align(all, func(*state, *uint64) {}) }

// SkipLost is like Align, but also skips the producer ids and revisions that lost commits may have used, and replaces
// the named topic, if it exists, by an empty one with the same settings.
func SkipLost(all []Directory, topic string) error {
	return align(all, func(s *state, revision *uint64) {
		*revision += lostRevisionsMax
		if s.pidEnd > 0 && s.pidEnd < pidJumpEnd {
			s.pidEnd += lostIDsMax
		}
		if t := s.byName[topic]; t != nil {
			s.mustApply(&change{kind: kindTopicDeleted, id: t.id})
			s.mustApply(&change{kind: kindTopicPurged, id: t.id})
			s.mustApply(&change{
				kind: kindTopicCreated, name: topic, id: newID(), settings: settingsOf(t.configs),
				num: s.nextNum, count: t.ranges.count(), pid: s.pidEnd,
			})
		}
	})
}

// followed returns the result of Catalog.Revision for a stored catalog.
func (l *loaded) followed() uint64 {
	if l.state.share.Number == 0 {
		return l.revision + 1
	}
	return l.state.followed
}

// align gives all volumes the newest catalog, with the changes of edit.
func align(all []Directory, edit func(s *state, revision *uint64)) error {
	var newest *state
	var revision uint64
	for _, d := range all {
		l, err := loadChangeLog(d.FS, d.Path)
		if errors.Is(err, fs.ErrNotExist) && len(all) == 1 { // the commit that created it was lost
			return nil
		} else if err != nil {
			return err
		}
		if newest == nil || l.followed() > revision {
			newest, revision = l.state, l.followed()
		}
	}
	edit(newest, &revision)
	for _, d := range all {
		if err := d.advance(*newest, revision); err != nil {
			return fmt.Errorf("failed to update the catalog in %s: %w", d.Path, err)
		}
	}
	return nil
}

// advance replaces the catalog by next, unless it already has that revision.
func (d Directory) advance(next state, revision uint64) error {
	l, err := loadChangeLog(d.FS, d.Path)
	if err != nil || l.followed() == revision {
		return err
	}
	own := l.state
	if err := d.discardPurged(own, &next); err != nil {
		return err
	}
	next.share, next.directoryID, next.run, next.tables = own.share, own.directoryID, own.run, own.tables
	j := &changeLog{fs: d.FS, dir: d.Path, revision: l.revision}
	if next.followed = revision; own.share.Number == 0 {
		next.followed, j.revision = 0, revision-1
	}
	if err := j.rewrite(&next); err != nil {
		return err
	}
	return j.close()
}

// discardPurged leaves the partitions of the topics that next no longer has to the log store, which removes them at
// startup. They would otherwise become part of a new topic with the same name.
func (d Directory) discardPurged(own, next *state) error {
	purged := map[string]bool{}
	for _, topics := range []map[[16]byte]*topicState{own.topics, own.deleting} {
		for id, t := range topics {
			if next.unpurged(id) == nil {
				purged[t.name], purged[stateTopicName(id)] = true, true
			}
		}
	}
	names, err := d.FS.List(d.Path)
	if err != nil {
		return err
	}
	for _, name := range names {
		if topic, _, ok := parsePartitionDir(name); ok && purged[topic] {
			suffix := fmt.Sprintf(".%x%s", newID(), deletedDirSuffix)
			gone := name[:min(len(name), fileNameBytesMax-len(suffix))] + suffix
			if err := d.FS.Rename(filepath.Join(d.Path, name), filepath.Join(d.Path, gone)); err != nil {
				return err
			}
		}
	}
	return nil
}
