package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/phrase"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
)

// SalvageAll is like Salvage, for all volumes of an export, which may have lost commits. Every volume has a copy of the
// list of topics, so the newest one replaces those that are damaged.
func SalvageAll(ctx context.Context, fsys disk.FS, copied []clustertool.Copied) (*Report, error) {
	all := make([]*salvage, len(copied))
	views := make([]*catalog.View, len(copied))
	newest := -1
	for i, c := range copied {
		s := &salvage{fs: fsys, dir: c.Dir, share: c.Share, damage: c.Damage, rowsOmitted: c.RowsOmitted}
		view, err := s.readCatalog()
		if err != nil {
			return nil, err
		}
		all[i] = s
		views[i] = view
		if view != nil && (newest < 0 || view.Followed > views[newest].Followed) {
			newest = i
		}
	}
	forked, err := haveForked(fsys, all, views)
	if err != nil {
		return nil, err
	}
	sum := &Report{}
	var failures error // of the volumes that still have a report
	for i, s := range all {
		s.noteDamage()
		if newest < 0 && s.damage.Total {
			return nil, fmt.Errorf("nothing can be salvaged without %s; restore it, or import a backup", someOf(s.damage.Objects))
		}
		if newest >= 0 && (views[i] == nil || s.incomplete()) {
			from := all[newest].dir
			if forked && views[i] != nil { // No catalog has all topics. The repair of the imported copy merges them.
				from = s.dir
			}
			if err := s.rebuildCatalog(views[i] != nil, from); err != nil {
				return nil, err
			}
		}
		part, err := s.all(ctx)
		if part == nil {
			return nil, err
		}
		sum.Add(part)
		failures = errors.Join(failures, err)
	}
	return sum, failures
}

// haveForked reports whether the readable catalogs have several histories, so that none can replace the others.
func haveForked(fsys disk.FS, all []*salvage, views []*catalog.View) (bool, error) {
	var first *catalog.Stored
	for i, s := range all {
		if views[0] == nil || views[i] == nil {
			continue
		}
		stored, err := catalog.ReadStored(catalog.Directory{FS: fsys, Path: s.dir})
		if err != nil {
			return false, err
		}
		first = cmp.Or(first, stored)
		if first.NeedsMerge(stored) {
			return true, nil
		}
	}
	return false, nil
}

// incomplete reports whether the volume has lost changes, and not only bytes of its files.
func (s *salvage) incomplete() bool {
	return s.damage.Total || s.damage.Commits > 0 || s.rowsOmitted != ""
}

// readCatalog returns nil if the volume has no usable catalog.
func (s *salvage) readCatalog() (*catalog.View, error) {
	view, unusable := catalog.Inspect(ordered{s.fs, s.fs}, s.dir)
	if errors.Is(unusable, catalog.ErrNewerFormat) {
		return nil, unusable
	}
	if unusable != nil || clustertool.CheckShare(view.Share, s.share) == nil {
		return view, nil
	}
	// The volume's log is gone, so its parent was copied, which has removed the volume's partitions since the split.
	s.damage.Total = true
	s.damage.Objects = []string{fmt.Sprintf("v/%d/log/", s.share.Number)}
	return nil, s.removeIf(func(name string) bool { return name != node.LabelName })
}

func (s *salvage) removeIf(unwanted func(name string) bool) error {
	names, err := s.fs.List(s.dir)
	for _, name := range names {
		if err == nil && unwanted(name) {
			err = s.fs.RemoveAll(filepath.Join(s.dir, name))
		}
	}
	return err
}

func (s *salvage) noteDamage() {
	if s.rowsOmitted != "" {
		s.note("LOST: any commits that only the database had, because %s. They are at most those of the last minute in which the volume was served, and none after a clean stop. Transactions may be torn", s.rowsOmitted)
	}
	switch objects := someOf(s.damage.Objects); {
	case s.damage.Total:
		s.note("LOST: all records, groups and transactions of this volume, because of missing or corrupt objects: %s", objects)
	case s.damage.Commits > 0:
		s.note("LOST: %s, because of missing or corrupt objects: %s. Later records were kept, but deleted records may be visible again",
			phrase.Plural(float64(s.damage.Commits), "commit", "commits"), objects)
	case objects != "":
		s.note("an earlier checkpoint and the log have replaced missing or corrupt objects: %s", objects)
	}
}

func (s *salvage) rebuildCatalog(readable bool, from string) error {
	// The other volumes have only copies of the cluster's metadata.
	if s.share.Number == 0 {
		if readable {
			s.note("LOST: any changes to topics, settings, users, ACLs and quotas since the first lost commit may be undone; review them")
		} else {
			s.note("LOST: all users, ACLs, quotas and sources of migrations. Create them again before clients connect")
		}
	}
	if err := catalog.Rebuild(s.fs, s.dir, s.share, from); err != nil {
		return fmt.Errorf("failed to rebuild the catalog of %s: %w", s.dir, err)
	}
	return nil
}

// runIncomplete is like run, for a volume that has lost commits. Any of its partitions may have had records in them.
func (s *salvage) runIncomplete(ctx context.Context) error {
	err := s.removeIf(func(name string) bool {
		if !catalog.IsPartitionDir(name) {
			return name == node.CleanMarker
		}
		p, known := s.known[name]
		if !known {
			s.note("omitted %s: its topic was deleted, or its creation is lost", name)
			return true
		}
		_, err := logfile.CheckTopicID(s.fs, filepath.Join(s.dir, name), p.topicID)
		return !s.share.Has(p.num) || errors.Is(err, logfile.ErrTopicID) // of another volume, or of an earlier topic
	})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.known)) {
		if p := s.known[name]; s.share.Has(p.num) && ctx.Err() == nil {
			log := logcheck.Log{FS: s.fs, Dir: filepath.Join(s.dir, name), TopicID: p.topicID}
			result, err := log.SalvageIncomplete(s.damage.Total)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			s.noteLosses(name, result)
		}
	}
	return errors.Join(ctx.Err(), s.run(ctx))
}
