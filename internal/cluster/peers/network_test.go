package peers

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

var (
	testSecret = make([]byte, secretBytes)
	echo       = Call[string, string]{Name: "echo", RequestBytesMax: 100, ResponseBytesMax: 100, Timeout: 20 * time.Second}
	poll       = Call[string, string]{Name: "poll", RequestBytesMax: 100, ResponseBytesMax: 100, Timeout: time.Hour}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func openPort(t testing.TB, secret []byte) *Port {
	p := must(Listen("127.0.0.1:0", secret, hellosMax, slog.New(slog.DiscardHandler)))
	t.Cleanup(p.Close)
	return p
}

// handleEcho installs a handler that returns its request, and counts the runs whose context is active.
func handleEcho(c Call[string, string], m *Mux) *atomic.Int64 {
	runs := new(atomic.Int64)
	c.Handle(m, func(ctx context.Context, s *string) (*string, error) {
		if ctx.Err() == nil {
			runs.Add(1)
		}
		return s, nil
	})
	return runs
}

func call(ctx context.Context, c Call[string, string], from Transport, to, text string) error {
	got, err := c.Do(ctx, from, to, &text)
	if err == nil && *got != text {
		return errors.New("wrong response: " + *got)
	}
	return err
}

// start makes a call in the background.
func start(ctx context.Context, c Call[string, string], from Transport, to string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call(ctx, c, from, to, "x") }()
	return done
}

func wantOK(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantNotSent(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, ErrNotSent) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want ErrNotSent with %q", err, text)
	}
}

func wantUnknown(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || errors.Is(err, ErrNotSent) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an unknown outcome with %q", err, text)
	}
}

// onBoth runs a test on Port and on Mem, so that simulations see the real behavior. to is the address of b.
func onBoth(t *testing.T, f func(t *testing.T, a, b Network, to string)) {
	run := func(name string, a, b Network) {
		defer a.Close()
		defer b.Close()
		t.Run(name, func(t *testing.T) { f(t, a, b, b.Addr().String()) })
	}
	var m Mem
	run("port", openPort(t, testSecret), openPort(t, testSecret))
	run("mem", m.Listen("127.0.0.1:0"), m.Listen("127.0.0.1:0"))
}

func TestOutcomes(t *testing.T) {
	onBoth(t, func(t *testing.T, a, b Network, to string) {
		ctx := t.Context()
		wantNotSent(t, call(ctx, echo, a, to, "x"), "no handler")
		for _, from := range []Transport{a, b.Mux()} {
			runs := handleEcho(echo, b.Mux())
			wantOK(t, call(ctx, echo, from, to, "x"))
			_, err := from.Call(ctx, to, echo.Name, []byte("{"), 100)
			wantNotSent(t, err, "JSON")
			ended, cancel := context.WithCancel(ctx)
			cancel()
			wantNotSent(t, call(ended, echo, from, to, "x"), "canceled")
			if runs.Load() != 1 {
				t.Errorf("%d runs", runs.Load())
			}
			echo.Handle(b.Mux(), func(context.Context, *string) (*string, error) {
				return nil, notSent(errors.New("a nested call" + strings.Repeat(".", errorBytesMax)))
			})
			wantUnknown(t, call(ctx, echo, from, to, "x"), "a nested call")
		}
		a.Close()
		wantNotSent(t, call(ctx, echo, a, to, "x"), "")
	})
}

func TestClosedPort(t *testing.T) {
	onBoth(t, func(t *testing.T, a, b Network, to string) {
		wantOK(t, a.Probe(t.Context(), to))
		b.Close()
		if err := a.Probe(t.Context(), to); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("probe: %v", err)
		}
		wantNotSent(t, call(t.Context(), echo, a, to, "x"), "connection refused")
	})
}

func TestSizeLimits(t *testing.T) {
	onBoth(t, func(t *testing.T, a, b Network, to string) {
		large := echo
		large.RequestBytesMax, large.ResponseBytesMax = 2<<20, 2<<20
		smallResponse := large
		smallResponse.ResponseBytesMax = 100
		try := func(caller, handler Call[string, string], bytes int) error {
			handleEcho(handler, b.Mux())
			return call(t.Context(), caller, a, to, strings.Repeat("x", bytes-len(`""`)))
		}
		wantOK(t, try(echo, echo, 100))
		wantNotSent(t, try(echo, large, 101), "request has 101 bytes")
		wantNotSent(t, try(large, echo, 101), "request has 101 bytes")
		wantNotSent(t, try(large, echo, 1<<20), "above the limit")
		wantUnknown(t, try(smallResponse, large, 101), "response has 101 bytes")
		wantUnknown(t, try(large, smallResponse, 101), "response has 101 bytes")
		wantOK(t, try(large, large, 1<<20))
	})
}

func TestHandlerContextEnds(t *testing.T) {
	for _, cause := range []string{"cancel", "timeout", "close caller", "close"} {
		t.Run(cause, func(t *testing.T) {
			onBoth(t, func(t *testing.T, a, b Network, to string) {
				entered, ended, handler := make(chan bool), make(chan bool, 1), poll
				if cause == "timeout" {
					handler.Timeout = 20 * time.Millisecond
				}
				handler.Handle(b.Mux(), func(ctx context.Context, _ *string) (*string, error) {
					close(entered)
					<-ctx.Done()
					ended <- true
					return nil, ctx.Err()
				})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				done := start(ctx, poll, a, to)
				<-entered
				map[string]func(){"cancel": cancel, "timeout": func() {}, "close caller": a.Close, "close": b.Close}[cause]()
				if cause == "close" && len(ended) == 0 {
					t.Error("Close did not wait for the handler")
				}
				<-ended
				wantUnknown(t, <-done, "")
			})
		})
	}
}

func echoStream(hello []byte, c net.Conn) {
	defer c.Close()
	_, _ = c.Write(hello)
	_, _ = io.Copy(c, c)
}

func TestStream(t *testing.T) {
	onBoth(t, func(t *testing.T, a, b Network, to string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if _, err := a.Stream(ctx, to, nil); !errors.Is(err, errNoStream) {
			t.Errorf("without a handler: %v", err)
		}
		b.Mux().HandleStream(echoStream)
		if _, err := a.Stream(ctx, to, make([]byte, helloBytesMax+1)); !errors.Is(err, errNoStream) {
			t.Errorf("with an oversized hello: %v", err)
		}
		c := must(a.Stream(ctx, to, []byte("hello")))
		cancel()
		got := string(must(readBytes(c, 5)))
		must(io.WriteString(c, " you"))
		if got += string(must(readBytes(c, 4))); got != "hello you" {
			t.Errorf("got %q", got)
		}
		b.Close()
		if _, err := readBytes(c, 1); !errors.Is(err, io.EOF) {
			t.Errorf("after Close: %v", err)
		}
	})
}
