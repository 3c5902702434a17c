package coldstate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"ottla/internal/base/disk"
)

const (
	// damageRetryWait is how long reads of a corrupt file return the cached error before the file is tried again.
	damageRetryWait = 5 * time.Second
	// damageLogInterval is the minimum interval between two log lines about the same corrupt file.
	damageLogInterval = time.Minute
	// manifestBlockBytes is the block size of Pebble's record format. Pebble writes a long record one block at a time.
	manifestBlockBytes = 32 << 10
)

// damage handles corrupt or missing Pebble files on a volume, the data directory that a cluster keeps in an object
// store. There, the operator can repair a file by restoring the affected object.
//
// Such files are not reported as ErrCorrupt, which would trigger a rebuild from the partition logs. A rebuild would
// lose the entries whose record batches have been deleted, and would read all logs from the object store. The broker
// does not exit either, because the broker that takes over would find the same bytes. Instead, reads that need an
// affected sstable fail with disk.ErrDamaged, and Pebble's compactions of it are retried. Everything else continues.
// One sstable can cover most partitions, however, and then stops them until the operator acts.
type damage struct {
	enabled bool // whether fs is a cluster's volume rather than a local disk
	fs      disk.FS
	logger  *slog.Logger

	mu       sync.Mutex
	files    map[string]damagedFile // corrupt files by path; at most one entry per file
	lastRead string                 // path of the most recently read file
}

type damagedFile struct {
	err            error
	retryAt, logAt time.Time
}

func newDamage(o Options) *damage {
	return &damage{enabled: disk.IsOrdered(o.FS), fs: o.FS, logger: o.Logger, files: map[string]damagedFile{}}
}

// read calls f.ReadAt. If the file was recently found to be corrupt, it returns that error instead.
func (d *damage) read(name string, f disk.File, p []byte, off int64) (int, error) {
	if !d.enabled {
		return f.ReadAt(p, off)
	}
	d.mu.Lock()
	last := d.files[name]
	d.lastRead = name
	d.mu.Unlock()
	if last.err != nil && time.Now().Before(last.retryAt) {
		return 0, last.err
	}
	n, err := f.ReadAt(p, off)
	if errors.Is(err, disk.ErrDamaged) {
		d.remember(name, err)
	}
	return n, err
}

// reportCorrupt records that a file has failed one of Pebble's checks, and returns the error to report.
func (d *damage) reportCorrupt(name string, cause error) error {
	d.mu.Lock()
	last := d.files[name]
	d.mu.Unlock()
	if time.Now().Before(last.retryAt) {
		return last.err
	}
	err := disk.Damaged(d.fs, name, 0, math.MaxInt64, firstLine(cause))
	d.remember(name, err)
	return err
}

func (d *damage) remember(name string, err error) {
	now := time.Now()
	d.mu.Lock()
	last := d.files[name]
	log := !now.Before(last.logAt)
	if log {
		last.logAt = now.Add(damageLogInterval)
	}
	last.err = err
	last.retryAt = now.Add(damageRetryWait)
	d.files[name] = last
	d.mu.Unlock()
	if log {
		d.logger.Error("producer or group state in the store is corrupt or missing; requests that need it fail until the object is restored", "error", err)
	}
}

// classify returns disk.ErrDamaged if a Pebble error indicates corrupt or missing data on a volume, and nil otherwise.
func (d *damage) classify(err error) error {
	switch {
	case !d.enabled:
		return nil
	case errors.Is(err, disk.ErrDamaged):
		return err
	case !pebble.IsCorruptionError(err):
		return nil
	}
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
		return d.reportCorrupt(info.Path, err)
	}
	return d.blameLastRead(err)
}

// blameLastRead handles a Pebble error that names no file, by reporting the most recently read file as corrupt. It
// returns nil if no file has been read yet, or if d is not enabled.
func (d *damage) blameLastRead(cause error) error {
	d.mu.Lock()
	name := d.lastRead
	d.mu.Unlock()
	if name == "" {
		return nil
	}
	return d.reportCorrupt(name, cause)
}

// checkManifest verifies Pebble's current manifest, if d is enabled. Without this check, Pebble would mistake a corrupt
// record for a torn write, revert to an older state, and delete the newer sstables.
func (d *damage) checkManifest(dir string) error {
	if !d.enabled {
		return nil
	}
	names, err := d.fs.List(dir)
	for _, name := range names {
		// Verify only the current manifest, which Pebble's marker file names. Pebble also keeps the previous one but
		// never reads it, and it may end in a torn write if the directory was imported from a local disk.
		current := func(marker string) bool {
			return strings.HasPrefix(marker, markerPrefix) && strings.HasSuffix(marker, "."+name)
		}
		if err == nil && strings.HasPrefix(name, "MANIFEST-") && slices.ContainsFunc(names, current) {
			err = verifyFile(d.fs, filepath.Join(dir, name), verifyManifest)
		}
	}
	return err
}

// RenewManifest replaces the Pebble manifest that Open has read, which may end in a torn write. Pebble starts a new
// manifest at its first flush. To force a flush without changing any data, RenewManifest deletes a key that cannot
// exist.
func (s *Store) RenewManifest() error {
	b := s.NewBatch()
	defer b.Close()
	b.Delete(math.MaxInt64, 0)
	if err := b.Commit(); err != nil {
		return err
	}
	return s.Flush()
}

// Verify checks every block of every table. It returns disk.ErrDamaged if one is corrupt.
func (s *Store) Verify() error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	levels, err := pebbleDB(s.db).SSTables()
	if err != nil {
		return s.readError(err)
	}
	for _, table := range slices.Concat(levels...) {
		err := verifyFile(s.guard.fs, filepath.Join(s.guard.dir, table.BackingSSTNum.String()+".sst"), verifyTable)
		// a table is missing if a compaction has since read and removed it
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// verifyFile opens a file and calls verify. It returns read errors unchanged, and converts other errors of verify to
// disk.ErrDamaged.
func verifyFile(fsys disk.FS, name string, verify func(*verifiedFile) error) error {
	file, err := fsys.Open(name)
	if err != nil {
		return err
	}
	f := &verifiedFile{File: file, name: name}
	var invalid error
	if f.size, f.err = file.Size(); f.err == nil {
		invalid = verify(f)
	}
	if err := errors.Join(f.err, file.Close()); err != nil || invalid == nil {
		return err
	}
	return disk.Damaged(fsys, name, 0, f.size, firstLine(invalid))
}

// firstLine strips the stack trace from a Pebble error.
func firstLine(err error) error {
	text, _, _ := strings.Cut(err.Error(), "\n")
	return errors.New(text)
}

// verifiedFile remembers the error of a read, which Pebble's readers may hide.
type verifiedFile struct {
	disk.File
	name string
	size int64
	err  error
}

func (f *verifiedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		f.err = err
	}
	return n, err
}

// Close does nothing, because verifyFile closes the file.
func (f *verifiedFile) Close() error { return nil }

func (f *verifiedFile) Stat() (vfs.FileInfo, error) {
	return fileInfo{disk.Info{Size: f.size}, f.name}, nil
}

func verifyManifest(f *verifiedFile) error {
	records := record.NewReader(io.NewSectionReader(f, 0, f.size), 0)
	for {
		r, err := records.Next()
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		if err == nil {
			continue
		}
		switch {
		case errors.Is(err, io.EOF), f.size%manifestBlockBytes == 0:
			// Ignore the error if the file ends at a block boundary. Pebble writes a long record block by block, and
			// the volume's last commit may have happened between two blocks.
			return nil
		default:
			return fmt.Errorf("invalid record: %w", err)
		}
	}
}

func verifyTable(f *verifiedFile) error {
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return err
	}
	var o pebble.Options
	o.EnsureDefaults()
	table, err := sstable.NewReader(context.Background(), readable, o.MakeReaderOptions())
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(table.ValidateBlockChecksums(), table.Close())
}
