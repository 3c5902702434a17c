package peers

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
)

// helloBytesMax is the size limit of a frame, which consists of a 16-bit length and that many bytes.
const helloBytesMax = math.MaxUint16

var errNoStream = errors.New("the broker did not accept the stream")

// Stream implements Network. It sends hello as a frame, and the other broker accepts the stream with an empty frame.
func (p *Port) Stream(ctx context.Context, address string, hello []byte) (net.Conn, error) {
	nc, err := p.dial(ctx, address, streamProtocol)
	if err != nil {
		return nil, notSent(err)
	}
	err = exchange(ctx, nc, dialMax, func() error {
		err := writeFrame(nc, hello)
		if err == nil {
			_, err = readFrame(nc)
		}
		return err
	})
	if err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("%w: %w", errNoStream, err)
	}
	return nc, nil
}

func (p *Port) receiveStream(secure *tls.Conn, hello []byte) error {
	f := p.mux.streamHandler()
	if f == nil || !p.streams.take() {
		return errNoStream
	}
	nc := p.own(secure, p.streams.free)
	if err := writeFrame(nc, nil); err != nil { // does not block, because the socket's buffer is empty
		_ = nc.Close()
		return err
	}
	go f(hello, nc)
	return nil
}

func writeFrame(w io.Writer, b []byte) error {
	if err := checkSize("hello", int64(len(b)), helloBytesMax); err != nil {
		return err
	}
	_, err := w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
	return err
}

func readFrame(r io.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	return readBytes(r, int64(binary.BigEndian.Uint16(size[:])))
}

func readBytes(r io.Reader, n int64) ([]byte, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	return b, nil
}
