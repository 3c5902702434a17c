package node

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeHeadersAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		handler := limitHeaders(http.HandlerFunc(healthy), slog.New(slog.NewTextHandler(&log, nil)))
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.Header.Set("Cookie", strings.Repeat("secret", httpHeaderBytesMax/5))
		for range 4 {
			handler.ServeHTTP(httptest.NewRecorder(), r)
			<-time.After(25 * time.Second)
		}
		got := log.String()
		if strings.Count(got, "\n") != 2 || !strings.Contains(got, "omitted=2") || strings.Contains(got, "secret") {
			t.Errorf("the log has %.500q", got)
		}
	})
}
