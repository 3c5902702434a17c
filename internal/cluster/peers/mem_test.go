package peers

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func onMem(t *testing.T, f func(t *testing.T, m *Mem, a, b Network)) {
	synctest.Test(t, func(t *testing.T) {
		var m Mem
		a, b := m.Listen("a"), m.Listen("b")
		defer a.Close()
		defer b.Close()
		f(t, &m, a, b)
	})
}

func TestFaults(t *testing.T) {
	for _, c := range []struct {
		fault       Fault
		err         error
		took        time.Duration
		runs, later int64
	}{
		{Fault{}, nil, 0, 1, 1},
		{Fault{Cut: true}, ErrNotSent, dialMax, 0, 0},
		{Fault{LoseRequest: true}, context.DeadlineExceeded, echo.Timeout, 0, 0},
		{Fault{LoseResponse: true}, context.DeadlineExceeded, echo.Timeout, 1, 1},
		{Fault{Delay: time.Second, ResponseDelay: time.Second}, nil, 2 * time.Second, 1, 1},
		{Fault{Delay: time.Minute}, context.DeadlineExceeded, echo.Timeout, 0, 1},
		{Fault{Delay: 2 * time.Hour}, context.DeadlineExceeded, echo.Timeout, 0, 0}, // Close must end its goroutine
		{Fault{Twice: true}, nil, 0, 2, 2},
		{Fault{Twice: true, TwiceAfter: time.Minute}, nil, 0, 1, 2},
	} {
		onMem(t, func(t *testing.T, m *Mem, a, b Network) {
			m.SetHook(func(from, to, name string) Fault {
				if from == "a" && to == "b" && name == echo.Name {
					return c.fault
				}
				return Fault{}
			})
			runs, began := handleEcho(echo, b.Mux()), time.Now()
			err := call(t.Context(), echo, a, "b", "x")
			synctest.Wait()
			if !errors.Is(err, c.err) || errors.Is(err, ErrNotSent) != c.fault.Cut || time.Since(began) != c.took || runs.Load() != c.runs {
				t.Errorf("%+v: %v after %v and %d runs", c.fault, err, time.Since(began), runs.Load())
			}
			<-time.After(time.Hour)
			if runs.Load() != c.later {
				t.Errorf("%+v: %d runs in the end", c.fault, runs.Load())
			}
		})
	}
}

// handleBlocked installs a handler for poll that ignores its context, and returns when the channel is closed.
func handleBlocked(m *Mux) chan bool {
	proceed := make(chan bool)
	poll.Handle(m, func(_ context.Context, s *string) (*string, error) {
		<-proceed
		return s, nil
	})
	return proceed
}

func TestCutAffectsAllTraffic(t *testing.T) {
	onMem(t, func(t *testing.T, m *Mem, a, b Network) {
		ctx, proceed := t.Context(), handleBlocked(b.Mux())
		b.Mux().HandleStream(echoStream)
		stream, polled := must(a.Stream(ctx, "b", []byte("x"))), start(ctx, poll, a, "b")
		must(readBytes(stream, 1))
		synctest.Wait()
		m.SetHook(func(_, to, _ string) Fault { return Fault{Cut: to == "b"} })
		close(proceed)
		wantUnknown(t, <-polled, "deadline")
		if _, err := stream.Write([]byte("x")); err == nil {
			t.Error("a write crossed the cut")
		}
		_, err := a.Stream(ctx, "b", nil)
		wantNotSent(t, err, "timeout")
		wantOK(t, b.Probe(ctx, "a"))
		b.Close()
		if err := a.Probe(ctx, "b"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("probe of a closed port across the cut: %v", err)
		}
		m.SetHook(nil)
		defer m.Listen("b").Close()
		wantOK(t, a.Probe(ctx, "b"))
	})
}

func TestOneKindOfCallDoesNotStarveAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mux
		ctx, proceed := t.Context(), handleBlocked(&m)
		handleEcho(echo, &m)
		for range handlersMax {
			wantUnknown(t, call(ctx, poll, &m, "", "x"), "deadline") // the handler keeps its slot
		}
		handleEcho(poll, &m)
		wantNotSent(t, call(ctx, poll, &m, "", "x"), "too many calls")
		wantOK(t, call(ctx, echo, &m, "", "x"))
		close(proceed)
		synctest.Wait()
		wantOK(t, call(ctx, poll, &m, "", "x"))
	})
}

func TestRequestMemoryIsBounded(t *testing.T) {
	var m Mux
	large := echo
	large.RequestBytesMax = handlerBytesMax + 1
	handleEcho(large, &m)
	_, done, err := m.admit(large.Name, large.RequestBytesMax)
	wantOK(t, err)
	wantNotSent(t, call(t.Context(), large, &m, "", "x"), "too many calls")
	done()
	for range 2 {
		_, _, err = m.admit(large.Name, handlerBytesMax/2)
		wantOK(t, err)
	}
}
