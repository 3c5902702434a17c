package server

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
)

const (
	// recordBytes is the maximum payload of a TLS record.
	recordBytes = 16 << 10
	// gatherBytes is how much of a large response is encrypted and buffered before it is written. One write per record
	// would cost 25% more CPU time.
	gatherBytes = 128 << 10
)

// tlsConn is a TLS connection. As with a plain socket, its reader can wait for data without holding a buffer; see
// input.
type tlsConn struct {
	*tls.Conn
	socket socket
	pool   *buffers
	// empty is set if the last read returned no data, which means that crypto/tls has none buffered. The reader
	// goroutine owns it.
	empty bool
}

// socket is the connection underneath crypto/tls.
//
// crypto/tls also writes on its own, in places where the server must not block: an alert on close, and a key update on
// the reader goroutine. Such a write is attempted once, without blocking. It fails only if the client has left a lot of
// data unread, and the only consequence is a lost connection.
type socket struct {
	net.Conn
	raw         syscall.RawConn // nil if non-blocking I/O is unavailable
	fd          uintptr         // file descriptor for the current tryRead
	nonblocking bool            // nonblocking is set while reads must not block. The reader goroutine owns it.
	// mayBlock is set during a response or handshake. A deadline is in effect then, so writes may block.
	mayBlock atomic.Bool
	// lastRead holds the final bytes of the latest read during a handshake, and is nil otherwise. The reader goroutine
	// owns it.
	lastRead []byte

	mu       sync.Mutex // mu guards gathered and is held during each write. crypto/tls issues one write at a time.
	gathered []byte     // TLS records buffered for a single write; nil disables buffering
}

func newTLSConn(nc net.Conn, config *tls.Config, pool *buffers) *tlsConn {
	s := &tlsConn{socket: socket{Conn: nc}, pool: pool}
	if sc, ok := nc.(syscall.Conn); ok && readsWithoutWaiting {
		if raw, err := sc.SyscallConn(); err == nil {
			s.socket.raw = raw
		}
	}
	s.Conn = tls.Server(&s.socket, config)
	return s
}

var errNoSocket = errors.New("server: not a socket")

// SyscallConn returns the raw socket, so that the reader can wait for it to become readable.
func (s *tlsConn) SyscallConn() (syscall.RawConn, error) {
	if s.socket.raw == nil {
		return nil, errNoSocket
	}
	return s.socket.raw, nil
}

// tryRead reads without blocking from fd, which the runtime has locked for the call. If no complete TLS record is
// available, it returns the socket's error.
func (s *tlsConn) tryRead(fd uintptr, b []byte) (int, error) {
	s.socket.fd = fd
	s.socket.nonblocking = true
	n, err := s.Conn.Read(b)
	s.socket.nonblocking = false
	s.empty = n <= 0 && err != nil
	return n, err
}

// Close closes the connection. It sends a close_notify alert, unless that would have to wait for a write in progress.
func (s *tlsConn) Close() error {
	if s.socket.mayBlock.Load() {
		return s.socket.Close()
	}
	return s.Conn.Close()
}

// Write blocks until all of b is written to the socket.
func (s *tlsConn) Write(b []byte) (int, error) {
	if len(b) > recordBytes {
		n, err := s.writeBuffers(net.Buffers{b})
		return int(n), err
	}
	s.socket.mayBlock.Store(true)
	defer s.socket.mayBlock.Store(false)
	return s.Conn.Write(b)
}

// writeBuffers is like Write for a list of buffers of any size. All TLS records but the last are full.
func (s *tlsConn) writeBuffers(pieces net.Buffers) (sent int64, err error) {
	s.socket.mayBlock.Store(true)
	defer s.socket.mayBlock.Store(false)
	total := 0
	for _, b := range pieces {
		total += len(b)
	}
	out := s.pool.get(min(gatherBytes, 2*recordBytes+total))
	defer s.pool.put(out)
	s.socket.gather((*out)[:0])
	sent, err = s.writeRecords(pieces)
	return sent, errors.Join(err, s.socket.flush())
}

// writeRecords coalesces small buffers into full TLS records, and encrypts large ones without copying them.
func (s *tlsConn) writeRecords(pieces net.Buffers) (sent int64, err error) {
	record := s.pool.get(recordBytes)
	defer s.pool.put(record)
	gathered := (*record)[:0]
	write := func(b []byte) {
		n := 0
		n, err = s.Conn.Write(b)
		sent += int64(n)
	}
	for _, b := range pieces {
		for len(b) > 0 && err == nil {
			if whole := len(b) - len(b)%recordBytes; len(gathered) == 0 && whole > 0 {
				write(b[:whole])
				b = b[whole:]
				continue
			}
			n := min(len(b), recordBytes-len(gathered))
			gathered = append(gathered, b[:n]...)
			b = b[n:]
			if len(gathered) == recordBytes {
				write(gathered)
				gathered = gathered[:0]
			}
		}
	}
	if len(gathered) > 0 && err == nil {
		write(gathered)
	}
	return sent, err
}

// Read implements net.Conn for crypto/tls.
func (s *socket) Read(b []byte) (int, error) {
	if s.nonblocking {
		return readNow(s.fd, b)
	}
	n, err := s.Conn.Read(b)
	if s.lastRead != nil && n > 0 {
		s.lastRead = append(s.lastRead[:0], b[max(0, n-alertRecordBytes):n]...)
	}
	return n, err
}

// Write implements net.Conn for crypto/tls.
func (s *socket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gathered != nil {
		if len(s.gathered)+len(b) > cap(s.gathered) {
			if err := s.flushLocked(); err != nil {
				return 0, err
			}
		}
		s.gathered = append(s.gathered, b...)
		return len(b), nil
	}
	if s.raw == nil || s.mayBlock.Load() {
		return s.Conn.Write(b)
	}
	return writeNow(s.raw, b)
}

// gather redirects the writes of crypto/tls into the given buffer until flush is called.
func (s *socket) gather(in []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gathered = in
}

func (s *socket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.gathered = nil }()
	return s.flushLocked()
}

func (s *socket) flushLocked() error {
	if len(s.gathered) == 0 {
		return nil
	}
	_, err := s.Conn.Write(s.gathered)
	s.gathered = s.gathered[:0]
	return err
}
