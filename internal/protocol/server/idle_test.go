package server

import (
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/iolock"
)

// With simulated mutexes, synctest.Wait sees a goroutine that waits for one.
func init() { iolock.Simulate() }

// TestResponseDuringIdleCheck checks that a connection is not closed as idle if a response that took longer than
// connections.max.idle.ms is sent during the idle check.
func TestResponseDuringIdleCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, script(echo), Options{IdleMax: time.Minute})
		end, other := net.Pipe()
		defer other.Close()
		c := newConn(f.Server, end, &f.options.Listeners[0])
		defer c.cancel()
		c.asked, c.armed = true, armedSilence
		c.active.Store(-int64(time.Hour)) // the request arrived an hour ago
		c.waiting.Store(1)
		c.answers.Lock() // pauses the idle check (c.silence) when it reaches becomeQuiet
		got := make(chan error)
		go func() { got <- c.silence(os.ErrDeadlineExceeded) }()
		synctest.Wait()
		c.active.Store(int64(time.Since(c.server.started))) // simulate that a response was just sent
		c.waiting.Add(-1)
		c.answers.Unlock()
		if err := <-got; err != nil {
			t.Error("the connection was closed as idle right after a response:", err)
		}
	})
}
