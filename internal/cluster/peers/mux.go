package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Each name of a call has its own limits, so that one kind of call cannot starve another.
const (
	// handlersMax limits the running calls of one name.
	handlersMax = 2048
	// handlerBytesMax limits the total size of their requests.
	handlerBytesMax = 256 << 20
)

// noHandler must not change, because brokers of different versions exchange only the text of an error.
const noHandler = "the broker has no handler for this call"

// IsUnknownCall reports whether a call failed because the other broker lacks it, as an earlier version may.
func IsUnknownCall(err error) bool {
	return errors.Is(err, ErrNotSent) && strings.Contains(err.Error(), noHandler)
}

// Mux holds a broker's handlers. The zero value is ready to use. It is safe for concurrent use.
type Mux struct {
	life    context.Context // ends when the Network is closed; nil without a Network
	logger  *slog.Logger    // reports panics; nil unless the Network is a Port, and panics are then not recovered
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		routes map[string]*route
		stream func(hello []byte, c net.Conn)
	}
}

type handler struct {
	name            string
	requestBytesMax int64
	timeout         time.Duration
	serve           func(context.Context, []byte) ([]byte, error)
}

// route is the current handler of a name, and the load of all its handlers.
type route struct {
	handler      handler
	calls, bytes int64
}

// hasCapacity reports whether a request of the given size fits. A single call may exceed handlerBytesMax.
func (r *route) hasCapacity(bytes int64) bool {
	return r.calls < handlersMax && (r.calls == 0 || r.bytes+bytes <= handlerBytesMax)
}

func (m *Mux) handle(h handler) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.routes == nil {
		m.mu.routes = map[string]*route{}
	}
	if m.mu.routes[h.name] == nil {
		m.mu.routes[h.name] = &route{}
	}
	m.mu.routes[h.name].handler = h
}

// HandleStream makes f the handler of streams; nil rejects them. f runs in its own goroutine. It owns c, which remains
// open when f returns.
func (m *Mux) HandleStream(f func(hello []byte, c net.Conn)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.stream = f
}

func (m *Mux) streamHandler() func([]byte, net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.stream
}

// admit reserves capacity for a call until done is called. After an error, the call must not run.
func (m *Mux) admit(name string, bytes int64) (h handler, done func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.mu.routes[name]
	switch {
	case m.life != nil && m.life.Err() != nil:
		err = net.ErrClosed
	case r == nil:
		err = errors.New(noHandler)
	case !r.hasCapacity(bytes):
		err = errors.New("the broker is handling too many calls of this kind")
	default:
		err = checkSize("request", bytes, r.handler.requestBytesMax)
	}
	if err != nil {
		return h, nil, notSent(err)
	}
	r.calls++
	r.bytes += bytes
	m.running.Add(1) // under the lock, so that drain either waits for this call or prevents it
	return r.handler, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		r.calls--
		r.bytes -= bytes
		m.running.Done()
	}, nil
}

// run runs an admitted call.
func (m *Mux) run(ctx context.Context, h handler, request []byte) (response []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	if m.life != nil {
		stop := context.AfterFunc(m.life, cancel) // Closing the Network cancels the call.
		defer stop()
	}
	if m.logger != nil {
		defer func() {
			if cause := recover(); cause != nil {
				m.logger.Error("a call between brokers failed because its handler panicked",
					"call", h.name, "panic", cause, "stack", string(debug.Stack()))
				err = fmt.Errorf("the handler panicked: %v", cause)
			}
		}()
	}
	return h.serve(ctx, request)
}

// drain waits for the running calls. m.life must have ended.
func (m *Mux) drain() {
	m.mu.Lock() // every later admit sees that life has ended
	m.mu.routes = nil
	m.mu.stream = nil
	m.mu.Unlock()
	m.running.Wait()
}

// result is the outcome of a call within the process.
type result struct {
	response []byte
	err      error
}

// Call implements Transport with the handlers of m, under the same limits as for other brokers. It ignores the address.
func (m *Mux) Call(ctx context.Context, _, name string, request []byte, responseBytesMax int64) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, notSent(err)
	}
	h, done, err := m.admit(name, int64(len(request)))
	if err != nil {
		return nil, err
	}
	finished := make(chan result, 1)
	go func() {
		response, err := m.run(ctx, h, request)
		done()
		if err == nil {
			err = checkSize("response", int64(len(response)), responseBytesMax)
		}
		finished <- result{response: response, err: err}
	}()
	return await(ctx, finished)
}

func await(ctx context.Context, finished <-chan result) ([]byte, error) {
	select {
	case r := <-finished:
		if r.err != nil {
			return nil, r.err
		}
		return r.response, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// withLifetime returns a context that ends with ctx or with life.
func withLifetime(ctx, life context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if life.Err() != nil {
		cancel() // AfterFunc would do this too late to prevent a call
	}
	stop := context.AfterFunc(life, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}
