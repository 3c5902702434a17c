package relay

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Each direction of a connection holds at most chunksMax reads of chunkBytes. The sender then waits.
const chunkBytes, chunksMax = 256 << 10, 256

var buffers = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// Line passes TCP connections on to a server, and delays their bytes as a long cable would: each arrives late by the
// same time, however many are in flight. It needs Linux.
type Line struct {
	Target string        // the address of the server
	Delay  time.Duration // in each direction
	// Only, if set, restricts the delay to the connections whose first bytes contain it. Those bytes are not delayed.
	Only string

	listener net.Listener
	cancel   context.CancelFunc
	running  sync.WaitGroup
	delayed  atomic.Int64
}

// Listen starts to accept connections. Unless it fails, the caller must close the line.
func (l *Line) Listen(address string) error {
	probe, err := newTimer()
	if err != nil {
		return err
	}
	probe.close()
	if l.listener, err = net.Listen("tcp", address); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	l.running.Go(func() {
		for client, err := l.listener.Accept(); err == nil; client, err = l.listener.Accept() {
			l.running.Go(func() { l.serve(ctx, client) })
		}
	})
	return nil
}

// Address returns the address to which clients connect.
func (l *Line) Address() string { return l.listener.Addr().String() }

// Delayed returns the number of connections that have got the delay so far.
func (l *Line) Delayed() int64 { return l.delayed.Load() }

// Close closes the listener and all connections. It may be called more than once.
func (l *Line) Close() {
	_ = l.listener.Close()
	l.cancel()
	l.running.Wait()
}

// serve relays one connection. The client sees a failure as a closed connection.
func (l *Line) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", l.Target)
	if err != nil {
		return
	}
	defer server.Close()
	if l.Only != "" {
		first := make([]byte, 1024)
		n, readErr := client.Read(first)
		if _, err := server.Write(first[:n]); errors.Join(readErr, err) != nil {
			return
		}
		if !bytes.Contains(first[:n], []byte(l.Only)) {
			Join(ctx, client, server)
			return
		}
	}
	l.delayed.Add(1)
	join(ctx, client, server, l.copyLate)
}

// chunk is the result of one read. It has no bytes at the end of the stream.
type chunk struct {
	buffer *[chunkBytes]byte
	size   int
	due    time.Time
}

// copyLate is like io.Copy with the delay. The reader starts the timer for a chunk that is alone in the queue. That
// spares the writer one of its two wake-ups, which are most of the cost.
func (l *Line) copyLate(to, from net.Conn) {
	timer, err := newTimer()
	if err != nil {
		return
	}
	defer timer.close()
	queue := make(chan chunk, chunksMax)
	var queued atomic.Int64
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		for ended := false; !ended; {
			c := chunk{buffer: buffers.Get().(*[chunkBytes]byte)}
			c.size, _ = from.Read(c.buffer[:]) // TCP returns either bytes or an error.
			c.due = time.Now().Add(l.Delay)
			ended = c.size == 0
			if queued.Add(1) == 1 {
				timer.start(l.Delay)
			}
			queue <- c
		}
	})
	for idle := true; ; idle = queued.Add(-1) == 0 {
		if idle {
			timer.wait()
		}
		c := <-queue
		if left := time.Until(c.due); left > 0 {
			timer.start(left)
			timer.wait()
		}
		if c.size == 0 {
			return
		}
		if _, err := to.Write(c.buffer[:c.size]); err != nil {
			_ = from.Close() // That ends the reader.
		}
		buffers.Put(c.buffer)
	}
}
