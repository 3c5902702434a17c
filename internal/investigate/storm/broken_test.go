package storm

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
)

// muteAfter is a way to a broker that falls silent: after so many bytes nothing more arrives.
func muteAfter(dial dialFunc, limit int64) dialFunc {
	var read atomic.Int64
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &muteConn{conn, &read, limit}, nil
	}
}

type muteConn struct {
	net.Conn
	read  *atomic.Int64
	limit int64
}

func (c *muteConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || c.read.Add(int64(n)) < c.limit {
			return n, err
		}
	}
}

// TestStall: a broker that falls silent ends the storm with what was seen so far, not with a hang; nor does cleaning up hang.
func TestStall(t *testing.T) {
	for _, mode := range []Mode{Fast, Faithful, Wide, Control} {
		t.Run(string(mode), func(t *testing.T) {
			simulate(t, func(t *testing.T, o Options) {
				o.Mode, o.MaxProducers, o.Stall, o.Keep, o.Dial = mode, 1<<40, 200*time.Millisecond, true, muteAfter(o.Dial, 50_000)
				s, err := Run(t.Context(), o, nil)
				if !errors.Is(err, ErrStopped) || s.Ended != EndedStalled || s.Loads[0].Pushes == 0 || !strings.Contains(err.Error(), "no response for 200ms") {
					t.Errorf("%v\n%+v", err, s)
				}
			})
		})
	}
}

// TestStallAfterTheCap: a broker that falls silent is found out also where the storm's time is up before that is certain.
func TestStallAfterTheCap(t *testing.T) {
	simulate(t, func(t *testing.T, o Options) {
		o.MaxProducers, o.MaxDuration, o.Stall, o.Keep, o.Dial = 1<<40, 100*time.Millisecond, 300*time.Millisecond, true, muteAfter(o.Dial, 5_000)
		s, err := Run(t.Context(), o, nil)
		if !errors.Is(err, ErrStopped) || s.Ended != EndedStalled {
			t.Errorf("%v\n%+v", err, s)
		}
	})
}

// TestStallOfConnections: a broker that resets every connection is as silent as one that says nothing.
func TestStallOfConnections(t *testing.T) {
	simulate(t, func(t *testing.T, o Options) {
		var dialled atomic.Int64
		dial := o.Dial
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if dialled.Add(1) > 30 {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNRESET}
			}
			return dial(ctx, network, addr)
		}
		o.Mode, o.MaxProducers, o.Stall, o.Keep = Faithful, 1<<40, 500*time.Millisecond, true
		s, err := Run(t.Context(), o, nil)
		if !errors.Is(err, ErrStopped) || s.Ended != EndedStalled || s.Loads[0].Pushes == 0 || s.Loads[0].Errors["connection reset"] == 0 {
			t.Errorf("%v\n%+v", err, s)
		}
	})
}

// TestConnectionsBreak: one broken connection is not the broker's death; a broker that breaks one after the other bears no more; one that
// did so from the first on has never borne any.
func TestConnectionsBreak(t *testing.T) {
	for _, mode := range []Mode{Fast, Wide, Control} {
		for _, c := range []struct {
			name         string
			after, every int64 // bytes of all connections, until one breaks
			producers    int64
			most         time.Duration
			ended, says  string
			stopped      bool
		}{
			{"once", 30_000, 1 << 40, 5_000, time.Minute, EndedProducers, "", false},
			{"again and again", 30_000, 1, 5_000, time.Minute, EndedGone, "20 consecutive connections failed", true},
			{"again and again, few are left", 10_000, 1, 600, time.Minute, EndedGone, "20 consecutive connections failed", true},
			{"again and again, until the time is up", 10_000, 1, 5_000, 1500 * time.Millisecond, EndedGone, "stopped responding after", true},
		} {
			t.Run(string(mode)+" "+c.name, func(t *testing.T) {
				simulate(t, func(t *testing.T, o Options) {
					var read, dialled atomic.Int64
					dial := o.Dial
					o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
						conn, err := dial(ctx, network, addr)
						dialled.Add(1)
						return &brokenConn{Conn: conn, read: &read, after: c.after, every: c.every}, err
					}
					o.Mode, o.MaxProducers, o.MaxDuration, o.Keep = mode, c.producers, c.most, true
					s, err := Run(t.Context(), o, nil)
					if errors.Is(err, ErrStopped) != c.stopped || (err == nil) != (c.says == "") || s.Ended != c.ended {
						t.Fatalf("%v\n%+v", err, s)
					}
					if c.says != "" && !strings.Contains(err.Error(), c.says) {
						t.Errorf("%v does not say %q", err, c.says)
					}
					if got := s.Loads[0].Errors["connection closed"]; c.every > 1 && got != 1 || got == 0 || s.Loads[0].Pushes == 0 {
						t.Errorf("%d connections broke, %d were made: %+v", got, dialled.Load(), s)
					}
				})
			})
		}
	}
}

// TestEveryConnectionBreaks: of a broker that never took what the storm writes nothing is said but that.
func TestEveryConnectionBreaks(t *testing.T) {
	simulate(t, func(t *testing.T, o Options) {
		dial := o.Dial
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return &unwillingConn{Conn: conn}, err
		}
		o.MaxProducers = 1000
		s, err := Run(t.Context(), o, nil)
		if err == nil || errors.Is(err, ErrStopped) || s.Ended != EndedFailed || !strings.Contains(err.Error(), "the broker responds") || len(s.Left) > 0 {
			t.Errorf("%v\n%+v", err, s)
		}
	})
}

// TestNoAnswerToTheFirstProducer: who gives up on a broker that takes connections, as a full one does, is told what it did not do.
func TestNoAnswerToTheFirstProducer(t *testing.T) {
	n := startNode(t, disk.NewMem())
	s, err := runDeaf(t, small(n.Addr()), kmsg.InitProducerID, initVersionMax)
	if !errors.Is(err, context.Canceled) || s.Ended != EndedInterrupted || !strings.Contains(err.Error(), "did not respond") || len(s.Left) > 0 {
		t.Errorf("%v\n%+v", err, s)
	}
}

// TestNoAnswerBeforeARetry: the same for the sample of another day, whose first question is for versions.
func TestNoAnswerBeforeARetry(t *testing.T) {
	n := startNode(t, disk.NewMem())
	o := small(n.Addr())
	o.MaxProducers, o.Keep, o.RetrySample, o.SampleOut = 10, true, 10, filepath.Join(t.TempDir(), "sample")
	mustRun(t, o)
	retry := small(n.Addr())
	retry.Retry = o.SampleOut
	s, err := runDeaf(t, retry, kmsg.ApiVersions, 0) // the client's own question has a later version
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "did not respond") {
		t.Errorf("%v\n%+v", err, s)
	}
}

// runDeaf runs a storm of which all requests of one kind are lost, and gives up at the first.
func runDeaf(t *testing.T, o Options, key kmsg.Key, version int16) (Summary, error) {
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		return &deafConn{Conn: conn, key: key, version: version, asked: giveUp}, err
	}
	return Run(ctx, o, nil)
}

// deafConn loses every request of a kind, and says so.
type deafConn struct {
	net.Conn
	key     kmsg.Key
	version int16
	asked   func()
}

func (c *deafConn) Write(b []byte) (int, error) {
	if isRequest(b, c.key) && int16(binary.BigEndian.Uint16(b[6:])) == c.version {
		c.asked()
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// isRequest says whether what is written begins with a request of that kind: its length, then its key and version.
func isRequest(b []byte, key kmsg.Key) bool {
	return len(b) >= 8 && binary.BigEndian.Uint16(b[4:]) == uint16(key)
}

// unwillingConn is closed instead of an answer to a Produce request.
type unwillingConn struct {
	net.Conn
	refused atomic.Bool
}

func (c *unwillingConn) Write(b []byte) (int, error) {
	if isRequest(b, kmsg.Produce) {
		c.refused.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *unwillingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.refused.Load() {
		return 0, io.EOF
	}
	return n, err
}

// brokenConn ends a connection when all of them have read so many bytes, and from then on each time when they have read so many more.
type brokenConn struct {
	net.Conn
	read         *atomic.Int64
	after, every int64
}

func (c *brokenConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	now := c.read.Add(int64(n))
	if steps := func(at int64) int64 { return max(at-c.after+c.every, 0) / c.every }; steps(now) > steps(now-int64(n)) {
		return 0, io.EOF
	}
	return n, err
}

// TestKilledBroker: a broker that goes away is named so.
func TestKilledBroker(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{Fast, Faithful, Wide, Control} {
		n := startNode(t, disk.NewMem())
		o := small(n.Addr())
		o.Mode, o.MaxProducers, o.Keep, o.Rate = mode, 1<<40, true, 200
		s, err := Run(t.Context(), o, func(p Progress) {
			if p.Phase == PhaseStorm && p.Rate > 0 {
				n.Kill()
			}
		})
		if !errors.Is(err, ErrStopped) || s.Ended != EndedGone || s.Loads[0].Pushes == 0 {
			t.Errorf("%s: %v\n%+v", mode, err, s)
		}
	}
}
