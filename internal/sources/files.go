package sources

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/disk"
)

// The files in the data directory. docs/internals/formats/sources.md describes them.
const (
	TableName = "producer-sources.json"
	RingName  = "producer-sources.ring"
)

const (
	formatVersion = 1
	// saveInterval is how much a crash loses.
	saveInterval = 2 * time.Second
	// tableBytesMax is above the largest table: each name may be escaped to six times its length.
	tableBytesMax = 64 << 20
)

// files is the state of writing.
type files struct {
	turn    chan struct{} // held during I/O
	wake    chan struct{}
	failing bool // of Run: the last save has failed
	// frozen is set by Open if the table on a volume cannot be read. Nothing is written then, so that the files are
	// complete again when the operator has restored the object.
	frozen bool
}

func (f *files) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// stored is the table file.
type stored struct {
	Format      int       `json:"format"`
	StepSeconds uint32    `json:"step_seconds"`
	Ring        ringState `json:"ring"`
	Sources     []entry   `json:"sources"`
}

func (r *Registry) load() error {
	data, err := disk.ReadFile(r.o.FS, filepath.Join(r.o.Dir, TableName), tableBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s stored
	if err == nil {
		if err = json.Unmarshal(data, &s); err != nil && len(data) > 0 && disk.IsOrdered(r.o.FS) {
			err = disk.Damaged(r.o.FS, filepath.Join(r.o.Dir, TableName), 0, int64(len(data)), err)
		}
	}
	r.files.frozen = errors.Is(err, disk.ErrDamaged)
	if err == nil && s.Format != formatVersion {
		err = fmt.Errorf("it has format %d, this program knows %d", s.Format, formatVersion)
	}
	if err == nil && (s.Ring.End < 0 || len(s.Sources) > TableMax+1) {
		err = errors.New("it is damaged")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", TableName, err)
	}
	r.mu.ring = s.Ring
	for _, e := range s.Sources {
		if s.StepSeconds != r.stepSeconds || e.Living.Step < 0 { // another expiration: each producer counts again from its next step on
			e.Living = window{}
		}
		if e.Source == (Source{}) {
			r.mu.others = e
		} else {
			e.app = Source{User: e.User, ClientID: Fold(e.ClientID)} // an older version has folded less
			r.mu.table[keyOf(e.Source).number] = &e
		}
	}
	return nil
}

// RemoveTorn removes a table that a power loss has left unreadable.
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

// Run writes the files until ctx ends, and once more then.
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

// report logs the first of a series of failures. A full disk is reported by the log of the partitions.
func (r *Registry) report(err error) {
	if err != nil && !r.files.failing && !disk.NoSpaceLeft(err) {
		r.o.Logger.Warn("the sources of new producers cannot be written: they are unknown after a restart", "error", err)
	}
	r.files.failing = err != nil
}

// save writes what has changed. The table is replaced without fsync, so a power loss can leave an empty file: then counting begins again.
func (r *Registry) save() error {
	r.mu.Lock()
	r.makeRoomLocked(time.Now())
	if !r.mu.changed || r.files.frozen {
		r.mu.Unlock()
		return nil
	}
	r.mu.changed = false
	s := stored{Format: formatVersion, StepSeconds: r.stepSeconds, Ring: ringState{Runs: r.mu.ring.Runs, End: r.mu.ring.End}}
	s.Sources = append(make([]entry, 0, len(r.mu.table)+1), r.mu.others)
	for _, e := range r.mu.table {
		s.Sources = append(s.Sources, *e)
	}
	for i := range s.Sources {
		s.Sources[i].Topics = slices.Clone(s.Sources[i].Topics)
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
	name := filepath.Join(r.o.Dir, TableName)
	f, err := r.o.FS.Create(name + ".tmp")
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return r.o.FS.Rename(name+".tmp", name)
}

// withRing writes the ids that wait, and then calls read if there is one. Ids that cannot be written are lost.
func (r *Registry) withRing(read func(disk.File) error) error {
	r.files.turn <- struct{}{}
	defer func() { <-r.files.turn }()
	r.mu.Lock()
	pending := r.mu.ring.pending
	r.mu.ring.pending = nil
	r.mu.Unlock()
	if len(pending) == 0 && read == nil || r.files.frozen {
		return nil
	}
	f, err := r.o.FS.OpenReadWrite(filepath.Join(r.o.Dir, RingName), len(pending) > 0)
	if errors.Is(err, fs.ErrNotExist) && len(pending) == 0 {
		return nil
	} else if err != nil {
		return err
	}
	if err = writePlaces(f, pending); read != nil {
		err = read(f) // older ids are there also if the disk is full
	}
	return errors.Join(err, f.Close())
}

// Find returns the sources of producer ids, in their order. A source is nil if the id is not in the ring, and the zero Source if the table does not have it.
// Ids of one source share its pointer, which must not be changed.
func (r *Registry) Find(ids []int64) ([]*Source, error) {
	out := make([]*Source, len(ids))
	err := r.withRing(func(f disk.File) error {
		for i, id := range ids {
			r.mu.Lock()
			position, kept := r.mu.ring.position(id)
			kept = kept && position < r.mu.ring.End
			r.mu.Unlock()
			if !kept {
				continue
			}
			number, err := readPlace(f, position, id)
			if err != nil {
				return err
			}
			out[i] = r.sourceOf(number)
		}
		return nil
	})
	return out, err
}

func (r *Registry) sourceOf(number uint32) *Source {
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

// Describe names the source of a producer id, for a line of the log. A nil Registry knows none.
func (r *Registry) Describe(id int64) string {
	if r == nil {
		return "unknown"
	}
	if found, _ := r.Find([]int64{id}); found[0] != nil {
		return found[0].String()
	}
	return "unknown"
}
