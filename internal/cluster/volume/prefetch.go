package volume

import (
	"context"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
)

// A download reads a range of a file from the store in the background, after a hint of disk.Prefetcher. Its bytes wait
// in memory, and enter the local copy only when they are read. An eviction therefore cannot drop them before their use,
// and a wrong guess takes no disk space.
//
// A download makes one attempt, and reports no error. A read that finds it failed fetches the bytes itself, with the
// usual retries and reports. Downloads have their own request slots, so those that hang delay no other fetch.
//
// A hint cannot change a result, so a Fetch has the same limits, order and errors as on a single broker. It could not
// simply read its partitions concurrently, because the limit of each depends on the earlier ones.
const (
	// downloadBytes is the size of the largest download. Longer ranges are split, and so transferred in parallel.
	downloadBytes = 2 << 20
	// downloadMemory limits the bytes of the downloads that have started and are not read yet. The volumes of a Budget
	// share it, but each gets downloadMemoryMin. Reading ahead may take half.
	downloadMemory    = 64 << 20
	downloadMemoryMin = 8 << 20
	// downloadMemoryFloor is the least to which a scaled Budget lowers downloadMemory.
	downloadMemoryFloor = 16 << 20
	// downloadsMax limits a volume's downloads in any state, and runningDownloadsMax those that wait for the store.
	downloadsMax        = 1024
	runningDownloadsMax = 128
	// downloadTimeMax limits the wait for memory and for the store. downloadKeep is how long the bytes are then kept.
	downloadTimeMax = 30 * time.Second
	downloadKeep    = 5 * time.Second
)

// download is a range of a file that is read from the store before it is needed.
type download struct {
	span
	file   *file
	pieces []piece // of the span
	cancel context.CancelFunc
	start  chan struct{} // closed when the download may start
	done   chan struct{} // closed when data is set
	data   []byte        // shorter than the span after a failure

	started, running bool // guarded by downloads.mu
}

// downloads are the downloads of a volume. The zero value is ready to use.
type downloads struct {
	mu             sync.Mutex // no other lock is taken under it
	byFile         map[*file][]*download
	queue          []*download // those that have not started, oldest first
	count, running int
	bytes          int64 // of those that have started
}

// Prefetch implements disk.Prefetcher.
func (f *openFile) Prefetch(ctx context.Context, from, to int64) disk.Presence {
	presence, _ := f.fsys.volume.startDownloads(ctx, f.file, span{from, to}, false)
	return presence
}

// ReadAhead implements disk.Prefetcher.
func (f *openFile) ReadAhead(from, to int64) bool {
	_, all := f.fsys.volume.startDownloads(context.Background(), f.file, span{from, to}, true)
	return all
}

func (v *Volume) downloadLimit() int64 {
	b := v.options.Budget
	return max(b.share(b.scaled(downloadMemory, downloadMemoryFloor)), b.scaled(downloadMemoryMin, 2*downloadBytes))
}

// startDownloads adds downloads for the parts of s that are neither local nor in a download. It reports whether there
// was capacity for all. Downloads for a request wait in a queue for it; those that read ahead are not added.
func (v *Volume) startDownloads(request context.Context, f *file, s span, ahead bool) (_ disk.Presence, all bool) {
	f.mu.Lock()
	gaps := f.local.gaps(span{s.from, min(s.to, f.size)})
	pieces := f.pieces
	f.mu.Unlock()
	if len(gaps) == 0 || v.inspected {
		return disk.Local, true
	}
	presence := disk.Remote
	reads := v.readContext()
	limit := v.downloadLimit()
	ds := &v.downloads
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, gap := range gaps {
		for at := gap.from; at < gap.to; {
			d, next := ds.findLocked(f, span{at, min(gap.to, at+downloadBytes)})
			if d != nil {
				at = d.to
				continue
			}
			// Reading ahead takes at most half of the capacity, and leaves the rest to requests.
			busy := len(ds.queue) > 0 || ds.running >= runningDownloadsMax/2 || ds.bytes+next-at > limit/2
			if ds.count >= downloadsMax || (ahead && busy) {
				return presence, false
			}
			d = &download{span: span{at, next}, file: f, start: make(chan struct{}), done: make(chan struct{})}
			d.pieces = slicePieces(pieces, d.span)
			var life context.Context
			life, d.cancel = context.WithCancel(reads)
			ds.enqueueLocked(d)
			ds.admitLocked(limit)
			go v.runDownload(life, request, d)
			presence = disk.Requested
			at = next
		}
	}
	return presence, true
}

func (ds *downloads) enqueueLocked(d *download) {
	if ds.byFile == nil {
		ds.byFile = map[*file][]*download{}
	}
	ds.byFile[d.file] = append(ds.byFile[d.file], d)
	ds.queue = append(ds.queue, d)
	ds.count++
}

// findLocked returns the download that holds the first byte of s. If there is none, it returns where the next one
// starts, or the end of s.
func (ds *downloads) findLocked(f *file, s span) (_ *download, next int64) {
	for _, d := range ds.byFile[f] {
		if d.from <= s.from && s.from < d.to {
			return d, s.from
		}
		if d.from > s.from {
			s.to = min(s.to, d.from)
		}
	}
	return nil, s.to
}

func (ds *downloads) find(f *file, s span) (_ *download, next int64) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return ds.findLocked(f, s)
}

// admitLocked starts the queued downloads for which there is capacity.
func (ds *downloads) admitLocked(limit int64) {
	for len(ds.queue) > 0 && ds.running < runningDownloadsMax && ds.bytes+ds.queue[0].bytes() <= limit {
		ds.startLocked(ds.queue[0])
	}
}

// startLocked starts d if it is in the queue.
func (ds *downloads) startLocked(d *download) {
	if i := slices.Index(ds.queue, d); i >= 0 {
		ds.queue = slices.Delete(ds.queue, i, i+1)
		d.started = true
		d.running = true
		ds.running++
		ds.bytes += d.bytes()
		close(d.start)
	}
}

// runDownload transfers the bytes unless the request ends first, and keeps them until life ends or they expire.
func (v *Volume) runDownload(life, request context.Context, d *download) {
	defer v.dropDownload(d)
	ctx, cancel := context.WithTimeout(context.WithValue(life, downloadKey{}, true), downloadTimeMax)
	stop := context.AfterFunc(request, cancel)
	select {
	case <-d.start:
		// After a failure, the reader fetches the missing bytes itself, and reports the error.
		d.data, _ = v.assembleUntil(ctx, d.pieces, span{0, d.bytes()}, 1)
	case <-ctx.Done():
	}
	stop()
	cancel()
	ds := &v.downloads
	ds.mu.Lock()
	if d.running {
		d.running = false
		ds.running--
	}
	ds.queue = slices.DeleteFunc(ds.queue, func(other *download) bool { return other == d })
	ds.admitLocked(v.downloadLimit())
	ds.mu.Unlock()
	close(d.done)
	if len(d.data) > 0 { // The bytes count against the limit until dropDownload, but no longer take a request slot.
		timing.Sleep(life, downloadKeep)
	}
}

// dropDownload forgets a download that is done. It may be called more than once.
func (v *Volume) dropDownload(d *download) {
	d.cancel() // ends the sleep in runDownload
	ds := &v.downloads
	ds.mu.Lock()
	defer ds.mu.Unlock()
	list := ds.byFile[d.file]
	i := slices.Index(list, d)
	if i < 0 {
		return
	}
	ds.byFile[d.file] = slices.Delete(list, i, i+1)
	if len(list) == 1 {
		delete(ds.byFile, d.file)
	}
	ds.count--
	if d.started {
		ds.bytes -= d.bytes()
	}
	ds.admitLocked(v.downloadLimit())
}

// awaitDownload waits until d is done. If ctx ends first, so does the download.
func (v *Volume) awaitDownload(ctx context.Context, d *download) error {
	select {
	case <-d.done:
		return nil
	default:
	}
	// A reader never waits in the queue, where it could be stuck behind an object that hangs. It has memory of its own
	// for the bytes, which bounds the excess.
	v.downloads.mu.Lock()
	v.downloads.startLocked(d)
	v.downloads.mu.Unlock()
	disk.BeforeWait(ctx)
	defer context.AfterFunc(ctx, d.cancel)()
	<-d.done
	return context.Cause(ctx)
}

// readDownload is like fetch, for an offset that d holds.
func (v *Volume) readDownload(
	ctx context.Context, d *download, local disk.File, p []byte, off int64,
) (n int, err error) {
	if err := v.awaitDownload(ctx, d); err != nil {
		return 0, err
	}
	f := d.file
	end := d.from + int64(len(d.data))
	f.mu.Lock()
	// A byte that is not local is as in the last checkpoint, so the download is current if the pieces are the same.
	usable := off < end && slices.Equal(slicePieces(f.pieces, d.span), d.pieces)
	gaps := f.local.gaps(span{off, min(off+max(int64(len(p)), fetchMin), end, f.size)})
	if usable && len(gaps) > 0 && gaps[0].from == off {
		data := d.data[off-d.from : gaps[0].to-d.from]
		f.fillLocked(local, data, off)
		v.fetched.Add(int64(len(data)))
		n = copy(p, data)
		usable = gaps[0].to < end
	}
	f.mu.Unlock()
	if !usable {
		v.dropDownload(d)
	}
	return n, nil
}

// downloadKey marks the context of a download, in which getRange calls getOnce.
type downloadKey struct{}

// getOnce makes one request for a range of an object, unless the object is known to be bad.
func (v *Volume) getOnce(ctx context.Context, object string, s span) ([]byte, error) {
	v.mu.Lock()
	bad := v.mu.failing[object] != nil || v.mu.damaged[object]
	v.mu.Unlock()
	if bad {
		return nil, errUnreadable
	}
	release, err := acquireSlot(ctx, v.downloadSlots, true)
	if err != nil {
		return nil, err
	}
	defer release()
	started := time.Now()
	data, err := v.options.Store.Get(ctx, object, s.from, s.bytes())
	if err != nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.noteHangLocked(object, started)
	}
	return data, err
}
