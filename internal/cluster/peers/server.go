package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A call is an HTTP/1.1 POST to /NAME. Requests and responses have a Content-Length. With a status other than 200, the
// body is the text of an error.
const (
	statusNotSent = http.StatusServiceUnavailable // no handler has run
	statusFailed  = http.StatusInternalServerError
)

// addressHeader is the header of a response that has the advertised address of the responding broker.
const addressHeader = "Ottla-Address"

// checksHeader is the header of a request whose caller checks addressHeader.
const checksHeader = "Ottla-Checks-Address"

// acceptedKey is the context key of the time at which a connection was accepted.
type acceptedKey struct{}

// headerBytesMax limits the HTTP header of a request or response.
const headerBytesMax = 4 << 10

func (p *Port) serveCalls() {
	s := &http.Server{
		Handler:  http.HandlerFunc(p.serveCall),
		ErrorLog: slog.NewLogLogger(p.logger.Handler(), slog.LevelDebug),
		// The caller must be the side that closes an idle connection. Otherwise a call could cross the close, and fail
		// with an unknown outcome. ReadTimeout also applies to a pooled connection that has not been used yet.
		ReadTimeout:    2 * idleMax,
		IdleTimeout:    2 * idleMax,
		MaxHeaderBytes: headerBytesMax,
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			return context.WithValue(ctx, acceptedKey{}, time.Now())
		},
	}
	_ = s.Serve(p.calls) // fails only when the port is closed
}

func (p *Port) receiveCalls(secure *tls.Conn) error {
	if !p.callConns.take() {
		return errors.New("too many connections for calls")
	}
	if nc := p.own(secure, p.callConns.free); !p.calls.deliver(nc) {
		return nc.Close()
	}
	return nil
}

func (p *Port) serveCall(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w) // its methods fail only on a closed connection
	if address := p.advertised.Load(); address != nil {
		w.Header().Set(addressHeader, *address)
	}
	accepted, _ := r.Context().Value(acceptedKey{}).(time.Time)
	if r.Header.Get(checksHeader) == "" && time.Since(accepted) >= unconfirmedMax {
		// The caller may have meant another broker. Before 0.9, only a closed connection makes it resolve a name again.
		w.Header().Set("Connection", "close")
	}
	h, done, err := p.mux.admit(strings.TrimPrefix(r.URL.Path, "/"), r.ContentLength)
	if err != nil {
		// Closing with unread data would reset the connection, and the caller would not learn that it may retry.
		_ = control.SetReadDeadline(time.Now().Add(helloMax))
		_, _ = io.Copy(io.Discard, r.Body)
		respond(w, helloMax, nil, err)
		return
	}
	defer done()
	_ = control.SetReadDeadline(time.Now().Add(h.timeout))
	request, err := readBytes(r.Body, r.ContentLength)
	if err != nil {
		respond(w, h.timeout, nil, notSent(err))
		return
	}
	response, err := p.mux.run(r.Context(), h, request)
	respond(w, h.timeout, response, err)
}

func respond(w http.ResponseWriter, timeout time.Duration, body []byte, err error) {
	status := http.StatusOK
	contentType := "application/json"
	if err != nil {
		status = statusFailed
		contentType = "text/plain"
		body = []byte(errorText(err))
	}
	if errors.Is(err, ErrNotSent) {
		status = statusNotSent
		body = []byte(strings.TrimPrefix(string(body), ErrNotSent.Error()+": "))
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(timeout))
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // the caller notices an incomplete response
}
