package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

// A rewind is an event after which a directory may lack changes that clients have seen: a restore, an import, an
// accepted loss or catalog, or a failover of the database. Version 0.7 keeps two files for this, which it must still
// find after a rollback. readRewind combines them with the file that has the time.

const (
	// RestoredIDsName is the file with the end of the producer ids that a directory had at its last restore.
	RestoredIDsName = ".ottla-restored-ids"
	// RewindName is the file with a rewindRecord.
	RewindName     = ".ottla-rewind"
	rewindBytesMax = 4096
)

// rewind describes the last rewinds of a directory. It is zero if there has been none.
type rewind struct {
	last        time.Time // of any kind
	restored    time.Time // of any kind but a failover
	failedOver  time.Time // see transactor.Options.PossibleLoss
	restoredIDs int64     // see transactor.Options.RestoredIDs
}

// rewindRecord is the last rewind other than a failover.
type rewindRecord struct {
	// Time is that of the first startup after the rewind, and zero until then.
	Time time.Time `json:"time"`
	// RestoredIDs repeats the other file. If the two differ, version 0.7 has started after a later restore.
	RestoredIDs int64 `json:"restored_ids"`
}

// MarkRewind makes the next startup in dir record a rewind.
func MarkRewind(fsys disk.FS, dir string) error {
	return disk.WriteFileAtomic(fsys, filepath.Join(dir, RewindName), []byte("{}\n"))
}

// AcceptCatalog is catalog.Accept, and also marks the rewind. The caller must have locked dir.
func AcceptCatalog(fsys disk.FS, dir string) (catalog.End, error) {
	end, err := catalog.Accept(fsys, dir)
	if err != nil {
		return end, err
	}
	return end, MarkRewind(fsys, dir)
}

// recordRestore records a rewind if dir is marked as restored. idEnd is the end of the producer ids in the catalog. It
// must precede Catalog.BeginRun, which removes the mark.
func recordRestore(fsys disk.FS, dir string, idEnd int64) error {
	_, err := fsys.Stat(filepath.Join(dir, catalog.RestoredName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := writeRestoredIDs(fsys, dir, idEnd); err != nil {
		return err
	}
	return MarkRewind(fsys, dir)
}

func writeRestoredIDs(fsys disk.FS, dir string, end int64) error {
	return disk.WriteFileAtomic(fsys, filepath.Join(dir, RestoredIDsName), fmt.Appendln(nil, end))
}

// loadRewind sets h.rewind. It must precede the reservation of producer ids.
func (h *home) loadRewind() (err error) {
	now := time.Now()
	h.rewind, err = readRewind(h.fs, h.dir, h.catalog.ProducerIDEnd(), now)
	if err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	if h.rewind.last.Equal(now) {
		h.logger.Info("the data was restored, imported or repaired; new schema ids skip ahead, and the retention of committed offsets starts again", "dir", h.dir)
	}
	return nil
}

// readRewind returns the rewinds of dir. It durably replaces a value that is pending or invalid with idEnd or now.
// Both are safe: more producers get a new id, more schema ids are skipped, and offsets are kept for longer.
func readRewind(fsys disk.FS, dir string, idEnd int64, now time.Time) (rewind, error) {
	failover, err := readFailover(fsys, dir)
	if err != nil {
		return rewind{}, err
	}
	ids, restored, err := readRestoredIDs(fsys, dir, idEnd)
	if err != nil {
		return rewind{}, err
	}
	r := rewind{last: failover.Time, failedOver: failover.Time, restoredIDs: ids}
	name := filepath.Join(dir, RewindName)
	text, err := disk.ReadFile(fsys, name, rewindBytesMax)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing && !restored {
		return r, nil
	}
	// A mark that root has made with `ottla check --accept-catalog` cannot be read, but can be replaced.
	if err != nil && !missing && !errors.Is(err, fs.ErrPermission) {
		return rewind{}, err
	}
	var record rewindRecord
	err = json.Unmarshal(text, &record)
	isPending := record.Time.IsZero() // see MarkRewind
	predatesRestore := record.RestoredIDs != ids
	if err != nil || isPending || predatesRestore {
		record = rewindRecord{Time: now.UTC(), RestoredIDs: ids}
		text, err = json.Marshal(record)
		if err != nil {
			return rewind{}, err
		}
		if err := disk.WriteFileAtomic(fsys, name, append(text, '\n')); err != nil {
			return rewind{}, err
		}
	}
	r.restored = record.Time
	if record.Time.After(r.last) {
		r.last = record.Time
	}
	return r, nil
}

// readRestoredIDs returns the end of the producer ids that are older than the last restore of dir, if it has had one.
func readRestoredIDs(fsys disk.FS, dir string, idEnd int64) (end int64, restored bool, _ error) {
	text, err := disk.ReadFile(fsys, filepath.Join(dir, RestoredIDsName), rewindBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	digits, whole := strings.CutSuffix(string(text), "\n")
	end, err = strconv.ParseInt(digits, 10, 64)
	if err != nil || !whole || end > idEnd {
		return idEnd, true, writeRestoredIDs(fsys, dir, idEnd)
	}
	return end, true, nil
}
