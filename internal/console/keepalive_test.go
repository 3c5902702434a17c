package console

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestSilentDownloadIsKeptAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, result := range []error{nil, io.ErrClosedPipe} {
			response, req := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
			req.Header.Set("Accept-Encoding", "deflate, gzip")
			file := &fileWriter{request: &request{Request: req, writer: response}}
			sent := func() int {
				file.mu.Lock()
				defer file.mu.Unlock()
				return response.Body.Len()
			}
			file.keepAlive()
			for range 3 {
				before := sent()
				<-time.After(silenceMax + time.Second)
				if sent() == before {
					t.Fatal("nothing was sent")
				}
			}
			_, _ = io.WriteString(file, "match\n")
			if err := file.finish(result); err != nil {
				t.Fatalf("an error page would follow the file: %v", err)
			}
			body, err := gzip.NewReader(response.Body)
			if err != nil {
				t.Fatal(err)
			}
			if text, err := io.ReadAll(body); (err == nil) != (result == nil) || err == nil && string(text) != "match\n" {
				t.Errorf("after %v the client reads %q, %v", result, text, err)
			}
		}
	})
}
