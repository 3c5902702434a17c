package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/protocol/migrate"
)

const (
	jobsMax    = 16          // for each operation, so that readers of the status cannot block a cut-over
	idBytesMax = 128         // of Request.ID
	serveWait  = time.Second // before Serve responds with Pending

	// A client that has not polled for lateAfter may be gone, so its job decides nothing. But it may only be slow, so
	// the job keeps its progress until abandonAfter.
	lateAfter    = 2 * time.Second
	abandonAfter = 30 * time.Second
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

	cancel      context.CancelCauseFunc
	done        chan struct{}
	interrupted error                     // why the job was cancelled, if that made it fail; valid after done
	arrived     chan struct{}             // signalled by each request
	respond     chan struct{}             // a send makes a waiting request return Pending
	polled      atomic.Pointer[time.Time] // when the last request arrived or returned
	abandon     *time.Timer               // guarded by Manager.jobsMu
}

// Serve runs an authorized request, or continues to wait for it. It returns within about a second.
func (m *Manager) Serve(ctx context.Context, principal string, r *migrate.Request) *migrate.Response {
	key := jobKey{principal, r.ID, r.Operation}
	j, err := m.attach(key, r)
	if err != nil {
		if !errors.Is(err, errStopped) { // The client then repeats the request.
			r.Ended(migrate.Ending{Stage: migrate.NotStarted, Err: err})
		}
		return failure(err)
	}
	if ctx.Err() == nil { // Otherwise the request has outlived its connection.
		signal(j.arrived)
	}
	select {
	case <-j.done:
		m.drop(key, j)
		switch {
		case errors.Is(j.interrupted, errStopped):
			return failure(errStopped)
		case j.interrupted != nil: // The broker has stalled during this request.
			return &migrate.Response{Pending: "starting again, because " + j.interrupted.Error()}
		}
		return &j.result
	case <-j.respond:
	case <-ctx.Done():
	case <-time.After(serveWait):
	}
	m.jobsMu.Lock()
	defer m.jobsMu.Unlock()
	j.notePollLocked()
	return &migrate.Response{Pending: j.pending.Load().(string)}
}

var (
	errStopped   = errors.New("the controller has stopped")
	errAbandoned = errors.New("the broker has lost contact with the command")
	errLate      = notYet("waiting for the command, whose last poll was late")
)

// failure returns the response for an error. After errStopped, the client repeats its request for the next manager.
func failure(err error) *migrate.Response {
	return &migrate.Response{Error: err.Error(), Retry: errors.Is(err, errStopped), Topics: []migrate.Topic{}}
}

type operation func(*Manager, context.Context, *job) error

var operations = map[migrate.Operation]operation{
	migrate.Check: (*Manager).check, migrate.Start: (*Manager).start, migrate.Status: (*Manager).status,
	migrate.Finish: (*Manager).finish, migrate.Abort: (*Manager).abort, migrate.Forget: (*Manager).forget,
	migrate.Resume: (*Manager).resume,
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
	case (r.As != "" || r.Standby != nil) && r.Operation != migrate.Check && r.Operation != migrate.Start:
		return errors.New("only check and start can rename a topic, or set up a standby")
	}
	return nil
}

// attach returns the job of a request, and starts it if necessary.
func (m *Manager) attach(key jobKey, r *migrate.Request) (*job, error) {
	if err := validate(r); err != nil {
		return nil, err
	}
	m.jobsMu.Lock()
	defer m.jobsMu.Unlock()
	if m.stopped {
		return nil, errStopped
	}
	if j := m.jobs[key]; j != nil { // The client polls by repeating its request.
		j.notePollLocked()
		return j, nil
	}
	if !m.freeSlotLocked(key.operation) {
		return nil, fmt.Errorf("%d requests for migrate %s are already running; try again later", jobsMax, key.operation)
	}
	// The job outlives the request that starts it. Only dropLocked and stopJobs cancel it.
	ctx, cancel := context.WithCancelCause(context.Background())
	j := &job{
		request: *r,
		result:  migrate.Response{Topics: []migrate.Topic{}},
		cancel:  cancel,
		done:    make(chan struct{}),
		arrived: make(chan struct{}, 1),
		respond: make(chan struct{}),
	}
	j.setPending("reading the state of the copies")
	j.abandon = time.AfterFunc(abandonAfter, func() { m.dropAbandoned(key, j) })
	j.notePollLocked()
	m.jobs[key] = j
	m.running.Go(func() { m.runJob(ctx, key.principal, j) })
	return j, nil
}

// freeSlotLocked reports whether another job may run an operation. If necessary, it drops the one whose client is the
// latest, so that interrupted commands do not keep others out.
func (m *Manager) freeSlotLocked(operation migrate.Operation) bool {
	var alike []jobKey
	for key := range m.jobs {
		if key.operation == operation {
			alike = append(alike, key)
		}
	}
	if len(alike) < jobsMax {
		return true
	}
	key := slices.MinFunc(alike, func(a, b jobKey) int {
		return m.jobs[a].polled.Load().Compare(*m.jobs[b].polled.Load())
	})
	if !m.jobs[key].isLate() {
		return false
	}
	m.dropLocked(key, m.jobs[key])
	return true
}

func (m *Manager) runJob(ctx context.Context, principal string, j *job) {
	defer close(j.done)
	r := &j.request
	log := m.opts.Logger.With(
		"operation", string(r.Operation), "principal", principal, "topics", some(r.Topics), "force", r.Force)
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
	j.patterns, err = compile(r.Topics)
	if err == nil {
		err = operations[r.Operation](m, ctx, j)
	}
	j.result.Differences = shortenDifferences(j.result.Differences)
	if r.Operation != migrate.Status {
		j.mirrorDifferences()
	}
	j.result.Copied = shorten(j.result.Copied)
	j.result.Skipped = shorten(j.result.Skipped)
	end := migrate.Ending{Stage: migrate.Ran, Topics: j.result.Topics}
	if err != nil {
		j.result.Error = err.Error()
		j.interrupted = context.Cause(ctx)
		end.Err = cmp.Or(j.interrupted, err)
		if j.interrupted != nil {
			end.Stage = migrate.Interrupted
		}
	}
	if !r.Ended(end) {
		logAt("migrate request ended", "err", end.Err)
	}
}

func (m *Manager) drop(key jobKey, j *job) {
	m.jobsMu.Lock()
	defer m.jobsMu.Unlock()
	m.dropLocked(key, j)
}

// dropAbandoned spares a job whose client has polled since the timer fired.
func (m *Manager) dropAbandoned(key jobKey, j *job) {
	m.jobsMu.Lock()
	defer m.jobsMu.Unlock()
	if time.Since(*j.polled.Load()) >= abandonAfter {
		m.dropLocked(key, j)
	}
}

func (m *Manager) dropLocked(key jobKey, j *job) {
	j.cancel(errAbandoned)
	j.abandon.Stop()
	if m.jobs[key] == j {
		delete(m.jobs, key)
	}
}

func (m *Manager) stopJobs() {
	m.jobsMu.Lock()
	defer m.jobsMu.Unlock()
	m.stopped = true
	for _, j := range m.jobs {
		j.cancel(errStopped)
		j.abandon.Stop()
	}
}

func (j *job) notePollLocked() {
	j.polled.Store(new(time.Now()))
	j.abandon.Reset(abandonAfter)
}

// isLate reports whether the client may be gone.
func (j *job) isLate() bool { return time.Since(*j.polled.Load()) >= lateAfter }

func (j *job) setPending(reason string) { j.pending.Store(reason) }

// confirmClient returns nil once the client has sent another request. A request that is already waiting proves
// nothing, because its client may have been interrupted since.
func (j *job) confirmClient(ctx context.Context) error { return j.awaitPoll(ctx, true) }

// awaitPoll implements confirmClient. With hurry, a request that is waiting returns at once.
func (j *job) awaitPoll(ctx context.Context, hurry bool) error {
	respond := j.respond
	if !hurry {
		respond = nil
	}
	select {
	case <-j.arrived: // An earlier request does not count.
	default:
	}
	for {
		select {
		case respond <- struct{}{}:
		case <-j.arrived:
			return ctx.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// whileClientPolls calls decide, and repeats it after the client's next request for as long as it returns errLate.
func (j *job) whileClientPolls(ctx context.Context, decide func() error) error {
	for {
		if err := decide(); !errors.Is(err, errLate) {
			return err
		}
		if err := j.confirmClient(ctx); err != nil {
			return err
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
