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

// A replay buffers appends smaller than smallAppendBytes, and writes them out when they total pendingBytesMax.
const smallAppendBytes, pendingBytesMax = 16 << 10, 64 << 20

// replay applies committed changes to the file table and the local copy. No other goroutine uses the volume yet, so it
// takes no locks.
//
// With thousands of partitions, the log alternates between more files than can stay open. Small appends are therefore
// buffered, so that many share one open and one write. Any other change to a file flushes its buffer first.
type replay struct {
	volume       *Volume
	pending      map[*file]*appends
	pendingBytes int
}

// appends are consecutive writes at the end of a file.
type appends struct {
	from   int64
	data   []byte
	create bool // the local file does not exist yet
}

func (r *replay) apply(c *change) error {
	if err := r.applyLocally(c); err != nil {
		return fmt.Errorf("apply a change to the local copy: %w", localError(err))
	}
	r.volume.mu.table.apply(c)
	if c.kind == kindCreate {
		r.volume.mu.table.files[c.id].localState = noLocalFile
	}
	if int64(r.pendingBytes) >= r.volume.options.Budget.each(pendingBytesMax, 4<<20) {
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

func (r *replay) applyLocally(c *change) error {
	t := r.volume.mu.table
	switch c.kind {
	case kindCreate, kindMkdir: // created on first use
		return nil
	case kindWrite, kindTruncate:
		return r.changeFile(t.files[c.id], c)
	}
	for _, name := range append(t.tree(c.name), c.to) {
		if err := r.flushFile(t.names[name]); err != nil {
			return err
		}
	}
	if c.kind == kindRename {
		return r.volume.renameLocal(c.name, c.to)
	}
	if f := t.names[c.name]; f != nil && !f.hasLocalFile() {
		return nil
	}
	return r.volume.options.Local.RemoveAll(r.volume.path(c.name))
}

// changeFile writes to or truncates f, which is nil if the file has been removed.
func (r *replay) changeFile(f *file, c *change) error {
	switch {
	case f == nil:
		return nil
	case c.kind == kindWrite && c.at == f.size && len(c.data) < smallAppendBytes:
		if r.pending[f] == nil {
			r.pending[f] = &appends{from: c.at, create: !f.hasLocalFile()}
			f.prepareLocalFile()
		}
		r.pending[f].data = append(r.pending[f].data, c.data...)
		r.pendingBytes += len(c.data)
		return nil
	}
	if err := r.flushFile(f); err != nil {
		return err
	}
	create := !f.hasLocalFile()
	f.prepareLocalFile()
	return r.withLocal(f, create, func(local disk.File) error { return f.changeLocalLocked(local, c) })
}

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
