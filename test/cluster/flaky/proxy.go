// Package flaky is an HTTP proxy for the emulators of Google Cloud Storage and Azure Blob Storage. The emulators never
// fail, so the proxy adds the failures of the real services, and of other proxies on the way to them.
package flaky

import (
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
)

// connectionsMax limits the requests that the server handles at a time. The others wait in order. A busy Azurite would
// serve its open connections, and let requests on new ones time out.
const connectionsMax = 8

// Fault is a kind of failure.
type Fault string

// The faults.
const (
	LoserThrottled Fault = "429 for a loser" // replaces the response that a name is taken
	Throttled      Fault = "429"
	EmptyPage      Fault = "empty page"    // with a token, in place of the first page of a listing
	Lost           Fault = "lost response" // the request takes effect, and the connection is closed
	Foreign404     Fault = "foreign 404"   // an HTML page; the request has no effect
	Foreign200     Fault = "foreign 200"   // the same
	Expired        Fault = "401"
	Failed         Fault = "5xx"
	FailedLate     Fault = "5xx after the effect"
)

// Rates holds the probability of each fault, for a request to which it applies.
type Rates map[Fault]float64

// Usual returns rates at which about one request in 30 fails. Races and listings are rare, so they fail more often.
func Usual() Rates {
	return Rates{
		LoserThrottled: 0.3,
		EmptyPage:      0.2,
		Throttled:      0.005,
		Lost:           0.005,
		Foreign404:     0.005,
		Foreign200:     0.005,
		Expired:        0.005,
		Failed:         0.005,
		FailedLate:     0.005,
	}
}

// Proxy is an http.Handler that passes requests to a server, and injects faults.
type Proxy struct {
	service   Service
	rates     Rates
	pass      *httputil.ReverseProxy
	transport *http.Transport

	mu       sync.Mutex
	requests int
	injected map[Fault]int
}

// New returns a proxy for the server at target, which is HOST:PORT. Without rates it only counts requests, and the
// service may be nil. The caller must close the proxy.
func New(service Service, target string, rates Rates) *Proxy {
	p := &Proxy{service: service, rates: rates, injected: map[Fault]int{}}
	p.transport = &http.Transport{
		MaxConnsPerHost:     connectionsMax,
		MaxIdleConnsPerHost: connectionsMax,
		DisableCompression:  true,
	}
	p.pass = &httputil.ReverseProxy{
		// The Host header stays as it is, because S3 signs it.
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = target
		},
		Transport:      p.transport,
		ModifyResponse: p.failAfter,
		ErrorHandler:   p.replace,
		ErrorLog:       log.New(io.Discard, "", 0), // Killed brokers leave responses unread.
	}
	return p
}

// Close closes the idle connections to the server.
func (p *Proxy) Close() { p.transport.CloseIdleConnections() }

// draw reports whether a fault occurs now, and counts it if so.
func (p *Proxy) draw(f Fault) bool {
	if rand.Float64() >= p.rates[f] {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.injected[f]++
	return true
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.requests++
	p.mu.Unlock()
	faults := []Fault{Throttled, Foreign404, Foreign200, Expired, Failed}
	if p.service != nil && p.service.startsListing(r) {
		faults = append(faults, EmptyPage)
	}
	i := slices.IndexFunc(faults, p.draw)
	if i < 0 {
		p.pass.ServeHTTP(w, r)
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // The client would otherwise see a closed connection.
	p.respond(w, r, faults[i])
}

// lateFault replaces the response of the server.
type lateFault Fault

func (f lateFault) Error() string { return string(f) }

// failAfter decides whether the client gets the response of the server.
func (p *Proxy) failAfter(resp *http.Response) error {
	faults := []Fault{Lost, FailedLate}
	if resp.StatusCode == http.StatusPreconditionFailed || resp.StatusCode == http.StatusConflict {
		faults = append(faults, LoserThrottled)
	}
	if i := slices.IndexFunc(faults, p.draw); i >= 0 {
		return lateFault(faults[i])
	}
	return nil
}

func (p *Proxy) replace(w http.ResponseWriter, r *http.Request, err error) {
	if f, ok := errors.AsType[lateFault](err); ok {
		p.respond(w, r, Fault(f))
		return
	}
	w.WriteHeader(http.StatusBadGateway)
}

func (p *Proxy) respond(w http.ResponseWriter, r *http.Request, f Fault) {
	switch f {
	case Lost:
		panic(http.ErrAbortHandler) // The server closes the connection.
	case EmptyPage:
		p.service.writeEmptyPage(w, r)
	case Foreign404:
		writePage(w, http.StatusNotFound)
	case Foreign200:
		writePage(w, http.StatusOK)
	case Throttled, LoserThrottled:
		p.service.WriteError(w, http.StatusTooManyRequests)
	case Expired:
		p.service.WriteError(w, http.StatusUnauthorized)
	case Failed, FailedLate:
		statuses := []int{http.StatusInternalServerError, http.StatusServiceUnavailable}
		p.service.WriteError(w, statuses[rand.IntN(len(statuses))])
	}
}

func writePage(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "text/html")
	w.WriteHeader(status)
	fmt.Fprint(w, "<html><body>This page comes from a proxy.</body></html>")
}

// Requests returns the number of requests so far.
func (p *Proxy) Requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests
}

// Missing returns the faults that have a rate, but have not occurred.
func (p *Proxy) Missing() []Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.rates)), func(f Fault) bool { return p.injected[f] > 0 })
}

// String returns the counts on one line.
func (p *Proxy) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	parts := []string{fmt.Sprint(p.requests, " requests")}
	for _, f := range slices.Sorted(maps.Keys(p.rates)) {
		parts = append(parts, fmt.Sprintf("%d x %s", p.injected[f], f))
	}
	return strings.Join(parts, ", ")
}
