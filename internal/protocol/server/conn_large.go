package server

import (
	"context"
	"errors"
	"time"

	"ottla/internal/protocol/wire"
)

var errNoMemory = errors.New("server: timed out waiting for request memory")

// readLargeRequest reads and handles a frame that does not fit in the read buffer. It reserves memory only once that
// buffer is full, so a client cannot hold memory by just announcing a large size.
func (c *conn) readLargeRequest(size int) error {
	until := time.Now().Add(transferTimeout(size))
	if err := c.need(readBufferBytes, readBufferBytes); err != nil {
		return err
	}
	if _, err := c.input.peek(readBufferBytes); err != nil {
		return err
	}
	c.input.discard(wire.SizeBytes)
	c.frame = frame{size: int64(size), pool: c.server.frames}
	if c.login != nil {
		c.frame.pool = c.server.loginFrames
		until = time.Now().Add(loginFrameTimeMax)
	}
	f, err := c.receive(size, until)
	c.releaseFrame()
	if err != nil {
		return err
	}
	c.enqueue(f)
	return nil
}

// receive reads the frame into a dedicated buffer and handles it.
func (c *conn) receive(size int, until time.Time) (*inFlight, error) {
	if c.frame.large() {
		if mapped := c.server.options.Mapped; mapped != nil {
			mapped(int64(size))
			defer mapped(-int64(size))
		}
		b, unmap := mapFrame(size)
		defer unmap()
		if err := c.fill(b, until); err != nil {
			return nil, err
		}
		return c.handle(b)
	}
	waited, err := c.takeFrame(int64(size))
	if err != nil {
		return nil, err
	}
	b := c.server.buffers.get(size)
	defer c.server.buffers.put(b)
	if err := c.fill(*b, until.Add(waited)); err != nil {
		return nil, err
	}
	return c.handle(*b)
}

// fill reads a frame into b in chunks, each with its own read deadline. The parameter until is the deadline for the
// whole frame, and is extended by any time spent waiting for memory.
func (c *conn) fill(b []byte, until time.Time) error {
	c.armed = armedFrame
	for read := int64(0); len(b) > 0; {
		chunk := b[:min(framePieceBytes, len(b))]
		b = b[len(chunk):]
		if err := c.armChunk(len(chunk), until); err != nil {
			return err
		}
		read += int64(len(chunk))
		if read > c.frame.held {
			// Reserve more memory only once the client sends more. Otherwise a stalled client would queue for memory
			// that it does not need, while holding memory that others do.
			if _, err := c.input.peek(1); err != nil {
				return err
			}
			waited, err := c.takeFrame(int64(len(chunk)))
			if err != nil {
				return err
			}
			if waited > 0 {
				until = until.Add(waited)
				if err := c.armChunk(len(chunk), until); err != nil {
					return err
				}
			}
		}
		if err := c.input.readFull(chunk); err != nil {
			return err
		}
	}
	return nil
}

// armChunk sets the read deadline for the next n bytes, and records the progress for the watchdog.
func (c *conn) armChunk(n int, until time.Time) error {
	now := time.Now()
	c.reading.Store(int64(now.Sub(c.server.started)) + 1)
	deadline := now.Add(transferTimeout(n))
	if until.Before(deadline) {
		deadline = until
	}
	return c.setReadDeadline(deadline)
}

// takeFrame reserves n bytes for the frame, and returns how long it waited for them. The connection is not read during
// the wait, which provides back-pressure. The wait is limited to the frame's transfer timeout, because unread data can
// hide that the client has disconnected.
func (c *conn) takeFrame(n int64) (waited time.Duration, err error) {
	frames := c.frame.pool
	if granted := frames.take(&c.frame, n); granted != nil {
		began := time.Now()
		c.reading.Store(0) // the watchdog must not blame the client for this wait
		ctx, end := c.contextApart()
		defer end()
		ctx, cancel := context.WithTimeoutCause(ctx, transferTimeout(int(c.frame.size)), errNoMemory)
		defer cancel()
		if err := frames.wait(ctx, &c.frame, granted); err != nil {
			return 0, err
		}
		waited = max(time.Since(began), 1)
	}
	c.server.options.Metrics.InFlightBytes.Add(float64(n))
	return waited, nil
}

func (c *conn) releaseFrame() {
	c.reading.Store(0)
	c.server.options.Metrics.InFlightBytes.Sub(float64(c.frame.held))
	c.frame.pool.release(&c.frame)
}
