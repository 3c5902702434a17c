package migrate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tag is the tagged field that carries a Request or a Response as JSON, in an IncrementalAlterConfigs without resources.
// A cluster forwards that API to its controller, and other brokers ignore the field.
const Tag = 0x4f4d

// ErrUnsupported reports a broker that ignored the request.
var ErrUnsupported = errors.New("this broker cannot copy topics: it is not Ottla, or an older version")

// Field returns the content of Tag, or nil.
func Field(tags *kmsg.Tags) (content []byte) {
	tags.Each(func(tag uint32, b []byte) {
		if tag == Tag {
			content = b
		}
	})
	return content
}

// Do runs an operation to its end. It calls waiting, unless that is nil, with each pending response. The caller must
// check Response.Error.
func Do(ctx context.Context, cluster kmsg.Requestor, r Request, waiting func(*Response)) (*Response, error) {
	r.ID = rand.Text()
	content, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	for {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.UnknownTags.Set(Tag, content)
		resp, err := req.RequestWith(ctx, cluster)
		if err != nil {
			return nil, err
		}
		result, field := new(Response), Field(&resp.UnknownTags)
		if field == nil {
			return nil, ErrUnsupported
		}
		if err := json.Unmarshal(field, result); err != nil {
			return nil, fmt.Errorf("invalid response to migrate %s: %w", r.Operation, err)
		}
		if result.Pending == "" {
			return result, nil
		}
		if waiting != nil {
			waiting(result)
		}
	}
}
