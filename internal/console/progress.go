package console

import (
	"fmt"
	"html"
	"net/http"
	"sync"
	"time"
)

// progressInterval is the time between two reports of withProgress.
const progressInterval = 2 * time.Second

// withProgress calls work, which must not use the response. If that takes longer than silenceMax, it sends the top of
// the page, and then the text of report at intervals, so that no proxy closes the connection. The style sheet shows
// only the last report, until render sends the rest of the page. report is called from another goroutine.
func (r *request) withProgress(name string, p *page, report func() string, work func() error) error {
	top, err := p.execute(name, "top")
	if err != nil {
		return err
	}
	done := make(chan struct{})
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer close(done)
	reporting.Go(func() {
		pause := silenceMax
		for {
			select {
			case <-done:
				return
			case <-time.After(pause):
			}
			if !r.topSent {
				r.startPage(http.StatusOK)
				r.topSent = true
			}
			_, err := fmt.Fprintf(r, "%s<p class=\"note progress\">%s</p>\n", top, html.EscapeString(report()))
			if err != nil {
				return // The browser has disconnected, which also cancels the work.
			}
			top = nil // Only the first report starts the page.
			pause = progressInterval
		}
	})
	return work()
}
