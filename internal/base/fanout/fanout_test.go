package fanout

import (
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestAll checks that errors stop no call, and that the calls take as many rounds as the limit implies.
func TestAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := []error{io.EOF, nil, io.ErrClosedPipe, nil, io.ErrShortWrite}
		for _, c := range []struct{ n, limit, rounds int }{{0, 0, 0}, {1, 2, 1}, {5, 1, 5}, {5, 2, 3}, {5, 5, 1}} {
			start := time.Now()
			got := All(c.n, c.limit, func(i int) error {
				<-time.After(time.Second)
				return results[i]
			})
			if rounds := int(time.Since(start) / time.Second); rounds != c.rounds || !slices.Equal(got, results[:c.n]) {
				t.Errorf("%+v: got %v in %d rounds", c, got, rounds)
			}
		}
	})
}

// TestUntilError lets call 1 fail before call 0.
func TestUntilError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		err := UntilError(10, 2, func(i int) error {
			calls.Add(1)
			if i > 0 {
				return io.ErrClosedPipe
			}
			<-time.After(time.Second)
			return io.EOF
		})
		if !errors.Is(err, io.EOF) || calls.Load() != 2 {
			t.Errorf("got %v after %d calls, want EOF after 2", err, calls.Load())
		}
	})
}
