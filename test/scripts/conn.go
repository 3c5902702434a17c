package scripts

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	responseTimeout = 30 * time.Second
	scriptClient    = "script" // the default client id
)

// conn sends raw requests, one at a time. A client library would interfere by choosing versions, retrying and looking
// up coordinators.
type conn struct {
	addr string
	open net.Conn
	last int32 // correlation id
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
	}
	resp, err := c.exchange(client, req)
	if err != nil {
		c.close()
	}
	return resp, err
}

func (c *conn) exchange(client string, req kmsg.Request) (kmsg.Response, error) {
	c.last++
	if err := c.open.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	if _, err := c.open.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(client)).AppendRequest(nil, req, c.last)); err != nil {
		return nil, err
	}
	var length [4]byte
	if _, err := io.ReadFull(c.open, length[:]); errors.Is(err, io.EOF) {
		return nil, errClosed
	} else if err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(length[:]))
	if _, err := io.ReadFull(c.open, body); err != nil {
		return nil, err
	}
	header := 4
	if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		header++ // one byte for the empty list of tagged fields
	}
	if len(body) < header || int32(binary.BigEndian.Uint32(body)) != c.last {
		return nil, fmt.Errorf("the response to %s has an invalid header", kmsg.NameForKey(req.Key()))
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(body[header:])
}
