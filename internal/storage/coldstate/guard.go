package coldstate

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"ottla/internal/base/disk"
)

// guard stands between Pebble and everything it would do about a failure.
//
// By itself Pebble ends the process (Logger.Fatalf) or panics when its manifest or a directory cannot be written, and does so
// holding its mutex; it retries any other failed flush or compaction at once and for ever. Here, after a failure that is final
// the guard is dead:
//   - The file system under Pebble refuses every change, so that nothing wrong can follow on the disk, and only reads go on.
//   - Errors of the manifest, its marker and the directory are kept from Pebble, which goes on with books that balance
//     but are no longer written. Whoever asks this package what is durable gets ErrFatal instead of an answer.
//   - Whoever asks for a new table waits until Close, and no compaction is started, so that nothing spins.
//
// The store can then still be closed in the ordinary way and leaves no goroutine behind. Fatalf returns; what is left to call
// it are broken invariants inside Pebble.
type guard struct {
	fs      disk.FS
	dir     string
	onFatal func(error)
	logger  *slog.Logger
	damage  *damage

	dead    chan struct{} // closed by the first fatal error
	closing chan struct{} // closed by Close: parked goroutines go on, and fail
	tasks   sync.WaitGroup

	mu struct {
		sync.Mutex
		fatal  error
		isOpen bool
		closed bool
		// failed is closed and replaced by each failure that is not fatal, changed by each flush and compaction.
		failed, changed chan struct{}
		last            error
		// failing says that the last thing that was written in the background was not, for want of space or of a handle.
		failing bool
		// pausing makes the next creation of a table wait, so that what was missing is not asked for in a loop.
		pausing bool
	}
}

func newGuard(o Options) *guard {
	g := &guard{
		fs: o.FS, dir: o.Dir, onFatal: o.OnFatal, logger: o.Logger, damage: newDamage(o),
		dead: make(chan struct{}), closing: make(chan struct{}),
	}
	g.mu.failed, g.mu.changed = make(chan struct{}), make(chan struct{})
	return g
}

// opened ends the time in which a failure is Open's to report, and returns it if there was one.
func (g *guard) opened() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.isOpen = g.mu.fatal == nil
	return g.mu.fatal
}

func (g *guard) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.mu.closed {
		g.mu.closed = true
		close(g.closing)
	}
}

func (g *guard) wait() { g.tasks.Wait() }

// fatal kills the store. It may be called with any of Pebble's locks held.
func (g *guard) fatal(cause error) {
	g.mu.Lock()
	if g.mu.fatal != nil {
		g.mu.Unlock()
		return
	}
	err := fmt.Errorf("%w: %w", ErrFatal, cause)
	g.mu.fatal = err
	close(g.dead)
	report := g.mu.isOpen && !g.mu.closed
	g.mu.Unlock()
	if report {
		g.report(err)
	}
}

// report runs on its own goroutine: OnFatal takes locks of others, and its caller may hold Pebble's.
func (g *guard) report(err error) {
	g.tasks.Go(func() {
		if errors.Is(err, ErrCorrupt) {
			g.markCorrupt()
		}
		if g.onFatal != nil {
			g.onFatal(err)
		}
	})
}

// markCorrupt has the next Open refuse the store, because damage deep in a table would not show then.
func (g *guard) markCorrupt() {
	if err := disk.WriteFileAtomic(g.fs, filepath.Join(g.dir, corruptFile), nil); err != nil {
		g.logger.Error("failed to mark a cold store as corrupt; the next startup may not detect the corruption, so run ottla check first", "dir", g.dir, "error", err)
	}
}

// err returns the fatal error, if there is one.
func (g *guard) err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.fatal
}

func (g *guard) lastFailure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.last
}

// failures returns a channel that the next failure closes.
func (g *guard) failures() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.failed
}

// changes returns a channel that the next end of a flush or compaction closes.
func (g *guard) changes() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.changed
}

func (g *guard) notifyChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.mu.changed)
	g.mu.changed = make(chan struct{})
}

// backgroundError is told of every flush, compaction or collection of statistics that failed and will be tried again. That helps where
// space or a handle was missing.
func (g *guard) backgroundError(err error) {
	if g.damage.classify(err) != nil {
		g.pause()
		return
	}
	if !lacks(err) {
		if pebble.IsCorruptionError(err) {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		g.fatal(err)
		return
	}
	g.noteFailure(err)
	g.pause()
}

// pause makes the next creation of a table wait.
func (g *guard) pause() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.pausing = true
}

// lacks says of an error that space or a handle was missing, so that another try may succeed.
func lacks(err error) bool { return disk.NoSpaceLeft(err) || disk.NoHandleLeft(err) }

// noteFailure tells those who wait for a flush that one could not write for now. The log has a line for the first in a row; that the disk is
// full is told by the log of the partitions, for all that is in the data directory.
func (g *guard) noteFailure(err error) {
	g.mu.Lock()
	first := !g.mu.failing
	g.mu.failing, g.mu.last = true, err
	if disk.NoSpaceLeft(err) {
		g.mu.last = fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	close(g.mu.failed)
	g.mu.failed = make(chan struct{})
	g.mu.Unlock()
	if first && !disk.NoSpaceLeft(err) {
		g.logger.Warn("cold store: write failed; will retry", "dir", g.dir, "error", err.Error()) // its %+v has a stack
	}
}

// written notes that a flush or compaction has found what it needs.
func (g *guard) written() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.failing = false
}

// waitsForBooks says whether a book waits for space: before the store is open, and when it is dead, nobody does.
func (g *guard) waitsForBooks() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.isOpen && g.mu.fatal == nil
}

// waitToTryAgain waits and says whether the store is still open.
func (g *guard) waitToTryAgain(pause time.Duration) bool {
	t := time.NewTimer(pause)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-g.closing:
		return false
	}
}

// takePause says whether the caller has to wait before it tries again.
func (g *guard) takePause() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	pausing := g.mu.pausing
	g.mu.pausing = false
	return pausing
}

// parks says whether a goroutine of Pebble's has to wait for Close instead of failing at once.
func (g *guard) parks() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.isOpen && g.mu.fatal != nil
}

// Infof implements pebble.Logger.
func (g *guard) Infof(format string, args ...any) {
	g.logger.Debug("cold store: " + fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (g *guard) Errorf(format string, args ...any) {
	message, _, _ := strings.Cut(fmt.Sprintf(format, args...), "\n") // what follows is a stack
	g.logger.Warn("cold store: " + message)
}

// Fatalf implements pebble.Logger and returns, see guard.
func (g *guard) Fatalf(format string, args ...any) {
	g.fatal(fmt.Errorf(format, args...))
}

// newListener returns what Pebble tells of its background work. Pebble holds its lock meanwhile: nothing here may take
// a lock under which Pebble is asked anything.
func newListener(s *Store) *pebble.EventListener {
	g := s.guard
	changed := func() {
		s.tables.Add(1)
		g.notifyChanged()
	}
	return &pebble.EventListener{
		BackgroundError: g.backgroundError,
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			if g.damage.enabled {
				_ = g.damage.reportCorrupt(info.Path, info.Details) // the reader gets it from classify
				return
			}
			g.fatal(fmt.Errorf("%w: %s", ErrCorrupt, info))
		},
		FlushEnd: func(info pebble.FlushInfo) {
			if info.Err == nil {
				g.written()
			}
			changed()
		},
		CompactionEnd: func(pebble.CompactionInfo) {
			s.metrics.Compactions.Inc()
			changed()
		},
	}
}
