package seglog

import (
	"sync"
	"time"
)

const (
	// deletedDirsMax limits the directories of deleted logs that are queued for removal. Further deletions block,
	// because removing a directory may take longer than creating one.
	deletedDirsMax = 1000
	// unlinksMax limits the directories that are removed concurrently. Each removal waits for file system metadata I/O.
	unlinksMax = 16
)

// deletedDirs removes the directories of deleted logs in the background. This is not left to the janitor, which may be
// busy for a long time with other logs, including those that are deleted next.
type deletedDirs struct {
	s       *Store
	mu      sync.Mutex
	changed sync.Cond // changed uses mu. It is broadcast when the queue shrinks or a worker exits.
	waiting []string
	workers int
}

// add queues a directory for removal, and starts a worker unless workersMax are running. If the process exits first,
// the next startup removes the directory.
func (d *deletedDirs) add(dir string, workersMax int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting = append(d.waiting, dir)
	if d.workers < workersMax {
		d.workers++
		go d.run()
	}
}

func (d *deletedDirs) run() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.waiting) > 0 {
		dir := d.waiting[0]
		d.waiting = d.waiting[1:]
		d.changed.Broadcast()
		d.mu.Unlock()
		if err := d.s.janitor.do(unlinkJob{dir: dir}); err != nil {
			d.s.metrics.BackgroundErrors.Inc()
			d.s.janitor.add(unlinkJob{dir: dir, at: time.Now().Add(unlinkRetryWait)})
		}
		d.mu.Lock()
	}
	d.waiting = nil
	d.workers--
	d.changed.Broadcast()
}

// awaitSlot blocks while the queue is full.
func (d *deletedDirs) awaitSlot() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.waiting) >= deletedDirsMax {
		d.changed.Wait()
	}
}

// awaitAll blocks until the removal of every queued directory has been attempted.
func (d *deletedDirs) awaitAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.workers > 0 {
		d.changed.Wait()
	}
}

func (d *deletedDirs) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.waiting) + d.workers
}
