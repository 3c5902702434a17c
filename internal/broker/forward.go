package broker

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// Only the controller changes the catalog and issues producer ids. A front sends it such requests together with the
// client's identity. The controller authorizes the request, logs the change and meters controller_mutation_rate. The
// front meters all other quotas, and mutes the connection.

// Forwarded is a client's request on its way from a front to the controller.
type Forwarded struct {
	Key     int16  `json:"key"`
	Version int16  `json:"version"`
	Body    []byte `json:"body"` // without the request header
	// Principal and ClientID are bytes, because JSON would alter a string that is not valid UTF-8.
	Principal []byte         `json:"principal"`
	ClientID  []byte         `json:"client_id"`
	Address   netip.AddrPort `json:"address"`
	Listener  string         `json:"listener"`
	// SoftwareName and SoftwareVersion are set only for InitProducerId, which records the source of the id.
	SoftwareName    string `json:"software_name,omitempty"`
	SoftwareVersion string `json:"software_version,omitempty"`
	// TopicIDs is set only for DeleteTopics; see intendedTopics. Each id has 16 bytes.
	TopicIDs []byte `json:"topic_ids,omitempty"`
	// IDCount and Others are set only for a batch of InitProducerId requests; see idBatch. IDCount is the number of ids
	// for this client. Others are the batch's other clients, each with its IDCount.
	IDCount int          `json:"id_count,omitempty"`
	Others  []*Forwarded `json:"others,omitempty"`
}

// ForwardResult is the controller's response to a forwarded request.
type ForwardResult struct {
	Body     []byte        `json:"body"` // without the response header
	Throttle time.Duration `json:"throttle,omitempty"`
	// Issued replaces Body for a batch of InitProducerId requests. It has an element for each client.
	Issued []IssuedIDs `json:"issued,omitempty"`
}

// Changes reports whether the request may change the catalog. Any other request may safely run twice.
func (f *Forwarded) Changes() bool {
	key := kmsg.Key(f.Key)
	return key != kmsg.InitProducerID && key != kmsg.DescribeCluster
}

// newForwarded encodes req on behalf of the client of r. If req is r.Body, it must be called within Handle, because the
// body aliases the frame.
func newForwarded(r *wire.Request, req kmsg.Request) *Forwarded {
	return &Forwarded{
		Key:       req.Key(),
		Version:   req.GetVersion(),
		Body:      req.AppendTo(nil),
		Principal: []byte(r.Session.Principal),
		ClientID:  []byte(r.ClientID),
		Address:   r.Session.RemoteAddr,
		Listener:  r.Session.Listener,
	}
}

// forward sends a request to the controller and decodes the response.
func (b *Broker) forward(ctx context.Context, f *Forwarded) (resp kmsg.Response, throttle time.Duration, err error) {
	result, err := b.o.Cluster.Forward(ctx, f)
	if err == nil {
		resp = kmsg.ResponseForKey(f.Key)
		resp.SetVersion(f.Version)
		err = resp.ReadFrom(result.Body)
	}
	if err != nil {
		b.log.Debug("failed to forward a request to the controller", "api", kmsg.NameForKey(f.Key), "err", err)
		return nil, 0, err
	}
	return resp, result.Throttle, nil
}

// forwardChange returns a reply that forwards the request and then closes done. It runs in the second phase, like the
// handlers of changes, so that earlier requests of the connection do not see the change.
func (b *Broker) forwardChange(r *wire.Request, done chan<- struct{}) wire.Reply {
	f := newForwarded(r, r.Body) // The body aliases the frame, so it cannot be encoded in the second phase.
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		defer close(done)
		if req, is := r.Body.(*kmsg.DeleteTopicsRequest); is {
			f.TopicIDs = b.encodeIntendedTopics(req)
		}
		resp, throttle, err := b.forward(ctx, f)
		r.Throttle = throttle
		if err != nil {
			b.auditUnforwarded(r, err)
			resp = forwardFailed(r.Body, err)
		}
		if resp == nil { // The API has no error that makes its client retry; see forwardFailed.
			r.Session.Abort()
			return nil, wire.ErrCloseConnection
		}
		return resp, nil
	})
}

// newForwardedDecoder returns a decoder for the APIs that fronts may forward.
func (b *Broker) newForwardedDecoder() (*wire.Decoder, error) {
	var apis []wire.API
	for _, a := range b.apis {
		if b.handlers[a.Key].route != local {
			apis = append(apis, a)
		}
	}
	return wire.NewDecoder(apis, frameTopicsBytesMax)
}

// decodeForwarded rebuilds a client's request, with the checks that the server makes.
func (b *Broker) decodeForwarded(f *Forwarded) (*wire.Request, error) {
	if len(f.Principal) == 0 {
		return nil, errors.New("the principal is missing")
	}
	r := &wire.Request{
		Key:      f.Key,
		Version:  f.Version,
		ClientID: string(f.ClientID),
		Received: time.Now(),
		Bytes:    len(f.Body),
	}
	r.Session = &wire.Session{
		Principal:       string(f.Principal),
		RemoteAddr:      f.Address,
		Listener:        f.Listener,
		SoftwareName:    softwareName(f.SoftwareName),
		SoftwareVersion: softwareName(f.SoftwareVersion),
	}
	d, err := b.forwardedDecoder()
	if err != nil {
		return nil, err
	}
	if err := d.DecodeBody(f.Body, r); err != nil {
		return nil, err
	}
	if req, is := r.Body.(*kmsg.InitProducerIDRequest); is && req.TransactionalID != nil {
		return nil, errors.New("a request with a transactional id must go to its coordinator")
	}
	if kmsg.Key(f.Key) == kmsg.DeleteTopics {
		r.State = decodeIntendedTopics(f.TopicIDs)
	}
	return r, nil
}

// ErrInvalidForward reports a request that the controller cannot serve, for example because it runs an older version.
var ErrInvalidForward = errors.New("invalid forwarded request")

// ServeForwarded serves a request that a front has forwarded. Options.Home must be the home of volume 0. Otherwise, and
// after RemoveHome, it returns ErrNoController.
func (b *Broker) ServeForwarded(ctx context.Context, f *Forwarded) (*ForwardResult, error) {
	r, err := b.decodeForwarded(f)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidForward, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.Session.OnAbort = cancel
	// The visit only keeps the home open. The handlers do not see it, because this broker's catalog is the original.
	v := newVisit(ctx, r.Session)
	if b.home == nil || !b.home.Share.Has(inVolumeZero) {
		return nil, ErrNoController
	}
	if held := v.hold(b.home); !held {
		return nil, ErrNoController
	}
	defer v.release()
	if f.IDCount != 0 {
		return b.serveIDBatch(ctx, f)
	}
	a := b.handlers[r.Key]
	handled := b.audited(r, a.handle(b, ctx, r))
	reply := checkedReply{Reply: handled, broker: b, request: r, policy: a.check, recentIDs: true}
	resp, err := reply.Wait(ctx)
	if x, holds := resp.(wire.Releaser); holds {
		defer x.Release()
	}
	if err != nil {
		return nil, fmt.Errorf("failed to confirm the result of a forwarded request: %w", err)
	}
	return &ForwardResult{Body: resp.AppendTo(nil), Throttle: r.Throttle}, nil
}
