// Package rawkafka sends Kafka requests exactly as a test gives them. A client library would choose versions, retry and
// look up coordinators. The package uses none of the product's code, so it cannot share a mistake in the framing.
package rawkafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// frameMax keeps bytes of another protocol from being taken for the size of a huge frame.
	frameMax = 256 << 20
	idBytes  = 4
)

// ErrMalformed is wrapped by the errors that are the fault of the peer, and not of the connection.
var ErrMalformed = errors.New("malformed message")

// ReadFrame reads a frame, and returns it without its size. The error is io.EOF only if r ends before the frame begins.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > frameMax {
		return nil, fmt.Errorf("%w: a frame has %d bytes, want at most %d", ErrMalformed, size, frameMax)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(r, frame)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return frame, err
}

// Client is the client's side of one connection. The caller dials, sets deadlines and closes. A Client is not safe for
// concurrent use, except that Receive may run beside Encode and Send.
type Client struct {
	Conn     io.ReadWriter
	ClientID string
	LastID   int32 // the correlation id of the last request; the first is 1
}

// Encode returns the frames of the requests, which get the next correlation ids.
func (c *Client) Encode(requests ...kmsg.Request) (frames []byte) {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.ClientID))
	for _, req := range requests {
		c.LastID++
		frames = append(frames, format.AppendRequest(nil, req, c.LastID)...)
	}
	return frames
}

// Send sends the requests in one write.
func (c *Client) Send(requests ...kmsg.Request) error {
	_, err := c.Conn.Write(c.Encode(requests...))
	return err
}

// Receive reads a response, and returns its correlation id and the bytes after that.
func (c *Client) Receive() (id int32, rest []byte, err error) {
	frame, err := ReadFrame(c.Conn)
	if err != nil {
		return 0, nil, err
	}
	if len(frame) < idBytes {
		return 0, nil, fmt.Errorf("%w: a response has %d bytes, too few for a correlation id", ErrMalformed, len(frame))
	}
	return int32(binary.BigEndian.Uint32(frame)), frame[idBytes:], nil
}

// Request sends a request, and returns its response.
func (c *Client) Request(req kmsg.Request) (kmsg.Response, error) {
	responses, err := c.Pipeline(req)
	if err != nil {
		return nil, err
	}
	return responses[0], nil
}

// Pipeline sends the requests in one write, and returns their responses. After an error, it returns those before it.
func (c *Client) Pipeline(requests ...kmsg.Request) (responses []kmsg.Response, err error) {
	first := c.LastID + 1
	if err := c.Send(requests...); err != nil {
		return nil, err
	}
	for i, req := range requests {
		resp, err := c.ResponseTo(req, first+int32(i))
		if err != nil {
			return responses, err
		}
		responses = append(responses, resp)
	}
	return responses, nil
}

// ResponseTo reads the response to req, which was sent with the correlation id want.
func (c *Client) ResponseTo(req kmsg.Request, want int32) (kmsg.Response, error) {
	id, body, err := c.Receive()
	if err != nil {
		return nil, err
	}
	name := kmsg.NameForKey(req.Key())
	if id != want {
		return nil, fmt.Errorf("%w: the response to %s has the correlation id %d, want %d", ErrMalformed, name, id, want)
	}
	if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		if len(body) == 0 || body[0] != 0 {
			return nil, fmt.Errorf("%w: the header of the response to %s lacks its empty list of tagged fields", ErrMalformed, name)
		}
		body = body[1:]
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("%w: the response to %s: %w", ErrMalformed, name, err)
	}
	return resp, nil
}
