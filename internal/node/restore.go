package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

const (
	// RestoredIDsName is the file with the end of the producer ids that a directory had at its last restore.
	RestoredIDsName     = ".ottla-restored-ids"
	restoredIDsBytesMax = 4096
)

// updateRestoredIDs returns the end of the producer ids that are older than the last restore of dir, or 0 if it has had
// none. current is their end in the catalog. It must precede Catalog.BeginRun, which removes the mark of a restore.
func updateRestoredIDs(fsys disk.FS, dir string, current int64) (int64, error) {
	name := filepath.Join(dir, RestoredIDsName)
	save := func() error { return disk.WriteFileAtomic(fsys, name, fmt.Appendln(nil, current)) }
	_, err := fsys.Stat(filepath.Join(dir, catalog.RestoredName))
	if err == nil {
		return current, save()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	text, err := disk.ReadFile(fsys, name, restoredIDsBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	digits, whole := strings.CutSuffix(string(text), "\n")
	end, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || !whole || end > current { // The current end is safe: it only gives more producers a new id.
		return current, save()
	}
	return end, nil
}
