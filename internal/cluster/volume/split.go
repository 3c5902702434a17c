package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
	"ottla/internal/storage/layout"
)

const (
	// PrepareSplit writes checkpoints until one takes at most preparedTime, or leaves at most preparedBytes of log. It
	// stops after prepareRoundsMax in any case.
	preparedTime     = time.Second
	preparedBytes    = 1 << 20
	prepareRoundsMax = 8
	// prepareRestMax limits the pause after each commit during PrepareSplit.
	prepareRestMax = time.Second
	// checkSplitMax is how long CheckSplit retries the requests for one child.
	checkSplitMax = 10 * time.Second
)

var errNoCheckpoint = errors.New("volume: failed to write a checkpoint")

// Share returns the volume's number and modulus.
func (v *Volume) Share() layout.Share {
	v.mu.Lock()
	defer v.mu.Unlock()
	return layout.Share{Number: v.options.Number, Modulus: max(v.mu.modulus, 1)}
}

// CheckSplit returns an error unless this broker can create and read objects in the logs that a split to modulus would
// start. A split cannot be undone, and the parent accepts no change until those logs exist.
func (v *Volume) CheckSplit(ctx context.Context, modulus uint32) error {
	children := newChildren(v.options.Number, v.Share().Modulus, modulus)
	return fanout.UntilError(len(children), readsMax, func(i int) error {
		ctx, cancel := context.WithTimeout(ctx, checkSplitMax)
		defer cancel()
		first := logNameOf(children[i], 1)
		err := objects.Retry(ctx, func() error { return objects.Probe(ctx, v.options.Store, path.Dir(first), 0) })
		if err == nil {
			_, err = get(ctx, v.options.Store, first, 0, 0)
		}
		if isOutcome(err) {
			return nil
		}
		return fmt.Errorf("failed to create or read an object below %s: %w", prefixOf(children[i]), err)
	})
}

// PrepareSplit uploads most of the data that is not yet in a checkpoint, so that a following Split is short. Writes may
// continue, but commits take at most half of the time, so that the upload gains on them even over a saturated link.
func (v *Volume) PrepareSplit(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.broadcastLocked()
	})()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.preparing = true
	defer v.signal() // A round of erasure may be waiting.
	defer func() {
		v.mu.preparing = false
		v.mu.requested = false
	}()
	for range prepareRoundsMax {
		started := time.Now()
		if err := v.awaitCheckpointLocked(ctx); err != nil {
			return err
		}
		if time.Since(started) <= preparedTime || v.mu.logBytes+v.mu.changes.bytes <= preparedBytes {
			break
		}
	}
	return nil
}

// awaitCheckpointLocked requests a checkpoint, and waits until it is committed.
func (v *Volume) awaitCheckpointLocked(ctx context.Context) error {
	v.mu.requested = true
	before := v.last.Load()
	for v.mu.base == nil || v.mu.base.Covered <= before {
		if err := cmp.Or(v.mu.err, context.Cause(ctx)); err != nil {
			return err
		}
		if !v.mu.requested && !v.mu.checkpointing { // The checkpoint has started, and was abandoned.
			return errNoCheckpoint
		}
		v.waitLocked()
	}
	return nil
}

// Split raises the volume's modulus, and creates its new children, which start with the same files. Changes block until
// it returns. After an error the split may have taken effect, so the caller must close the volume; the next owner
// completes it.
func (v *Volume) Split(ctx context.Context, modulus uint32) error {
	from := v.Share().Modulus
	if err := checkStep(from, modulus); err != nil {
		return err
	}
	if v.options.Level < versions.SeveralVolumes.Level() {
		return fmt.Errorf("%w: a split needs level 2", ErrLevel)
	}
	defer context.AfterFunc(ctx, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.mu.closing = true // the caller's own cancellation is not worth a message
		v.failLocked(context.Cause(ctx))
	})()
	// The parent commits first (rule 10). Otherwise its next owner would still write to the children's files.
	b, err := v.commitSplit(modulus)
	if err == nil {
		err = v.createChildren(v.ctx, b, newChildren(v.options.Number, from, modulus))
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if err != nil {
		v.failLocked(err)
	}
	if v.mu.err == nil {
		v.mu.splitTo = 0
		v.broadcastLocked()
		v.signal()
		notify(v.adopted)
	}
	return v.mu.err
}

// commitSplit stops all changes, and returns the checkpoint with the new modulus once the log refers to it.
func (v *Volume) commitSplit(modulus uint32) (*base, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.splitTo = modulus
	for v.mu.err == nil && v.mu.modulus != modulus {
		v.waitLocked()
	}
	return v.mu.base, v.mu.err
}

// newChildren returns the volumes that a split from one modulus to another creates.
func newChildren(parent, from, to uint32) (children []uint32) {
	for n := parent + from; n < to; n += from {
		children = append(children, n)
	}
	return children
}

// firstHead returns the start of the log of a child that inherits b. At level 2, it shares the log id of its parent.
func firstHead(b *base, level int, database string) head {
	if level >= versions.LogSwitch.Level() {
		database = ""
	}
	return head{
		Format:   level,
		Epoch:    1,
		Owner:    noOwner,
		Fence:    true,
		Base:     b.name,
		Modulus:  b.Modulus,
		Database: database,
	}
}

// createChildren starts the logs of the children that have none. A late or repeated call is harmless, because fences
// are never deleted.
func (v *Volume) createChildren(ctx context.Context, b *base, children []uint32) error {
	return fanout.UntilError(len(children), readsMax, func(i int) error {
		first := firstHead(b, v.Level(), v.first.Database)
		err := objects.Retrying(v.options.Store).Create(ctx, logNameOf(children[i], 1), first.encode(nil))
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	})
}

// completeSplit creates the children that an earlier owner may have left without a log (rule 11). It must precede all
// changes.
func (v *Volume) completeSplit(ctx context.Context) error {
	if v.mu.logBytes > 0 { // a change after the checkpoint shows that all children existed
		return nil
	}
	children, err := pendingChildren(ctx, v.options.Store, v.mu.base)
	if err != nil {
		return err
	}
	return v.createChildren(ctx, v.mu.base, children)
}

// pendingChildren returns the children that inherit b, unless they are known to exist. It omits those of earlier
// checkpoints: if the store has lost such a child's log, a new one would hide the loss of its data.
func pendingChildren(ctx context.Context, store objects.Store, b *base) ([]uint32, error) {
	if len(b.children()) == 0 {
		return nil, nil
	}
	before, err := get(ctx, store, logNameOf(volumeOf(b.name), b.Covered), 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // A sweep has deleted it, which it does only if all children exist.
	}
	if err != nil {
		return nil, err
	}
	h, _, _ := decodeHead(before) // The volume does not need this object. If it is corrupt, no child is omitted.
	return slices.DeleteFunc(slices.Clone(b.Children), func(n uint32) bool { return n < h.Modulus }), nil
}

// pendingHead returns the header with which the log of a volume will start, if its parent has committed the split.
func pendingHead(ctx context.Context, store objects.Store, number uint32) (head, error) {
	chain, err := Growth(ctx, store, nil)
	step := slices.IndexFunc(chain, func(modulus uint32) bool { return number < modulus })
	if step < 1 {
		return head{}, cmp.Or(err, noLogError(number))
	}
	parent := number % chain[step-1] // the volume that had its partitions at the modulus before
	_, h, err := newest(ctx, store, parent)
	if err != nil || h.Base == "" {
		return head{}, cmp.Or(err, noLogError(number))
	}
	b, err := readBase(ctx, store, parent, h.Base)
	if err != nil {
		return head{}, err
	}
	if children, err := pendingChildren(ctx, store, b); !slices.Contains(children, number) {
		return head{}, cmp.Or(err, noLogError(number))
	}
	return firstHead(b, h.Format, h.Database), nil
}

func noLogError(number uint32) error {
	return fmt.Errorf("volume: %w: the store has no log of volume %d", fs.ErrNotExist, number)
}
