package node

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/journal"
)

// Names in the data directory that belong to no other package.
const (
	lockName     = ".lock"
	cleanName    = ".ottla-clean"
	producersDir = "producers"
)

// CleanMarker is the name of the file that a clean stop leaves behind.
const CleanMarker = cleanName

// ProducersDir is the name of the directory of the cold store.
const ProducersDir = producersDir

// LockName is the name of the file that a running process has locked.
const LockName = lockName

// UnfinishedRestoreName is the name of the catalog in a copy that `ottla restore` has not finished. It is not hidden,
// so that earlier versions reject the directory too.
const UnfinishedRestoreName = catalog.LogName + ".unfinished-restore"

// cleanContent is the whole marker: its format version, for people to read.
const cleanContent = "ottla clean stop, format 1\n"

// ErrInUse says that another process has the data directory.
var ErrInUse = errors.New("data directory is in use")

// directory is a locked data directory.
type directory struct {
	fs    disk.FS
	dir   string
	lock  io.Closer
	clean bool // the last run stopped cleanly, or there was none

	made   []string // what this start had to make: the data directory, and those above it; empty: there was one
	failed bool     // the start, before it served clients: nobody has data in what it made
}

// checkDirectory finds out, without a change, whether a directory can be that of a broker.
func checkDirectory(fsys disk.FS, dir string) error {
	if err := volume.CheckUnmarked(fsys, dir); err != nil {
		return err
	}
	if err := RefuseVolumes(fsys, dir); err != nil {
		return err
	}
	err := catalog.CheckDirectory(fsys, dir)
	if !errors.Is(err, catalog.ErrForeignDirectory) {
		return nil // what cannot be looked at fails later, with its reason
	}
	if member.IsCopy(fsys, dir) {
		return fmt.Errorf("%s holds a local copy of a cluster's data; specify the cluster's store with --store, or choose another directory with --data DIR", dir)
	}
	if lost := LostCatalog(fsys, dir); lost != nil {
		return fmt.Errorf("%w (to start without this data, choose an empty directory with --data DIR)", lost)
	}
	return fmt.Errorf("%w (it may belong to Kafka or another program; choose another directory with --data DIR, and copy the topics of a running Kafka with `ottla migrate`)", err)
}

// LostCatalog is an error for a data directory without its catalog, which says what to do. It is nil for one that has it, and for any other directory.
func LostCatalog(fsys disk.FS, dir string) error {
	if _, err := fsys.Stat(filepath.Join(dir, catalog.LogName)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if hasFile(fsys, dir, UnfinishedRestoreName) {
		return fmt.Errorf("%s is an unfinished restore, and may lack data; if `ottla restore` no longer runs, repeat it", dir)
	}
	for _, own := range []string{cleanName, producersDir, groupsDir} {
		if _, err := fsys.Stat(filepath.Join(dir, own)); err == nil {
			return fmt.Errorf("the data directory %s has lost its %s, which stores its topics, settings, users and ACLs; the records still exist, so "+
				"restore the file from a backup, even an older one, and then run %s", dir, catalog.LogName, acceptCommand(dir))
		}
	}
	return nil
}

// openDirectory makes and locks a data directory. It returns what it has even with an error, to be unlocked.
func openDirectory(fsys disk.FS, dir string) (*directory, error) {
	d := &directory{fs: fsys, dir: dir}
	var missing []string
	for at := filepath.Clean(dir); ; at = filepath.Dir(at) {
		if _, err := fsys.Stat(at); !errors.Is(err, fs.ErrNotExist) || at == filepath.Dir(at) { // a drive may be missing too
			break
		}
		missing = append(missing, at)
	}
	if err := disk.MakeDir(fsys, dir); err != nil {
		removeEmpty(fsys, missing)
		return d, fmt.Errorf("cannot create the data directory %s: %w (choose another with --data DIR)", dir, err)
	}
	var err error
	d.lock, err = fsys.Lock(filepath.Join(dir, lockName))
	switch {
	case errors.Is(err, disk.ErrLocked):
		return d, fmt.Errorf("%w: %s is locked by another process; stop that process, or choose another directory with --data DIR", ErrInUse, dir)
	case err != nil:
		removeEmpty(fsys, missing)
		return d, fmt.Errorf("cannot lock the data directory %s: %w", dir, err)
	}
	// Another process may have used it before it was locked.
	if names, err := fsys.List(dir); err == nil && len(names) == 1 {
		d.made = missing
	}
	return d, nil
}

// discard removes what a start has made that failed. What cannot be removed does not harm: the next start goes on with it.
// The directory is renamed first, because a crash during its removal would leave a part of it, which looks like damage.
func (d *directory) discard() {
	aside := d.made[0] + ".discarded"
	if _, err := d.fs.Stat(aside); !errors.Is(err, fs.ErrNotExist) || d.fs.Rename(d.made[0], aside) != nil {
		_ = d.fs.RemoveAll(d.made[0]) // Windows does not rename a directory with open files.
	} else if d.fs.SyncDir(filepath.Dir(aside)) == nil {
		_ = d.fs.RemoveAll(aside)
	}
	removeEmpty(d.fs, d.made[1:])
}

func removeEmpty(fsys disk.FS, dirs []string) {
	for _, dir := range dirs {
		if _, err := fsys.Stat(dir); err == nil { // else it was not made: there is nothing, or a link to a volume that is not mounted
			_ = fsys.Remove(dir) // another process may have put something there
		}
	}
}

// StoppedCleanly says whether a data directory has the marker of a clean stop. One that is not this version's is an error.
func StoppedCleanly(fsys disk.FS, dir string) (bool, error) {
	marker := filepath.Join(dir, cleanName)
	content, err := disk.ReadFile(fsys, marker, int64(len(cleanContent)))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case errors.Is(err, disk.ErrTooLarge) || err == nil && string(content) != cleanContent:
		err = fmt.Errorf("the shutdown marker %s has an unknown format; a newer version of Ottla may have written this directory", marker)
		if disk.IsOrdered(fsys) {
			err = disk.Damaged(fsys, marker, 0, int64(len(cleanContent)), err)
		}
	}
	return err == nil, err
}

// dropDamagedJournal removes a journal that is incomplete or corrupt after a clean stop, when it holds no records. It
// must run while the marker of that stop exists, because a startup without the marker takes the damage for a loss.
func (h *home) dropDamagedJournal() error {
	if disk.IsOrdered(h.fs) {
		return nil
	}
	if clean, err := StoppedCleanly(h.fs, h.dir); err != nil || !clean {
		return err
	}
	// Records show that the marker is from another copy of the directory. The replay deals with them, and with errors.
	if records, corrupt, _ := journal.Read(h.fs, h.dir); !corrupt || len(records) > 0 {
		return nil
	}
	h.logger.Info("replacing a damaged journal; nothing is lost, because the broker stopped cleanly", "dir", h.dir)
	if err := removeJournal(h.fs, h.dir); err != nil {
		return err
	}
	return h.fs.SyncDir(h.dir)
}

// begin learns how the last run ended, and takes its marker away durably before anything is written.
func (d *directory) begin() error {
	clean, err := StoppedCleanly(d.fs, d.dir)
	if err != nil || !clean {
		return err // without a marker: a catalog that is made now says that there was no run
	}
	if err := d.fs.Remove(filepath.Join(d.dir, cleanName)); err != nil {
		return err
	}
	if err := d.fs.SyncDir(d.dir); err != nil {
		return err
	}
	d.clean = true
	return nil
}

// finish marks a clean stop. Everything else is durable by now.
func (d *directory) finish() error {
	return disk.WriteFileAtomic(d.fs, filepath.Join(d.dir, cleanName), []byte(cleanContent))
}

func (d *directory) unlock() error {
	if d.lock == nil {
		return nil
	}
	return d.lock.Close()
}
