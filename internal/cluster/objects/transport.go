package objects

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"
)

const (
	// idleConnectionsMax is the maximum number of idle connections. A takeover sends about 200 concurrent requests.
	idleConnectionsMax = 256
	// idleMax is how long an unused connection stays open.
	idleMax = time.Minute
	// connectMax is the dial timeout; the TLS handshake may take twice as long. Both are below silenceMax, so that the
	// error shows the real cause instead of a stall.
	connectMax = 4 * time.Second
	// unsentBytesMax limits the unsent bytes that the kernel buffers per socket. With the default of several megabytes,
	// an upload on a slow link would appear to finish and then stall.
	unsentBytesMax = 128 << 10
)

// dial opens every connection of this package. Tests replace it.
var dial = (&net.Dialer{
	Timeout: connectMax,
	Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(limitUnsent)
	},
}).DialContext

// newTransport returns a transport that uses only HTTP/1.1, so that a stalled request is resent on a separate
// connection.
func newTransport(config *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dial,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: 2 * connectMax,
		MaxIdleConns:        idleConnectionsMax,
		MaxIdleConnsPerHost: idleConnectionsMax,
		IdleConnTimeout:     idleMax,
		DisableCompression:  true,
	}
}

// upload is the body of a request. net/http may keep reading a body after the request has returned and the caller has
// reused the buffer; release prevents that.
type upload struct {
	progress func(n int)
	mu       sync.Mutex
	parts    [][]byte
	released bool
}

func (u *upload) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.released = true
}

// open returns a new reader of the whole body. net/http needs a second one if it retries after finding an idle
// connection closed.
func (u *upload) open() (io.ReadCloser, error) { return io.NopCloser(&uploadReader{upload: u}), nil }

type uploadReader struct {
	*upload
	part, off int
}

func (r *uploadReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for r.part < len(r.parts) && n < len(p) {
		rest := r.parts[r.part][r.off:]
		if len(rest) == 0 {
			r.part++
			r.off = 0
			continue
		}
		// Only unread bytes are affected by a release. A body that has been read in full still ends with io.EOF.
		if r.released {
			return 0, context.Canceled
		}
		copied := copy(p[n:], rest)
		n += copied
		r.off += copied
	}
	if n == 0 && r.part == len(r.parts) {
		return 0, io.EOF
	}
	r.progress(n)
	return n, nil
}

// download is the body of a response.
type download struct {
	io.ReadCloser
	progress func(n int)
	request  *upload
	isObject bool // if false, white space does not count as progress, since servers send it as a keep-alive
}

func (d download) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	if n > 0 && (d.isObject || len(bytes.TrimSpace(p[:n])) > 0) {
		d.progress(n)
	}
	return n, err
}

func (d download) Close() error {
	defer d.request.release()
	return d.ReadCloser.Close()
}
