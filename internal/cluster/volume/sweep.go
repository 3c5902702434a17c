package volume

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ottla/internal/cluster/objects"
)

const (
	// sweepsPerKeep is the number of garbage collections (sweeps) per Options.Keep period. Each sweep lists the store.
	sweepsPerKeep = 10
	// firstSweepWait is the maximum delay before a new owner's first garbage collection. Running it immediately would
	// slow the takeover.
	firstSweepWait = 10 * time.Second
	// idleSweepWait is the minimum time between two garbage collections if there is no new checkpoint.
	idleSweepWait = time.Minute
	// modifiedPrecision is the maximum rounding error of the modification times that the store reports.
	modifiedPrecision = time.Second
	// listMax is the maximum number of objects that one call of list returns. It is large because a store backed by a
	// directory reads the whole directory on every call. A store backed by a bucket splits the call into many requests.
	listMax = 100_000
	// garbageBytesMin is the minimum amount of garbage in a data object for its live data to be moved. A smaller gain
	// is not worth the risk, because copying from an object of level 1 could spread undetected corruption.
	garbageBytesMin = 256 << 10
	// deleteWait is how long deletions are retried without any progress, so that one undeletable object does not block
	// all others.
	deleteWait = time.Minute
)

// sweepLoop periodically deletes obsolete objects until the volume stops. Neither commits nor checkpoints wait for it.
func (v *Volume) sweepLoop() {
	interval := v.limitSweepWait(v.options.Keep / sweepsPerKeep)
	// A timer that is already due can crash the race detector in a synctest bubble.
	timer := time.NewTimer(max(min(interval, firstSweepWait), time.Nanosecond))
	defer timer.Stop()
	var last time.Time // the start of the last sweep
	for {
		select {
		case <-timer.C:
		case <-v.adopted:
			if wait := interval - time.Since(last); wait > 0 {
				timer.Reset(wait)
				continue
			}
		case <-v.ctx.Done():
			return
		}
		last = time.Now()
		v.mu.Lock()
		b := v.mu.base
		v.mu.Unlock()
		v.sweep(b)
		timer.Reset(v.limitSweepWait(max(interval, idleSweepWait)))
	}
}

// sweep deletes the objects that have been obsolete for Options.Keep, and records the data objects that are more than
// half garbage. b is the current checkpoint, or nil if there is none yet.
func (v *Volume) sweep(b *base) {
	s := &sweeper{volume: v, current: b, sparse: map[string]float64{}}
	s.old = v.marks.oldPosition(v.last.Load(), v.options.Keep)
	s.number = v.options.Number
	s.epoch = v.epoch
	s.spared = map[string]bool{}
	s.sharing = map[uint32]int64{}
	defer func() { v.forgetLists(s.horizon) }()
	var err error
	s.needed, s.listErr = v.needs(b)
	if v.options.Keep <= 0 {
		err = s.setHorizon(b)
	}
	// Walk the log first, because that finds the horizon, without which nothing is garbage.
	for _, prefix := range []string{logPrefix, partPrefix, dataPrefix, basePrefix} {
		if err == nil {
			err = s.walk(prefix)
		}
		if err == nil && !s.decided { // the whole log is younger than Options.Keep
			err = s.setHorizon(nil)
		}
	}
	// Rows hold records too, so they must be deleted before reportSweep advances the time of erasure.
	v.deleteVoid(v.ctx)
	s.purgeErr = v.purge(v.ctx)
	err = errors.Join(err, s.listErr, s.deleteErr, v.trim())
	v.reportSweep(s, err)
	if err != nil {
		v.sweepFailures++
		tolerated := errors.Is(err, errDescendant) && v.sweepFailures <= descendantFailuresMax
		if v.ctx.Err() == nil && !tolerated {
			v.options.Logger.Warn("failed to delete objects that are no longer needed; will retry", "error", err)
		}
		return
	}
	sparsest := func(x, y string) int { return cmp.Or(cmp.Compare(s.sparse[x], s.sparse[y]), cmp.Compare(x, y)) }
	sparse := slices.SortedFunc(maps.Keys(s.sparse), sparsest)
	v.mu.Lock()
	defer v.mu.Unlock()
	if b != nil && b.Modulus == v.mu.modulus { // otherwise new children share these objects
		v.mu.sparse = sparse
	}
	v.mu.storeBytes = s.bytes
	v.mu.swept = time.Now()
	v.sweepFailures = 0
	clear(v.mu.unreadable)
	clear(v.mu.failing)
}

// sweepMark is the position of the log at the time of a garbage collection.
type sweepMark struct {
	position uint64
	at       time.Time
}

// sweepMarks holds the position of a log at each garbage collection within the last Options.Keep, and at one before.
type sweepMarks []sweepMark

// oldPosition records the last position of the log, and returns one that was recorded at least keep ago, or 0. It lets
// garbage collection work on stores that list no usable modification times.
func (m *sweepMarks) oldPosition(last uint64, keep time.Duration) uint64 {
	marks := append(*m, sweepMark{position: last, at: time.Now()})
	for len(marks) > 1 && time.Since(marks[1].at) >= keep {
		marks = marks[1:]
	}
	*m = marks
	if time.Since(marks[0].at) < keep {
		return 0
	}
	return marks[0].position
}

// needs returns the objects that a checkpoint refers to, directly or through its lists. For a data object, the map
// value is the number of bytes in use. If a list cannot be read, it returns an error, and a map that may lack any data
// object.
func (v *Volume) needs(b *base) (map[string]int64, error) {
	if b == nil {
		return nil, nil
	}
	needed := map[string]int64{b.name: 0}
	for _, n := range b.Fences {
		needed[logNameOf(v.options.Number, n)] = 0
	}
	return needed, v.visitPieces(b, func(p piece) {
		if p.isList() {
			p = p.text()
		}
		needed[p.Object] += p.stored().bytes()
	})
}

// sweeper is the state of one garbage collection (sweep). The horizon is the checkpoint that was current Options.Keep
// ago. A sweep deletes the older objects that the horizon does not refer to, since no later checkpoint can need them.
// The horizon is found by the store's modification times, so a new owner continues where the last one stopped. Wrong
// times affect only when objects are deleted, because any committed checkpoint is a safe horizon.
type sweeper struct {
	retention
	volume  *Volume
	current *base

	// storeTime and localTime are the time of this owner's last commit, by the store's clock and by the local one.
	storeTime, localTime time.Time
	old                  uint64 // a log position that is at least Options.Keep old by the local clock
	decided              bool   // whether the search for the horizon checkpoint has finished

	sparse    map[string]float64 // for each data object that is mostly garbage, the fraction still in use
	bytes     int64              // the total size of the objects that are kept
	deleteErr error
	purgeErr  error // holds up erasure, but is no failure of the sweep
}

// reads returns the context for reads of whole objects. It gives up an object that keeps failing, so that a later sweep
// can start from a newer one.
func (s *sweeper) reads() context.Context {
	return context.WithValue(s.volume.ctx, limitedReadsKey{}, true)
}

// setHorizon ends the search for the horizon, and finds the objects to keep. After an error there is no horizon, so
// nothing is deleted.
func (s *sweeper) setHorizon(b *base) (err error) {
	s.decided = true
	s.kept = s.needed
	if b != s.current {
		s.kept, err = s.volume.needs(b)
		s.listErr = cmp.Or(s.listErr, err)
	}
	s.volume.mu.Lock()
	children := s.volume.mu.base.children() // not those of s.current, which may be older than b
	s.volume.mu.Unlock()
	if _, err := s.spare(children); err != nil {
		return err
	}
	s.horizon = b
	return nil
}

// walk lists the objects below a prefix, and deletes the obsolete ones of each page before it reads the next.
func (s *sweeper) walk(prefix string) error {
	v := s.volume
	v.mu.Lock()
	last := v.last.Load()
	committed := v.mu.logged
	v.mu.Unlock()
	after := ""
	if prefix == logPrefix {
		after = logNameOf(s.number, last+1) // Skip later positions, which may belong to a new owner.
	}
	for {
		page, err := list(v.ctx, v.options.Store, prefixOf(s.number)+prefix, after, listMax)
		if err != nil || len(page) == 0 {
			return err
		}
		var obsolete []string
		for _, o := range page {
			own := isVolumeObject(o.Name)
			if own && prefix == logPrefix && !s.decided {
				if err := s.tryHorizon(o, committed); err != nil {
					return err
				}
			}
			if s.isGarbage(o.Name) {
				obsolete = append(obsolete, o.Name)
			} else if own {
				s.bytes += o.Size
			}
			s.noteIfSparse(o)
		}
		if err := objects.DeleteAll(v.ctx, v.options.Store, obsolete, deleteWait); err != nil {
			s.deleteErr = err // The sweep continues with the other objects.
		}
		after = page[len(page)-1].Name
	}
}

// noteIfSparse adds an object to s.sparse if moving its live data would free enough space.
func (s *sweeper) noteIfSparse(o objects.Object) {
	if s.spared[o.Name] { // Copying from an object that a descendant needs would free nothing.
		return
	}
	live := s.needed[o.Name]
	garbage := o.Size - live
	if live > 0 && garbage > live && garbage >= garbageBytesMin {
		s.sparse[o.Name] = float64(live) / float64(o.Size)
	}
}

// tryHorizon is one step in the search for the horizon, the oldest checkpoint to keep. If the log object o is at least
// Options.Keep old, the checkpoint named in its header becomes the horizon. The caller must pass log objects from
// newest to oldest, starting with this owner's last commit. The parameter committed is the local time at which that
// commit finished.
func (s *sweeper) tryHorizon(o objects.Object, committed time.Time) error {
	if s.localTime.IsZero() {
		s.storeTime = o.Modified
		s.localTime = committed
	}
	if logPosition(o.Name) > s.old && !s.isOld(o) {
		return nil
	}
	b, err := s.readBaseOf(o.Name)
	if err := s.setHorizon(b); err != nil {
		return err
	}
	// An earlier owner with a shorter Options.Keep has deleted this checkpoint. A later garbage collection will use a
	// newer one.
	if errors.Is(err, ErrCorrupt) {
		return nil
	}
	return err
}

// readBaseOf returns the checkpoint that the named log object refers to, or nil if it refers to none.
func (s *sweeper) readBaseOf(name string) (*base, error) {
	store := s.volume.options.Store
	h, _, err := getHead(s.reads(), store, name)
	if err != nil || h.Base == "" {
		return nil, err
	}
	if s.current != nil && h.Base == s.current.name {
		return s.current, nil
	}
	return readBase(s.reads(), store, s.number, h.Base)
}

// isOld reports whether an object is at least Options.Keep old by the store's clock.
func (s *sweeper) isOld(o objects.Object) bool {
	cutoff := s.storeTime.Add(time.Since(s.localTime) - s.volume.options.Keep - modifiedPrecision)
	return !o.Modified.IsZero() && !s.storeTime.IsZero() && !o.Modified.After(cutoff)
}

// Usage describes the space that a volume takes. The figures of several volumes can be added, because a shared object
// counts only for the volume that wrote it.
type Usage struct {
	StoreBytes  int64     // the size of the volume's objects at the last complete garbage collection
	NeededBytes int64     // the total size of the files in the volume
	LocalBytes  int64     // the size of the local copy
	Swept       time.Time // when this owner last completed a garbage collection; zero if it never has

	// ErasedBefore is a time such that every record that was durably removed before it has left all objects of the
	// volume. It is zero if no such time is known.
	ErasedBefore time.Time
	// EraseProblem explains what keeps ErasedBefore from advancing, or is empty if nothing is known to.
	EraseProblem string
}

// Usage returns the space that the volume takes. It sends no request.
func (v *Volume) Usage() Usage {
	v.mu.Lock()
	u := Usage{StoreBytes: v.mu.storeBytes, Swept: v.mu.swept}
	v.mu.Unlock()
	u.ErasedBefore, u.EraseProblem = v.Erasure()
	for _, c := range v.cachedFiles() {
		u.NeededBytes += c.file.info().Size
		u.LocalBytes += c.saved + c.unsaved
	}
	return u
}

// Erasure returns Usage.ErasedBefore and Usage.EraseProblem, without the cost of visiting all files.
func (v *Volume) Erasure() (before time.Time, problem string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	e := &v.mu.erasure
	if e.reported > 0 {
		before = time.UnixMilli(e.reported)
	}
	return before, cmp.Or(e.roundProblem, e.sweepProblem)
}
