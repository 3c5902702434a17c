package peers

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"
)

// TestOlderCallerReconnects makes calls that succeed, as an announcement does even at the wrong broker.
func TestOlderCallerReconnects(t *testing.T) {
	p := openPort(t, testSecret)
	handleEcho(echo, p.Mux())
	for _, c := range []struct {
		name, checks string
		age          time.Duration
		want         string
	}{
		{"an older caller with a new connection", "", 0, ""},
		{"an older caller with an old connection", "", unconfirmedMax, "close"},
		{"a caller that checks the address", "1", time.Hour, ""},
	} {
		ctx := context.WithValue(t.Context(), acceptedKey{}, time.Now().Add(-c.age))
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/"+echo.Name, strings.NewReader("null"))
		r.Header.Set(checksHeader, c.checks)
		w := httptest.NewRecorder()
		p.serveCall(w, r)
		if got := w.Header().Get("Connection"); w.Code != http.StatusOK || got != c.want {
			t.Errorf("%s: got status %d and Connection %q, want 200 and %q", c.name, w.Code, got, c.want)
		}
	}
}

// TestCallerDeclaresItsCheck guards the header without which a healthy cluster would keep reconnecting.
func TestCallerDeclaresItsCheck(t *testing.T) {
	p := openPort(t, testSecret)
	handleEcho(echo, p.Mux())
	declared := make(chan struct{}, 1)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{WroteHeaderField: func(key string, _ []string) {
		if key == checksHeader {
			declared <- struct{}{}
		}
	}})
	wantOK(t, call(ctx, echo, p, p.Addr().String(), "x"))
	if len(declared) == 0 {
		t.Errorf("the request lacks %s", checksHeader)
	}
}
