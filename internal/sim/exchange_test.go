package sim

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// An exchange is a request and its response, recorded in the disk's trace with disk.Mem.Note. It is formatted lazily,
// because most traces are never printed.
type exchange struct {
	req  kmsg.Request
	resp kmsg.Response
}

func (x exchange) String() string {
	what, code := kmsg.NameForKey(x.req.Key()), int16(0)
	switch resp := x.resp.(type) {
	case *kmsg.ProduceResponse:
		sent, p := x.req.(*kmsg.ProduceRequest).Topics[0], resp.Topics[0].Partitions[0]
		what, code = fmt.Sprintf("%s to %s, %s, at offset %d", what, sent.Topic, describeBatch(sent.Partitions[0].Records), p.BaseOffset), p.ErrorCode
	case *kmsg.CreateTopicsResponse:
		what, code = what+" "+resp.Topics[0].Topic, resp.Topics[0].ErrorCode
	case *kmsg.DeleteTopicsResponse:
		what, code = what+" "+*resp.Topics[0].Topic, resp.Topics[0].ErrorCode
	case *kmsg.DeleteRecordsResponse:
		p := resp.Topics[0].Partitions[0]
		what, code = fmt.Sprintf("%s of %s, which now starts at %d", what, resp.Topics[0].Topic, p.LowWatermark), p.ErrorCode
	case *kmsg.InitProducerIDResponse:
		what, code = fmt.Sprintf("%s: %d", what, resp.ProducerID), resp.ErrorCode
	}
	if code != 0 {
		return fmt.Sprintf("response with code %d: %s", code, what)
	}
	return "response: " + what
}

func describeBatch(records []byte) string {
	b, err := batch.Parse(records)
	if err != nil {
		return err.Error()
	}
	h := b.Header()
	return fmt.Sprintf("producer %d epoch %d sequence %d, %d records", h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.RecordCount)
}
