package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// poolsMax is the number of addresses to which idle connections are kept, and idleConnsMax the number for each.
	poolsMax     = 1024
	idleConnsMax = 512
	// idleMax is how long an idle connection is kept.
	idleMax = time.Minute
	// unconfirmedMax is how long a connection is reused if one side is older than 0.9, and so lacks addressHeader.
	unconfirmedMax = 5 * time.Second
)

// pools holds the connections for calls. Each address has its own pool, which can be emptied without affecting others.
type pools struct {
	sync.Mutex
	byAddress map[string]*pool
}

// pool holds the connections to one address.
type pool struct {
	*http.Transport
	created time.Time
}

func (p *Port) pool(address string) *pool {
	p.pools.Lock()
	defer p.pools.Unlock()
	if t := p.pools.byAddress[address]; t != nil {
		return t
	}
	if p.pools.byAddress == nil || len(p.pools.byAddress) >= poolsMax {
		// Most addresses belong to former brokers by now. The others get a new pool at their next call.
		for _, t := range p.pools.byAddress {
			t.CloseIdleConnections()
		}
		p.pools.byAddress = map[string]*pool{}
	}
	// Proxy is nil, so the environment has no effect. MaxConnsPerHost is 0, so a call never waits for another.
	t := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return p.dial(ctx, address, callProtocol)
		},
		MaxIdleConnsPerHost:    idleConnsMax,
		IdleConnTimeout:        idleMax,
		DisableCompression:     true,
		MaxResponseHeaderBytes: headerBytesMax,
	}
	p.pools.byAddress[address] = &pool{Transport: t, created: time.Now()}
	return p.pools.byAddress[address]
}

// checkResponder discards a pool that may lead to another broker than the one at address, so that the next call
// resolves the name again. A name can be stale after brokers have swapped their IP addresses, and retries would keep
// such a connection open for ever. Calls in progress continue.
func (p *Port) checkResponder(used *pool, address, responder string) {
	if responder == address || (responder == "" && time.Since(used.created) < unconfirmedMax) {
		return
	}
	p.pools.Lock()
	if p.pools.byAddress[address] == used {
		delete(p.pools.byAddress, address)
	}
	p.pools.Unlock()
	used.CloseIdleConnections()
}

// Call implements Transport.
//
// Each concurrent call has its own connection, because with HTTP/2 one large response or one lost packet would delay
// all calls to a broker. An abandoned call closes its connection, so a later one pays for a handshake.
func (p *Port) Call(ctx context.Context, address, name string, request []byte, responseBytesMax int64) ([]byte, error) {
	ctx, cancel := withLifetime(ctx, p.ctx)
	defer cancel()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	pool := p.pool(address)
	r, err := post(ctx, pool, name, request, responseBytesMax)
	switch {
	case err != nil && !connected.Load():
		return nil, notSent(err)
	case err != nil:
		if !errors.Is(ctx.Err(), context.Canceled) {
			pool.CloseIdleConnections() // they may be dead too, and each would fail one more call
		}
		return nil, err
	}
	p.checkResponder(pool, address, r.responder)
	if r.status == http.StatusOK {
		return r.body, nil
	}
	err = errors.New(string(r.body))
	if r.responder != "" && r.responder != address {
		err = fmt.Errorf("the address leads to the broker %s: %w", r.responder, err)
	}
	if r.status == statusNotSent {
		return nil, notSent(err)
	}
	return nil, err
}

// reply is the HTTP response to a call.
type reply struct {
	status    int
	responder string // see addressHeader
	body      []byte
}

func post(ctx context.Context, pool *pool, name string, request []byte, bytesMax int64) (reply, error) {
	// The pool ignores the host, and provides TLS itself. net/http never repeats a POST of which it has written a byte,
	// unless it has an Idempotency-Key header.
	target := "http://peer/" + url.PathEscape(name)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(request))
	if err != nil {
		return reply{}, err
	}
	req.Header.Set(checksHeader, "1")
	resp, err := pool.RoundTrip(req)
	if err != nil {
		return reply{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		bytesMax = errorBytesMax
	}
	if err := checkSize("response", resp.ContentLength, bytesMax); err != nil {
		return reply{}, err
	}
	body, err := readBytes(resp.Body, resp.ContentLength)
	return reply{status: resp.StatusCode, responder: resp.Header.Get(addressHeader), body: body}, err
}
