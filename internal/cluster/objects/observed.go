package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"ottla/internal/base/metrics"
)

// busyMax is how long a store may keep returning errBusy before a warning is logged. Some stores return it routinely
// when an object is written twice within a second.
const busyMax = 3 * time.Second

// deleteWeight is the size in bytes that each object adds to a delete request when its timeout is computed. A server
// may need many seconds to delete a full page of objects.
const deleteWeight = 16 << 10

// suspectsMax limits the failing requests that an Observer remembers. Beyond it, all are forgotten and logged again.
const suspectsMax = 1024

// target identifies the attempts at one request.
type target struct {
	kind metrics.StoreRequest
	name string
}

// Observer wraps a Store to record metrics, resend stalled requests, and time out those that make no progress. It logs
// when the store starts to fail and when it recovers. It does not retry failed requests; see Retry.
type Observer struct {
	store   Store
	metrics *metrics.Store
	logger  *slog.Logger
	// Lists and deletes are tracked separately, because their duration depends on the server and not on the bandwidth.
	uploads, downloads, lists, deletes link
	mu                                 struct {
		sync.Mutex
		readsFail    bool
		writesFail   bool
		createFailed time.Time // when the last create failed; zero if it succeeded
		outageStart  time.Time // the start of the current outage
		warned       bool      // whether the current outage has been logged
		warnedExpiry string    // the last expiration logged; it includes a date, so a rule that remains is logged daily
		patience     Patience
		gaveUp       map[metrics.StoreRequest]error
		creates      creates
		// suspects are the requests whose failure was logged as the start of an outage, and that have not succeeded
		// since. The value reports whether one was also logged as failing by itself.
		suspects map[target]bool
	}
}

// Observed wraps s in an Observer. Unless SetPatience sets a limit, Retry never gives up on a request to the returned
// store.
func Observed(s Store, m *metrics.Store, logger *slog.Logger) *Observer {
	o := &Observer{store: s, metrics: m, logger: logger}
	o.mu.creates = creates{failed: map[string]failedCreate{}, probed: map[string]time.Time{}}
	o.mu.suspects = map[target]bool{}
	return o
}

// SetPatience sets how long Retry repeats a request to this store. Once a request has run out of retries, all requests
// of that kind fail immediately until SetPatience is called again. Otherwise a command would wait anew for each of
// thousands of objects.
func (o *Observer) SetPatience(p Patience) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.patience = p
	o.mu.gaveUp = map[metrics.StoreRequest]error{}
}

// ReadErr returns the error of a Get or List that ran out of retries, or nil.
func (o *Observer) ReadErr() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return cmp.Or(o.mu.gaveUp[metrics.StoreGet], o.mu.gaveUp[metrics.StoreList])
}

// failure wraps the error of a request with its Observer, so that Retry can apply the store's Patience.
type failure struct {
	error
	observer *Observer
	kind     metrics.StoreRequest
}

func (f *failure) Unwrap() error { return f.error }

// giveUp returns an error if a request that has been failing for the given duration must not be retried.
func (o *Observer) giveUp(f *failure, tries int, failing time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	limit := o.mu.patience.Failure
	if isRefusal(f) {
		limit = o.mu.patience.Refusal
	}
	if limit == 0 || failing < limit {
		return nil
	}
	o.mu.gaveUp[f.kind] = fmt.Errorf("%w (%w after %d tries)", f.error, ErrGaveUp, tries)
	return o.mu.gaveUp[f.kind]
}

// request runs do with timeouts, resending and metrics. size is the expected number of bytes transferred, and sent is
// the number uploaded.
func (o *Observer) request(
	ctx context.Context, kind metrics.StoreRequest, name string, sent int, size int64,
	do func(context.Context) response,
) response {
	o.mu.Lock()
	r := response{err: o.mu.gaveUp[kind]}
	o.mu.Unlock()
	if r.err != nil {
		return r
	}
	counted := func(ctx context.Context) response {
		began := time.Now()
		r := do(ctx)
		o.metrics.Count(kind, time.Since(began), sent, len(r.data), isResult(r.err) || ctx.Err() != nil)
		return r
	}
	if o.watchesProgress(kind) {
		r = o.link(kind).send(ctx, size, counted)
	} else {
		r = counted(ctx)
	}
	switch {
	case hasAdvanced(r.err): // The store works. If the other objects keep failing, their retry reports that.
		o.report(kind, name, sent, nil)
	case isResult(r.err) || ctx.Err() == nil:
		o.report(kind, name, sent, r.err)
	}
	if !isResult(r.err) {
		r.err = &failure{error: r.err, observer: o, kind: kind}
	}
	return r
}

// watchesProgress reports whether requests of a kind get a timeout and resends.
func (o *Observer) watchesProgress(kind metrics.StoreRequest) bool {
	// A system call cannot be cancelled, and a second one would wait for the same disk.
	if isDir(o.store) {
		return false
	}
	// A deleter limits each of its requests itself. Its wait for a turn would look like a stall, and a resend would
	// repeat all of its requests.
	_, paced := innermost(o.store).(pacedStore)
	return !paced || kind != metrics.StoreDelete
}

// isDir reports whether s is a Dir, or an Observer of one.
func isDir(s Store) bool {
	if wrapper, ok := s.(interface{ Unwrap() Store }); ok {
		s = wrapper.Unwrap()
	}
	if o, ok := s.(*Observer); ok {
		s = o.store
	}
	_, ok := s.(*Dir)
	return ok
}

func (o *Observer) link(kind metrics.StoreRequest) *link {
	switch kind {
	case metrics.StoreGet:
		return &o.downloads
	case metrics.StoreList:
		return &o.lists
	case metrics.StoreDelete:
		return &o.deletes
	}
	return &o.uploads
}

// report logs the start and the end of an outage. An outage ends only when both reads and writes work again, because a
// full or read-only store still serves some requests. Likewise, a successful Put (a heartbeat) does not end the outage
// while Create (a write of data) keeps failing.
func (o *Observer) report(kind metrics.StoreRequest, name string, sent int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	starting := o.mu.patience != Patience{}
	if rule := o.expiry(); rule != "" && rule != o.mu.warnedExpiry {
		o.mu.warnedExpiry = rule
		o.logger.Error("a lifecycle rule of the bucket will delete objects that the cluster needs; remove the rule", "expiration", rule)
	}
	if starting && isRefusal(err) { // no need to log, because the process will exit with this error
		return
	}
	wasFailing := o.isFailingLocked()
	began := failingSince(err)
	if _, ok := errors.AsType[*stallError](err); ok {
		o.metrics.CountFailure(kind)
	}
	if kind == metrics.StoreGet || kind == metrics.StoreList {
		o.mu.readsFail = !isResult(err)
	} else {
		o.noteWriteLocked(kind, name, sent, err)
	}
	switch failing := o.isFailingLocked(); {
	case failing && !wasFailing:
		o.mu.outageStart = began
		o.metrics.SetFailing(began)
	case wasFailing && !failing:
		o.metrics.SetFailing(time.Time{})
		if o.mu.warned {
			o.logger.Info("the store works again", "after", time.Since(o.mu.outageStart).Round(time.Millisecond))
		}
		o.mu.warned = false
	}
	o.logResultLocked(target{kind: kind, name: name}, err)
}

func (o *Observer) isFailingLocked() bool { return o.mu.readsFail || o.mu.writesFail }

// noteWriteLocked records the result of a Create, a Put or a Delete.
func (o *Observer) noteWriteLocked(kind metrics.StoreRequest, name string, sent int, err error) {
	if kind == metrics.StoreCreate {
		o.mu.creates.note(name, sent, err)
		// A failed probe prolongs an outage, but starts none, because no data waits for it.
		o.mu.createFailed = time.Time{}
		if !isResult(err) && len(o.mu.creates.failed) > 0 {
			o.mu.createFailed = time.Now()
		}
	}
	o.mu.writesFail = !isResult(err) || time.Since(o.mu.createFailed) < silenceMax
}

// logResultLocked logs a failure as the start of an outage, unless the same request has started one before and has not
// succeeded since. Otherwise each retry for one refused object would log an outage, and the next heartbeat its end.
func (o *Observer) logResultLocked(t target, err error) {
	logged, suspect := o.mu.suspects[t]
	if isResult(err) {
		delete(o.mu.suspects, t)
		if logged {
			o.logger.Info("requests for an object work again", "request", t.kind.String(), "object", t.name)
		}
		return
	}
	if o.mu.warned || logged {
		return // The log already has the outage, or the failures of this request.
	}
	if errors.Is(err, errBusy) && time.Since(o.mu.outageStart) < busyMax {
		return // Healthy stores are busy for a moment too.
	}
	if suspect {
		o.mu.suspects[t] = true
		o.logger.Warn("requests for one object keep failing while others succeed; operations that need it wait or fail",
			"request", t.kind.String(), "object", t.name, "error", err)
		return
	}
	if len(o.mu.suspects) == suspectsMax {
		clear(o.mu.suspects)
	}
	o.mu.warned = true
	o.mu.suspects[t] = false
	o.logger.Warn("requests to the store are failing; operations that need it will wait and retry",
		"request", t.kind.String(), "object", t.name, "error", err)
}

// expiry implements expiring.
func (o *Observer) expiry() string { return expiryOf(o.store) }

// Create implements Store. If the request was resent, Create can return fs.ErrExist for an object that it created
// itself.
func (o *Observer) Create(ctx context.Context, name string, data []byte) error {
	return o.request(ctx, metrics.StoreCreate, name, len(data), int64(len(data)), func(ctx context.Context) response {
		return response{err: o.store.Create(ctx, name, data)}
	}).err
}

// Put implements Store.
func (o *Observer) Put(ctx context.Context, name string, data []byte) error {
	return o.request(ctx, metrics.StorePut, name, len(data), int64(len(data)), func(ctx context.Context) response {
		return response{err: o.store.Put(ctx, name, data)}
	}).err
}

// Get implements Store.
func (o *Observer) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	r := o.request(ctx, metrics.StoreGet, name, 0, max(n, 0), func(ctx context.Context) (r response) {
		r.data, r.err = o.store.Get(ctx, name, off, n)
		return r
	})
	return r.data, r.err
}

// List implements Store.
func (o *Observer) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	r := o.request(ctx, metrics.StoreList, prefix, 0, 0, func(ctx context.Context) (r response) {
		r.list, r.err = o.store.List(ctx, prefix, after, limit)
		return r
	})
	return r.list, r.err
}

// Delete implements Store.
func (o *Observer) Delete(ctx context.Context, names []string) error {
	first := "" // stands for the request in the log
	if len(names) > 0 {
		first = names[0]
	}
	do := func(ctx context.Context) response { return response{err: o.store.Delete(ctx, names)} }
	return o.request(ctx, metrics.StoreDelete, first, 0, int64(len(names))*deleteWeight, do).err
}
