package collect

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ottla/internal/client/connection"
)

// A TLS listener closes a plaintext connection after its first request, and so does a proxy in front of a full broker.
func TestMissingTLSIsNotBlamedOnALimit(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_ = c.(*net.TCPConn).CloseWrite() // errors show in the result of Scan
			_, _ = io.Copy(io.Discard, c)
			_ = c.Close()
		}
	}()
	_, err = Scan(t.Context(), Options{Bootstrap: []string{l.Addr().String()}, Timeout: 10 * time.Second})
	if err == nil || !strings.Contains(err.Error(), connection.LimitAdviceSecond) ||
		strings.Contains(err.Error(), connection.LimitAdvice) {
		t.Errorf("got %v", err)
	}
}
