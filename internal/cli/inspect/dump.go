package inspect

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
	"ottla/internal/storage/producer"
)

// textFiles are printed as they are.
var textFiles = []string{
	"meta.properties", catalog.EndName, catalog.RestoredName,
	node.CleanMarker, node.DefaultsName, node.FailoverName, node.LossName, node.RestoredIDsName, node.RewindName,
}

// groupBatchBytesMax is the size of the largest batch whose records Dump decodes.
const groupBatchBytesMax = 64 << 20

// Dump prints a file or a cold store of a data directory, one line per entry. The boolean result is true if a broker is
// using the directory. In that case the newest records may be missing, and the end of a file may look corrupt. A cold
// store cannot be dumped while it is in use.
func Dump(fsys disk.FS, name string, w io.Writer) (running bool, err error) {
	running = brokerRuns(fsys, name)
	info, err := fsys.Stat(name)
	if err != nil {
		return running, err
	}
	base := filepath.Base(filepath.Clean(name))
	switch {
	case info.Dir && base == node.ProducersDir:
		err = dumpStore(fsys, name, w, dumpEntries)
	case info.Dir && base == node.GroupsDir:
		err = dumpStore(fsys, name, w, dumpGroupEntries)
	case info.Dir:
		err = fmt.Errorf("%s is a directory: specify a file, or the subdirectory %q or %q of a data directory",
			name, node.ProducersDir, node.GroupsDir)
	case base == catalog.LogName:
		err = catalog.Dump(fsys, name, w)
	case slices.Contains(textFiles, base):
		err = dumpText(fsys, name, w)
	default:
		err = logcheck.Dump(fsys, name, w)
		if text := recordTextOf(name); err == nil && text != nil {
			err = dumpRecords(fsys, name, w, text)
		}
	}
	// Nothing was printed, so the caller has no output to qualify.
	if running && errors.Is(err, disk.ErrLocked) {
		return false, inUse(name)
	}
	return running, err
}

// brokerRuns reports whether a process has locked the data directory that contains name, one or two levels up.
func brokerRuns(fsys disk.FS, name string) bool {
	for _, up := range []string{"..", "../.."} {
		lockFile := filepath.Join(name, up, node.LockName)
		if _, err := fsys.Stat(lockFile); err != nil {
			continue
		}
		lock, err := disk.LockToRead(fsys, lockFile)
		if err == nil {
			_ = lock.Close()
		}
		return errors.Is(err, disk.ErrLocked)
	}
	return false
}

// dumpText prints a file of any size. The mark of a restore can list every file of an export.
func dumpText(fsys disk.FS, name string, w io.Writer) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	_, err = io.Copy(w, io.NewSectionReader(f, 0, size))
	return err
}

// dumpStore prints the checkpoint and the entries of every partition.
func dumpStore(
	fsys disk.FS, dir string, w io.Writer, entries func(*coldstate.Store, uint64, io.Writer) error,
) (err error) {
	lock, err := lockExisting(fsys, filepath.Join(dir, "LOCK"), false) // Pebble's lock file
	if err != nil {
		return err
	}
	defer lock.Close()
	cold, err := openToRead(fsys, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cold.Close()) }()
	names := map[uint64]string{}
	if view, err := catalog.Inspect(fsys, filepath.Dir(filepath.Clean(dir))); err == nil {
		for p := range partitions(view.Topics) {
			names[p.Num] = p.Dir
		}
	}
	return cold.Partitions(func(num uint64) error {
		c, found, err := cold.Checkpoint(num)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "partition %d %s", num, names[num])
		if found {
			fmt.Fprintf(w, " checkpoint offset: %d segment: %d position: %d", c.Offset, c.SegmentBase, c.Position)
		}
		fmt.Fprintln(w)
		return entries(cold, num, w)
	})
}

func dumpEntries(cold *coldstate.Store, num uint64, w io.Writer) error {
	_, _, err := cold.Scan(num, 0, math.MaxInt, func(pid int64, value []byte) error {
		var e producer.Entry
		if err := producer.Decode(value, &e); err != nil {
			_, err = fmt.Fprintf(w, "  producer %d: %v: %x\n", pid, err, value)
			return err
		}
		fmt.Fprintf(w, "  producer %d epoch: %d last seen: %d run before: %d batches:", pid, e.Epoch, e.LastSeen, e.RunLength)
		for _, s := range e.Window() {
			fmt.Fprintf(w, " sequences [%d,%d] offsets [%d,%d]",
				s.BaseSequence, s.LastSequence, s.BaseOffset, s.LastOffset)
		}
		_, err := fmt.Fprintln(w)
		return err
	})
	return err
}

func dumpGroupEntries(cold *coldstate.Store, num uint64, w io.Writer) error {
	_, _, err := cold.ScanBytes(num, nil, nil, math.MaxInt, func(key, val []byte) ([]byte, error) {
		text, readable := node.GroupEntryText(key, val)
		if isOfStateTopic(num) {
			text, _ = shareEntryText(key, val)
		} else if !readable { // not a group entry, so try to decode it as an entry of __transaction_state
			if other, readable := node.TransactionEntryText(key, val); readable {
				text = other
			}
		}
		_, err := fmt.Fprintf(w, "  %s\n", text)
		return nil, err
	})
	return err
}

// recordTextOf returns the function that describes the records of a file, or nil if it is not a segment with the
// records of groups.
func recordTextOf(name string) func(key, value []byte) string {
	if !strings.HasSuffix(name, ".log") {
		return nil
	}
	dir := filepath.Base(filepath.Dir(filepath.Clean(name)))
	switch topic, _, _ := strings.Cut(dir, "-"); {
	case topic == node.OffsetsTopic:
		return node.GroupRecordText
	case catalog.IsStateTopic(topic):
		return shareRecordText
	}
	return nil
}

// dumpRecords prints the decoded records of a segment, up to the first incomplete batch.
func dumpRecords(fsys disk.FS, name string, w io.Writer, text func(key, value []byte) string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	sc := logfile.NewScanner(f, 0, size)
	defer sc.Close()
	for {
		h, err := sc.Next()
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, logfile.ErrCorrupt):
			return nil // logcheck.Dump has already reported any corruption
		case err != nil:
			return err
		case h.Control(), h.Size() > groupBatchBytesMax:
			continue
		}
		raw := make([]byte, h.Size())
		if err := logfile.ReadFull(f, raw, sc.Pos-h.Size()); err != nil {
			return err
		}
		b, err := batch.Parse(raw)
		if err == nil {
			err = b.Records(func(r batch.Record) error {
				_, err := fmt.Fprintf(w, "offset: %d %s\n", r.Offset, text(r.Key, r.Value))
				return err
			})
		}
		if err != nil {
			_, err = fmt.Fprintf(w, "offset: %d records not readable: %v\n", h.BaseOffset, err)
		}
		if err != nil {
			return err
		}
	}
}
