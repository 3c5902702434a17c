package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/protocol/migrate"
)

const (
	jobsMax      = 16              // for each operation, so that readers of the status cannot block a cut-over
	idBytesMax   = 128             // of Request.ID
	serveWait    = time.Second     // before Serve responds with Pending
	abandonAfter = 2 * time.Second // without a request, after which a job is cancelled
)

type jobKey struct {
	principal, id string
	operation     migrate.Operation
}

// job is a running operation. It is forgotten when its result is delivered, or when it is abandoned. A later request
// with its id runs the operation again, which is safe.
type job struct {
	request  migrate.Request
	patterns patterns
	result   migrate.Response // owned by the job's goroutine until done is closed
	pending  atomic.Value     // string

	cancel      context.CancelFunc
	done        chan struct{}
	interrupted bool          // the job failed because it was cancelled; valid after done
	arrived     chan struct{} // signalled by each request
	respond     chan struct{} // a send makes a waiting request return Pending
	abandon     *time.Timer   // guarded by Manager.mu
}

// Serve runs an authorized request, or continues to wait for it. It returns within about a second.
func (m *Manager) Serve(ctx context.Context, principal string, r *migrate.Request) *migrate.Response {
	key := jobKey{principal, r.ID, r.Operation}
	j, err := m.attach(key, r)
	if err != nil {
		return failure(err)
	}
	signal(j.arrived)
	select {
	case <-j.done:
		m.drop(key, j)
		if j.interrupted {
			return failure(errStopped)
		}
		return &j.result
	case <-j.respond:
	case <-ctx.Done():
	case <-time.After(serveWait):
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	j.abandon.Reset(abandonAfter)
	return &migrate.Response{Pending: j.pending.Load().(string)}
}

var errStopped = errors.New("the controller has stopped")

// failure returns the response for an error. After errStopped, the client repeats its request for the next manager.
func failure(err error) *migrate.Response {
	return &migrate.Response{Error: err.Error(), Retry: errors.Is(err, errStopped), Topics: []migrate.Topic{}}
}

type operation func(*Manager, context.Context, *job) error

var operations = map[migrate.Operation]operation{
	migrate.Check: (*Manager).check, migrate.Start: (*Manager).start, migrate.Status: (*Manager).status,
	migrate.Finish: (*Manager).finish, migrate.Abort: (*Manager).abort, migrate.Forget: (*Manager).forget,
}

func validate(r *migrate.Request) error {
	switch {
	case operations[r.Operation] == nil:
		return fmt.Errorf("this broker does not support the operation %.40q", r.Operation)
	case r.ID == "" || len(r.ID) > idBytesMax:
		return fmt.Errorf("the request needs an id of 1 to %d bytes", idBytesMax)
	case len(r.Topics) == 0 && r.Operation != migrate.Status:
		return errors.New("no topics are selected; use --topics")
	case r.Source == nil && (r.Operation == migrate.Check || r.Operation == migrate.Start),
		r.Source != nil && len(r.Source.Brokers) == 0:
		return errors.New("the address of the source is missing; use --from")
	case r.BytesPerSecond != nil && *r.BytesPerSecond < 0:
		return errors.New("the rate must not be negative")
	case slices.ContainsFunc(r.Accept, func(k migrate.Kind) bool { return !slices.Contains(migrate.Kinds, k) }):
		return fmt.Errorf("this broker can accept only these kinds of differences: %v", migrate.Kinds)
	case r.DryRun && r.Operation != migrate.Finish:
		return errors.New("only finish has a dry run")
	}
	return nil
}

// attach returns the job of a request, and starts it if necessary.
func (m *Manager) attach(key jobKey, r *migrate.Request) (*job, error) {
	if err := validate(r); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return nil, errStopped
	}
	if j := m.jobs[key]; j != nil {
		j.abandon.Reset(serveWait + abandonAfter)
		return j, nil
	}
	alike := 0
	for other := range m.jobs {
		if other.operation == key.operation {
			alike++
		}
	}
	if alike >= jobsMax {
		return nil, fmt.Errorf("%d requests for migrate %s are already running; try again later", alike, key.operation)
	}
	ctx, cancel := context.WithCancel(context.Background())
	j := &job{
		request: *r, result: migrate.Response{Topics: []migrate.Topic{}}, cancel: cancel,
		done: make(chan struct{}), arrived: make(chan struct{}, 1), respond: make(chan struct{}),
	}
	j.setPending("reading the state of the copies")
	j.abandon = time.AfterFunc(serveWait+abandonAfter, func() { m.drop(key, j) })
	m.jobs[key] = j
	m.running.Go(func() { m.runJob(ctx, key.principal, j) })
	return j, nil
}

func (m *Manager) runJob(ctx context.Context, principal string, j *job) {
	defer close(j.done)
	r := &j.request
	log := m.o.Logger.With("operation", string(r.Operation), "principal", principal, "topics", some(r.Topics), "force", r.Force)
	if len(r.Accept) > 0 || r.DryRun {
		log = log.With("accept", fmt.Sprint(r.Accept), "dry_run", r.DryRun)
	}
	if r.Source != nil {
		log = log.With("source", some(r.Source.Brokers))
	}
	logAt := log.Info
	if r.Operation == migrate.Status && r.Source == nil {
		logAt = log.Debug // the console polls it
	}
	logAt("migrate request started")
	var err error
	if j.patterns, err = compile(r.Topics); err == nil {
		err = operations[r.Operation](m, ctx, j)
	}
	if j.result.Differences = shortenDifferences(j.result.Differences); r.Operation != migrate.Status {
		j.mirrorDifferences()
	}
	j.result.Copied, j.result.Skipped = shorten(j.result.Copied), shorten(j.result.Skipped)
	if err != nil {
		j.result.Error, j.interrupted = err.Error(), ctx.Err() != nil
		logAt("migrate request failed", "err", err)
		return
	}
	logAt("migrate request completed")
}

func (m *Manager) drop(key jobKey, j *job) {
	m.mu.Lock()
	defer m.mu.Unlock()
	j.cancel()
	j.abandon.Stop()
	if m.jobs[key] == j {
		delete(m.jobs, key)
	}
}

func (m *Manager) stopJobs() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	for _, j := range m.jobs {
		j.cancel()
	}
}

func (j *job) setPending(reason string) { j.pending.Store(reason) }

// confirmClient returns nil once the client has sent another request. A request that is already waiting proves
// nothing, because its client may have been interrupted since.
func (j *job) confirmClient(ctx context.Context) error {
	select {
	case <-j.arrived:
	default:
	}
	for {
		select {
		case j.respond <- struct{}{}:
		case <-j.arrived:
			return ctx.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// warnAbout adds a warning that ends with the names, unless there are none.
func (j *job) warnAbout(text string, names []string) {
	if len(names) > 0 {
		j.warnf("%s: %s", text, some(names))
	}
}

func (j *job) warnf(format string, args ...any) {
	switch w := &j.result.Warnings; {
	case len(*w) < warningsMax:
		*w = append(*w, fmt.Sprintf(format, args...))
	case len(*w) == warningsMax:
		*w = append(*w, "further warnings are omitted; select fewer topics to see them")
	}
}
