package volume

import (
	"context"
	"errors"
	"path"
	"path/filepath"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

// A volume with a damaged commit cannot be opened, because later changes may depend on the lost ones. A salvage loads
// the volume up to that commit, which is the state that a crash would have left. Of the later commits it takes only the
// additions to append-only files. These cannot harm the earlier state, and their own checksums show what is missing.

// headsMax is the number of log objects, from the newest one back, that are searched for an intact header.
const headsMax = 100

// Growing describes which additions to a file are of use after a lost commit.
type Growing int

// The values of Growing.
const (
	NotGrowing Growing = iota
	// WithoutHoles files are usable up to the first lost byte.
	WithoutHoles
	// WithHoles files are usable with zeros in place of lost bytes.
	WithHoles
)

// Damage describes the objects in log/, part/ and base/ that Salvage had to do without.
type Damage struct {
	Objects []string // their names
	Commits int      // the number of lost commits
	Total   bool     // no checkpoint was usable, so the copy has no files
}

// add records the damaged object that err names. It reports false for any other error.
func (d *Damage) add(err error) bool {
	damaged, ok := errors.AsType[*objectError](err)
	if ok {
		d.Objects = append(d.Objects, damaged.object)
	}
	return ok
}

// Salvage is like Export with ZeroMissing, but also copies a volume that cannot be opened. growing classifies a file by
// its slash-separated name. If commits are lost, the files may not fit together, and the caller must repair them.
func Salvage(ctx context.Context, o Options, growing func(name string) Growing, finish func(Damage) error) error {
	o.setDefaults()
	o.ZeroMissing = true
	var damage Damage
	return o.export(func() (*Volume, error) {
		if v, err := o.inspect(ctx); !errors.Is(err, ErrCorrupt) {
			return v, err
		}
		// The failed attempt has left the files of a partial replay.
		names, err := o.Local.List(o.Dir)
		for _, name := range names {
			if err == nil && name != cacheName {
				err = o.Local.RemoveAll(filepath.Join(o.Dir, name))
			}
		}
		if err != nil {
			return nil, err
		}
		return o.inspectDamaged(ctx, growing, &damage)
	}, func(disk.FS) error { return finish(damage) })
}

// LastIntact is like LastOf, but if the newest log object is damaged, it reports that, and takes all fields except the
// position from an earlier one.
func LastIntact(ctx context.Context, store objects.Store, number uint32) (s Status, damaged bool, err error) {
	last, h, damaged, err := newestIntact(ctx, store, number)
	return newStatus(last, h), damaged, err
}

// newestIntact is like newest, but takes the header from an earlier object if the newest one is damaged.
func newestIntact(
	ctx context.Context, store objects.Store, number uint32,
) (last uint64, h head, damaged bool, err error) {
	last, h, err = newest(ctx, store, number)
	damaged = errors.Is(err, ErrCorrupt) && last > 0
	if damaged {
		h, _, err = intactHead(ctx, store, number, last)
	}
	return last, h, damaged, err
}

// intactHead returns the newest intact header at or before a position.
func intactHead(ctx context.Context, store objects.Store, number uint32, last uint64) (h head, found bool, err error) {
	for n := last; n > 0 && last-n < headsMax; n-- {
		if h, _, err = getHead(ctx, store, logNameOf(number, n)); !errors.Is(err, ErrCorrupt) {
			return h, err == nil, err
		}
	}
	return head{}, false, nil
}

// intactBase returns the newest usable checkpoint, which is nil if the log starts without one. If there is none, it
// sets d.Total. The checkpoint before a damaged one remains in the store for Options.Keep, as does the log after it.
func (o *Options) intactBase(ctx context.Context, last uint64, d *Damage) (h head, b *base, err error) {
	for at := last; ; at = h.Covered {
		var found bool
		if h, found, err = intactHead(ctx, o.Store, o.Number, at); err != nil {
			return h, nil, err
		}
		if !found && len(d.Objects) == 0 {
			d.Objects = append(d.Objects, logNameOf(o.Number, at))
		}
		d.Total = !found || h.Covered >= at
		if d.Total || h.Base == "" {
			return h, nil, nil
		}
		b, err = readBase(ctx, o.Store, o.Number, h.Base)
		damaged := d.add(err)
		if !damaged {
			return h, b, err
		}
	}
}

// inspectDamaged is like inspect, but skips damaged objects, and records them in d.
func (o *Options) inspectDamaged(ctx context.Context, growing func(string) Growing, d *Damage) (_ *Volume, err error) {
	last := o.Position
	if last == 0 {
		if last, err = lastPosition(ctx, o.Store, o.Number); err != nil {
			return nil, err
		}
	}
	h, b, err := o.intactBase(ctx, last, d)
	if err != nil {
		return nil, err
	}
	v := newVolume(ctx, *o, &objectLog{store: o.Store, number: o.Number, head: h, next: last + 1})
	v.inspected = true
	if d.Total {
		return v, nil
	}
	v.mu.base = b
	if b != nil {
		v.restore(b)
	}
	r := lossyReplay{replay: replay{volume: v, pending: map[*file]*appends{}}, growing: growing}
	for n := h.Covered + 1; n <= last; n++ {
		apply := r.apply
		if d.Commits > 0 {
			apply = r.applyAfterLoss
		}
		err := v.log.readBatch(ctx, []entry{{position: n}}, readAheadBytes, func(changes []byte) error {
			return eachChange(changes, apply)
		})
		damaged := d.add(err)
		if damaged {
			d.Commits++
		} else if err != nil {
			return nil, err
		}
	}
	if v.mu.table.names[unfinishedName] != nil {
		return nil, errUnfinished
	}
	if o.Tail == nil || d.Commits > 0 { // The rows may depend on a lost commit.
		return v, r.flush()
	}
	return v, r.finish(o.Tail.rows)
}

// lossyReplay is a replay of a log that lacks commits.
type lossyReplay struct {
	replay
	growing func(name string) Growing
}

// applyAfterLoss applies a change only if it adds to a growing file, or replaces a whole directory.
func (r *lossyReplay) applyAfterLoss(c *change) error {
	t := r.volume.mu.table
	switch c.kind {
	case kindCreate:
		if r.growing(c.name) == WithHoles && !t.has(c.name) {
			return errors.Join(r.apply(&change{kind: kindMkdir, name: path.Dir(c.name)}), r.apply(c))
		}
	case kindWrite, kindTruncate:
		if f := t.files[c.id]; f != nil {
			growing := r.growing(f.name)
			isAppend := c.kind == kindWrite && c.at == f.size
			if growing == WithHoles || (growing == WithoutHoles && isAppend) {
				return r.apply(c)
			}
		}
	case kindMkdir, kindTree, kindRename:
		// The directory was removed, in this commit or a lost one. Its files must not mix with those of a successor.
		if t.isDir(c.name) && c.name != "." && !strings.Contains(c.name, "/") {
			return r.apply(&change{kind: kindTree, name: c.name})
		}
	}
	return nil
}
