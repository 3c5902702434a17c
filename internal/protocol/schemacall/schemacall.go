// Package schemacall carries requests of the schema registry's REST API over a Kafka connection, in a tagged field of
// Metadata. Ottla's commands and its console thus reach the built-in registry with the address, the TLS settings and
// the login that they already have. Other brokers ignore the field.
package schemacall

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// Tag identifies the tagged fields, which hold a Request and a Response as JSON. If that of the request is empty, so is
// that of the response. A broker without a registry sends none.
const Tag = 0x4f52

// ContentType is that of the API's requests and responses.
const ContentType = "application/vnd.schemaregistry.v1+json"

// Request is an HTTP request without its headers. Brokers of different versions exchange it, so only add fields.
type Request struct {
	Method string `json:"method"`
	Path   string `json:"path"` // with its escapes
	Query  string `json:"query,omitempty"`
	Body   []byte `json:"body,omitempty"`
}

// Response is an HTTP response without its headers.
type Response struct {
	Status int    `json:"status"`
	Body   []byte `json:"body"`
}

// Caller is the authenticated sender of a request.
type Caller struct {
	Principal []byte         `json:"principal"` // JSON would alter a string that is not valid UTF-8
	From      netip.AddrPort `json:"from"`
	Client    string         `json:"client"`
}

func send(ctx context.Context, to kmsg.Requestor, content []byte) (response []byte, found bool, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would list all topics
	req.UnknownTags.Set(Tag, content)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, false, err
	}
	response, found = fields.Tagged(&resp.UnknownTags, Tag)
	return response, found, nil
}

// Offered reports whether a cluster has a built-in registry. It needs no permission.
func Offered(ctx context.Context, to kmsg.Requestor) (bool, error) {
	_, found, err := send(ctx, to, nil)
	return found, err
}

// Probe is like Offered, but adds the question to a request that the caller needs anyway.
func Probe(
	ctx context.Context, to kmsg.Requestor, req *kmsg.MetadataRequest,
) (_ *kmsg.MetadataResponse, offered bool, _ error) {
	req.UnknownTags.Set(Tag, nil)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, false, err
	}
	_, offered = fields.Tagged(&resp.UnknownTags, Tag)
	return resp, offered, nil
}

// ErrNoRegistry is the error of a Transport to a cluster that has no built-in registry.
var ErrNoRegistry = errors.New("the cluster has no built-in schema registry")

// Transport is an http.RoundTripper that ignores the host of a URL. A Kafka client may send a request twice.
type Transport struct{ To kmsg.Requestor }

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	call := Request{Method: r.Method, Path: r.URL.EscapedPath(), Query: r.URL.RawQuery}
	if r.Body != nil {
		defer r.Body.Close()
		if call.Body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	content, err := json.Marshal(call)
	if err != nil {
		return nil, err
	}
	content, found, err := send(r.Context(), t.To, content)
	if err != nil {
		return nil, err
	} else if !found {
		return nil, ErrNoRegistry
	}
	var resp Response
	if err := json.Unmarshal(content, &resp); err != nil {
		return nil, fmt.Errorf("the broker returned an invalid response of its registry: %w", err)
	}
	return &http.Response{
		StatusCode: resp.Status,
		Header:     http.Header{},
		Body:       io.NopCloser(bytes.NewReader(resp.Body)),
		Request:    r,
	}, nil
}
