package postgres

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"ottla/internal/cluster/objects"
)

const (
	// triesMin is the minimum number of attempts for a request, regardless of the patience.
	triesMin = 3
	// retriedWithin is the time after which a request that has failed is taken to be abandoned.
	retriedWithin = 5 * time.Second
)

// health tracks outages. A full database, or a missing privilege, fails some kinds of requests while others succeed, so
// each kind is tracked separately.
type health struct {
	options Options // Patience is guarded by mu

	mu      sync.Mutex
	streaks map[string]streak // by kind of request
	since   time.Time         // the start of the outage, or zero
	err     error             // its latest failure
	warned  bool
	refusal error // why the server refuses new connections while open ones work, or nil
}

// streak describes consecutive failures.
type streak struct {
	first, last time.Time
	tries       int
	partial     bool
}

// failed records a failure, and returns the error for the caller.
func (h *health) failed(kind string, began time.Time, f *failure) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.streaks[kind]
	now := time.Now()
	if s.tries == 0 {
		s.first = began
	}
	s.last = now
	s.tries++
	s.partial = f.partial
	h.streaks[kind] = s
	h.err = f
	if h.since.IsZero() {
		h.since = began
		h.options.Metrics.SetFailing(began)
	}
	limit := h.options.Patience.Failure
	if f.refusal {
		limit = h.options.Patience.Refusal
	}
	if !h.warned && (!f.refusal || limit == 0) { // Otherwise the process is about to exit with this error.
		h.warned = true
		h.options.Logger.Warn("requests to the database are failing; operations that need it will wait and retry", "request", kind, "error", f)
	}
	if limit > 0 && s.tries >= triesMin && now.Sub(s.first) >= limit {
		return fmt.Errorf("%w (%w after %d tries)", f, objects.ErrGaveUp, s.tries)
	}
	return f
}

// succeeded records a durable commit.
func (h *health) succeeded(kind string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.since.IsZero() {
		return
	}
	// The commit ends all streaks, except those of another kind whose statement was rejected and is still retried.
	maps.DeleteFunc(h.streaks, func(other string, s streak) bool {
		return other == kind || !s.partial || time.Since(s.last) >= retriedWithin
	})
	if len(h.streaks) > 0 {
		return
	}
	if h.warned {
		h.options.Logger.Info("the database works again", "after", time.Since(h.since).Round(time.Millisecond))
	}
	h.since = time.Time{}
	h.err = nil
	h.warned = false
	h.options.Metrics.SetFailing(h.since)
}

// noteLogin records the result of an attempt to connect. Only a refusal matters, because it lasts.
func (h *health) noteLogin(err error) {
	if err != nil && !errors.Is(err, objects.ErrRefused) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err != nil && h.refusal == nil:
		h.options.Logger.Warn("the database refuses new connections; this broker loses it when its open connections end", "error", err)
	case err == nil && h.refusal != nil:
		h.options.Logger.Info("the database accepts new connections again")
	}
	h.refusal = err
	if err != nil {
		h.options.Metrics.Failures.Inc()
	}
	h.options.Metrics.SetLoginRefused(err != nil)
}

// LoginRefused returns the reason why the server refuses new connections, or nil. Requests may still succeed.
func (db *DB) LoginRefused() error {
	db.health.mu.Lock()
	defer db.health.mu.Unlock()
	return db.health.refusal
}

// SetPatience sets how long requests may fail before their errors match objects.ErrGaveUp.
func (db *DB) SetPatience(p objects.Patience) {
	db.health.mu.Lock()
	defer db.health.mu.Unlock()
	db.health.options.Patience = p
}

// Failing returns the start of the current outage and its latest error, or zero and nil. The end of an outage is
// noticed within seconds, even without requests.
func (db *DB) Failing() (since time.Time, err error) {
	db.health.mu.Lock()
	defer db.health.mu.Unlock()
	return db.health.since, db.health.err
}
