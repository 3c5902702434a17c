//go:build e2e

package logins

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/kit/rawkafka"
	"ottla/test/kit/relay"
)

// front is the address that the server advertises for a listener. It relays connections, and can cut them.
type front struct {
	address, backend string

	mu     sync.Mutex
	conns  []net.Conn
	logins []string // the SASL requests, if the front stands in for MSK
}

// startFront starts a front. With msk, it accepts and records every AWS_MSK_IAM login in place of the server.
func (l *lab) startFront(msk bool) *front {
	f := &front{address: l.address(), backend: l.address()}
	listener, err := net.Listen("tcp", f.address)
	l.Must(err)
	l.Cleanup(func() { _ = listener.Close() }) // The server closes the relayed connections.
	go func() {
		for {
			conn, err := listener.Accept()
			l.Must(err)
			f.mu.Lock()
			f.conns = append(f.conns, conn)
			f.mu.Unlock()
			go f.forward(conn, msk)
		}
	}()
	return f
}

// cut closes all connections.
func (f *front) cut() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		_ = conn.Close() // The client may have closed it.
	}
	f.conns = nil
}

// takeLogins returns the SASL requests since the last call.
func (f *front) takeLogins() (logins []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	logins = f.logins
	f.logins = nil
	return logins
}

// forward relays a connection to the server. The client reports failures.
func (f *front) forward(client net.Conn, msk bool) {
	defer client.Close()
	server, err := net.Dial("tcp", f.backend)
	if err != nil {
		return
	}
	if msk {
		client = &mskConn{Conn: client, front: f}
	}
	relay.Join(context.Background(), client, server)
}

// mskConn is a client's connection that responds to SASL requests itself. Read returns only the other requests.
type mskConn struct {
	net.Conn
	front  *front
	unread bytes.Buffer
}

func (c *mskConn) Read(b []byte) (int, error) {
	for c.unread.Len() == 0 {
		request, err := rawkafka.ReadFrame(c.Conn)
		if err != nil {
			return 0, err
		}
		if len(request) < 8 {
			return 0, io.ErrUnexpectedEOF
		}
		if response := c.front.login(request); response == nil {
			c.unread.Write(kbin.AppendBytes(nil, request))
		} else if _, err := c.Write(kbin.AppendBytes(nil, response)); err != nil {
			return 0, err
		}
	}
	return c.unread.Read(b)
}

// login returns the response to a SASL request, or nil for any other request.
func (f *front) login(request []byte) []byte {
	var response kmsg.Response
	switch kmsg.Key(binary.BigEndian.Uint16(request)) {
	case kmsg.SASLHandshake:
		response = &kmsg.SASLHandshakeResponse{SupportedMechanisms: []string{"AWS_MSK_IAM"}}
	case kmsg.SASLAuthenticate:
		response = &kmsg.SASLAuthenticateResponse{SASLAuthBytes: []byte(`{"version":"2020_10_22","request-id":"1"}`)}
		f.mu.Lock()
		f.logins = append(f.logins, string(request))
		f.mu.Unlock()
	default:
		return nil
	}
	response.SetVersion(int16(binary.BigEndian.Uint16(request[2:])))
	header := slices.Clone(request[4:8]) // the correlation id
	if response.IsFlexible() {
		header = append(header, 0)
	}
	return response.AppendTo(header)
}
