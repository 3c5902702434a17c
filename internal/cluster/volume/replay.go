package volume

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
	"ottla/internal/cluster/logdb"
)

const (
	// smallAppendBytes is the size below which a replay buffers an append.
	smallAppendBytes = 16 << 10
	// A replay flushes all buffers when they total pendingBytesMax. A Budget may lower that, down to pendingBytesMin.
	pendingBytesMax = 64 << 20
	pendingBytesMin = 4 << 20
)

// replay applies committed changes to the file table and the local copy. No other goroutine uses the volume yet, so it
// takes no locks.
//
// With thousands of partitions, the log alternates between more files than can stay open. Small appends are therefore
// buffered, so that many share one open and one write. Any other change to a file flushes its buffer first.
type replay struct {
	volume  *Volume
	pending map[*file]*appends
	// pendingBytes counts the bytes buffered since the last flush. It still includes those that flushFile has written,
	// which only makes the next flush come sooner.
	pendingBytes int
}

// appends are consecutive writes at the end of a file.
type appends struct {
	from   int64
	data   []byte
	create bool // the local file does not exist yet
}

// apply applies one change: first to the local copy, which needs the table as it was before, and then to the table.
func (r *replay) apply(c *change) error {
	if err := r.applyLocally(c); err != nil {
		return fmt.Errorf("apply a change to the local copy: %w", localError(err))
	}
	t := r.volume.mu.table
	t.apply(c)
	if c.kind == kindCreate { // The table assumes that a new file has a local file, but applyLocally creates none.
		t.files[c.id].localState = noLocalFile
	}
	if int64(r.pendingBytes) >= r.volume.options.Budget.each(pendingBytesMax, pendingBytesMin) {
		return r.flush()
	}
	return nil
}

// finish applies the rows that follow the log, and writes out all buffered appends.
func (r *replay) finish(rows []logdb.Row) error {
	for _, row := range rows {
		r.volume.mu.logBytes += int64(len(row.Data))
		if err := eachChange(row.Data, r.apply); err != nil {
			return fmt.Errorf("row %d of the database: %w", row.Number, err)
		}
	}
	return r.flush()
}

// applyLocally applies a change to the local copy, or buffers it.
func (r *replay) applyLocally(c *change) error {
	switch c.kind {
	case kindCreate, kindMkdir: // The local copy gets these on first use; see local.go.
		return nil
	case kindWrite, kindTruncate:
		return r.changeFile(c)
	case kindRename:
		return r.rename(c.name, c.to)
	case kindRemove, kindTree:
		return r.remove(c.name)
	}
	return fmt.Errorf("BUG: unknown change kind %d", c.kind) // eachChange rejects those
}

func (r *replay) rename(from, to string) error {
	if err := r.flushTree(from); err != nil {
		return err
	}
	replaced := r.volume.mu.table.names[to]
	if err := r.flushFile(replaced); err != nil {
		return err
	}
	return r.volume.renameLocal(from, to)
}

// remove removes a file, or a directory with all its entries.
func (r *replay) remove(name string) error {
	if err := r.flushTree(name); err != nil {
		return err
	}
	if f := r.volume.mu.table.names[name]; f != nil && !f.hasLocalFile() {
		return nil
	}
	return r.volume.options.Local.RemoveAll(r.volume.path(name))
}

// changeFile writes to or truncates a file.
func (r *replay) changeFile(c *change) error {
	f := r.volume.mu.table.files[c.id]
	if f == nil { // The file has been removed.
		return nil
	}
	isAppend := c.kind == kindWrite && c.at == f.size
	if isAppend && len(c.data) < smallAppendBytes {
		r.buffer(f, c)
		return nil
	}
	if err := r.flushFile(f); err != nil {
		return err
	}
	create := !f.hasLocalFile()
	f.prepareLocalFile()
	return r.withLocal(f, create, func(local disk.File) error { return f.changeLocalLocked(local, c) })
}

// buffer adds an append to the pending ones of f.
func (r *replay) buffer(f *file, c *change) {
	if r.pending[f] == nil {
		r.pending[f] = &appends{from: c.at, create: !f.hasLocalFile()}
		f.prepareLocalFile()
	}
	r.pending[f].data = append(r.pending[f].data, c.data...)
	r.pendingBytes += len(c.data)
}

// flushTree writes the buffered appends of the files at or below root.
func (r *replay) flushTree(root string) error {
	t := r.volume.mu.table
	for _, name := range t.tree(root) {
		if err := r.flushFile(t.names[name]); err != nil {
			return err
		}
	}
	return nil
}

// flushFile writes the buffered appends of f, which may be nil.
func (r *replay) flushFile(f *file) error {
	a := r.pending[f]
	if a == nil {
		return nil
	}
	delete(r.pending, f)
	return r.write(f, a)
}

// flush writes all buffered appends to the local copy.
func (r *replay) flush() error {
	files := slices.Collect(maps.Keys(r.pending))
	err := fanout.UntilError(len(files), runtime.GOMAXPROCS(0), func(i int) error {
		return r.write(files[i], r.pending[files[i]])
	})
	clear(r.pending)
	r.pendingBytes = 0
	return localError(err)
}

func (r *replay) write(f *file, a *appends) error {
	return r.withLocal(f, a.create, func(local disk.File) error {
		_, err := local.WriteAt(a.data, a.from)
		return err
	})
}

// withLocal opens or creates the local file of f, calls do, and closes the file.
func (r *replay) withLocal(f *file, create bool, do func(disk.File) error) (err error) {
	var local disk.File
	if create {
		local, err = r.volume.createLocal(f.name)
	} else {
		local, err = r.volume.options.Local.OpenReadWrite(r.volume.path(f.name), false)
	}
	if err != nil {
		return err
	}
	return errors.Join(do(local), local.Close())
}
