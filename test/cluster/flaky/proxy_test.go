package flaky

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestFaults(t *testing.T) {
	const googleList, azureList = "/o?maxResults=1&startOffset=log", "/c?comp=list&startFrom=log"
	for _, c := range []struct {
		fault            Fault
		service          Service
		path             string
		want             string // in the status and the body, or in the error
		arrives, injects bool
	}{
		{Throttled, Google{}, "/", "429", false, true},
		{LoserThrottled, Google{}, "/taken", "rateLimitExceeded", true, true},
		{LoserThrottled, Google{}, "/", "from the server", true, false},
		{EmptyPage, Google{}, googleList, `"nextPageToken":"log"`, false, true},
		{EmptyPage, Google{}, googleList + "&pageToken=log", "from the server", true, false},
		{EmptyPage, Azure{}, azureList, "<NextMarker>log</NextMarker>", false, true},
		{EmptyPage, Azure{}, "/", "from the server", true, false},
		{Lost, Azure{}, "/", "EOF", true, true},
		{Foreign404, Azure{}, "/", "404 Not Found <html>", false, true},
		{Foreign200, Azure{}, "/", "200 OK <html>", false, true},
		{Expired, Azure{}, "/", "InvalidAuthenticationInfo", false, true},
		{Failed, Google{}, "/", "backendError", false, true},
		{FailedLate, Google{}, "/", "backendError", true, true},
	} {
		t.Run(string(c.fault), func(t *testing.T) {
			var arrived atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if arrived.Store(true); r.URL.Path == "/taken" {
					w.WriteHeader(http.StatusPreconditionFailed)
				}
				_, _ = io.WriteString(w, "from the server")
			}))
			defer server.Close()
			p := New(c.service, server.Listener.Addr().String(), Rates{c.fault: 1})
			defer p.Close()
			front := httptest.NewServer(p)
			defer front.Close()
			got := get(front, c.path)
			if !strings.Contains(got, c.want) || arrived.Load() != c.arrives || (len(p.Missing()) == 0) != c.injects {
				t.Errorf("got %q, arrived: %v, %s; want %+v", got, arrived.Load(), p, c)
			}
		})
	}
}

func get(server *httptest.Server, path string) string {
	resp, err := server.Client().Get(server.URL + path)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return resp.Status + " " + string(body)
}
