package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrNotSent is wrapped by the error of a call that certainly did not reach a handler, and never will.
var ErrNotSent = errors.New("not delivered")

// ErrTooLarge is wrapped by the error of a call whose request or response exceeds the caller's limit.
var ErrTooLarge = errors.New("above the limit")

func notSent(err error) error { return fmt.Errorf("%w: %w", ErrNotSent, err) }

// Transport carries calls to brokers.
type Transport interface {
	// Call sends request to the named handler at address, and returns its response. It returns when ctx ends, even if
	// the handler does not. The caller must not modify request afterwards.
	Call(ctx context.Context, address, name string, request []byte, responseBytesMax int64) ([]byte, error)
}

// Network is one broker's access to the others.
type Network interface {
	Transport
	// Stream connects to the stream handler at address, which receives hello. ctx applies only to connecting.
	Stream(ctx context.Context, address string, hello []byte) (net.Conn, error)
	// Probe returns nil if a process listens at address, and ECONNREFUSED if none does. Other errors are inconclusive.
	Probe(ctx context.Context, address string) error
	// Mux returns the handlers of this broker.
	Mux() *Mux
	// Addr returns the address on which this broker listens.
	Addr() *net.TCPAddr
	// Close ends all calls and streams in both directions, and waits for the handlers of calls to return.
	Close()
}

// Call describes one kind of call. All fields are required. The caller and the handler's side both enforce the limits.
type Call[Req, Resp any] struct {
	Name                              string
	RequestBytesMax, ResponseBytesMax int64 // as JSON, in which a []byte grows by a third
	Timeout                           time.Duration
}

// Do makes the call once. Of a handler's error, it receives only the text.
func (c Call[Req, Resp]) Do(ctx context.Context, t Transport, address string, req *Req) (*Resp, error) {
	resp, err := c.do(ctx, t, address, req)
	if err != nil {
		return nil, fmt.Errorf("call %q to %s: %w", c.Name, address, err)
	}
	return resp, nil
}

func (c Call[Req, Resp]) do(ctx context.Context, t Transport, address string, req *Req) (*Resp, error) {
	request, err := encode("request", req, c.RequestBytesMax)
	if err != nil {
		return nil, notSent(err)
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	response, err := t.Call(ctx, address, c.Name, request, c.ResponseBytesMax)
	if err != nil {
		return nil, err
	}
	resp := new(Resp)
	return resp, json.Unmarshal(response, resp)
}

// Handle makes f the handler of this call. It replaces an earlier handler, whose running calls continue. The context of
// f ends when the caller goes away, after Timeout, or when the Network is closed.
func (c Call[Req, Resp]) Handle(m *Mux, f func(context.Context, *Req) (*Resp, error)) {
	if c.Name == "" || c.RequestBytesMax <= 0 || c.ResponseBytesMax <= 0 || c.Timeout <= 0 {
		panic("BUG: a peers.Call lacks its name or a limit: " + c.Name)
	}
	serve := func(ctx context.Context, request []byte) ([]byte, error) {
		req := new(Req)
		if err := json.Unmarshal(request, req); err != nil {
			return nil, notSent(err)
		}
		resp, err := f(ctx, req)
		if err != nil {
			// Do not wrap: an ErrNotSent from a call that f has made does not apply to this call.
			return nil, errors.New(errorText(err))
		}
		return encode("response", resp, c.ResponseBytesMax)
	}
	m.handle(handler{name: c.Name, requestBytesMax: c.RequestBytesMax, timeout: c.Timeout, serve: serve})
}

func encode(what string, v any, bytesMax int64) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return text, checkSize(what, int64(len(text)), bytesMax)
}

// checkSize checks the size of a message. A negative size means unknown, as in net/http.
func checkSize(what string, bytes, bytesMax int64) error {
	switch {
	case bytes < 0:
		return fmt.Errorf("the %s does not specify its size", what)
	case bytes > bytesMax:
		return fmt.Errorf("the %s has %d bytes, %w of %d", what, bytes, ErrTooLarge, bytesMax)
	}
	return nil
}

// errorBytesMax limits the text of an error that is sent to a caller.
const errorBytesMax = 4 << 10

func errorText(err error) string {
	text := err.Error()
	return text[:min(len(text), errorBytesMax)]
}
