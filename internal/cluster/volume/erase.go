package volume

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/fanout"
	"ottla/internal/base/timing"
)

// A volume cannot tell which unused bytes of an object were records, so it erases all of them, in rounds. A round
// (eraseRound) copies the live bytes out of all objects that are only partly used, and then writes a checkpoint with
// a time in base.Erased. The records that were deleted before that time have left the store once such a checkpoint is
// the horizon of a sweep; see retention.erasedBefore.
//
// Harmless garbage, such as that of merges, causes copies too, and after a split each volume copies its part of the
// shared objects once. Recording when each range became garbage would not replace the rounds, because earlier versions
// would drop that record.

const (
	// The store has half of Options.EraseDeadline. That must cover the time between two rounds, a round, and two
	// intervals between sweeps: one to note the position of the round's last checkpoint, and one to act on it.
	roundsPerDeadline = 5
	sweepsPerDeadline = 20
	// eraseShare limits a step of a round to Options.CheckpointBytes/eraseShare of old data. Steps follow each other
	// without a pause, so a step that has few changes to upload is no sign that the writers are idle.
	eraseShare = 3
	// idleStepsMax is the number of consecutive steps without progress after which a round fails.
	idleStepsMax = 3
	// roundRetryMax is the longest pause after a round that has failed.
	roundRetryMax = time.Hour
)

// Content describes the files of a volume. Neither function may block, because writers may be waiting for the caller.
type Content struct {
	// ErasedBefore returns a time such that every record that was durably removed before it has left all files, or the
	// zero time if none is known.
	ErasedBefore func() time.Time
	// Lifetime classifies a file by its name relative to Options.Dir, with slashes.
	Lifetime func(name string) Lifetime
}

// SetContent describes the data directory, once that is open. Until then, the volume starts no round of erasure, and
// does not separate lifetimes.
func (v *Volume) SetContent(c Content) { v.content.Store(&c) }

// erasure is the state of a volume's rounds. It is guarded by Volume.mu.
type erasure struct {
	opened   int64      // when this owner had loaded the volume, in Unix milliseconds
	round    int64      // base.Erased of the next checkpoint
	step     *eraseStep // the step that waits for a checkpoint to start, or nil
	reported int64      // Usage.ErasedBefore in Unix milliseconds, or 0
	// Why the last round and the last sweep did not advance the time, or "".
	roundProblem, sweepProblem string
}

// eraseStep is a checkpoint that a round has requested.
type eraseStep struct {
	objects []string        // the objects to copy from, in order, as far as the budget allows
	bad     map[string]bool // the objects that were known to be unusable after a read had failed
	done    chan *base      // receives the checkpoint when it is committed, or nil if it has failed
}

// finish reports the outcome of the step's checkpoint. s may be nil.
func (s *eraseStep) finish(b *base) {
	if s != nil {
		s.done <- b
	}
}

// startErasure continues from the time in the loaded checkpoint. It must be called before the first commit.
func (v *Volume) startErasure() {
	e := &v.mu.erasure
	e.opened = time.Now().UnixMilli()
	e.round = v.erasedIn(v.mu.base)
	if v.options.EraseDeadline <= 0 {
		return
	}
	if v.mu.base == nil && v.mu.logBytes == 0 { // The volume is new, so no earlier record was ever in it.
		e.round = e.opened
		e.reported = e.opened
	}
	due := time.UnixMilli(e.round).Add(v.options.EraseDeadline / roundsPerDeadline)
	v.running.Go(func() { v.eraseLoop(due) })
	v.running.Go(v.stopIfCutOff)
}

// erasedIn returns b.Erased for a checkpoint of this volume, which may be nil. It returns 0 if the time comes from an
// earlier owner and is later than the takeover, because that owner's clock was then ahead by an unknown amount.
func (v *Volume) erasedIn(b *base) int64 {
	if b == nil || (!v.wrote(b.name) && b.Erased > v.mu.erasure.opened) {
		return 0
	}
	return b.Erased
}

// wrote reports whether this owner has created the named object in data/ or base/.
func (v *Volume) wrote(name string) bool {
	number, rest := splitName(name)
	n := serialOf(rest)
	return number == v.options.Number && n != nil && n[0] == uint64(v.epoch)
}

// limitSweepWait shortens a pause between sweeps that would be too long for Options.EraseDeadline.
func (v *Volume) limitSweepWait(wait time.Duration) time.Duration {
	if v.options.EraseDeadline <= 0 {
		return wait
	}
	return min(wait, v.options.EraseDeadline/sweepsPerDeadline)
}

// eraseLoop runs rounds until the volume stops. The first is due by the stored time, so that takeovers do not postpone
// it.
func (v *Volume) eraseLoop(due time.Time) {
	period := v.options.EraseDeadline / roundsPerDeadline
	pause := v.limitSweepWait(firstSweepWait)
	retries := backoff.Doubling(pause, min(period, roundRetryMax))
	for timing.Sleep(v.ctx, max(time.Until(due), pause)) {
		// With a short deadline, pause equals this limit, and the directory needs a little longer than that.
		v.awaitFilesErased(pause, period/4)
		due = time.Now().Add(period)
		if v.content.Load() == nil { // The data directory is not open yet, so try again after the pause.
			due = time.Now()
			continue
		}
		err := v.eraseRound()
		if v.ctx.Err() != nil {
			return
		}
		problem := ""
		if err != nil {
			v.options.Logger.Warn("failed to erase deleted records from the store; will retry", "error", err)
			problem = err.Error()
			due = time.Now().Add(retries.Next())
		} else {
			retries.Reset()
		}
		v.mu.Lock()
		v.mu.erasure.roundProblem = problem
		v.mu.Unlock()
	}
}

// awaitFilesErased waits for the data directory to know its time of erasure, which takes a while after a takeover. The
// pauses double from first, and it gives up once they exceed limit. If the time stays unknown, for example because of
// one damaged partition, a round still erases the records of the others.
func (v *Volume) awaitFilesErased(first, limit time.Duration) {
	for wait := first; v.filesErased() == 0 && wait <= limit; wait *= 2 {
		if !timing.Sleep(v.ctx, wait) {
			return
		}
	}
}

// filesErased returns Content.ErasedBefore in Unix milliseconds, or 0.
func (v *Volume) filesErased() int64 {
	if c := v.content.Load(); c != nil && c.ErasedBefore != nil {
		return max(c.ErasedBefore().UnixMilli(), 0)
	}
	return 0
}

// eraseRound runs one round. A crash loses only its result: the next owner finds fewer objects to copy from.
func (v *Volume) eraseRound() (err error) {
	// Read the time first. The records that were deleted before it have left the files, so no later upload has them.
	before := v.filesErased()
	v.mu.Lock()
	b := v.mu.base
	changed := v.mu.checkpointing || v.mu.logBytes+v.mu.changes.bytes > 0
	v.mu.Unlock()
	// Only a checkpoint that includes all changes up to that time shows the bytes of those records as unused.
	if b == nil || changed {
		if b, err = v.runStep(&eraseStep{}); err != nil {
			return err
		}
	}
	objects, err := v.partlyUsed(b)
	if err == nil {
		err = v.vacate(objects)
	}
	if err != nil {
		return err
	}
	// Each object that is still needed was wholly in use after the time was read, or was written later, and so holds
	// none of those records. The same is true for all later checkpoints, which therefore repeat the time.
	v.mu.Lock()
	v.mu.erasure.round = max(v.mu.erasure.round, before)
	stored := v.mu.base.Erased == v.mu.erasure.round
	v.mu.Unlock()
	if !stored {
		_, err = v.runStep(&eraseStep{})
	}
	return err
}

// runStep requests a checkpoint that starts after the call, and returns it when it is committed.
func (v *Volume) runStep(s *eraseStep) (*base, error) {
	s.done = make(chan *base, 1)
	v.mu.Lock()
	v.mu.erasure.step = s
	v.mu.Unlock()
	v.signal()
	select {
	case b := <-s.done:
		if b == nil {
			return nil, errNoCheckpoint
		}
		return b, nil
	case <-v.ctx.Done():
		return nil, v.ctx.Err()
	}
}

// stepIsDueLocked reports whether a round waits for a checkpoint that may start now. A split or a handover goes first.
func (v *Volume) stepIsDueLocked() bool {
	splitting := v.mu.preparing || v.mu.splitTo != 0
	leaving := v.mu.released || v.mu.closing
	return v.mu.erasure.step != nil && !splitting && !leaving
}

// vacate copies the live bytes out of the given objects, and returns when the latest checkpoint needs none of them. An
// object that cannot be read is kept, and named in the error after all others are done.
func (v *Volume) vacate(objects []string) error {
	v.mu.Lock()
	bad := maps.Clone(v.mu.damaged)
	v.mu.Unlock()
	for idle := 0; len(objects) > 0; {
		s := &eraseStep{objects: slices.DeleteFunc(slices.Clone(objects), func(name string) bool { return bad[name] })}
		if len(s.objects) == 0 || idle == idleStepsMax {
			return fmt.Errorf("objects that may hold deleted records are corrupt, missing or unreadable, and are kept: %s", nameSome(objects))
		}
		b, err := v.runStep(s)
		if err != nil {
			return err
		}
		uses, err := v.uses(b)
		if err != nil {
			return err
		}
		left := len(objects)
		known := len(bad)
		objects = slices.DeleteFunc(objects, func(name string) bool { return uses[name] == nil })
		maps.Copy(bad, s.bad)
		if len(objects) < left || len(bad) > known { // Finding a bad object is progress too: the next step skips it.
			idle = 0
		} else {
			idle++
		}
	}
	return nil
}

// nameSome lists at most placesMax objects for a message, and counts the others.
func nameSome(objects []string) string {
	if len(objects) > placesMax {
		return fmt.Sprintf("%s and %d more", strings.Join(objects[:placesMax], ", "), len(objects)-placesMax)
	}
	return strings.Join(objects, ", ")
}

// objectUse describes the bytes of files that a checkpoint has in one object. No two pieces share a byte of content.
type objectUse struct {
	bytes, end int64 // the total length of the pieces as they are stored, and the end of the last
	sliced     bool  // a piece starts or ends within a block, whose other bytes may be unused
	checksums  bool
}

// covers reports whether the pieces use every byte of an object of the given size.
func (u *objectUse) covers(size int64) bool {
	return !u.sliced && u.bytes == size && u.end == size
}

// uses returns the objects in which a checkpoint has bytes of files. It omits objects of lists, which hold no records.
func (v *Volume) uses(b *base) (map[string]*objectUse, error) {
	uses := map[string]*objectUse{}
	err := v.visitPieces(b, func(p piece) {
		if p.isList() {
			return
		}
		u := uses[p.Object]
		if u == nil {
			u = &objectUse{checksums: p.Block > 0}
			uses[p.Object] = u
		}
		u.bytes += p.stored().bytes()
		u.end = max(u.end, p.stored().to)
		u.sliced = u.sliced || p.Skip > 0 || p.Rest > 0
	})
	return uses, err
}

// visitPieces calls visit, never concurrently, for the pieces of a checkpoint and for the needed pieces of its lists.
func (v *Volume) visitPieces(b *base, visit func(piece)) error {
	for i := range b.Files {
		for _, p := range b.Files[i].Pieces {
			visit(p)
		}
	}
	var mu sync.Mutex
	lists := b.lists()
	return fanout.UntilError(len(lists), listReadsMax, func(i int) error {
		pieces, err := v.readList(lists[i], optionalTries)
		mu.Lock()
		defer mu.Unlock()
		for _, p := range pieces {
			visit(p)
		}
		return err
	})
}

// partlyUsed returns the data objects that a checkpoint needs but is not known to use wholly, including those of its
// ancestors. They are in the order of their creation, so that a step copies adjacent pieces of a file together.
func (v *Volume) partlyUsed(b *base) ([]string, error) {
	uses, err := v.uses(b)
	if err != nil {
		return nil, err
	}
	authors := map[uint32]bool{}
	for name := range uses {
		authors[volumeOf(name)] = true
	}
	for _, number := range slices.Sorted(maps.Keys(authors)) {
		for after := ""; ; {
			page, err := list(v.ctx, v.options.Store, prefixOf(number)+dataPrefix, after, listMax)
			if err != nil {
				return nil, err
			}
			if len(page) == 0 {
				break
			}
			for _, o := range page {
				if u := uses[o.Name]; u != nil && u.covers(o.Size) {
					delete(uses, o.Name)
				}
			}
			after = page[len(page)-1].Name
		}
	}
	// A damaged object may have been restored since. Its checksums make it safe to try again.
	v.mu.Lock()
	maps.DeleteFunc(v.mu.damaged, func(name string, _ bool) bool { return uses[name] != nil && uses[name].checksums })
	v.mu.Unlock()
	return slices.SortedFunc(maps.Keys(uses), compareCreation), nil
}

// compareCreation orders the data objects of a volume and its ancestors by their creation.
func compareCreation(x, y string) int {
	xVolume, xRest := splitName(x)
	yVolume, yRest := splitName(y)
	return cmp.Or(cmp.Compare(xVolume, yVolume), slices.Compare(serialOf(xRest), serialOf(yRest)))
}

// reportSweep records what a sweep has erased. err is the sweep's failure, or nil.
func (v *Volume) reportSweep(s *sweeper, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	e := &v.mu.erasure
	if err != nil {
		// The first failures to read a descendant are no sign of a problem; see descendantFailuresMax.
		if !errors.Is(err, errDescendant) || v.sweepFailures >= descendantFailuresMax {
			e.sweepProblem = "failed to delete objects: " + err.Error()
		}
		return
	}
	if problem := v.voidProblemLocked(); problem != "" {
		e.sweepProblem = problem
		return
	}
	if s.purgeErr != nil {
		e.sweepProblem = "failed to check the database for former rows; repair it, or remove store.log: " +
			s.purgeErr.Error()
		return
	}
	if t := v.tail.Load(); t != nil && t.ctx.Err() != nil {
		return // The rows of a closing tail are no longer trimmed, and not yet void.
	}
	// The sweep has also kept the objects of s.current, which may be older than the horizon.
	own := min(v.erasedIn(s.horizon), v.erasedIn(s.current))
	before, slowest := s.erasedBefore(own)
	e.reported = max(e.reported, before)
	e.sweepProblem = ""
	if own-before > (v.options.EraseDeadline / 2).Milliseconds() {
		e.sweepProblem = fmt.Sprintf("volume %d shares objects with this one, and has not erased its part of them; check that a broker of this version serves it, and that this broker's clock is right", slowest)
	}
}
