package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

const (
	// A broker's local directory contains the identity file identityName, and the copies of volumes; see VolumeDir.
	identityName     = "ottla-broker.json"
	volumeDir        = "volume"
	identityBytesMax = 32 << 10
	// firstID is the first automatically allocated broker id. Lower ids are reserved for brokers that set node.id.
	firstID = 1001
	// idLimit is the upper bound of allocated broker ids. An object in id/ with a higher number belongs to another
	// program.
	idLimit = 1 << 24
)

// ErrRestored is returned if the store is in an older state than this broker last saw.
var ErrRestored = errors.New("the store was replaced or restored from an older backup")

// ErrForeign is returned if the local directory contains anything other than a broker's copy of a store.
var ErrForeign = errors.New("the directory contains data that is not a local copy of a store")

// identity is the state that a broker persists in its local directory.
type identity struct {
	Format  int    `json:"format"`
	ID      int32  `json:"id"`      // the automatically allocated broker id, or 0
	Process uint64 `json:"process"` // Entry.Process of the last process that used the directory
	// The progress of volume 0, and that of the others by number, reveals a rollback of the store.
	progress
	Volumes map[uint32]progress `json:"volumes,omitempty"`
}

// IsCopy reports whether dir is the directory in which a broker of a cluster caches data from the object store.
func IsCopy(fsys disk.FS, dir string) bool {
	_, err := fsys.Stat(filepath.Join(dir, identityName))
	return err == nil
}

// directory is the local directory of a broker. Holding its lock proves that the process that used it last has exited.
type directory struct {
	fs   disk.FS
	path string
	lock io.Closer
	last identity
}

// openDirectory creates the directory if necessary, locks it, and reads its identity file.
func openDirectory(fsys disk.FS, path string) (d *directory, err error) {
	names, err := fsys.List(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// Check the content before anything is written, because the broker later deletes the volumes' directories.
	known := slices.Contains(names, identityName)
	for _, name := range names {
		if isVolumeDir(name) && !known && !volume.IsCopy(fsys, filepath.Join(path, name)) {
			return nil, fmt.Errorf("%w: %s (if this was a broker's local copy, you can delete it)", ErrForeign, filepath.Join(path, name))
		}
		if !isVolumeDir(name) && !strings.HasPrefix(name, identityName) && name != "lost+found" {
			return nil, fmt.Errorf("%w: %s contains %s", ErrForeign, path, name)
		}
	}
	if err := disk.MakeDir(fsys, path); err != nil {
		return nil, err
	}
	d = &directory{fs: fsys, path: path}
	name := filepath.Join(path, identityName)
	if d.lock, err = fsys.Lock(name + ".lock"); err != nil {
		return nil, err
	}
	text, err := disk.ReadFile(fsys, name, identityBytesMax)
	if err == nil {
		err = json.Unmarshal(text, &d.last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		const advice = "you can delete this file; the broker then gets a new id unless node.id is set"
		return nil, errors.Join(fmt.Errorf("%s: %w (%s)", name, err, advice), d.lock.Close())
	}
	return d, nil
}

// saveIdentity atomically replaces the identity file.
func (d *directory) saveIdentity(i identity) error {
	i.Format = formatVersion
	text, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return disk.WriteFileAtomic(d.fs, filepath.Join(d.path, identityName), text)
}

// discardCopy removes the volumes' files that an earlier process cached on the local disk. A takeover never reuses
// them.
func (d *directory) discardCopy() error {
	names, err := d.fs.List(d.path)
	for _, name := range names {
		if err == nil && isVolumeDir(name) {
			err = d.fs.RemoveAll(filepath.Join(d.path, name))
		}
	}
	if err != nil {
		return fmt.Errorf("failed to remove the old local copy: %w", err)
	}
	return nil
}

const idPrefix = "id/"

func idName(id int32) string { return fmt.Sprintf("%s%08x", idPrefix, ^uint32(id)) }

// parseID returns the broker id in an object name, or 0 if allocateID could not have created that name.
func parseID(name string) int32 {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, idPrefix), 16, 32)
	if id := int32(^uint32(n)); err == nil && id >= firstID && id < idLimit && idName(id) == name {
		return id
	}
	return 0
}

// allocateID claims a broker id that has never been allocated.
func allocateID(ctx context.Context, s objects.Store, process uint64) (int32, error) {
	isID := func(name string) bool { return parseID(name) != 0 }
	names, err := objects.Find(ctx, s, idPrefix, idName(idLimit), 1, isID)
	if err != nil {
		return 0, err
	}
	id := int32(firstID)
	if len(names) > 0 {
		id = parseID(names[0]) + 1
	}
	for ; ; id++ {
		claimed, err := objects.Claim(ctx, s, idName(id), []byte(strconv.FormatUint(process, 16)))
		if claimed || err != nil {
			return id, err
		}
	}
}
