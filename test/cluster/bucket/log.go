package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// headBytes is the size of the first read when only an object's header is needed. A longer header takes a second read.
const headBytes = 4096

// entry is the header of a log object, with its position.
type entry struct {
	head
	n uint64
	// acceptsLoss is set if this is the commit with which a volume continues after a loss.
	acceptsLoss bool
}

// readObject reads a log object. If the object is large and covered by the checkpoint, only its header is read.
func (c *volumeChecker) readObject(ctx context.Context, n uint64) (h head, changes []byte, err error) {
	object := c.logName(n)
	if n > c.newest.Covered || c.objects[object] <= headBytes {
		data, err := c.getSealed(ctx, object)
		if err != nil {
			return h, nil, err
		}
		return decodeHead(data)
	}
	data, err := c.get(ctx, object, 0, headBytes)
	if err == nil {
		var end int64
		if _, end, err = headEnd(data); err == nil && end > headBytes {
			data, err = c.get(ctx, object, 0, end)
		}
	}
	if err != nil {
		return h, nil, err
	}
	return decodeHead(data)
}

// checkLog checks the headers of all log objects, and applies the changes of those after the checkpoint.
func (c *volumeChecker) checkLog(ctx context.Context) error {
	for _, n := range c.base.Fences {
		if _, there := slices.BinarySearch(c.positions, n); !there {
			_ = c.note(c.position(n), faultf("a fence that the checkpoint lists is missing"))
		}
	}
	before := entry{}
	next := c.newest.Covered + 1
	for _, n := range c.positions {
		if n > next {
			c.broken = true
			_ = c.note(volumePrefix(c.number)+"log", faultf("positions %d to %d are missing", next, n-1))
		}
		next = max(next, n+1)
		now, changes, err := c.readEntry(ctx, n)
		if err == nil && now.n == 0 {
			continue
		}
		if err == nil {
			if n == 1 {
				err = c.checkFirst(now.head)
			} else {
				err = cmp.Or(now.follows(before, c.number), now.followsInDatabase(before), c.noteLoss(now, changes),
					c.noteTail(now, before, changes))
			}
			now.acceptsLoss = now.endsLoss(before)
			c.logIDs[now.Database] = true
			before = now
			c.formats[now.Epoch] = now.Format
		}
		if err := c.note(c.position(n), err); err != nil {
			return err
		}
		if n <= c.newest.Covered {
			continue
		}
		if err := c.note(c.position(n), c.checkChanges(ctx, now, changes)); err != nil {
			return err
		}
	}
	return nil
}

// endsLoss reports whether e is the commit of an accepted loss. At level 3, that leaves a tail without a void sequence.
func (e entry) endsLoss(before entry) bool {
	if e.level == 3 && (e.Database != "" || e.n != before.n+1 || e.closes(before)) {
		return false
	}
	return !e.Fence && e.Database != before.Database
}

// position formats a log position for a message.
func (c *volumeChecker) position(n uint64) string {
	return fmt.Sprintf("%s (position %d)", c.logName(n), n)
}

func (c *volumeChecker) logName(n uint64) string {
	return name{volume: c.number, kind: "log", n: n}.String()
}

// readEntry reads the log object at position n. It returns the zero entry for an object that should be ignored.
func (c *volumeChecker) readEntry(ctx context.Context, n uint64) (e entry, changes []byte, err error) {
	object := c.logName(n)
	covered := n <= c.newest.Covered
	known := slices.Contains(c.base.Fences, n)
	if known || !covered {
		c.needed[object] = struct{}{}
	}
	h, changes, err := c.readObject(ctx, n)
	switch {
	case covered && !known && errors.Is(err, errMissing): // deleted since it was listed
		return entry{}, nil, nil
	case err != nil:
		c.broken = c.broken || !covered
		return entry{}, nil, err
	case known && !h.Fence:
		return entry{}, nil, faultf("the checkpoint lists a fence here, but the object is not a fence")
	case covered && h.Fence && !known && c.base.Format != 0:
		// Ignore this fence (a takeover marker). A slow broker wrote it at a log position whose original object had
		// already been deleted.
		return entry{}, nil, nil
	}
	return entry{head: h, n: n}, changes, nil
}

// follows checks that e is a valid successor of the given earlier log entry. Entries between the two may have been
// deleted, but fences, which mark a takeover, are never deleted.
func (e entry) follows(before entry, volume uint64) error {
	epoch := before.Epoch
	same := before.Owner
	if e.Fence {
		epoch++
	}
	switch {
	case e.Epoch != epoch:
		return faultf("epoch %d comes after epoch %d, fence: %t", e.Epoch, before.Epoch, e.Fence)
	// A move and an upgrade may follow a vacant fence.
	case e.Fence == (e.Owner == same) && (e.Owner != 0 || (e.Database == "" && e.level == before.level)):
		return faultf("the owner is %d after %d, fence: %t", e.Owner, same, e.Fence)
	case e.Format < before.Format, e.Format > before.Format && e.Owner != 0:
		return faultf("format %d comes after format %d, and this is not an upgrade", e.Format, before.Format)
	// An owner raises its volume to level 3 with a commit, which may have been deleted.
	case e.level < before.level, e.level > before.level && e.Owner != 0 && e.Fence && e.n == before.n+1:
		return faultf("level %d comes after level %d, and this is not an upgrade", e.level, before.level)
	case e.modulus()%before.modulus() != 0, e.modulus() != before.modulus() && e.Base == before.Base:
		return faultf("modulus %d comes after modulus %d, and this is not a split", e.modulus(), before.modulus())
	case e.Fence && len(e.Parts) > 0:
		return faultf("a fence has changes")
	case e.Covered >= e.n:
		return faultf("the checkpoint covers position %d, which is not before this object", e.Covered)
	case (e.Covered == before.Covered) != (e.Base == before.Base), e.Covered < before.Covered:
		return faultf("checkpoint %q of position %d comes after %q of position %d",
			e.Base, e.Covered, before.Base, before.Covered)
	case e.Base == before.Base:
		return nil
	case e.Fence && e.n == before.n+1:
		return faultf("a fence refers to checkpoint %q, but the previous object refers to %q", e.Base, before.Base)
	}
	now, err := parseName(e.Base)
	if err != nil || now.kind != "base" || now.volume != volume {
		return faultf("%q is not a checkpoint of this volume", e.Base)
	}
	last, _ := parseName(before.Base)
	// A new checkpoint must have the epoch of the previous log object, which means that the same broker wrote both.
	// Within an epoch, checkpoint numbers must increase.
	if now.epoch != before.Epoch || (last.volume == volume && now.epoch == last.epoch && now.i <= last.i) {
		return faultf("checkpoint %s comes after %q in epoch %d", e.Base, before.Base, before.Epoch)
	}
	return nil
}

// checkChanges decodes and applies the file changes of one log entry. If they did not fit in the log object, it reads
// them from the entry's objects in part/.
func (c *volumeChecker) checkChanges(ctx context.Context, e entry, changes []byte) error {
	if e.n == 0 {
		return nil
	}
	if len(changes) > 0 && (e.Fence || len(e.Parts) > 0) {
		return faultf("%d bytes follow the head of a fence, or of an object with parts", len(changes))
	}
	for i, part := range e.Parts {
		if want := (name{volume: c.number, kind: "part", epoch: e.Epoch, n: e.n, i: uint64(i)}).String(); part != want {
			return faultf("part %d is %s, want %s", i, part, want)
		}
		c.needed[part] = struct{}{}
		data, err := c.getSealed(ctx, part)
		if err != nil {
			c.broken = true
			return fmt.Errorf("%s: %w", part, err)
		}
		changes = append(changes, data...)
	}
	return c.applyChanges(changes)
}

// applyChanges decodes and applies the file changes of a log entry or a row.
func (c *volumeChecker) applyChanges(changes []byte) error {
	c.changed = c.changed || len(changes) > 0
	for f := (fields{changes, true}); len(f.rest) > 0 && !c.broken; {
		change, err := f.decodeChange()
		if err == nil {
			err = c.makeChange(change)
		}
		if err != nil {
			c.broken = true
			return fmt.Errorf("%s: %w", change, err)
		}
	}
	return nil
}

func (c *volumeChecker) makeChange(change change) error {
	if err := c.tree.apply(change); err != nil || c.out == nil {
		return err
	}
	written := ""
	if f := c.tree.files[change.id]; f != nil {
		written = f.path()
	}
	return c.out.apply(change, written)
}
