package login

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// failuresWindow is how long repeated failures are counted before their number is logged.
	failuresWindow = time.Minute
	// failureKindsMax is the number of distinct authentication failures that are counted separately in one
	// failuresWindow. Further failures are grouped by client address, for up to failureKindsMax addresses. The value is
	// low enough that the logger's rate limit drops none of the resulting lines.
	failureKindsMax = 45
)

// Failure describes a failed authentication.
type Failure struct {
	Why                 *Refusal
	Mechanism, Listener string
	Address             netip.AddrPort
	Client              string // client id
}

// failureKind is the key by which failed authentications are counted. Once there are failureKindsMax keys, new kinds of
// failures are counted under a key with only the client address. Once there are too many of those as well, they are
// counted under the zero key.
type failureKind struct {
	user, mechanism, listener string
	address                   netip.Addr
}

// failures keeps repeated authentication failures from flooding the log. It logs the first failure of each kind
// immediately, and the number of repetitions when the window closes. If a client tries more user names than can be
// tracked, only its address is logged.
type failures struct {
	log *slog.Logger
	mu  struct {
		sync.Mutex
		times map[failureKind]int // counts for the current window; nil if no window is open
		end   *time.Timer
	}
}

// Failed logs a failed authentication.
func (s *Service) Failed(f Failure) { s.failures.add(f) }

func (f *failures) add(failure Failure) {
	address := failure.Address.Addr()
	// Clone the user name, because it may be a substring that would keep a large token in memory.
	kind := failureKind{strings.Clone(failure.Why.User), failure.Mechanism, failure.Listener, address}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.times == nil {
		f.mu.times = map[failureKind]int{}
		f.mu.end = time.AfterFunc(failuresWindow, f.flush)
	}
	for i, k := range []failureKind{kind, {address: address}, {}} {
		if f.mu.times[k] == 0 && len(f.mu.times) >= (i+1)*failureKindsMax {
			continue
		}
		f.mu.times[k]++
		if k.listener != "" && f.mu.times[k] == 1 {
			f.log.Warn("login failed", "user", failure.Why.User, "mechanism", failure.Mechanism, "reason", failure.Why.Reason, "listener", failure.Listener,
				"address", failure.Address.String(), "client", failure.Client)
		}
		return
	}
}

// flush logs the counts and closes the window. It holds the lock while logging, so that failures of the next window
// appear after these lines.
func (f *failures) flush() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.times == nil {
		return
	}
	f.mu.end.Stop()
	for _, k := range slices.SortedFunc(maps.Keys(f.mu.times), func(a, b failureKind) int { return f.mu.times[b] - f.mu.times[a] }) {
		times := f.mu.times[k]
		switch {
		case k.listener != "" && times > 1:
			f.log.Warn("login failed again", "times", times-1, "within", failuresWindow, "user", k.user, "mechanism", k.mechanism,
				"listener", k.listener, "address", k.address.String())
		case k.listener != "":
		case k.address.IsValid():
			f.log.Warn("more logins from this address failed; too many user names to list", "times", times, "within", failuresWindow, "address", k.address.String())
		default:
			f.log.Warn("more logins failed; too many addresses to list", "times", times, "within", failuresWindow)
		}
	}
	f.mu.times = nil
}
