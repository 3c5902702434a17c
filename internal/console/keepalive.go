package console

import (
	"compress/gzip"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// silenceMax is the longest time for which a response sends nothing. Proxies commonly give up after 30 or 60 seconds.
const silenceMax = 15 * time.Second

// fileWriter writes the body of a download, and keeps it alive while a search finds nothing. A file has no place for
// filler bytes, but gzip has empty blocks, so the body is framed as gzip if the client accepts that.
type fileWriter struct {
	request *request

	mu      sync.Mutex
	started bool         // whether the headers were sent
	zip     *gzip.Writer // nil if the client does not accept gzip
	timer   *time.Timer  // nil without zip, and after stop
}

// keepAlive starts sending empty blocks. Call it before the first Write, and do not use the response until finish.
func (w *fileWriter) keepAlive() {
	accepted := strings.ReplaceAll(w.request.Header.Get("Accept-Encoding"), " ", "")
	if !slices.Contains(strings.Split(accepted, ","), "gzip") {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.request.writer.Header().Set("Content-Encoding", "gzip")
	w.zip, _ = gzip.NewWriterLevel(w.request, gzip.NoCompression) // fails only for an invalid level
	w.timer = time.AfterFunc(silenceMax, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.timer != nil {
			w.started = true
			_ = w.zip.Flush() // Write and Close return the error again
			w.timer.Reset(silenceMax)
		}
	})
}

// Write implements io.Writer.
func (w *fileWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.started = true
	if w.zip == nil {
		return w.request.Write(b)
	}
	if n, err := w.zip.Write(b); err != nil {
		return n, err
	}
	return len(b), w.zip.Flush()
}

// stop ends keepAlive, and reports whether the response has started.
func (w *fileWriter) stop() (started bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	return w.started
}

// finish ends the download with the given result. It returns err if an error page can still be sent. Otherwise an error
// breaks the connection, so that a partial file does not look complete.
func (w *fileWriter) finish(err error) error {
	switch started := w.stop(); {
	case err != nil && !started:
		w.request.writer.Header().Del("Content-Disposition")
		w.request.writer.Header().Del("Content-Encoding")
		return err
	case err != nil:
		// A deadline in the past makes all writes fail, including the final chunk that marks the response as complete.
		// The error is ignored, because net/http servers support deadlines.
		_ = http.NewResponseController(w.request.writer).SetWriteDeadline(time.Unix(1, 0))
	case w.zip != nil:
		_ = w.zip.Close() // the browser may have disconnected
	}
	return nil
}
