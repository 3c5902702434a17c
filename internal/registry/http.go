package registry

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"

	"golang.org/x/sync/semaphore"

	"ottla/internal/protocol/schemacall"
	"ottla/internal/security/origin"
)

const (
	// BodyBytesMax limits the body of a request. A client may escape more characters than the record does.
	BodyBytesMax = 2 << 20
	// ResponseBytesMax is more than the body of any response.
	ResponseBytesMax = listBytesMax + 1<<20
	// transitBytesMax limits the bodies above smallBytesMax that are being received or sent. The number of connections
	// limits the smaller ones.
	transitBytesMax = 32 << 20
	smallBytesMax   = 8 << 10
)

var errBodyTooLarge = fail(codeTooLarge, "The request exceeds the limit of %d MiB.", BodyBytesMax>>20)

// ErrLogin is the error for HandlerOptions.Authenticate to return if the credentials are missing or wrong.
var ErrLogin = fail(codeUnauthorized, "Unauthorized: log in with the name and the password of a Kafka user, or with a client certificate.")

// HandlerOptions configure the HTTP side of a registry.
type HandlerOptions struct {
	Authenticate func(*http.Request) (schemacall.Caller, error)
	// Serve has the leader handle a request.
	Serve func(context.Context, schemacall.Caller, *schemacall.Request) *schemacall.Response
	// Hosts lists the accepted host names besides localhost and IP addresses. nil accepts all, which is safe only with
	// logins: a page that has rebound its own name gets no credentials from the browser.
	Hosts []string
}

type handler struct {
	HandlerOptions
	transit *semaphore.Weighted
}

// NewHandler returns the handler of a registry's listener.
func NewHandler(o HandlerOptions) http.Handler {
	return &handler{o, semaphore.NewWeighted(transitBytesMax)}
}

var errBusy = errors.New("too many large requests and responses are in transit; try again")

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp, err := h.serve(w, r)
	if err == nil && len(resp.Body) > smallBytesMax {
		if size := int64(len(resp.Body)); h.transit.TryAcquire(size) {
			defer h.transit.Release(size)
		} else {
			err = errBusy
		}
	}
	if err != nil {
		resp = Failure(err)
	}
	header := w.Header()
	header.Set("Content-Type", schemacall.ContentType)
	header.Set("Content-Length", strconv.Itoa(len(resp.Body)))
	header.Set("X-Content-Type-Options", "nosniff")
	if resp.Status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", `Basic realm="ottla", charset="UTF-8"`)
	}
	w.WriteHeader(resp.Status)
	_, _ = w.Write(resp.Body) // An error only means that the client has disconnected.
}

func (h *handler) serve(w http.ResponseWriter, r *http.Request) (*schemacall.Response, error) {
	if h.Hosts != nil && !origin.IsOwnHost(r.Host, h.Hosts) {
		return nil, fail(codeWrongHost, "The schema registry does not accept this host name. Use its IP address, or add the name to schema.registry.hosts.")
	}
	if origin.IsCrossSite(r) {
		return nil, Forbidden("Cross-site requests are not allowed.")
	}
	caller, err := h.Authenticate(r)
	if err != nil {
		return nil, err
	}
	size := r.ContentLength
	if size > BodyBytesMax {
		return nil, errBodyTooLarge
	} else if size < 0 {
		size = BodyBytesMax // The length is unknown, so the most that it can be is reserved.
	}
	if size > smallBytesMax {
		waiting, cancel := context.WithTimeout(r.Context(), serveTimeMax)
		defer cancel()
		if h.transit.Acquire(waiting, size) != nil {
			return nil, errBusy
		}
		defer h.transit.Release(size)
	}
	req := &schemacall.Request{Method: r.Method, Path: r.URL.EscapedPath(), Query: r.URL.RawQuery}
	if size > 0 {
		req.Body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, BodyBytesMax))
		if errors.As(err, new(*http.MaxBytesError)) {
			return nil, errBodyTooLarge
		} else if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, errors.New("the body of the request did not arrive in time; try again")
		} else if err != nil {
			return nil, fail(codeBadRequest, "Failed to read the request: %v.", err)
		}
	}
	return h.Serve(r.Context(), caller, req), nil
}
