package node

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
)

func dialUntilCleanup(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestConsoleNamesTheClientThatFillsTheConnections(t *testing.T) {
	const limit = 20
	n := start(t, disk.NewMem(), "max.connections="+strconv.Itoa(2*limit), "max.connections.per.ip="+strconv.Itoa(limit))
	if _, page := get(t, n, "/producers"); strings.Contains(page, "running out") {
		t.Errorf("an idle broker warns:\n%s", page)
	}
	for held, deadline := 0, time.Now().Add(time.Minute); held < limit; {
		c := dialUntilCleanup(t, n.Addr())
		format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("<shop>-" + strconv.Itoa(held)))
		_, err := c.Write(format.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		if err == nil { // The page's connection may hold a slot for another moment.
			held++
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	_, metrics := get(t, n, "/metrics")
	for _, want := range []string{"limit 40", "per_ip_limit 20", "of_busiest_ip 20"} {
		if !strings.Contains(metrics, "\nottla_server_connections_"+want+"\n") {
			t.Errorf("the metrics lack %q", want)
		}
	}
	for _, path := range []string{"/", "/broker"} {
		const want = "holds 20 of them: user ANONYMOUS, client id &lt;shop&gt;-*, at 127.0.0.1"
		if code, page := get(t, n, path); code != http.StatusOK || !strings.Contains(page, want) {
			t.Errorf("%s: %d, lacks %q:\n%s", path, code, want, page)
		}
	}
}

func TestUnusedHTTPConnectionsMakeWay(t *testing.T) {
	for _, closesNew := range []bool{false, true} {
		bound, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		entered, release := make(chan struct{}), make(chan struct{})
		s := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				close(entered)
				<-release
			}
		})}
		limited := (&httpSlots{max: 3, unusedMin: httpUnusedMin, closesNew: closesNew}).apply(s, bound)
		go func() { _ = s.Serve(limited) }()
		t.Cleanup(func() { _ = s.Close() })
		send := func(path string) net.Conn {
			c := dialUntilCleanup(t, bound.Addr().String())
			if _, err := io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			return c
		}
		receive := func(c net.Conn) {
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
		}

		slow := send("/slow")
		<-entered
		var oldest net.Conn
		silent := 1
		if closesNew {
			oldest = dialUntilCleanup(t, bound.Addr().String())
			silent = 3
		} else {
			oldest = send("/")
			receive(oldest)
		}
		for range silent {
			dialUntilCleanup(t, bound.Addr().String())
		}
		receive(send("/healthz"))
		if _, err := oldest.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the oldest unused connection: %v, want EOF", err)
		}
		close(release)
		receive(slow)
	}
}

// More clients than slots connect together, and reuse their connections if the server lets them.
func TestBusyHTTPClientsLoseNoRequest(t *testing.T) {
	bound, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(healthy)}
	limited := (&httpSlots{max: 4, unusedMin: time.Hour, closesNew: true}).apply(s, bound)
	go func() { _ = s.Serve(limited) }()
	t.Cleanup(func() { _ = s.Close() })
	var clients sync.WaitGroup
	for range 12 {
		transport := &http.Transport{}
		t.Cleanup(transport.CloseIdleConnections)
		client := http.Client{Transport: transport, Timeout: 30 * time.Second}
		clients.Go(func() {
			for range 20 {
				// The transport does not repeat a POST that it has sent.
				resp, err := client.Post("http://"+bound.Addr().String(), "text/plain", strings.NewReader("x"))
				if err == nil {
					_, err = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
}
