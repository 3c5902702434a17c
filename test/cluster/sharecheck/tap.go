package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
)

// tap is a consumer's connection. It adds each ShareFetch and ShareAcknowledge to the history, because the client's API
// hides the times of requests, its retries, and the records that it fetches but never returns.
type tap struct {
	net.Conn
	load *load

	mu             sync.Mutex
	sent, received []byte          // the incomplete frame of each direction
	pending        map[int32]*call // by correlation id
	session        int64           // a share session is bound to its connection
	partitions     map[int32]bool  // of the session
}

// call is a request that waits for its response.
type call struct {
	history.Exchange
	response kmsg.Response
}

func (c *call) part(partition int32) *history.Part {
	if c.Parts[partition] == nil {
		c.Parts[partition] = &history.Part{}
	}
	return c.Parts[partition]
}

func (l *load) dialTapped(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := faults.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &tap{Conn: c, load: l, pending: map[int32]*call{}}, nil
}

func (t *tap) Write(b []byte) (int, error) {
	t.feed(&t.sent, b, t.onRequest)
	return t.Conn.Write(b)
}

func (t *tap) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	t.feed(&t.received, b[:n], t.onResponse)
	return n, err
}

func (t *tap) Close() error {
	err := t.Conn.Close()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.pending {
		c.Lost = true
		t.finish(c)
	}
	clear(t.pending)
	return err
}

func (t *tap) finish(c *call) {
	c.Done = t.load.now()
	t.load.update(func(h *history.History) { h.Exchanges = append(h.Exchanges, c.Exchange) })
}

// feed appends b to a direction's buffer, and passes each complete frame to handle.
func (t *tap) feed(buffer *[]byte, b []byte, handle func(*kbin.Reader) error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for *buffer = append(*buffer, b...); ; {
		r := kbin.Reader{Src: *buffer}
		frame := r.Bytes()
		if !r.Ok() {
			return
		}
		*buffer = r.Src
		if err := handle(&kbin.Reader{Src: frame}); err != nil {
			t.load.abort(fmt.Errorf("invalid frame on a connection to %s: %w", t.RemoteAddr(), err))
		}
	}
}

func (t *tap) onRequest(r *kbin.Reader) error {
	key := kmsg.Key(r.Int16())
	version := r.Int16()
	id := r.Int32()
	if key != kmsg.ShareFetch && key != kmsg.ShareAcknowledge {
		return nil
	}
	r.NullableString() // the client id
	kmsg.SkipTags(r)
	req := key.Request()
	req.SetVersion(version)
	if err := req.ReadFrom(r.Src); err != nil {
		return err
	}
	c := &call{response: req.ResponseKind()}
	c.Sent = t.load.now()
	c.Broker = t.RemoteAddr().String()
	c.Parts = map[int32]*history.Part{}
	switch req := req.(type) {
	case *kmsg.ShareFetchRequest:
		t.onFetch(c, req)
	case *kmsg.ShareAcknowledgeRequest:
		t.enterSession(c, *req.GroupID, *req.MemberID, req.ShareSessionEpoch)
		for _, topic := range req.Topics {
			for _, p := range topic.Partitions {
				for _, b := range p.AcknowledgementBatches {
					addAcks(c.part(p.Partition), b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	}
	t.pending[id] = c
	return nil
}

func (t *tap) enterSession(c *call, group, member string, epoch int32) {
	if epoch == 0 || t.session == 0 {
		t.session = t.load.ids.Add(1)
		t.partitions = map[int32]bool{}
	}
	c.Group = group
	c.Member = member
	c.Session = t.session
}

func (t *tap) onFetch(c *call, req *kmsg.ShareFetchRequest) {
	t.enterSession(c, *req.GroupID, *req.MemberID, req.ShareSessionEpoch)
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			t.partitions[p.Partition] = true
			for _, b := range p.AcknowledgementBatches {
				addAcks(c.part(p.Partition), b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
		}
	}
	for _, topic := range req.ForgottenTopicsData {
		for _, p := range topic.Partitions {
			delete(t.partitions, p)
		}
	}
	for p := range t.partitions {
		c.part(p).Fetches = req.MaxRecords > 0
	}
}

func addAcks(p *history.Part, first, last int64, types []int8) {
	if p.Acks == nil {
		p.Acks = map[int64]history.AckType{}
	}
	for offset := first; offset <= last; offset++ {
		p.Acks[offset] = history.AckType(types[min(int(offset-first), len(types)-1)])
	}
}

func (t *tap) onResponse(r *kbin.Reader) error {
	id := r.Int32()
	c := t.pending[id]
	if c == nil {
		return nil
	}
	delete(t.pending, id)
	defer t.finish(c)
	kmsg.SkipTags(r)
	err := c.response.ReadFrom(r.Src)
	listed := map[int32]bool{}
	switch resp := c.response.(type) {
	case *kmsg.ShareFetchResponse:
		c.Code = resp.ErrorCode
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				part := c.part(p.Partition)
				part.FetchCode = p.ErrorCode
				part.AckCode = p.AcknowledgeErrorCode
				listed[p.Partition] = true
				err = errors.Join(err, addDeliveries(part, &p))
			}
		}
	case *kmsg.ShareAcknowledgeResponse:
		c.Code = resp.ErrorCode
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				c.part(p.Partition).AckCode = p.ErrorCode
				listed[p.Partition] = true
			}
		}
	}
	for p, part := range c.Parts {
		if c.Code == 0 && len(part.Acks) > 0 && !listed[p] {
			err = errors.Join(err, fmt.Errorf("the acknowledgements of partition %d have no result", p))
		}
	}
	return err
}

func addDeliveries(part *history.Part, p *kmsg.ShareFetchResponseTopicPartition) error {
	values := map[int64]string{}
	for data := p.Records; len(data) > 0; {
		b, err := batch.Parse(data)
		if err == nil && !b.Header().Control() {
			err = b.Records(func(r batch.Record) error {
				values[r.Offset] = string(r.Value)
				return nil
			})
		}
		if err != nil {
			return err
		}
		data = data[b.Header().Size():]
	}
	for _, a := range p.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			part.Deliveries = append(part.Deliveries, history.Delivery{
				Offset: offset,
				Count:  int(a.DeliveryCount),
				Value:  values[offset],
			})
		}
	}
	return nil
}
