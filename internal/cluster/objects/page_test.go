package objects

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// TestProxyPageIsRejected checks that a proxy's HTML page is never returned as an object's content, while an object
// that contains HTML can be read.
func TestProxyPageIsRejected(t *testing.T) {
	const page = "<html><body>Down for maintenance</body></html>"
	f := newFakeS3(t, (*httptest.Server).Start)
	f.fault = func(w http.ResponseWriter, r *http.Request, _ func() *httptest.ResponseRecorder) bool {
		if r.Method != http.MethodGet || r.URL.RawQuery != "" {
			return false
		}
		if w.Header().Set("Content-Type", "text/html"); r.Header.Get("Range") == "bytes=4096-4096" {
			w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
			return true
		}
		http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(page))
		return true
	}
	setAWS(t, "AWS_ENDPOINT_URL", f.URL)
	s := mustS3(t, "s3://orders")
	for name, data := range map[string]string{"restored": page, "other": "12345"} {
		if err := s.Put(t.Context(), name, []byte(data)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"restored", "other", "missing"} {
		for _, r := range [][2]int64{{0, -1}, {0, 0}, {6, 12}} {
			if got, err := s.Get(t.Context(), name, r[0], r[1]); (err == nil) != (name == "restored") || err != nil && isResult(err) {
				t.Errorf("%s %v: %q, %v", name, r, got, err)
			}
		}
	}
	if _, err := s.Get(t.Context(), "missing", 4096, 1); isResult(err) {
		t.Errorf("a range past the end of the page: %v", err)
	}
}

// TestWhiteSpaceIsNoProgress checks that a response that sends only keep-alive white space counts as stalled.
func TestWhiteSpaceIsNoProgress(t *testing.T) {
	var trickled atomic.Bool
	f := newFakeS3(t, (*httptest.Server).Start)
	f.fault = func(w http.ResponseWriter, r *http.Request, _ func() *httptest.ResponseRecorder) bool {
		if trickled.Swap(true) {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body)
		for i := 0; i < 200 && r.Context().Err() == nil; i++ {
			_, _ = io.WriteString(w, " ")
			_ = http.NewResponseController(w).Flush()
			<-time.After(watchInterval)
		}
		return true
	}
	setAWS(t, "AWS_ENDPOINT_URL", f.URL)
	if err := observe(mustS3(t, "s3://orders")).Put(t.Context(), "1", []byte("a")); err != nil {
		t.Errorf("no second copy stored the object: %v", err)
	}
}
