package journal

import "ottla/internal/base/disk"

// Wiped reports whether both files hold only zeros, because nothing was appended since Wipe. It must not be called
// between Begin and Append.
func (w *Log) Wiped() bool { return w.wiped }

// Wipe overwrites both files with zeros, also if an earlier process wrote them or the journal is disabled. Release and
// Erase only invalidate the records, and leave their bytes. All appended data must already be durable elsewhere, and
// Wipe must not run between Begin and Append. After an error, the journal remains usable, and Wipe may be retried.
func (w *Log) Wipe() error {
	w.mu.Lock()
	if w.mu.generation > 0 {
		// The next record starts the same file anew. Its generation differs from any that a failed wipe leaves there.
		w.mu.generation += 2
		w.mu.at = 0
	}
	w.mu.Unlock()
	// Invalidate the records first. Otherwise a crash could leave some of them, which would look like corruption.
	if err := Erase(w.opts.FS, w.opts.Dir); err != nil {
		return err
	}
	err := each(w.opts.FS, w.opts.Dir, zero)
	w.wiped = err == nil
	return err
}

// zero durably overwrites a whole file with zeros.
func zero(f disk.File) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	zeros := make([]byte, min(size, zerosBytes))
	for at := int64(0); at < size; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-at)], at); err != nil {
			return err
		}
	}
	return f.Sync()
}
