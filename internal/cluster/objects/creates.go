package objects

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"time"
)

const (
	// stuckAfter is how long the creation of one object must have failed before StuckCreate reports it.
	stuckAfter = 5 * time.Second
	// abandonedAfter is the time without another failure after which a create is assumed to be no longer retried.
	abandonedAfter = 2 * pauseMax
	// probeMax is the timeout of Probe.
	probeMax = 3 * time.Second
	// probeName is the name of Probe's object within its directory.
	probeName = "probe"
)

// failedCreate is an object whose creation has failed, and has not succeeded since.
type failedCreate struct {
	first, last time.Time
	err         error
}

// noteCreateLocked records the result of an attempt to create an object.
func (o *Observer) noteCreateLocked(name string, err error) {
	if isResult(err) || path.Base(name) == probeName {
		delete(o.mu.failedCreates, name)
		return
	}
	f, known := o.mu.failedCreates[name]
	if !known {
		f.first = failingSince(err)
	}
	f.last, f.err = time.Now(), err
	o.mu.failedCreates[name] = f
}

// StuckCreate returns the directory of an object whose creation has been failing for some seconds, and the error. They
// remain until that creation or RecheckCreates succeeds.
func (o *Observer) StuckCreate() (dir string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	oldest := time.Now()
	for name, f := range o.mu.failedCreates {
		if f.last.Sub(f.first) >= stuckAfter && f.first.Before(oldest) {
			oldest, dir, err = f.first, path.Dir(name), f.err
		}
	}
	return dir, err
}

// RecheckCreates forgets the failed creates that are no longer retried, if Probe now succeeds beside them. Without it,
// a broker that has lost its volumes would never learn that the store works again. It makes no request unless a create
// was stuck.
func (o *Observer) RecheckCreates(ctx context.Context) {
	o.mu.Lock()
	failed := maps.Clone(o.mu.failedCreates)
	o.mu.Unlock()
	for name, f := range failed {
		if time.Since(f.last) < abandonedAfter {
			continue
		}
		if f.last.Sub(f.first) >= stuckAfter && Probe(ctx, o, path.Dir(name)) != nil {
			return
		}
		o.mu.Lock()
		if o.mu.failedCreates[name].last.Equal(f.last) {
			delete(o.mu.failedCreates, name)
		}
		o.mu.Unlock()
	}
}

// Probe creates and deletes an empty object in dir, to find out whether this process can create objects there. A policy
// or a fault of the store may apply to some names only. Probe does not retry.
func Probe(ctx context.Context, s Store, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, probeMax)
	defer cancel()
	name := path.Join(dir, probeName)
	if err := s.Create(ctx, name, nil); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = s.Delete(ctx, []string{name}) // readers ignore the object, and the next probe deletes it
	return nil
}
