package cli

import (
	"bufio"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kversion"
)

// TestConsole checks that the console requires its URL token, is read-only without --allow-changes, and exits on
// Ctrl-C.
func TestConsole(t *testing.T) {
	cluster, _ := txnCluster(t, kversion.Stable())
	for flag, deleting := range map[string]int{"--allow-changes=false": http.StatusForbidden, "--allow-changes": http.StatusBadRequest} {
		out, printed := io.Pipe()
		signals, code := make(chan os.Signal, 1), make(chan int, 1)
		go func() {
			code <- Run(t.Context(), Env{Args: []string{"console", "-b", cluster.ListenAddrs()[0], flag}, Stdout: printed, Stderr: io.Discard, Signals: signals})
			_ = printed.Close()
		}()
		line, err := bufio.NewReader(out).ReadString('\n')
		address := strings.TrimSpace(line)
		if err != nil || !strings.HasPrefix(address, "http://127.0.0.1:") {
			t.Fatalf("%q, %v", line, err)
		}
		want := func(status int, text string) func(*http.Response, error) {
			return func(resp *http.Response, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				if page, _ := io.ReadAll(resp.Body); resp.StatusCode != status || !strings.Contains(string(page), text) {
					t.Errorf("%s %s: status %d: %s", flag, resp.Request.URL, resp.StatusCode, page)
				}
			}
		}
		host := address[:strings.LastIndexByte(address[:len(address)-1], '/')]
		want(http.StatusOK, "orders")(http.Get(address + "topics"))                                       //nolint:bodyclose // want closes it
		want(http.StatusForbidden, "whole address")(http.Get(host + "/topics"))                           //nolint:bodyclose // want closes it
		want(deleting, "")(http.PostForm(address+"topic/delete?name=orders", url.Values{"confirm": nil})) //nolint:bodyclose // want closes it
		signals <- os.Interrupt
		if got := <-code; got != exitOK {
			t.Errorf("exit code %d", got)
		}
	}
}
