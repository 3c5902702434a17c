package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/logcheck"
)

// Salvage removes all corrupt data from a fresh export of a cluster's store, and then checks and repairs the directory.
// The report's notes list the losses. If only the catalog is still corrupt, it returns both a report and an error.
func Salvage(ctx context.Context, fsys disk.FS, dir string) (*Report, error) {
	share, err := clustertool.LabeledShare(fsys, dir)
	if err != nil {
		return nil, err
	}
	return (&salvage{fs: fsys, dir: dir, share: share}).all(ctx)
}

func (s *salvage) all(ctx context.Context) (*Report, error) {
	fsys := s.fs
	dir := s.dir
	share := s.share
	s.known = map[string]knownPartition{}
	// A corrupt catalog does not stop the salvage of the logs. It is reported afterwards, with their losses.
	view, catalogErr := catalog.Inspect(ordered{fsys, fsys}, dir)
	if catalogErr == nil {
		for p, t := range partitions(view.Topics) {
			s.known[p.Dir] = knownPartition{p.Num, t.ID}
		}
	}
	if s.incomplete() && catalogErr == nil {
		if err := s.runIncomplete(ctx); err != nil {
			return nil, err
		}
	} else if err := s.run(ctx); err != nil {
		return nil, err
	}
	if catalogErr != nil {
		return &Report{Directory: dir, Notes: s.notes, share: share},
			fmt.Errorf("everything else was salvaged, but the catalog cannot be rebuilt: %w. Copy %s from an earlier export into %s, and run: ottla check --repair %[3]s --accept-catalog", catalogErr, catalog.LogName, dir)
	}
	report, err := Check(ctx, fsys, dir, true)
	if err != nil {
		return nil, err
	}
	report.Notes = append(s.notes, report.Notes...)
	return report, nil
}

type salvage struct {
	fs    disk.FS
	dir   string
	share layout.Share
	known map[string]knownPartition // keyed by directory name; empty if the catalog is corrupt
	notes []string

	damage      clustertool.Damage
	rowsOmitted string // see clustertool.Copied
}

type knownPartition struct {
	num     uint64
	topicID [16]byte
}

func (s *salvage) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

func (s *salvage) run(ctx context.Context) error {
	// Remove the clean shutdown marker, so that the next startup or import of this directory runs crash recovery, which
	// verifies the end of each log.
	if err := s.fs.RemoveAll(filepath.Join(s.dir, node.CleanMarker)); err != nil {
		return err
	}
	groups, err := s.intactStore(node.GroupsDir, "The next startup rebuilds it from the internal topics")
	if groups != nil {
		err = groups.Close()
	}
	if err != nil {
		return err
	}
	producers, err := s.intactStore(node.ProducersDir,
		"The next startup rebuilds it from the logs; a retry of an already deleted batch will be stored again")
	if err != nil {
		return err
	}
	if producers != nil {
		defer producers.Close()
	}
	names, err := s.fs.List(s.dir)
	for _, name := range names {
		if err == nil {
			err = ctx.Err()
		}
		if err == nil && catalog.IsPartitionDir(name) {
			err = s.log(name, producers)
		}
	}
	if err != nil {
		return err
	}
	return s.fs.SyncFS(s.dir)
}

// intactStore opens a cold store for reading, or removes it if it is corrupt. It returns nil if the store is missing or
// was removed.
func (s *salvage) intactStore(name, effect string) (*coldstate.Store, error) {
	dir := filepath.Join(s.dir, name)
	if _, err := s.fs.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	store, err := openVerified(ordered{s.fs, s.fs}, dir)
	if !errors.Is(err, disk.ErrDamaged) && !errors.Is(err, coldstate.ErrCorrupt) {
		return store, err
	}
	s.note("LOST: the store in %s is corrupt. %s", name, effect)
	return nil, s.fs.RemoveAll(dir)
}

func (s *salvage) log(name string, producers *coldstate.Store) error {
	p, known := s.known[name]
	if known && !s.share.Has(p.num) { // a split has left it behind, so its damage is no loss here
		return s.fs.RemoveAll(filepath.Join(s.dir, name))
	}
	checkpoint := int64(-1)
	if known && producers != nil {
		if at, found, err := producers.Checkpoint(p.num); err != nil {
			return err
		} else if found {
			checkpoint = at.Offset
		}
	}
	result, err := logcheck.Log{FS: s.fs, Dir: filepath.Join(s.dir, name), TopicID: p.topicID}.Salvage(checkpoint)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	s.noteLosses(name, result)
	return nil
}

func (s *salvage) noteLosses(name string, result logcheck.Salvaged) {
	for _, loss := range result.Losses {
		if loss.AtEnd && s.incomplete() {
			s.note("LOST: %s, any records from offset %d on. The partition continues at offset %d", name, loss.From, loss.To)
		} else if loss.AtEnd {
			s.note("LOST: %s, all records from offset %d on. Their number is unknown, so the partition continues at offset %d", name, loss.From, loss.To)
		} else {
			s.note("LOST: %s, offsets %d to %d", name, loss.From, loss.To-1)
		}
	}
	if result.StartLost {
		s.note("LOST: %s, the log start. Records that were deleted may be visible again", name)
	}
}
