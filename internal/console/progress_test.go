package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
)

func TestTimeLimitIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Options{Bootstrap: []string{"broker"}, User: func(*http.Request, Credentials) (User, error) {
			return User{Connect: []kgo.Opt{kgo.DisableClientMetrics(), kgo.Dialer(new(kfake.VirtualNetwork).DialContext)}}, nil
		}})
		for streams, want := range map[bool]string{true: "limit of one hour", false: "did not respond in time"} {
			response := httptest.NewRecorder()
			c.serve(response, httptest.NewRequest(http.MethodGet, "/", nil), route{streams: streams, handle: func(r *request) error {
				<-r.ctx.Done()
				return r.ctx.Err()
			}})
			if !strings.Contains(response.Body.String(), want) {
				t.Errorf("want %q in %s", want, response.Body)
			}
		}
	})
}

func TestSlowPageReportsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			takes           time.Duration
			status, reports int
		}{
			{silenceMax - time.Second, http.StatusBadRequest, 0},
			{silenceMax + 5*progressInterval/2, http.StatusOK, 3},
		} {
			response := httptest.NewRecorder()
			r := New(Options{Bootstrap: []string{"broker"}}).newRequest(response, httptest.NewRequest(http.MethodGet, "/", nil))
			r.fail(r.withProgress("forward", r.page("", "Title", nil), func() string { return "<busy>" }, func() error {
				<-time.After(c.takes)
				return invalid("It failed.")
			}))
			<-time.After(silenceMax) // No report may follow the page.
			body := response.Body.String()
			if response.Code != c.status || !strings.HasPrefix(body, "<!doctype") || !strings.HasSuffix(body, "</html>\n") {
				t.Errorf("after %v: status %d, %s", c.takes, response.Code, body)
			}
			for text, want := range map[string]int{"<main": 1, "&lt;busy&gt;": c.reports, "It failed.": 1} {
				if got := strings.Count(body, text); got != want {
					t.Errorf("after %v, the page has %q %d times, want %d", c.takes, text, got, want)
				}
			}
		}
	})
}

func TestForwardReportsTheEndOfItsSession(t *testing.T) {
	response := httptest.NewRecorder()
	r := New(Options{Bootstrap: []string{"broker"}}).newRequest(response, httptest.NewRequest(http.MethodPost, "/", nil))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.session = &session{ctx: ctx}
	err := r.showForward(&forwardPage{Count: 5, Result: &query.Sender{Sent: 2}}, ctx.Err())
	if body := response.Body.String(); err != nil || !strings.Contains(body, "Sent 2 of 5") || !strings.Contains(body, "You are signed out") {
		t.Errorf("%s, %v", body, err)
	}
}
