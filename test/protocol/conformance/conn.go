package conformance

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/kit/rawkafka"
)

const (
	responseTimeout = 30 * time.Second
	scriptClient    = "script" // the default client id
)

// conn sends raw requests, one at a time. It reconnects after an error.
type conn struct {
	addr string
	open net.Conn
	raw  rawkafka.Client
}

func (c *conn) close() {
	if c.open != nil {
		c.open.Close()
		c.open = nil
	}
}

// errClosed means that the broker closed the connection instead of responding, as it does for a request that it cannot
// parse.
var errClosed = errors.New("connection closed")

func (c *conn) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.requestAs(ctx, scriptClient, req)
}

// requestAs sends a request with the given client id, and returns the response.
func (c *conn) requestAs(ctx context.Context, client string, req kmsg.Request) (kmsg.Response, error) {
	if c.open == nil {
		open, err := (&net.Dialer{}).DialContext(ctx, "tcp", c.addr)
		if err != nil {
			return nil, err
		}
		c.open = open
		c.raw.Conn = open
	}
	resp, err := c.exchange(client, req)
	if err != nil {
		c.close()
	}
	return resp, err
}

func (c *conn) exchange(client string, req kmsg.Request) (kmsg.Response, error) {
	if err := c.open.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	c.raw.ClientID = client
	resp, err := c.raw.Request(req)
	if errors.Is(err, io.EOF) {
		return nil, errClosed
	}
	return resp, err
}
