package server

import (
	"context"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// TestFramesDoNotDeadlock reads many large and small frames that together far exceed the memory limit. All must
// complete, and the limit must never be exceeded.
func TestFramesDoNotDeadlock(t *testing.T) {
	const bytesMax, largest = 64 << 20, 50 << 20
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			m := newFrameMemory(bytesMax, largest)
			r := rand.New(rand.NewPCG(seed, 1))
			var done atomic.Int32
			const frames = 60
			for range frames {
				size, start := int64(1+r.IntN(largest)), time.Duration(r.IntN(100))
				if r.IntN(3) == 0 {
					size = min(size, wholeFrameBytes)
				}
				pace := time.Duration(1 + r.IntN(50))
				go func() {
					pause(start)
					f := &frame{size: size}
					for f.held < size {
						piece := min(framePieceBytes, size-f.held)
						if !f.large() {
							piece = size
						}
						if given := m.take(f, piece); given != nil {
							_ = m.wait(t.Context(), f, given)
						}
						if used := m.used(); used > bytesMax {
							t.Errorf("%d bytes are reserved", used)
						}
						pause(pace)
					}
					m.release(f)
					done.Add(1)
				}()
			}
			pause(time.Hour)
			if done.Load() != frames || m.used() != 0 || m.hasWaiters() {
				t.Errorf("seed %d: %d of %d frames were read, %d bytes are reserved", seed, done.Load(), frames, m.used())
			}
		})
	}
}

func pause(d time.Duration) {
	timer := time.NewTimer(d)
	<-timer.C
}

// TestCancelledFrameLeavesQueue checks that a cancelled waiter leaves the queue and unblocks the waiters after it.
func TestCancelledFrameLeavesQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFrameMemory(10, 10)
		first, second, third := &frame{size: 8}, &frame{size: 9}, &frame{size: 2}
		if m.take(first, 8) != nil {
			t.Fatal("the first waits")
		}
		ctx, cancel := context.WithCancel(t.Context())
		var gaveUp error
		secondGiven, thirdGiven := m.take(second, 9), m.take(third, 2)
		if secondGiven == nil || thirdGiven == nil {
			t.Fatal("both frames must wait: the third must not overtake the second")
		}
		go func() { gaveUp = m.wait(ctx, second, secondGiven) }()
		cancel()
		synctest.Wait()
		if err := m.wait(t.Context(), third, thirdGiven); err != nil || gaveUp == nil || second.held != 0 || m.used() != 10 {
			t.Errorf("the second: %v, holds %d; the third: %v; %d bytes are reserved", gaveUp, second.held, err, m.used())
		}
	})
}

// sendPart sends only the start of a large request. It writes in the background, because the pipe is unbuffered.
func (c *client) sendPart(size, part int) {
	frame := c.frame(produce(size))
	go func() { _, _ = c.Write(frame[:part]) }()
}

func TestAnnouncedRequestsTakeNoMemory(t *testing.T) {
	bubble(t, echo, Options{InFlightBytesMax: 32 << 20}, func(t *testing.T, f *fixture) {
		for range 50 {
			f.pipes.dial(t).sendPart(30<<20, 20)
			f.pipes.dial(t).sendPart(2<<20, readBufferBytes-1)
		}
		synctest.Wait()
		if used := f.frames.used(); used != 0 {
			t.Errorf("%d bytes are reserved for data that has not arrived", used)
		}
		begin := time.Now()
		c := f.pipes.dial(t)
		go c.send(produce(20 << 20))
		c.expect(1)
		if d := time.Since(begin); d != 0 {
			t.Errorf("another request waited %s", d)
		}
	})
}

// TestStalledRequestsAreEvicted lets clients that stall in mid-request hold nearly all the memory. They must be
// disconnected only when another request needs it.
func TestStalledRequestsAreEvicted(t *testing.T) {
	const bytesMax = 32 << 20
	for _, c := range []struct {
		name              string
		clients, of, part int
	}{
		{"large", 2, 20 << 20, 11 << 20},
		{"whole", 10, 3 << 20, 1 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, echo, Options{InFlightBytesMax: bytesMax}, func(t *testing.T, f *fixture) {
				for range c.clients {
					f.pipes.dial(t).sendPart(c.of, c.part)
				}
				pause(2 * stuckAfter)
				f.expectOpen(t, c.clients)
				if text := f.logs.text(); text != "" {
					t.Errorf("log before any request waits for memory: %s", text)
				}
				begin := time.Now()
				other := f.pipes.dial(t)
				go other.send(produce(20 << 20))
				other.expect(1)
				if d := time.Since(begin); d > watchdogInterval {
					t.Errorf("another request waited %s for clients that had stopped long before", d)
				}
				f.expectOpen(t, 1)
				if !strings.Contains(f.logs.text(), "stalled while sending a request") {
					t.Errorf("log: %s", f.logs.text())
				}
			})
		})
	}
}

// TestSlowRequestsSucceed checks that concurrent large requests over slow links complete, even while other clients
// stall.
func TestSlowRequestsSucceed(t *testing.T) {
	bubble(t, echo, Options{InFlightBytesMax: 32 << 20}, func(t *testing.T, f *fixture) {
		for range 5 {
			f.pipes.dial(t).sendPart(20<<20, 5<<20)
		}
		var wg sync.WaitGroup
		for i := range 3 {
			c := f.pipes.dial(t)
			frame := c.frame(produce(20 << 20))
			wg.Go(func() {
				for ; len(frame) > 0; frame = frame[min(64<<10, len(frame)):] { // 512 KiB a second
					pause(time.Second / 8)
					_, _ = c.Write(frame[:min(64<<10, len(frame))])
				}
			})
			wg.Go(func() {
				if n, _, err := c.receive(); n != 1 || err != nil {
					t.Errorf("request %d: got response %d, %v", i, n, err)
				}
			})
		}
		wg.Wait()
	})
}

// TestDisconnectWhileBlocked checks that a reader which is blocked on memory or on a full queue exits soon after its
// client disconnects.
func TestDisconnectWhileBlocked(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux detects a disconnect without reading")
	}
	for _, what := range []string{"memory", "queue"} {
		t.Run(what, func(t *testing.T) {
			release := make(chan struct{})
			entered := make(chan struct{}, 100)
			handler := func(_ context.Context, r *wire.Request) wire.Reply {
				entered <- struct{}{}
				if what == "memory" {
					<-release
					return wire.Ready(answer(r))
				}
				return later{Response: answer(r), gate: release}
			}
			options := overTCP()
			options.InFlightBytesMax, options.InFlightRequestsMax = 1<<20, 1
			f := start(t, script(handler), options)
			defer close(release)
			stays := 0
			if what == "memory" {
				f.dialTCP(t).send(produce(1000 << 10))
				<-entered
				stays = 1
			}
			c := f.dialTCP(t)
			if what == "memory" {
				c.send(produce(40 << 10))
			} else {
				c.send(cluster(), cluster(), cluster(), cluster(), cluster())
				<-entered
			}
			for f.apart.Load() == 0 {
				pause(time.Millisecond)
			}
			_ = c.Close()
			for open := stays + 1; open > stays; {
				pause(time.Millisecond)
				f.Server.mu.Lock()
				open = len(f.Server.mu.connections)
				f.Server.mu.Unlock()
			}
		})
	}
}

// TestSlowReadersAreEvicted lets clients that do not read their responses hold all the response memory. They must be
// disconnected only when another response needs it.
func TestSlowReadersAreEvicted(t *testing.T) {
	const size = 8 << 20
	handler := func(_ context.Context, r *wire.Request) wire.Reply {
		return waitFunc(func(ctx context.Context) (wire.Response, error) {
			if err := r.Session.Responses.Acquire(ctx, size); err != nil {
				return nil, err
			}
			return &budgeted{pieces{response: answer(r), bytes: size}, r.Session.Responses}, nil
		})
	}
	bubble(t, handler, Options{ResponseBytesMax: 3 * size}, func(t *testing.T, f *fixture) {
		for range 3 {
			f.pipes.dial(t).send(cluster())
		}
		pause(2 * stuckAfter)
		f.expectOpen(t, 3)
		begin := time.Now()
		c := f.pipes.dial(t)
		c.send(cluster())
		c.expect(1)
		if d := time.Since(begin); d > watchdogInterval {
			t.Errorf("another response waited %s", d)
		}
		synctest.Wait()
		f.expectOpen(t, 1)
		if !strings.Contains(f.logs.text(), "stalled while reading a response") {
			t.Errorf("log: %s", f.logs.text())
		}
	})
}

// budgeted is a response that releases its memory when it is sent or dropped.
type budgeted struct {
	pieces
	budget *wire.Budget
}

func (b *budgeted) Release() { b.budget.Release(int64(b.bytes)) }

// TestWaitForMemoryTimesOut checks that a connection is closed if memory for its request never becomes available.
func TestWaitForMemoryTimesOut(t *testing.T) {
	var release chan struct{}
	handler := func(_ context.Context, r *wire.Request) wire.Reply { <-release; return wire.Ready(answer(r)) }
	synctest.Test(t, func(t *testing.T) {
		release = make(chan struct{})
		f := start(t, script(handler), Options{InFlightBytesMax: 1 << 20})
		first := f.pipes.dial(t)
		go first.send(produce(1000 << 10))
		synctest.Wait()
		c := f.pipes.dial(t)
		c.sendPart(500<<10, 500<<10)
		begin := time.Now()
		c.expectClosed()
		if d := time.Since(begin); d < transferMax || d > transferTimeout(501<<10) {
			t.Errorf("closed after %s", d)
		}
		if !strings.Contains(f.logs.text(), errNoMemory.Error()) {
			t.Errorf("log: %s", f.logs.text())
		}
		close(release)
	})
}

// BenchmarkLarge measures the round trip of a large request over loopback, including the client's work.
func BenchmarkLarge(b *testing.B) {
	for _, c := range []struct {
		name string
		size int
	}{{"16KiB", 16 << 10}, {"900KiB", 900 << 10}, {"2MiB", 2 << 20}, {"16MiB", 16 << 20}} {
		b.Run(c.name, func(b *testing.B) {
			f := start(b, script(echo), overTCP())
			cl := f.dialTCP(b)
			frame := cl.frame(produce(c.size))
			buf := make([]byte, 4<<10)
			b.SetBytes(int64(len(frame)))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := cl.Write(frame); err != nil {
					b.Fatal(err)
				}
				if _, err := cl.Read(buf); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestQueuedRequestIsNotStalled checks that a fully received request does not count as stalled while it waits for
// earlier responses, even if other requests need its memory.
func TestQueuedRequestIsNotStalled(t *testing.T) {
	var gate chan struct{}
	handler := func(_ context.Context, r *wire.Request) wire.Reply { return later{Response: answer(r), gate: gate} }
	request := func() kmsg.Request {
		p := produce(600 << 10).(*kmsg.ProduceRequest)
		p.Topics[0].Partitions = append(p.Topics[0].Partitions, make([]kmsg.ProduceRequestTopicPartition, 600)...)
		return p
	}
	synctest.Test(t, func(t *testing.T) {
		gate = make(chan struct{})
		f := start(t, script(handler), Options{InFlightBytesMax: 1 << 20})
		c := f.pipes.dial(t)
		go c.send(request(), request())
		synctest.Wait()
		if f.apart.Load() != 1 || f.frames.used() == 0 {
			t.Fatalf("%d readers wait, %d bytes are taken", f.apart.Load(), f.frames.used())
		}
		other := f.pipes.dial(t)
		go other.send(produce(600 << 10))
		pause(2 * stuckAfter) // simulate a slow disk
		close(gate)
		c.expect(1)
		c.expect(2)
		other.expect(1)
	})
}

// TestSlowReaderOfLargeResponse checks that the watchdog sees a slow client's progress even if the response is a single
// buffer.
func TestSlowReaderOfLargeResponse(t *testing.T) {
	const size = 16 << 20
	handler := func(ctx context.Context, r *wire.Request) wire.Reply {
		if r.Key == 60 {
			return waitFunc(func(ctx context.Context) (wire.Response, error) {
				return answer(r), r.Session.Responses.Acquire(ctx, 2)
			})
		}
		text := strings.Repeat("x", 30_000)
		m := kmsg.NewPtrMetadataResponse()
		m.SetVersion(r.Version)
		for range size / len(text) {
			m.Topics = append(m.Topics, kmsg.MetadataResponseTopic{Topic: &text})
		}
		return wire.Ready(m)
	}
	bubble(t, handler, Options{ResponseBytesMax: 2}, func(t *testing.T, f *fixture) {
		if err := f.responses.Acquire(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		f.pipes.dial(t).send(cluster()) // waits for memory
		c := f.pipes.dial(t)
		request := kmsg.NewPtrMetadataRequest()
		request.SetVersion(12)
		c.send(request)
		read := 0
		for b := make([]byte, 256<<10); read < size-size/16; { // 1 MiB a second
			pause(time.Second / 4)
			n, err := c.Read(b)
			if read += n; err != nil {
				t.Fatalf("after %d bytes: %v", read, err)
			}
		}
	})
}
