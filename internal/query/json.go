package query

import (
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// RecordJSON is a record as `ottla consume -o json` prints it, and as the console exports it.
type RecordJSON struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    int64        `json:"offset"`
	Timestamp int64        `json:"timestamp_ms"`
	Key       *string      `json:"key"`
	KeyBytes  []byte       `json:"key_base64,omitempty"`
	Value     *string      `json:"value"`
	ValBytes  []byte       `json:"value_base64,omitempty"`
	Headers   []HeaderJSON `json:"headers,omitempty"`
}

// HeaderJSON is a header of such a record.
type HeaderJSON struct {
	Key      string  `json:"key"`
	Value    *string `json:"value"`
	ValBytes []byte  `json:"value_base64,omitempty"`
}

// AsJSON returns a record in that form.
func AsJSON(r *kgo.Record) RecordJSON {
	out := RecordJSON{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli()}
	out.Key, out.KeyBytes = textOrBytes(r.Key)
	out.Value, out.ValBytes = textOrBytes(r.Value)
	for _, h := range r.Headers {
		value, raw := textOrBytes(h.Value)
		out.Headers = append(out.Headers, HeaderJSON{h.Key, value, raw})
	}
	return out
}

// textOrBytes keeps JSON exact: what is not text goes out in base64, and nothing as null.
func textOrBytes(b []byte) (*string, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}
