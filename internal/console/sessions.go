package console

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"net/http"
	"sync"
	"time"
)

const (
	// sessionsMax limits all sessions, and userSessionsMax those of one user.
	sessionsMax, userSessionsMax = 4096, 16
	// sessionLifetime is the time from signing in until the session expires.
	sessionLifetime = 12 * time.Hour
)

// errSignedOut explains a request that was cancelled because its session ended.
var errSignedOut = &problem{http.StatusForbidden, "You are signed out. Reload the page to sign in."}

// session keeps the credentials of a browser that has signed in. It grants nothing itself: each request is
// authenticated with the credentials again, so that revoking them takes effect.
type session struct {
	credentials Credentials
	user        string
	number      uint64          // increases with each new session
	ctx         context.Context // done when the session has ended or expired
	end         context.CancelFunc
}

// sessions is the table of sessions. It is only in memory. The zero value is ready to use.
type sessions struct {
	mu      sync.Mutex
	started uint64
	byToken map[[sha256.Size]byte]*session // keyed by a hash, so that the time of a lookup reveals nothing of a token
}

// start creates a session, and returns its secret token. A user at the limit loses their oldest session. A full table
// never evicts the session of another user.
func (t *sessions) start(user string, c Credentials) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var oldest *session
	own := 0
	for key, s := range t.byToken {
		if s.ctx.Err() != nil {
			delete(t.byToken, key)
		} else if s.user == user {
			own++
			if oldest == nil || s.number < oldest.number {
				oldest = s
			}
		}
	}
	switch {
	case own >= userSessionsMax:
		oldest.end()
	case len(t.byToken) >= sessionsMax:
		return "", &problem{http.StatusServiceUnavailable, "Too many users are signed in. Try again later."}
	case t.byToken == nil:
		t.byToken = map[[sha256.Size]byte]*session{}
	}
	t.started++
	c.fromSession = true
	s := &session{credentials: c, user: user, number: t.started}
	token := rand.Text()
	s.ctx, s.end = context.WithTimeout(context.Background(), sessionLifetime)
	key := sha256.Sum256([]byte(token))
	t.byToken[key] = s
	context.AfterFunc(s.ctx, func() { // Do not keep the password until the next call of start.
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.byToken, key)
	})
	return token, nil
}

// find returns the session of a token, or nil if there is none or it has ended.
func (t *sessions) find(token string) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.byToken[sha256.Sum256([]byte(token))]; s != nil && s.ctx.Err() == nil {
		return s
	}
	return nil
}

func (t *sessions) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.byToken {
		s.end()
	}
}
