package clustertool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/userfile"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/logfile"
)

// An export looks like the directory of a broker that has crashed, in which a short or missing segment is normal. So
// only an inventory reveals that a backup was copied in part. It is the content of catalog.RestoredName, because the
// first start removes that file before it changes a segment.

// inventoryBytesMax limits the size of an inventory. It suffices for about three million segments.
const inventoryBytesMax = 256 << 20

type inventory struct {
	Files map[string]fileSum `json:"files"` // by slash-separated path
}

type fileSum struct {
	Bytes int64  `json:"bytes"`
	CRC   uint32 `json:"crc32c"`
}

func sumFile(ctx context.Context, fsys disk.FS, dir, name string) (sum fileSum, err error) {
	if err := ctx.Err(); err != nil {
		return sum, err
	}
	f, err := fsys.Open(filepath.Join(dir, filepath.FromSlash(name)))
	if err != nil {
		return sum, err
	}
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	sum.Bytes, err = io.Copy(h, io.NewSectionReader(f, 0, 1<<62))
	sum.CRC = h.Sum32()
	return sum, errors.Join(err, f.Close())
}

// writeInventory records the segments in dir, and the other named files if they exist. This marks dir as restored.
func writeInventory(ctx context.Context, fsys disk.FS, dir string, others ...string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	var files []string
	for _, name := range names {
		if slices.Contains(others, name) {
			files = append(files, name)
		}
		if !catalog.IsPartitionDir(name) {
			continue
		}
		inside, err := fsys.List(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		for _, file := range inside {
			if path.Ext(file) == logfile.LogSuffix {
				files = append(files, path.Join(name, file))
			}
		}
	}
	all := inventory{map[string]fileSum{}}
	for _, name := range files {
		if all.Files[name], err = sumFile(ctx, fsys, dir, name); err != nil {
			return err
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return disk.WriteFileSynced(fsys, filepath.Join(dir, catalog.RestoredName), append(text, '\n'))
}

// CompareInventory calls changed for each file of an export that is not as the export wrote it. It does nothing for
// another directory, or for an export of a version that wrote no inventory.
func CompareInventory(ctx context.Context, fsys disk.FS, dir string, changed func(file, problem string)) error {
	text, err := disk.ReadFile(fsys, filepath.Join(dir, catalog.RestoredName), inventoryBytesMax)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(text) == 0) {
		return nil
	}
	if err != nil {
		return err
	}
	var all inventory
	if text, err = userfile.Text(text); err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil || all.Files == nil {
		changed(catalog.RestoredName, "the export's list of files is invalid")
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(all.Files)) {
		if !fs.ValidPath(name) {
			changed(catalog.RestoredName, fmt.Sprintf("the export's list of files has the invalid name %q", name))
			continue
		}
		want := all.Files[name]
		switch got, err := sumFile(ctx, fsys, dir, name); {
		case errors.Is(err, fs.ErrNotExist):
			changed(name, "the export wrote this file, but it is missing")
		case err != nil:
			return err
		case got.Bytes != want.Bytes:
			changed(name, fmt.Sprintf("the export wrote %d bytes, but the file has %d", want.Bytes, got.Bytes))
		case got.CRC != want.CRC:
			changed(name, "the file has changed since the export")
		}
	}
	return nil
}

// checkInventories returns an error if a source is an export that has lost or changed a file.
func checkInventories(ctx context.Context, fsys disk.FS, all []importSource) error {
	checked := map[string]bool{}
	for _, from := range all {
		// One directory can be the source of several volumes; see importSources.
		if checked[from.dir] {
			continue
		}
		checked[from.dir] = true
		first := ""
		err := CompareInventory(ctx, fsys, from.dir, func(file, problem string) {
			if first == "" {
				first = filepath.Join(from.dir, file) + ": " + problem
			}
		})
		if err != nil {
			return err
		}
		if first != "" {
			return fmt.Errorf("%s. Nothing was imported. `ottla check` lists all such files; copy the backup again. To import it in spite of the loss, delete %s",
				first, filepath.Join(from.dir, catalog.RestoredName))
		}
	}
	return nil
}
