package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
	"ottla/internal/cluster/objects"
)

const (
	// These constants control the read-ahead of a fetch, which downloads file data that is not cached on the local
	// disk. The first fetch of a file is extended to only fetchMin bytes, because a takeover needs just a few bytes
	// from each of thousands of files. Each later fetch is extended to fetchGrowth times the length of the previous
	// one, up to fetchMax for sequential reads and smallFetchBytes for others. Consumers do not depend on this;
	// see prefetch.go.
	fetchMin        = 4 << 10
	smallFetchBytes = 256 << 10
	fetchMax        = 4 << 20
	fetchGrowth     = 4
	// fetchesMax limits concurrent fetches larger than smallFetchBytes, which compete with commits for bandwidth.
	// smallFetchesMax limits smaller fetches, which are dominated by latency.
	fetchesMax      = 8
	smallFetchesMax = 192
	// slotTimeMax is how long a small fetch or a download counts against its limit. One client request reads many
	// partitions in parallel, and could otherwise fill all slots with requests for an object that hangs.
	slotTimeMax = 2 * time.Second
	// placesMax is the maximum number of objects that a corruption report lists.
	placesMax = 8
	// optionalTries is the number of attempts that a checkpoint or a prefetch makes to read a byte range from the
	// store. Both can continue without that data.
	optionalTries = 3
)

// errUnreadable reports that the store has failed to return an object, which may be intact.
var errUnreadable = errors.New("failed to read the object")

// isBadObject reports whether a read has failed because of the object, so that optional work continues without it.
func isBadObject(err error) bool {
	return errors.Is(err, disk.ErrDamaged) || errors.Is(err, errUnreadable)
}

// read reads from a file, with the semantics of io.ReaderAt. If cache is set, it reads ahead in the store and keeps the
// fetched bytes in the local file. Checkpoints do not set cache. A wait for the store ends with ctx, or by StopReads.
func (v *Volume) read(
	ctx context.Context, f *file, local disk.File, p []byte, off int64, cache bool,
) (n int, err error) {
	for n < len(p) && err == nil {
		at := off + int64(n)
		var more int
		more, err = f.readLocal(local, p[n:], at)
		if more == 0 && err == nil {
			more, err = v.fetch(ctx, f, local, p[n:], at, cache)
		}
		n += more
	}
	if v.inspected {
		f.noteRead(span{off, off + int64(n)})
	}
	// The reader evicts by itself, so that it cannot outrun the eviction and fill the local disk.
	if v.fetched.Load() >= v.options.Budget.share(evictBytes) {
		v.fetched.Store(0)
		v.evict()
	}
	return n, v.failIfDamaged(f, err)
}

// fetch reads locally missing bytes at off from the store. It returns 0 and no error if the caller must retry, starting
// with the local copy.
func (v *Volume) fetch(ctx context.Context, f *file, local disk.File, p []byte, off int64, cache bool) (int, error) {
	reads := v.readContext()
	if reads.Err() != nil {
		return 0, context.Cause(reads)
	}
	if cache {
		if d, _ := v.downloads.find(f, span{off, off + 1}); d != nil {
			return v.readDownload(ctx, d, local, p, off)
		}
	}
	disk.BeforeWait(ctx)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(reads, func() { cancel(context.Cause(reads)) })()
	s := span{off, off + int64(len(p))}
	if cache {
		select {
		case f.fetching <- struct{}{}:
			defer func() { <-f.fetching }()
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		// Stop at the next download. If one has started at off in the meantime, the span is empty.
		_, s.to = v.downloads.find(f, span{off, max(s.to, off+f.readAhead(off))})
	}
	f.mu.Lock()
	gaps := f.local.gaps(span{off, min(s.to, f.size)})
	pieces := f.pieces
	drops := f.drops
	f.mu.Unlock()
	if len(gaps) == 0 || gaps[0].from != off { // The byte has become local, is in a download, or was truncated.
		return 0, nil
	}
	tries := 0
	if !cache {
		tries = optionalTries
	}
	data, err := v.assembleUntil(ctx, pieces, gaps[0], tries)
	// Report the error only if nothing was fetched. After a partial fetch, a read that needs the remaining bytes
	// requests them again.
	if len(data) == 0 {
		return 0, v.fetchFailed(f, pieces, err)
	}
	if cache {
		f.lastFetch = span{off, off + int64(len(data))}
		f.mu.Lock()
		// Do not cache the fetched bytes if the file was evicted during the fetch, because they may be outdated.
		if f.drops == drops {
			f.fillLocked(local, data, off)
		}
		f.mu.Unlock()
		v.fetched.Add(int64(len(data)))
	}
	return copy(p, data), nil
}

// readAhead returns the minimum length of a fetch at off. The caller must hold f.fetching.
func (f *file) readAhead(off int64) int64 {
	limit := int64(smallFetchBytes)
	if off == f.lastFetch.to {
		limit = fetchMax
	}
	return max(fetchMin, min(fetchGrowth*f.lastFetch.bytes(), limit))
}

// fetchFailed converts a fetch error into the error for the reader of f. It returns nil if a newer checkpoint has moved
// the bytes, so that the read is retried.
func (v *Volume) fetchFailed(f *file, pieces []piece, err error) error {
	var damaged *objectError
	if !errors.As(err, &damaged) {
		return err
	}
	f.mu.Lock()
	moved := !slices.Equal(pieces, f.pieces)
	f.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case moved:
		return nil
	case v.mu.table.files[f.id] == nil: // The file was removed, so a missing object is not corruption.
		return fmt.Errorf("failed to read %s: the file was removed", f.name)
	}
	v.markDamagedLocked(damaged.object, f.name, damaged.problem)
	return fmt.Errorf("read %s: %w", f.name, err)
}

// assemble reads a range of a file by calling getPiece for each object range that holds a part of it. On error, it also
// returns the bytes before the failure.
func (v *Volume) assemble(pieces []piece, s span, tries int) ([]byte, error) {
	return v.assembleUntil(v.ctx, pieces, s, tries)
}

// assembleUntil is like assemble, but ends with ctx.
func (v *Volume) assembleUntil(ctx context.Context, pieces []piece, s span, tries int) ([]byte, error) {
	wanted := slicePieces(pieces, s)
	parts := make([][]byte, len(wanted))
	errs := make([]error, len(wanted))
	_ = fanout.UntilError(len(wanted), requestsMax, func(i int) error {
		parts[i], errs[i] = v.getPiece(ctx, wanted[i], tries)
		return nil // A failure must not stop the requests for earlier pieces, whose bytes are still returned.
	})
	var data []byte
	for i, part := range parts {
		if data == nil {
			data = part
		} else {
			data = append(data, part...)
		}
		if errs[i] != nil {
			return data, errs[i]
		}
	}
	if int64(len(data)) != s.bytes() {
		return data, fmt.Errorf("%w: the checkpoint contains only %d of the %d bytes requested from a file", ErrCorrupt, len(data), s.bytes())
	}
	return data, nil
}

// getPiece reads and verifies the content of a piece. If an object is short or corrupt, it returns the bytes before the
// damage along with the error.
func (v *Volume) getPiece(ctx context.Context, p piece, tries int) ([]byte, error) {
	if p.isList() {
		pieces, err := v.readListUntil(ctx, p, tries)
		if err != nil {
			return nil, err
		}
		return v.assembleUntil(ctx, pieces, span{0, p.Bytes}, tries)
	}
	if content, err := v.readNearby(ctx, p, tries); content != nil || err != nil {
		return content, err
	}
	data, err := v.getRange(ctx, p.Object, p.stored(), tries)
	if err != nil {
		return nil, err
	}
	return p.decode(data)
}

// getRange reads a byte range of an object, or as much of it as exists. tries limits the number of attempts; 0 means no
// limit. An owner also gives up an object that keeps failing while the store works (failing.go). The store's error is
// never wrapped, because callers would take fs.ErrNotExist or io.EOF to be about their file.
func (v *Volume) getRange(ctx context.Context, object string, s span, tries int) (data []byte, err error) {
	if ctx.Value(downloadKey{}) != nil {
		return v.getOnce(ctx, object, s)
	}
	slots := v.smallFetches
	if s.bytes() > smallFetchBytes+2*storedBlockBytes { // allow for partial blocks and checksums
		slots = v.fetches
	}
	v.mu.Lock()
	before := v.mu.failing[object]
	v.mu.Unlock()
	if before != nil && time.Since(before.at) < failedPause {
		return nil, before.readError()
	}
	store := v.options.Store
	l := &limited{Store: v.options.Store}
	started := time.Now()
	if before != nil { // Test the store after the first failure, so that each retry of a client does not wait again.
		l.started = before.at
		l.failure = v.retest(ctx, object, s.from)
	}
	if !v.inspected { // A command has its own limit, and must not take such an object for a lost one.
		store = l
	}
	retries, giveUp := context.WithCancel(ctx)
	defer giveUp()
	err = objects.Retry(retries, func() (err error) {
		if l.failure != nil {
			return objects.ErrGaveUp
		}
		// Acquire the semaphore separately for each attempt, so that the retries for one unreadable object do not block
		// all other reads.
		release, err := acquireSlot(ctx, slots, slots == v.smallFetches)
		if err != nil {
			return err
		}
		defer release()
		data, err = store.Get(ctx, object, s.from, s.bytes())
		tries--
		if tries == 0 {
			giveUp()
		}
		return err
	})
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case l.failure != nil:
		v.mu.unreadable[object] = true
		v.mu.failing[object] = l.failure
		return nil, l.failure.readError()
	case err != nil && ctx.Err() != nil:
		v.noteHangLocked(object, started)
		return nil, context.Cause(ctx)
	case errors.Is(err, fs.ErrNotExist):
		return nil, &objectError{object, "is missing"}
	case err != nil:
		v.mu.unreadable[object] = true
		return nil, fmt.Errorf("%w %s: %s", errUnreadable, object, err.Error())
	}
	delete(v.mu.failing, object)
	return data, nil
}

// acquireSlot waits for a slot of a semaphore. If expires is set, the slot is free again after slotTimeMax.
func acquireSlot(ctx context.Context, slots chan struct{}, expires bool) (release func(), err error) {
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	free := func() { <-slots }
	if !expires {
		return free, nil
	}
	timer := time.AfterFunc(slotTimeMax, free)
	return func() {
		if timer.Stop() {
			free()
		}
	}, nil
}

// noteHangLocked records that a read of an object has ended without a result, if it took long. A client may time out
// before a request that hangs does, and its next read must not wait in the same way.
func (v *Volume) noteHangLocked(object string, started time.Time) {
	if time.Since(started) >= lastTryMax && v.mu.failing[object] == nil && !v.inspected {
		v.mu.failing[object] = &failingError{object: object} // without a time, it causes a retest but no pause
	}
}

// retest reads one byte of an object that has failed or hung before. It returns an error if that fails although the
// store responds. A large read could not be given up as soon, because it may only be slow.
func (v *Volume) retest(ctx context.Context, object string, at int64) *failingError {
	test, cancel := context.WithTimeout(ctx, lastTryMax)
	defer cancel()
	if _, err := v.options.Store.Get(test, logNameOf(volumeOf(object), 0), 0, 0); !isOutcome(err) {
		return nil
	}
	l := &limited{Store: v.options.Store, last: true}
	_, _ = l.Get(ctx, object, at, 1) // l.failure has the result
	return l.failure
}

// markDamagedLocked logs a corrupt object once and keeps checkpoints from copying its data, so that restoring the
// object repairs the volume.
func (v *Volume) markDamagedLocked(object, file, problem string) {
	if v.mu.damaged[object] {
		return
	}
	v.mu.damaged[object] = true
	v.options.Logger.Error("an object in the store is missing or corrupt; its data cannot be read until the object is restored",
		"object", object, "problem", problem, "file", file)
}

// LocateDamage implements disk.DamageLocator.
func (d directory) LocateDamage(name string, from, to int64) string {
	v := d.volume
	rel, err := d.rel("read", name)
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.mu.table.names[rel]
	if err != nil || f == nil {
		return "a file that was removed"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	saved := f.savedLocked()
	pieces := v.expandCached(f.pieces)
	var places []string
	for _, p := range slicePieces(pieces, span{from, min(max(to, from+1), saved)}) {
		if len(places) < placesMax && !slices.Contains(places, p.Object) {
			places = append(places, p.Object)
			v.markDamagedLocked(p.Object, rel, "holds bytes that failed a check")
		}
	}
	if len(places) == 0 {
		return "bytes that were written since the last checkpoint"
	}
	if f.hasLocalFile() { // The corruption may extend beyond the range that the caller checked.
		v.dropCachedLocked(f, pieces, places)
	}
	return "the object " + strings.Join(places, " or ")
}

// dropCachedLocked drops all checkpointed bytes of f that came from the given objects. pieces are those of f. The
// caller must hold v.mu and f.mu.
func (v *Volume) dropCachedLocked(f *file, pieces []piece, places []string) {
	saved := f.savedLocked()
	v.splitUnsavedLocked(f, saved)
	if i := f.local.find(saved); i < len(f.local.list) {
		// If the split failed, one cached range holds both checkpointed and newer bytes. Stop before that range,
		// because the newer bytes could not be fetched again.
		saved = min(saved, f.local.list[i].from)
	}
	at := int64(0)
	for _, p := range pieces {
		if at < saved && slices.Contains(places, p.Object) {
			f.local.drop(span{at, min(at+p.Bytes, saved)})
		}
		at += p.Bytes
	}
	f.drops++
}

// splitUnsavedLocked splits the cached range of f at the offset where its checkpointed bytes end, so that they can be
// dropped without the newer bytes. The caller must hold v.mu and f.mu. If the split fails, the next LocateDamage call
// retries it.
func (v *Volume) splitUnsavedLocked(f *file, saved int64) {
	local, err := v.openLocalLocked(f, false)
	if err == nil {
		err = errors.Join(f.local.split(local, saved), local.Close())
	}
	if errors.Is(err, errLocalCopy) {
		v.failLocked(fmt.Errorf("%s: %w", v.path(f.name), err))
	}
}
