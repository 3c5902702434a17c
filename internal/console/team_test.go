package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/investigate/collect"
	"ottla/internal/security/audit"
)

func TestSessionsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table sessions
		var tokens []string
		for i := range userSessionsMax + 2 {
			token, err := table.start(fmt.Sprint("user", min(i, 1)), Credentials{})
			if err != nil {
				t.Fatal(err)
			}
			tokens = append(tokens, token)
		}
		<-time.After(sessionLifetime - time.Second)
		for i, token := range tokens {
			if ended := table.find(token) == nil; ended != (i == 1) {
				t.Errorf("session %d has ended: %t", i, ended)
			}
		}
		<-time.After(time.Second)
		synctest.Wait()
		if len(table.byToken) != 0 {
			t.Errorf("%d sessions outlive their lifetime", len(table.byToken))
		}
		for i := range sessionsMax {
			table.byToken[[32]byte{byte(i), byte(i >> 8)}] = &session{ctx: t.Context()}
		}
		if _, err := table.start("late", Credentials{}); err == nil {
			t.Error("a full table accepts a session")
		}
	})
}

func TestInvestigationEndsWithTheToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		var all investigations
		defer all.close()
		ann := User{Name: "ann", Expires: time.Now().Add(time.Second)}
		all.start(ann, collect.Options{Client: []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1"), kgo.Dialer(silent)}}, &query.ListGuard{})
		<-time.After(2 * time.Second)
		if i := all.get(ann); i.Running || !strings.Contains(i.Problem, "token expired") {
			t.Errorf("after the expiry: %+v", i)
		}
	})
}

func TestFailedLoginsAreSlowedAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		trail := audit.New(slog.NewTextHandler(&log, nil))
		visitors := newTeam(func(_, _ string) []kgo.Opt { return nil }, trail)
		r, c := httptest.NewRequest(http.MethodGet, "/", nil), Credentials{Name: "ann", Password: "guess", Given: true}
		for cause, rejected := range map[error]bool{kerr.SaslAuthenticationFailed: true, io.EOF: false} {
			visitors.logIn = func(context.Context, []kgo.Opt) error { return cause }
			var attempts sync.WaitGroup
			start := time.Now()
			for range 3 * userLoginsMax {
				attempts.Go(func() {
					if _, err := visitors.user(r, c); err == nil || errors.Is(err, ErrRejected) != rejected {
						t.Errorf("%v is reported as %v", cause, err)
					}
				})
			}
			attempts.Wait()
			if took := time.Since(start); took != 3*failedLoginDelay {
				t.Errorf("%v: the attempts took %s", cause, took)
			}
		}
		trail.Close()
		text, again := log.String(), fmt.Sprintf(`"login failed again" times=%d `, 3*userLoginsMax-1)
		if strings.Count(text, `"login failed" user=ann`) != 2 || strings.Count(text, again) != 2 || strings.Contains(text, "guess") {
			t.Errorf("log: %s", text)
		}
	})
}
