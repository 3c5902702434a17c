package sourcestore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/sources"
)

// The files in the data directory. docs/internals/formats/sources.md describes them.
const (
	TableName = "producer-sources.json"
	RingName  = "producer-sources.ring"
)

const (
	formatVersion = 1
	// saveInterval is the time between saves. A crash loses the changes since the last save.
	saveInterval = 2 * time.Second
	// tableBytesMax is the size limit for the file of producer statistics. A valid file is always smaller, even if JSON
	// escapes make every client id and every other string six times as long.
	tableBytesMax = 64 << 20
)

// files holds the state for saving the registry to disk.
type files struct {
	ioLock  chan struct{} // ioLock is held during I/O on the ring file.
	wake    chan struct{}
	failing bool // failing is set if the last save failed. Only Run uses it.
	// frozen is set by Open if the table file in a cluster's object store is corrupt. It disables writes to both the
	// table file and the ring file, so that the two still match when the operator restores the table file.
	frozen bool
}

func (f *files) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// stored is the JSON content of the table file.
type stored struct {
	Format      int          `json:"format"`
	StepSeconds uint32       `json:"step_seconds"`
	Ring        ringState    `json:"ring"`
	Sources     []entry      `json:"sources"`
	Receipts    []receipt    `json:"receipts,omitempty"`
	Rates       *storedRates `json:"rates,omitempty"`
}

// load reads the table file, if there is one. After an error, the registry is still empty.
func (r *Registry) load() error {
	data, err := disk.ReadFile(r.opts.FS, filepath.Join(r.opts.Dir, TableName), tableBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s stored
	if err == nil {
		if err = json.Unmarshal(data, &s); err != nil && len(data) > 0 && disk.IsOrdered(r.opts.FS) {
			err = disk.Damaged(r.opts.FS, filepath.Join(r.opts.Dir, TableName), 0, int64(len(data)), err)
		}
	}
	r.files.frozen = errors.Is(err, disk.ErrDamaged)
	if err == nil && s.Format != formatVersion {
		err = fmt.Errorf("unsupported format %d; this version supports format %d", s.Format, formatVersion)
	}
	if err == nil && (s.Ring.End < 0 || len(s.Sources) > TableMax+1) {
		err = errors.New("the file is corrupt")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", TableName, err)
	}
	r.mu.ring = s.Ring
	r.mu.receipts = s.Receipts
	for _, e := range s.Sources {
		// Active producers are counted in time steps that depend on the expiration setting. Discard the counts if that
		// setting has changed or they are invalid. A producer is counted again when it writes in a later step.
		if s.StepSeconds != r.stepSeconds || e.Living.Step < 0 {
			e.Living = window{}
		}
		if e.Source == (sources.Source{}) {
			r.mu.others = e
		} else {
			// Normalise the client id again, because older versions replaced fewer of its random parts.
			e.app = sources.Source{User: e.User, ClientID: Fold(e.ClientID)}
			r.mu.table[keyOf(e.Source).number] = &e
		}
	}
	if s.Rates != nil && r.opts.KeepRates {
		r.restoreRates(s.Rates)
	}
	return nil
}

// Remove removes the files of a registry, if there are any.
func Remove(fsys disk.FS, dir string) error {
	for _, name := range []string{TableName, RingName} {
		if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// RemoveTorn removes the table file if a power loss has left it unreadable.
func RemoveTorn(fsys disk.FS, dir string) error {
	name := filepath.Join(dir, TableName)
	data, err := disk.ReadFile(fsys, name, tableBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && json.Unmarshal(data, &stored{}) != nil:
		return fsys.Remove(name)
	}
	return err
}

// Run saves the registry periodically, and a final time when ctx is cancelled.
func (r *Registry) Run(ctx context.Context) {
	ticker := time.NewTicker(saveInterval)
	defer ticker.Stop()
	for {
		select {
		case <-r.files.wake:
			r.report(r.withRing(nil))
		case <-ticker.C:
			r.report(r.save())
		case <-ctx.Done():
			r.report(r.save())
			return
		}
	}
}

// report logs the first of a series of failures. It ignores a full disk, which package seglog already reports.
func (r *Registry) report(err error) {
	if err != nil && !r.files.failing && !disk.NoSpaceLeft(err) {
		r.opts.Logger.Warn("failed to save which clients created new producers; this information will be lost at a restart", "error", err)
	}
	r.files.failing = err != nil
}

// save writes the registry to disk if it has changed. The table file is replaced without fsync, so a power loss can
// leave it empty, which resets the counts.
func (r *Registry) save() error {
	r.mu.Lock()
	r.evictLocked(time.Now())
	if !r.mu.changed || r.files.frozen {
		r.mu.Unlock()
		return nil
	}
	r.mu.changed = false
	s := stored{
		Format:      formatVersion,
		StepSeconds: r.stepSeconds,
		Ring:        ringState{Runs: r.mu.ring.Runs, End: r.mu.ring.End},
	}
	s.Sources = append(make([]entry, 0, len(r.mu.table)+1), r.mu.others)
	for _, e := range r.mu.table {
		s.Sources = append(s.Sources, *e)
	}
	for i := range s.Sources {
		s.Sources[i].Topics = slices.Clone(s.Sources[i].Topics)
	}
	s.Receipts = slices.Clone(r.mu.receipts)
	if r.opts.KeepRates {
		s.Rates = r.ratesLocked(time.Now())
	}
	r.mu.Unlock()
	err := errors.Join(r.writeTable(&s), r.withRing(nil))
	if err != nil {
		r.mu.Lock()
		r.mu.changed = true
		r.mu.Unlock()
	}
	return err
}

func (r *Registry) writeTable(s *stored) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	name := filepath.Join(r.opts.Dir, TableName)
	f, err := r.opts.FS.Create(name + ".tmp")
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return r.opts.FS.Rename(name+".tmp", name)
}

// withRing writes the pending producer ids to the ring file, and then calls read unless it is nil. Ids that cannot be
// written are lost.
func (r *Registry) withRing(read func(disk.File) error) error {
	r.files.ioLock <- struct{}{}
	defer func() { <-r.files.ioLock }()
	r.mu.Lock()
	pending := r.mu.ring.pending
	r.mu.ring.pending = nil
	r.mu.Unlock()
	if (len(pending) == 0 && read == nil) || r.files.frozen {
		return nil
	}
	f, err := r.opts.FS.OpenReadWrite(filepath.Join(r.opts.Dir, RingName), len(pending) > 0)
	if errors.Is(err, fs.ErrNotExist) && len(pending) == 0 {
		return nil
	} else if err != nil {
		return err
	}
	err = writeSlots(f, pending)
	if read != nil {
		err = read(f) // ignore a write error such as a full disk, because older ids are still readable
	}
	return errors.Join(err, f.Close())
}

// Find returns the source of each producer id, in the order of ids. A result is nil if the id is not in the ring file,
// and the zero Source if its source is not in the table. The results are shared and must not be modified.
func (r *Registry) Find(ids []int64) ([]*sources.Source, error) {
	out := make([]*sources.Source, len(ids))
	err := r.withRing(func(f disk.File) error {
		slots := slotReader{file: f}
		for i, id := range ids {
			r.mu.Lock()
			position, kept := r.mu.ring.position(id)
			kept = kept && position < r.mu.ring.End
			r.mu.Unlock()
			if !kept {
				continue
			}
			number, err := slots.read(position, id)
			if err != nil {
				return err
			}
			out[i] = r.sourceOf(number)
		}
		return nil
	})
	return out, err
}

func (r *Registry) sourceOf(number uint32) *sources.Source {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e := r.mu.table[number]; e != nil {
		return &e.Source
	}
	if number == 0 {
		return nil
	}
	return &r.mu.others.Source
}

// Describe returns the source of a producer id as text for a log line.
func (r *Registry) Describe(id int64) string {
	found, _ := r.Find([]int64{id}) // After a failed read, the log line does without the source.
	if found[0] != nil {
		return found[0].String()
	}
	return sources.Unknown
}
