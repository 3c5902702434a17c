package catalog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// After the volumes of a cluster have lost their newest commits, all of them get the same catalog, while no broker
// runs; merge.go chooses it. The choice depends on histories that the new catalog replaces, so it is stored first.

// AlignedName is the file in volume 0 that holds the catalog which the volumes are about to get.
const AlignedName = ".ottla-aligned"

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

// Align gives all volumes of a cluster one catalog, and returns the result of DescribeAlign. Volume 0 must be first.
// Each keeps its run number and its tables, which no other has. Align may be repeated after an interruption.
func Align(all []Directory) (notes []string, err error) { return align(all, func(*state, *uint64) {}) }

// SkipLost is like Align, but also skips the producer ids and revisions that lost commits may have used, and replaces
// the named topic, if it exists, by an empty one with the same settings.
func SkipLost(all []Directory, topic string) error {
	_, err := align(all, func(s *state, revision *uint64) {
		*revision += lostRevisionsMax
		if s.pidEnd > 0 && s.pidEnd < pidJumpEnd {
			s.pidEnd += lostIDsMax
		}
		if t := s.byName[topic]; t != nil {
			s.mustApply(&change{kind: kindTopicDeleted, id: t.id})
			s.mustApply(&change{kind: kindTopicPurged, id: t.id})
			s.mustApply(&change{
				kind:     kindTopicCreated,
				name:     topic,
				id:       newID(),
				settings: settingsOf(t.configs),
				num:      s.nextNum,
				count:    t.ranges.count(),
				pid:      s.pidEnd,
			})
		}
	})
	return err
}

// followed returns the result of Catalog.Revision for a stored catalog.
func (l *loaded) followed() uint64 {
	if l.state.share.Number == 0 {
		return l.revision + 1
	}
	return l.state.followed
}

// align is Align, with the changes of edit.
func align(all []Directory, edit func(s *state, revision *uint64)) (notes []string, err error) {
	if err := finishAlign(all); err != nil {
		return nil, err
	}
	var stored []*Stored
	for i, d := range all {
		s, err := ReadStored(d)
		if errors.Is(err, fs.ErrNotExist) && len(all) == 1 { // the commit that created it was lost
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if i == 0 || stored[0].Compare(s).Forked {
			stored = append(stored, s)
		}
	}
	m := merge(stored)
	edit(m.next, &m.revision)
	m.next.tables = nil // they have secrets
	aligned := encodeSnapshot(m.revision, m.next)
	if _, err := parseChangeLog(aligned); err != nil {
		return nil, fmt.Errorf("failed to merge the catalogs of the volumes: %w", err)
	}
	if err := disk.WriteFileAtomic(all[0].FS, filepath.Join(all[0].Path, AlignedName), aligned); err != nil {
		return nil, err
	}
	return m.notes, finishAlign(all)
}

// finishAlign gives all volumes the catalog in AlignedName, if that exists.
func finishAlign(all []Directory) error {
	first, name := all[0], filepath.Join(all[0].Path, AlignedName)
	b, err := disk.ReadFile(first.FS, name, logBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	aligned, err := parseChangeLog(b)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, d := range all {
		if err := d.advance(*aligned.state, aligned.revision); err != nil {
			return fmt.Errorf("failed to update the catalog in %s: %w", d.Path, err)
		}
	}
	// Remove the file last, so that the next call can finish after a crash.
	if err := first.FS.Remove(name); err != nil {
		return err
	}
	return first.FS.SyncDir(first.Path)
}

// advance replaces the catalog by next, unless it has reached that revision.
func (d Directory) advance(next state, revision uint64) error {
	l, err := loadChangeLog(d.FS, d.Path)
	if err != nil || l.followed() >= revision {
		return err
	}
	own := l.state
	if err := d.movePartitions(own, &next); err != nil {
		return err
	}
	// These fields belong to the volume, and are not replaced.
	next.share = own.share
	next.directoryID = own.directoryID
	next.run = own.run
	next.tables = own.tables
	j := &changeLog{fs: d.FS, dir: d.Path, revision: l.revision}
	next.followed = revision
	if own.share.Number == 0 {
		next.followed = 0
		j.revision = revision - 1
	}
	if err := j.rewrite(&next); err != nil {
		return err
	}
	return j.close()
}

// place is where a catalog has a partition.
type place struct {
	num   uint64
	dir   string
	topic [16]byte
}

// placesOf returns all partitions of s, including those of state topics and of deleted topics.
func placesOf(s *state) (all []place) {
	for _, t := range slices.Concat(viewTopics(s.topics), viewTopics(s.deleting)) {
		for _, p := range t.Partitions {
			all = append(all, place{num: p.Num, dir: p.Dir, topic: t.ID})
		}
	}
	return all
}

// movePartitions gives each directory the name that its partition has in next. It leaves those that next lacks to the
// log store, which removes them at startup. They would otherwise become part of a new topic with the same name.
func (d Directory) movePartitions(own, next *state) error {
	targets := map[uint64]place{}
	for _, p := range placesOf(next) {
		targets[p.num] = p
	}
	names, err := d.FS.List(d.Path)
	if err != nil {
		return err
	}
	exists := map[string]bool{}
	for _, name := range names {
		exists[name] = true
	}
	left := slices.DeleteFunc(placesOf(own), func(p place) bool { return !exists[p.dir] || targets[p.num] == p })
	// One move may free the name for another. If a name stays in use, an interrupted run has made that move.
	for before := 0; len(left) != before; {
		var waiting []place
		for _, from := range left {
			to := targets[from.num]
			if exists[to.dir] {
				waiting = append(waiting, from)
				continue
			}
			if err := d.move(from, to); err != nil {
				return err
			}
			exists[from.dir] = false
			exists[to.dir] = to.dir != ""
		}
		before = len(left)
		left = waiting
	}
	return nil
}

// move renames the directory of a partition. If to is zero, it marks the directory as deleted.
func (d Directory) move(from, to place) error {
	source := filepath.Join(d.Path, from.dir)
	if to.dir == "" {
		suffix := fmt.Sprintf(".%x%s", newID(), deletedDirSuffix)
		to.dir = from.dir[:min(len(from.dir), fileNameBytesMax-len(suffix))] + suffix
	} else if to.topic != from.topic {
		name := filepath.Join(source, logfile.MetadataFileName)
		if err := disk.WriteFileAtomic(d.FS, name, logfile.EncodeMetadata(to.topic)); err != nil {
			return err
		}
	}
	return d.FS.Rename(source, filepath.Join(d.Path, to.dir))
}
