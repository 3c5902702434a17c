package catalog

import (
	"errors"
	"path/filepath"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/layout"
)

// Rebuild replaces the catalog of one volume of an export with that in the directory from, which may be dir.
// Volume 0 keeps its own users, ACLs and quotas if its catalog is readable, and gets none otherwise.
func Rebuild(fsys disk.FS, dir string, share layout.Share, from string) error {
	source, err := loadChangeLog(fsys, from)
	if err != nil {
		return err
	}
	s := source.state
	if s.share.Number == 0 {
		s.followed = source.revision + 1
	}
	s.share = share
	s.directoryID = newID()
	clear(s.tables)
	clear(s.tableBytes)
	if own, err := loadChangeLog(fsys, dir); err == nil {
		s.run = max(s.run, own.state.run)
		if share.Number == 0 {
			s.tables = own.state.tables
			s.tableBytes = own.state.tableBytes
		}
	}
	s.run = restoredRun(s.run, time.Now()) // Batches may be from runs that the catalog has lost.
	j := &changeLog{fs: fsys, dir: dir, revision: s.followed - 1}
	if share.Number == 0 {
		s.followed = 0
	}
	if err := j.rewrite(s); err != nil {
		return err
	}
	return errors.Join(j.close(), fsys.RemoveAll(filepath.Join(dir, metaPropertiesName)))
}
