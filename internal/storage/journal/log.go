package journal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"syscall"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
)

const (
	// FileBytesDefault is the default of Options.FileBytes.
	FileBytesDefault = 16 << 20
	// fileBytesMin and fileBytesMax bound Options.FileBytes. Crash recovery reads both files into memory.
	fileBytesMin = 8 << 10
	fileBytesMax = 128 << 20
	// firstBytes is the initial size of a journal file. Files start small, so that an idle broker uses little disk
	// space. The size doubles with each switch between the files, up to Options.FileBytes.
	firstBytes = 512 << 10
	// If a record does not fit into a file, the file is grown to hold recordsMin records of that size.
	recordsMin = 8
	// zerosBytes is the size of each write that fills a file with zeros.
	zerosBytes = 256 << 10
)

// ErrRejected reports that the journal did not accept a record, so the caller must make the data durable by other
// means. Later records may be accepted.
var ErrRejected = errors.New("journal: record rejected")

// Reasons for rejecting a record.
var (
	errTooLarge   = fmt.Errorf("%w: larger than a journal file", ErrRejected)
	errFull       = fmt.Errorf("%w: no space until the next Release", ErrRejected)
	errNoFiles    = fmt.Errorf("%w: the journal files are unavailable", ErrRejected)
	errNotWritten = fmt.Errorf("%w: write failed", ErrRejected)
)

// Options configures a Log. All fields except FileBytes are required.
type Options struct {
	FS  disk.FS
	Dir string
	// FileBytes is the maximum size of each file. Zero means FileBytesDefault, and a negative value disables the
	// journal.
	FileBytes int64
	// SpaceFor reports whether the disk has ample space for the journal to grow by the given number of bytes.
	SpaceFor func(bytes int64) bool
	// Full is called when the journal needs a call to Release. It runs with a lock held, and must not block.
	Full    func()
	Metrics *metrics.Log
	Logger  *slog.Logger
}

// Log writes journal records. Only one goroutine may append. Another may call Release concurrently.
type Log struct {
	opts  Options
	run   uint64
	spare *Builder // the previous record's builder, for reuse
	wiped bool     // see Wiped
	// direct holds O_DIRECT handles of the two files, or nil if unsupported. Only the appending goroutine uses it.
	direct [2]disk.File

	mu struct {
		sync.Mutex
		files      [2]disk.File
		size       [2]int64 // durable size of each file, including the prefilled zeros
		generation uint64   // current generation, stored in files[generation%2]; 0 if no file is open
		at         int64    // position of the next record
		sequence   uint64   // sequence number of the next record
		free       bool     // the other file is erased and ready for the next generation
		wanted     int64    // target file size in bytes; raised when a record does not fit
		small      bool     // growing a file failed despite free space, for example because of a quota
		broken     bool     // the files could not be created, or are closed
	}
}

// New returns a Log that opens its files at first use. The caller must already have recovered the records of an earlier
// process, with Read and Erase.
func New(o Options) *Log {
	if o.FileBytes == 0 {
		o.FileBytes = FileBytesDefault
	}
	if o.FileBytes > 0 {
		o.FileBytes = min(max(o.FileBytes, fileBytesMin), fileBytesMax) / block * block
	}
	var run [8]byte
	_, _ = rand.Read(run[:]) // never fails
	return &Log{opts: o, run: binary.BigEndian.Uint64(run[:])}
}

// Enabled reports whether the journal is configured to accept records.
func (w *Log) Enabled() bool { return w.opts.FileBytes > 0 }

// Filling reports whether a quarter of the active file is used. A pending call to Release should then wait no longer.
func (w *Log) Filling() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.at >= w.mu.size[w.mu.generation%2]/4
}

// Begin returns an empty record with space for entries of the given total size. Any error other than ErrRejected is
// fatal.
func (w *Log) Begin(bytes int64) (*Builder, error) {
	need := padded(headBytes + bytes)
	if need > w.opts.FileBytes {
		return nil, errTooLarge
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.generation == 0 {
		if err := w.createLocked(); err != nil {
			return nil, err
		}
	}
	if !w.placeLocked(need) {
		return nil, errFull
	}
	r := w.spare
	w.spare = nil
	if r == nil {
		r = &Builder{}
	}
	r.reset(need)
	return r, nil
}

// placeLocked reports whether there is space for a record of need bytes. It starts the next generation if necessary.
func (w *Log) placeLocked(need int64) bool {
	size := w.mu.size[w.mu.generation%2]
	other := w.mu.size[1-w.mu.generation%2]
	if w.mu.at+need <= size {
		return true
	}
	if need > size || need > other {
		w.mu.wanted = max(w.mu.wanted, min(recordsMin*need, w.opts.FileBytes))
	}
	if !w.mu.free {
		return false
	}
	if need > other && !w.mu.small && w.opts.SpaceFor(w.mu.wanted-other) {
		w.mu.free = false // Release must grow the other file first
		w.opts.Full()
		return false
	}
	if need > other && need > size {
		return false // the record fits neither file, so switching would not help
	}
	w.mu.generation++
	w.mu.at = 0
	w.mu.free = false
	w.opts.Full()
	// Reject the record if it does not fit the file that just became active. The previous file is large enough for
	// records of this size, and Release will soon make it available again.
	return need <= other
}

// createLocked creates the files, or opens those of an earlier process.
func (w *Log) createLocked() error {
	first := min(firstBytes, w.opts.FileBytes)
	if w.mu.broken || !w.opts.SpaceFor(2*first) {
		return errNoFiles
	}
	for i, name := range Names {
		name = filepath.Join(w.opts.Dir, name)
		f, err := w.opts.FS.OpenReadWrite(name, true)
		if err == nil {
			w.mu.files[i] = f
			w.mu.size[i], err = f.Size()
		}
		if err == nil && w.mu.size[i] < first {
			w.mu.size[i], err = grow(f, 0, first)
		}
		if err != nil {
			w.mu.broken = true
			_ = w.closeLocked() // The files have no new records, and err is the cause to report.
			w.opts.Metrics.BackgroundErrors.Inc()
			w.opts.Logger.Warn("failed to create the journal; writes remain durable but are slower; check the disk, then restart", "dir", w.opts.Dir, "error", err)
			return errNoFiles
		}
		w.mu.size[i] = min(w.mu.size[i]/block*block, w.opts.FileBytes)
		if opener, ok := w.opts.FS.(disk.DirectOpener); ok {
			w.direct[i], err = opener.OpenDirect(name)
			if err != nil {
				w.direct[i] = nil // Direct I/O is optional, and not all file systems have it.
			}
		}
	}
	// The first record is durable only if the name of its file is.
	if err := w.opts.FS.SyncDir(w.opts.Dir); err != nil {
		return fmt.Errorf("fsync directory %s: %w", w.opts.Dir, err)
	}
	w.mu.generation = 1
	w.mu.free = true
	return nil
}

// grow fills the bytes [from, to) of f with zeros, syncs them, and returns the usable size.
func grow(f disk.File, from, to int64) (int64, error) {
	zeros := make([]byte, min(to-from, zerosBytes))
	for at := from; at < to; {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-at)], at)
		if err != nil {
			_ = f.Truncate(from) // give the space back
			return from, err
		}
		at += int64(n)
	}
	if err := f.Sync(); err != nil {
		return from, err
	}
	return to, nil
}

// Append writes r, which must come from the latest call to Begin, and makes it durable. After any error other than
// ErrRejected, the state on disk is unknown.
func (w *Log) Append(r *Builder) error {
	w.mu.Lock()
	i := w.mu.generation % 2
	f := w.mu.files[i]
	at := w.mu.at
	b := r.seal(w.run, w.mu.generation, w.mu.sequence)
	w.mu.Unlock() // The lock is not held while the write waits for the disk.
	w.wiped = false
	err := w.write(f, &w.direct[i], b, at)
	if err == nil {
		w.mu.Lock()
		w.mu.at += int64(len(b))
		w.mu.sequence++
		w.mu.Unlock()
		w.opts.Metrics.Fsyncs.Inc()
		w.opts.Metrics.JournalRecords.Inc()
		w.opts.Metrics.JournalBytes.Add(float64(len(b)))
	}
	w.spare = r
	return err
}

// write durably writes the record b at the given position, with direct I/O if available. A direct write of 32 KiB was
// measured at 0.12 ms (46 us of CPU time), compared with 0.19 ms (114 us) for a write and fdatasync.
//
// After an error, the record may still be complete on disk. That is harmless, because its data is valid, and the next
// record overwrites it.
func (w *Log) write(f disk.File, direct *disk.File, b []byte, at int64) error {
	if *direct != nil {
		_, err := (*direct).WriteAt(b, at)
		switch {
		case err == nil:
			return nil
		case disk.NoSpaceLeft(err): // even an overwrite needs free space on a copy-on-write file system
			return errNotWritten
		case !errors.Is(err, syscall.EINVAL):
			return fmt.Errorf("write journal: %w", err)
		}
		// EINVAL means that the file system rejects direct writes, so use ordinary ones from now on.
		_ = (*direct).Close()
		*direct = nil
	}
	if _, err := f.WriteAt(b, at); err != nil {
		w.opts.Metrics.BackgroundErrors.Inc()
		if !disk.NoSpaceLeft(err) { // a full disk is logged elsewhere; the logger limits repetitions
			w.opts.Logger.Warn("failed to write to the journal; writes remain durable but are slower; check the disk", "dir", w.opts.Dir, "error", err)
		}
		return errNotWritten
	}
	if err := f.Sync(); disk.NoSpaceLeft(err) {
		return errNotWritten // not fatal: earlier records are durable, so the failed fsync affects only this one
	} else if err != nil {
		return fmt.Errorf("fsync journal: %w", err)
	}
	return nil
}

// Release erases the inactive file, and grows it if necessary. All data appended before the last call to Options.Full
// must already be durable elsewhere. Release may be retried if the disk was full. Any other error is fatal.
func (w *Log) Release() error {
	w.mu.Lock()
	i := 1 - w.mu.generation%2
	f := w.mu.files[i]
	size := w.mu.size[i]
	doubled := 2 * w.mu.size[1-i]
	wanted := w.mu.wanted
	w.mu.Unlock()
	if f == nil {
		return nil
	}
	if err := erase(f); err != nil {
		return fmt.Errorf("erase the journal: %w", err)
	}
	w.opts.Metrics.JournalCheckpoints.Inc()
	small := false
	for _, to := range []int64{max(doubled, wanted), min(doubled, wanted)} { // try the larger size first
		to = min(to, w.opts.FileBytes)
		if to > size && w.opts.SpaceFor(to-size) {
			var err error
			size, err = grow(f, size, to)
			small = err != nil
			break
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.size[i] = size
	w.mu.free = true
	w.mu.small = small
	return nil
}

// Close closes the journal files. The parameter "all" states that all appended data is durable elsewhere. If it is
// true, Close erases the files first; otherwise their records are kept for the next startup. Append and Release must
// not be called during or after Close.
func (w *Log) Close(all bool) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range w.mu.files {
		if all && err == nil && f != nil {
			err = erase(f)
		}
	}
	return errors.Join(err, w.closeLocked())
}

// closeLocked closes both handles of each file. All later records are rejected.
func (w *Log) closeLocked() (err error) {
	for i, f := range w.mu.files {
		if w.direct[i] != nil {
			_ = w.direct[i].Close() // direct writes are already durable
		}
		if f != nil {
			err = errors.Join(err, f.Close())
		}
		w.mu.files[i] = nil
		w.direct[i] = nil
	}
	w.mu.broken = true
	w.mu.generation = 0
	return err
}
