package migrate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// Tag is the tagged field that carries a Request or a Response as JSON, in an IncrementalAlterConfigs without
// resources. A cluster forwards that API to its controller, and other brokers ignore the field. The request also gets
// the listener's TLS, authentication and ACLs.
const Tag = 0x4f4d

// ClientID identifies a broker to the source of its copies.
const ClientID = "ottla-migrate"

// Probe is the content of a request that only tests for support. It needs no permission, and its Response has only the
// Instance and the Run.
const Probe = "{}"

const (
	// outageMax is how long Do retries after the last response. It covers a restart and a change of controller.
	outageMax = 2 * time.Minute
	// firstAttemptsMax limits the attempts while no broker has responded, because the cause is then rarely temporary.
	firstAttemptsMax = 4
	retryPause       = 250 * time.Millisecond
)

// ErrUnsupported reports a broker that ignored the request.
var ErrUnsupported = errors.New("this broker cannot copy topics: it is not Ottla, or it or its controller runs an older version")

// Do runs an operation to its end. It calls waiting, unless that is nil, with each pending response, and with one of
// its own before each retry. The caller must check Response.Error. After an error other than ErrUnsupported, the
// operation may still have taken effect.
func Do(ctx context.Context, client *kgo.Client, r Request, waiting func(*Response)) (*Response, error) {
	r.ID = rand.Text()
	content, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	if waiting == nil {
		waiting = func(*Response) {}
	}
	c := &call{client: client, content: content, hasSource: r.Source != nil}
	if err := c.chooseBroker(ctx); err != nil { // The client has already retried.
		return nil, err
	}
	for {
		result, err := c.sendWithRetries(ctx, waiting)
		if err != nil || result.Pending == "" {
			return result, err
		}
		waiting(result)
	}
}

// Instance returns the Response.Instance of the cluster to which a broker belongs, or "" if the broker or its
// controller reports none.
func Instance(ctx context.Context, broker *kgo.Broker) (string, error) {
	switch r, err := (&call{broker: broker}).send(ctx, []byte(Probe)); {
	case errors.Is(err, ErrUnsupported):
		return "", nil
	case err != nil:
		return "", err
	default:
		return r.Instance, nil
	}
}

// Run returns the Response.Run of a cluster, or 0 if it reports none.
func Run(ctx context.Context, client *kgo.Client) (int32, error) {
	switch r, err := (&call{client: client, content: []byte(Probe)}).attempt(ctx); {
	case errors.Is(err, ErrUnsupported):
		return 0, nil
	case err != nil:
		return 0, err
	default:
		return r.Run, nil
	}
}

// call is the state of Do. It addresses one broker, because kgo.Client.Request would split the request by its resources
// and drop the field.
type call struct {
	client    *kgo.Client
	content   []byte
	hasSource bool

	broker    *kgo.Broker // nil after a failure
	supported bool        // this broker has responded with the field
	responded bool        // any broker has
	failures  int
}

// chooseBroker chooses the controller first, and another broker after each failure.
func (c *call) chooseBroker(ctx context.Context) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if len(resp.Brokers) == 0 {
		return errors.New("the cluster lists no broker")
	}
	at := slices.IndexFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool {
		return b.NodeID == resp.ControllerID
	})
	c.broker = c.client.Broker(int(resp.Brokers[(max(at, 0)+c.failures)%len(resp.Brokers)].NodeID))
	return nil
}

func (c *call) sendWithRetries(ctx context.Context, waiting func(*Response)) (*Response, error) {
	for started := time.Now(); ; {
		result, err := c.attempt(ctx)
		if err == nil || errors.Is(err, ErrUnsupported) || ctx.Err() != nil {
			return result, err
		}
		c.broker = nil
		c.supported = false
		c.failures++
		if time.Since(started) >= outageMax || (!c.responded && c.failures >= firstAttemptsMax) {
			return nil, err
		}
		waiting(&Response{Pending: "the Ottla that receives the topics is unavailable; will retry: " + err.Error()})
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return nil, fmt.Errorf("%w; the last attempt failed: %w", ctx.Err(), err)
		}
	}
}

func (c *call) attempt(ctx context.Context) (*Response, error) {
	if c.broker == nil {
		if err := c.chooseBroker(ctx); err != nil {
			return nil, err
		}
	}
	// A broker that does not support the field might write it to a request log, with the secrets of the source.
	if c.hasSource && !c.supported {
		if _, err := c.send(ctx, []byte(Probe)); err != nil {
			return nil, err
		}
	}
	return c.send(ctx, c.content)
}

func (c *call) send(ctx context.Context, content []byte) (*Response, error) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.UnknownTags.Set(Tag, content)
	resp, err := req.RequestWith(ctx, c.broker)
	if err != nil {
		return nil, err
	}
	field, _ := fields.Tagged(&resp.UnknownTags, Tag)
	switch {
	case field == nil && c.responded: // An older front omits the field if it fails to forward the request.
		return nil, errors.New("the controller did not respond, or now runs an older version")
	case field == nil:
		return nil, ErrUnsupported
	}
	c.supported = true
	c.responded = true
	result := new(Response)
	if err := json.Unmarshal(field, result); err != nil {
		return nil, fmt.Errorf("the broker's response is invalid: %w", err)
	}
	if result.Retry {
		return nil, errors.New(result.Error)
	}
	return result, nil
}
