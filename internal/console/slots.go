package console

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"sync"

	"ottla/internal/client/query"
)

// Limits on concurrent requests, in total and per user. Live views have separate slots because they hold them for up to
// streamTimeout.
const (
	pagesMax, userPagesMax         = 8, 4
	searchesMax, userSearchesMax   = 8, 4 // downloads count as searches
	liveViewsMax, userLiveViewsMax = 24, 8
)

// slots limits the concurrent requests of one kind.
type slots struct {
	kind    string // name of the request kind in error messages, in the plural
	waits   bool   // if set, a request waits for a free slot instead of failing
	userMax int
	all     chan struct{}
	mu      struct {
		sync.Mutex
		users map[string]*userSlots // contains only users with a request in progress
	}
}

type userSlots struct {
	taken    chan struct{}
	requests int // requests counts the requests that hold or wait for a slot. It is guarded by slots.mu.
}

func newSlots(kind string, waits bool, total, userMax int) *slots {
	s := &slots{kind: kind, waits: waits, userMax: userMax, all: make(chan struct{}, total)}
	s.mu.users = map[string]*userSlots{}
	return s
}

// run calls do while holding a slot. It acquires the per-user slot first, so that one user's backlog does not queue up
// ahead of other users.
func (s *slots) run(ctx context.Context, user string, do func() error) error {
	own := s.count(user, 1)
	defer s.count(user, -1)
	if !s.take(ctx, own) {
		return &problem{
			http.StatusServiceUnavailable,
			fmt.Sprintf("You have reached the limit of %d concurrent %s for one user. Stop one, and try again.", s.userMax, s.kind),
		}
	}
	defer func() { <-own }()
	if !s.take(ctx, s.all) {
		return &problem{
			http.StatusServiceUnavailable,
			fmt.Sprintf("The console has reached its limit of %d concurrent %s for all users. Try again later.", cap(s.all), s.kind),
		}
	}
	defer func() { <-s.all }()
	return do()
}

// count adds delta to the user's request count, and returns the user's semaphore.
func (s *slots) count(user string, delta int) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.mu.users[user]
	if u == nil {
		u = &userSlots{taken: make(chan struct{}, s.userMax)}
		s.mu.users[user] = u
	}
	u.requests += delta
	if u.requests == 0 {
		delete(s.mu.users, user)
	}
	return u.taken
}

func (s *slots) take(ctx context.Context, semaphore chan struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	default:
		if !s.waits {
			return false
		}
	}
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// slotsFor returns the slots that limit the request.
func (r *request) slotsFor(to route) *slots {
	switch {
	case !to.streams:
		return r.console.pages
	case r.get("from") == string(query.FromLive):
		return r.console.liveViews
	}
	return r.console.searches
}

// limitKey returns the key for the per-user limits. Unauthenticated users are identified by their IP address.
func (r *request) limitKey() string {
	if r.user.Name != "" {
		return "user " + r.user.Name
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // net/http sets it to IP:port
	return "address " + from.Addr().String()
}
