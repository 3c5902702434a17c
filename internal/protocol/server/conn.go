package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/wire"
)

// conn is one connection: a reader and, while there are replies, a writer. The reader hands every request to the handler
// in the order of arrival and queues the reply; the writer waits for the replies in that order and sends the answers.
//
// A connection at rest is a goroutine that waits for the first byte of a frame on a stack that is as small as it was made,
// and no buffer, queue or writer. What a request needs is taken when it comes and kept until there was none for quietSoon,
// or, from the busyRequests-th on, for quietAfter: so busy connections neither start goroutines nor make stacks grow, nor do
// those that ask a few things and leave.
//
// Most connections send lone requests: a heartbeat, a commit or a long poll, and then nothing for a while. After one,
// the connection rests immediately, and the goroutine that has read the request becomes its writer. So a lone request
// starts one goroutine, grows one stack, and sets no timer.
//
// Invariants:
//   - the reader keeps reading while the writer waits, up to the bounds, and so notices a client that left:
//     it ends ctx, and with it a long poll;
//   - the reader never gives up on sending a request to the queue, and the writer takes from it until none waits, dead
//     connection or not: so every reply is waited for exactly once;
//   - a writer ends only after everything before is sent, so the next one cannot overtake it;
//   - the writer waits for no budget that a reader holds.
type conn struct {
	server  *Server
	metrics *metrics.Server // counts the connection and its traffic
	nc      net.Conn
	session wire.Session
	ctx     context.Context // of Handle and Wait; ends with the connection
	cancel  context.CancelFunc

	answers struct {
		iolock.Mutex // lets a test pause the idle check

		writer *writer // nil: none runs
		busy   bool    // the connection does not rest: the writer stays although nothing waits
	}
	writerDone    sync.WaitGroup
	writeDeadline time.Time    // in force; of the writer
	decoded       *wire.Budget // of this connection's replies that wait
	waiting       atomic.Int32 // replies not yet answered; is raised under the lock of answers
	muted         atomic.Int64 // until when no request is read, in nanoseconds since the start of the server
	active        atomic.Int64 // when the last request came or the last answer went, in nanoseconds since the start of the server

	client atomic.Pointer[Client] // the sender of the last request; nil before the first

	reason   atomic.Int32 // metrics.CloseReason + 1 once the connection has ended
	served   bool         // of the writer: it has an answer for a client that does more than get started
	answered atomic.Bool  // such an answer was sent

	// For the watchdog. Of the reader: it waits for something else than the client; and since when a frame that holds memory has got no
	// further. Of the writer: since when an answer has. Zero: there is none.
	apart            atomic.Bool
	reading, writing atomic.Int64

	deadline struct {
		sync.Mutex
		stopped bool // no deadline may be set any more: the reader is to return
	}
	// Of the reader:
	input   input
	frame   frame // the one being read or handled, if it does not fit the read buffer
	armed   armed
	asked   bool         // there was a request
	resting bool         // it has nothing that it does not need
	streak  int          // requests since it rested, up to busyRequests
	login   *beforeLogin // nil: the client has logged in, or need not

	received time.Time // when the last request came
	adopted  *writer   // of a lone request; proceed runs it
}

// armed says what the read deadline in force is for.
type armed uint8

const (
	armedNothing armed = iota
	armedSilence       // between frames
	armedQuiet         // between frames of a connection that does not rest
	armedFrame         // the frame being read
)

// inFlight is a request between its arrival and its answer.
type inFlight struct {
	request wire.Request
	reply   wire.Reply
	decoded int64 // how much it is, decoded; of the server's budget it holds that if it is large
	held    int64 // of the connection's
}

func newConn(s *Server, nc net.Conn, l *Listener) *conn {
	if l.TLS != nil {
		nc = newTLSConn(nc, l.TLS, &s.buffers)
	}
	c := &conn{server: s, metrics: s.metricsFor(nc), nc: nc, decoded: wire.NewBudget(connectionDecodedBytesMax)}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.input.init(nc, &s.buffers)
	c.active.Store(int64(time.Since(s.started)))
	c.session = wire.Session{
		ID:         s.sessions.Add(1),
		RemoteAddr: remoteAddr(nc),
		Listener:   l.Name,
		Draining:   s.drainCtx.Done(),
		Responses:  s.responses,
	}
	c.session.Muter, c.session.OnAbort = c, c.abort
	_, plain := nc.(*net.TCPConn)
	c.session.SendsFiles = plain && c.input.raw != nil
	if p, is := nc.(PassedOn); is {
		c.session.PassedOn, c.session.StandbyDir = true, p.StandbyDir()
	}
	return c
}

func remoteAddr(nc net.Conn) netip.AddrPort {
	tcp, ok := nc.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	a := tcp.AddrPort()
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

// serve begins the life of a connection, which is spent on one goroutine after the other.
func (c *conn) serve(l *Listener) {
	m := c.metrics
	m.ConnectionsAccepted.Inc()
	m.ConnectionsCurrent.Inc()
	if l.Login {
		c.awaitLogin()
	}
	if reason, err := c.identify(l); err != nil { // which is told in full already
		c.finish(reason, nil)
		return
	}
	c.proceed(nil)
}

// rest waits for the next frame and goes on. It is a goroutine's first function, and calls little before it waits, since
// the stack of a goroutine that was made larger stays so: 2 KiB are enough here, a handler takes 4 to 16.
func (c *conn) rest() {
	waited := c.input.rest()
	growStack(0)
	c.proceed(waited)
}

// growStack makes the runtime grow the stack to the 8 KiB that most requests need. To move a stack, the runtime looks
// up and adjusts each of its frames. One move with two frames therefore costs a fraction of two moves from deep within
// a handler. The parameter and the result keep the compiler from dropping the array.
//
//go:noinline
func growStack(i int) byte {
	var frame [4 << 10]byte
	return frame[i]
}

// proceed serves requests until the connection rests or ends; waited is what rest got.
func (c *conn) proceed(waited error) {
	reason, err := c.read(waited)
	w := c.adopted
	c.adopted = nil
	if err == errRest {
		go c.rest() // From here on, that goroutine is the reader.
		if w != nil {
			w.run()
		}
		return
	}
	if w != nil {
		go w.run()
	}
	c.finish(reason, err)
}

// finish ends the life of a connection. The error is for the log.
func (c *conn) finish(reason metrics.CloseReason, err error) {
	defer c.server.running.Done()
	if err != nil {
		c.server.badConnections.warn(c.server.options.Logger, "connection closed",
			"reason", reason.String(), "from", c.session.RemoteAddr, "listener", c.session.Listener, "error", err)
	}
	// Only when the server stops is answered what was asked before. In every other case nobody would notice
	// any more that the client has left, and a long poll could keep the connection for as long as it likes.
	if reason != metrics.CloseShutdown {
		c.end(reason)
	}
	c.becomeQuiet()
	c.writerDone.Wait()
	c.end(reason)
	if c.session.OnClose != nil {
		c.session.OnClose(&c.session)
	}
	c.loginEnded()
	c.server.unregister(c)
	m := c.metrics
	m.Closed(metrics.CloseReason(c.reason.Load() - 1))
	m.ConnectionsCurrent.Dec()
}

// end closes the connection for good; both loops notice. It reports whether it was open before: the first
// reason is the one that counts.
func (c *conn) end(reason metrics.CloseReason) bool {
	return c.close(reason, reason == metrics.CloseShutdown)
}

// abort implements wire.Session.Abort.
func (c *conn) abort() { c.close(metrics.CloseHandler, true) }

// close implements end. retry specifies that the client has done nothing wrong, and should connect again.
func (c *conn) close(reason metrics.CloseReason, retry bool) bool {
	if !c.reason.CompareAndSwap(0, int32(reason)+1) {
		return false
	}
	c.cancel()
	if retry && !c.answered.Load() {
		// Clients take an end before the first answer, and franz-go before the first that is not about versions or a login, for a sign that
		// they should encrypt or log in, and then give their records up. After a reset they connect again.
		reset(c.nc)
	}
	_ = c.nc.Close() // whatever it says, nobody could do anything about it
	return true
}

// reset closes a connection without a farewell, neither of TCP nor of TLS.
func reset(nc net.Conn) {
	if s, ok := nc.(*tlsConn); ok {
		nc = s.socket.Conn
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = nc.Close()
}

func (c *conn) ended() bool { return c.reason.Load() != 0 }

// stopReading makes the reader return before the next request.
func (c *conn) stopReading() {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	c.deadline.stopped = true
	_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // fails only on a closed connection
}

func (c *conn) setReadDeadline(t time.Time) error {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	if c.deadline.stopped {
		return os.ErrDeadlineExceeded
	}
	return c.nc.SetReadDeadline(t)
}

// errRest is returned by read when the next frame is to be waited for in rest.
var errRest = errors.New("server: the connection is idle")

// read serves requests until the connection is to rest or to end. The error is for the log; silent ends have none.
func (c *conn) read(waited error) (metrics.CloseReason, error) {
	for {
		if c.server.drainCtx.Err() != nil {
			return metrics.CloseShutdown, nil
		}
		if err := c.awaitFrame(waited); err == errRest {
			return 0, err
		} else if err != nil {
			return c.silentEnd(err)
		}
		waited = nil
		if c.muted.Load() != 0 {
			c.awaitUnmuted()
			continue
		}
		err := c.readRequest()
		switch {
		case err == nil:
		case c.server.drainCtx.Err() != nil:
			return metrics.CloseShutdown, nil
		case errors.Is(err, errPanic):
			return metrics.ClosePanic, nil // told in full already
		case errors.Is(err, os.ErrDeadlineExceeded):
			return metrics.CloseSlowRequest, fmt.Errorf("a request took too long to arrive: %w", err)
		case errors.Is(err, errNoMemory):
			return metrics.CloseSlowRequest, err
		case errors.Is(err, errBeforeLogin):
			return metrics.CloseLogin, err
		case errors.Is(err, errLoginExpired):
			c.server.expiredLogins.write(c.server.options.Logger, slog.LevelInfo, "connection closed: the session has expired, and the client did not reauthenticate",
				"from", c.session.RemoteAddr, "listener", c.session.Listener)
			return metrics.CloseExpired, nil
		case errors.Is(err, wire.ErrFrameSize) || errors.Is(err, wire.ErrUnknownAPI) ||
			errors.Is(err, wire.ErrUnsupportedVersion) || errors.Is(err, wire.ErrMalformed):
			return metrics.CloseBadFrame, err
		default:
			return metrics.CloseByClient, nil // it left in the middle of a frame
		}
	}
}

// Mute implements wire.Muter. A shorter wait does not end a longer one.
func (c *conn) Mute(wait time.Duration) {
	until := int64(time.Since(c.server.started) + wait)
	for before := c.muted.Load(); before < until && !c.muted.CompareAndSwap(before, until); {
		before = c.muted.Load()
	}
}

// awaitUnmuted returns when requests are read again, or the connection or the server ends.
func (c *conn) awaitUnmuted() {
	for {
		until := c.muted.Load()
		wait := time.Duration(until) - time.Since(c.server.started)
		if wait <= 0 && c.muted.CompareAndSwap(until, 0) {
			return
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-c.ctx.Done():
			c.muted.Store(0)
		case <-c.server.drainCtx.Done():
			c.muted.Store(0)
		}
		timer.Stop()
	}
}

// silentEnd names the reason why no further frame started.
func (c *conn) silentEnd(err error) (metrics.CloseReason, error) {
	switch {
	case c.server.drainCtx.Err() != nil:
		return metrics.CloseShutdown, nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return metrics.CloseIdle, nil
	case errors.Is(err, io.EOF):
		return metrics.CloseByClient, nil
	}
	return metrics.CloseNetwork, nil
}

// awaitFrame returns when the first byte of a frame is there, or with errRest when rest is to wait for it. No timer is
// touched for a request: the deadline stays where it was set until it fires, and only then is looked how long the
// connection was silent. The error is that of a wait before.
func (c *conn) awaitFrame(err error) error {
	for {
		if err != nil {
			if err = c.silence(err); err != nil {
				return err
			}
		}
		if c.input.buffered() > 0 {
			return nil
		}
		armed, silent := armedQuiet, c.quietMax()
		if c.resting || !c.asked {
			armed, silent = armedSilence, c.idleMax()
		}
		if c.armed != armed {
			if err := c.setReadDeadline(time.Now().Add(silent)); err != nil {
				return err
			}
			c.armed = armed
		}
		if c.resting {
			return errRest
		}
		err = c.input.fill()
	}
}

// silence judges the error that ended a wait. Nil: it was a deadline, and another one is in force.
func (c *conn) silence(err error) error {
	if !errors.Is(err, os.ErrDeadlineExceeded) || c.server.drainCtx.Err() != nil {
		return err
	}
	now := time.Now()
	waits := c.waiting.Load() > 0 // read before active, which the writer sets first: else the client was silent while it waited for its answer
	active := c.server.started.Add(time.Duration(c.active.Load()))
	until := active.Add(c.quietMax())
	if c.armed != armedQuiet || !until.After(now) {
		c.becomeQuiet()
		c.armed = armedSilence
		if waits {
			active = now // it waits for us
		}
		if until = active.Add(c.idleMax()); !until.After(now) {
			return err
		}
	}
	return c.setReadDeadline(until)
}

func (c *conn) idleMax() time.Duration {
	if !c.asked {
		return min(firstRequestMax, c.server.options.IdleMax)
	}
	return c.server.options.IdleMax
}

func (c *conn) quietMax() time.Duration {
	if c.streak < busyRequests {
		return min(quietSoon, c.server.options.IdleMax)
	}
	return min(quietAfter, c.server.options.IdleMax)
}

// readRequest reads the frame whose first byte is there, and handles it.
func (c *conn) readRequest() error {
	if c.armed == armedFrame {
		c.armed = armedNothing // that was for the frame before
	}
	size, err := c.frameSize()
	if err != nil {
		return err
	}
	total := wire.SizeBytes + size
	if total > readBufferBytes {
		return c.readLargeRequest(size)
	}
	if err := c.need(total, total); err != nil {
		return err
	}
	frame, err := c.input.peek(total)
	if err != nil {
		return err
	}
	f, err := c.handle(frame[wire.SizeBytes:])
	if err != nil {
		return err
	}
	c.input.discard(total)
	c.enqueue(f)
	return nil
}

// frameSize reads the first bytes of a frame, and checks them as soon as they can be.
func (c *conn) frameSize() (int, error) {
	if err := c.need(wire.SizeBytes, wire.SizeBytes); err != nil {
		return 0, err
	}
	head, err := c.input.peek(wire.SizeBytes)
	if err != nil {
		return 0, err
	}
	if c.session.BareTokens {
		return wire.CheckToken(head, c.server.options.LoginFrameBytesMax)
	}
	size, err := c.server.decoder.CheckSize(head)
	if err != nil {
		return 0, err
	}
	if err := c.need(wire.HeadBytes, wire.SizeBytes+size); err != nil {
		return 0, err
	}
	head, err = c.input.peek(wire.HeadBytes)
	if err != nil {
		return 0, err
	}
	if size, err = c.server.decoder.CheckHead(head); err != nil {
		return 0, err
	}
	return size, c.checkLoginFrame(size)
}

// need puts a deadline on a frame that is not there yet. Most are, and cost no deadline.
func (c *conn) need(bytes, ofFrame int) error {
	if c.input.buffered() >= bytes || c.armed == armedFrame {
		return nil
	}
	return c.armTransfer(min(ofFrame, readBufferBytes))
}

func (c *conn) armTransfer(bytes int) error {
	c.armed = armedFrame
	return c.setReadDeadline(time.Now().Add(transferTimeout(bytes)))
}

var errPanic = errors.New("server: the handler panicked")

// handle decodes a frame and hands it to the handler. It does not keep the frame.
func (c *conn) handle(frame []byte) (*inFlight, error) {
	s := c.server
	f := &inFlight{request: wire.Request{Session: &c.session, Received: time.Now(), Bytes: wire.SizeBytes + len(frame)}}
	body, decoded, err := s.decoder.Header(frame, &f.request)
	if err == nil || errors.Is(err, wire.ErrUnsupportedVersion) { // Otherwise the frame may be no request at all.
		s.warnIfRemoved(&f.request)
	}
	if err != nil {
		return nil, err
	}
	c.asked = true
	c.active.Store(int64(f.request.Received.Sub(s.started)))
	c.metrics.BytesIn.Add(float64(wire.SizeBytes + len(frame)))
	if c.frame.held > 0 {
		c.reading.Store(0) // it is all there: the rest is up to the answers before it, and to the handler
	}
	if err := c.checkLogin(&f.request, decoded); err != nil {
		return nil, err
	}
	if err := c.acquire(f, decoded+requestBytes); err != nil {
		return nil, err
	}
	if err := s.decoder.Body(body, &f.request); err != nil {
		c.release(f)
		return nil, err
	}
	if f.reply, err = c.callHandler(&f.request); err != nil {
		c.release(f)
		return nil, err
	}
	c.recordClient(&f.request)
	if c.login != nil && c.session.Principal != "" {
		c.loginEnded()
	}
	return f, nil
}

// enqueue hands a reply to the writer, which is started if none runs. After a lone request that is left to proceed: the
// connection rests and has no input, so read returns without waiting.
func (c *conn) enqueue(f *inFlight) {
	paused := c.resting && f.request.Received.Sub(c.received) >= quietSoon
	if paused {
		c.streak = 0
	}
	lone := paused && c.input.exhausted()
	c.streak, c.resting, c.received = min(c.streak+1, busyRequests), lone, f.request.Received
	c.answers.Lock()
	c.answers.busy = !lone
	w := c.answers.writer
	if w == nil {
		w = c.server.writer(c)
		c.answers.writer = w
		c.writerDone.Add(1)
		if lone {
			c.adopted = w
		} else {
			go w.run()
		}
	}
	c.waiting.Add(1) // so w does not end
	c.answers.Unlock()
	select {
	case w.queue <- f:
	default:
		defer c.markBlocked()()
		w.queue <- f
	}
}

// becomeQuiet lets the writer end as soon as nothing waits for it.
func (c *conn) becomeQuiet() {
	c.streak, c.resting = 0, c.asked // before the first request the stack is as good as new
	c.answers.Lock()
	defer c.answers.Unlock()
	c.answers.busy = false
	if c.answers.writer != nil {
		select {
		case c.answers.writer.queue <- nil: // if it waits there, it looks again
		default: // it has enough to do, and looks after that
		}
	}
}

func (c *conn) acquire(f *inFlight, bytes int64) error {
	f.decoded, f.held = bytes, bytes
	if c.login != nil {
		f.held = connectionDecodedBytesMax // so there is one at a time
	}
	if err := c.acquireFrom(c.decoded, f.held); err != nil {
		return err
	}
	if bytes >= decodedBytesLarge {
		if err := c.acquireFrom(c.server.decoded, bytes); err != nil {
			c.decoded.Release(f.held)
			return err
		}
	}
	return nil
}

func (c *conn) acquireFrom(b *wire.Budget, bytes int64) error {
	if b.TryAcquire(bytes) {
		return nil
	}
	ctx, end := c.contextApart()
	defer end()
	return b.Acquire(ctx, bytes)
}

// contextApart is markBlocked with a context that ends with the connection, and when the server begins to stop.
func (c *conn) contextApart() (ctx context.Context, end func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	stop := context.AfterFunc(c.server.drainCtx, cancel)
	apart := c.markBlocked()
	return ctx, func() {
		apart()
		stop()
		cancel()
	}
}

func (c *conn) release(f *inFlight) {
	c.decoded.Release(f.held)
	if f.decoded >= decodedBytesLarge {
		c.server.decoded.Release(f.decoded)
	}
}

// callHandler keeps a panic from reaching the other connections.
func (c *conn) callHandler(r *wire.Request) (reply wire.Reply, err error) {
	defer func() {
		if p := recover(); p != nil {
			c.panicked(r, p)
			err = errPanic
		}
	}()
	reply = c.server.options.Handler.Handle(c.ctx, r)
	if reply == nil {
		panic("BUG: the handler returned no reply")
	}
	return reply, nil
}

func (c *conn) panicked(r *wire.Request, p any) {
	m := c.server.options.Metrics
	m.Panics.Inc()
	m.API(r.Key).Errors.Inc()
	c.server.options.Logger.Error("panic in a request handler; report it with this line", "panic", p, "api", m.API(r.Key).Name, "version", r.Version,
		"client", r.ClientID, "from", c.session.RemoteAddr, "stack", string(debug.Stack()))
}
