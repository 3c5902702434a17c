package storm

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sharedLane is a connection shared by many goroutines, each of which waits for its own responses. Requests that are
// queued during a write are sent together in the next write.
type sharedLane struct {
	lane  *lane         // Only the read goroutine reads from this connection.
	wake  chan struct{} // signals the write goroutine that mu.out is not empty
	ended chan struct{}
	all   sync.WaitGroup
	mu    struct {
		sync.Mutex
		out         []byte
		frame       []byte // scratch buffer for encoding a request
		correlation int32
		waiting     []*pending // in request order
		err         error      // the first connection error
	}
}

// pending is a request that is waiting for its response.
type pending struct {
	request  kmsg.Request
	bytes    int // encoded size of the request
	response kmsg.Response
	err      error
	done     chan struct{}
}

// share takes ownership of l, which must have no requests in flight.
func share(l *lane) *sharedLane {
	s := &sharedLane{lane: l, wake: make(chan struct{}, 1), ended: make(chan struct{})}
	s.mu.correlation = l.correlation
	s.all.Go(s.read)
	s.all.Go(s.write)
	return s
}

func (s *sharedLane) close() {
	s.lane.close()
	s.all.Wait()
}

// send queues a request without waiting for the response.
func (s *sharedLane) send(request kmsg.Request) *pending {
	p := &pending{request: request, done: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err != nil {
		p.err = s.mu.err
		close(p.done)
		return p
	}
	s.mu.correlation++
	// AppendRequest writes the length at the start of the buffer, so it cannot append to mu.out directly.
	s.mu.frame = formatter.AppendRequest(s.mu.frame[:0], request, s.mu.correlation)
	p.bytes = len(s.mu.frame)
	s.mu.out = append(s.mu.out, s.mu.frame...)
	s.mu.waiting = append(s.mu.waiting, p)
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return p
}

// wait blocks until the response arrives or the connection fails.
func (p *pending) wait() (kmsg.Response, error) {
	<-p.done
	return p.response, p.err
}

func (s *sharedLane) write() {
	var out []byte
	for {
		select {
		case <-s.ended:
			return
		case <-s.wake:
		}
		s.mu.Lock()
		out, s.mu.out = s.mu.out, out[:0]
		s.mu.Unlock()
		if _, err := s.lane.conn.Write(out); err != nil {
			s.fail(err)
			_ = s.lane.conn.Close() // stops the read goroutine
			return
		}
	}
}

func (s *sharedLane) read() {
	defer close(s.ended)
	for {
		s.lane.expect(0)
		body, _, err := s.lane.receive(time.Time{})
		if err != nil {
			s.fail(err)
			return
		}
		s.mu.Lock()
		if len(s.mu.waiting) == 0 {
			s.mu.Unlock()
			s.fail(fmt.Errorf("%w: no request is pending", errAnswer))
			return
		}
		// A broker responds in the order of the requests.
		p := s.mu.waiting[0]
		s.mu.waiting = s.mu.waiting[1:]
		s.mu.Unlock()
		p.response, p.err = s.lane.decode(p.request, body)
		close(p.done)
	}
}

// fail fails all pending and future requests with the connection's first error.
func (s *sharedLane) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err == nil {
		s.mu.err = err
	}
	for _, p := range s.mu.waiting {
		p.err = s.mu.err
		close(p.done)
	}
	s.mu.waiting = nil
}
