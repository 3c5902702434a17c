package schema

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/certfault"
	"ottla/internal/security/certs"
)

const (
	// requestTimeout limits one request to the registry.
	requestTimeout = 8 * time.Second
	// schemaBytesMax limits a response of the registry, and sourcesBytesMax a schema together with its references.
	schemaBytesMax  = 1 << 20
	sourcesBytesMax = 2 << 20
	// referencesMax limits the direct and indirect references of a schema.
	referencesMax = 100
	// listBytesMax and changeTimeout are the limits of NewClient, which also lists subjects and waits for changes.
	listBytesMax  = 64 << 20
	changeTimeout = time.Minute
)

// registry fetches the text of schemas.
type registry struct {
	client    *sr.Client
	transport http.RoundTripper
	bytesMax  int64 // of a response
	inContext bool  // the URL names a context
}

// NewClient returns a client for all requests of the registry that o names, or of o.BuiltIn.
func NewClient(o Options) (*sr.Client, error) {
	r, err := newRegistry(o, listBytesMax, changeTimeout)
	if err != nil {
		return nil, err
	}
	return r.client, nil
}

func newRegistry(o Options, bytesMax int64, timeout time.Duration) (*registry, error) {
	if o.Registry == "" {
		r := &registry{transport: o.BuiltIn, bytesMax: bytesMax}
		return r, r.connect("http://built-in", timeout)
	}
	address, err := url.Parse(o.Registry)
	if err != nil || address.Host == "" {
		return nil, errors.New("the schema registry URL is invalid") // err would show the password
	}
	transport, err := transportTrusting(o.RegistryCA)
	if err != nil {
		return nil, fmt.Errorf("failed to read the CA of the schema registry: %w", err)
	}
	r := &registry{transport: transport, bytesMax: bytesMax, inContext: strings.Contains(address.Path, "/contexts/")}
	// The client gets the login apart from the URL, which it quotes in errors.
	login := address.User
	address.User = nil
	if o.RegistryLogin != "" {
		user, password, found := strings.Cut(o.RegistryLogin, ":")
		if !found {
			return nil, errors.New("the login of the schema registry must have the form USER:PASSWORD")
		}
		login = url.UserPassword(user, password)
	}
	var options []sr.ClientOpt
	if login != nil {
		password, _ := login.Password()
		options = append(options, sr.BasicAuth(login.Username(), password))
	}
	return r, r.connect(address.String(), timeout, options...)
}

// transportTrusting returns a transport that trusts only the certificates of a PEM file, or the default ones for "".
func transportTrusting(caPath string) (*http.Transport, error) {
	transport := certs.Transport()
	if caPath == "" {
		return transport, nil
	}
	file, err := certs.Read(caPath)
	if err != nil {
		return nil, err
	}
	trusted, err := certs.Trusted(file, "", caPath)
	if err != nil {
		return nil, err
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	for _, ca := range trusted {
		transport.TLSClientConfig.RootCAs.AddCert(ca)
	}
	return transport, nil
}

func (r *registry) connect(address string, timeout time.Duration, options ...sr.ClientOpt) (err error) {
	client := &http.Client{Transport: r, Timeout: timeout}
	r.client, err = sr.NewClient(append(options, sr.URLs(address), sr.UserAgent("ottla"), sr.HTTPClient(client))...)
	return err
}

// RoundTrip limits the size of responses, which sr.Client reads whole. It also explains a refused login that has
// spaces around it, as `echo` on Windows writes. They are not trimmed, because they may be part of a password.
func (r *registry) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	user, password, _ := req.BasicAuth()
	if login := user + ":" + password; resp.StatusCode == http.StatusUnauthorized && login != strings.TrimSpace(login) {
		_ = resp.Body.Close()
		return nil, errors.New("the login was refused (HTTP status 401); check the spaces before or after it")
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, r.bytesMax)
	return resp, nil
}

// errForbidden may apply to a single schema, so it does not stop requests for others.
var errForbidden = fmt.Errorf("%w: access was denied (HTTP status 403)", ErrUnavailable)

// classify converts an error of sr.Client. It drops the response body, in which a proxy might repeat the login.
func classify(err error) error {
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		switch response.StatusCode {
		case http.StatusNotFound:
			return ErrNotFound
		case http.StatusUnauthorized:
			return fmt.Errorf("%w: a valid login is required (HTTP status 401)", ErrUnavailable)
		case http.StatusForbidden:
			return errForbidden
		}
		return fmt.Errorf("%w: the response has HTTP status %d", ErrUnavailable, response.StatusCode)
	}
	if errors.As(err, new(*http.MaxBytesError)) {
		return fmt.Errorf("the schema exceeds the limit of %d MiB", schemaBytesMax>>20)
	}
	advice := certfault.Advice{
		Server: "the registry",
		Trust:  "to trust its CA, set --schema-registry-ca, or console.schema.registry.ca.location on a broker",
		Name:   "use a name that the certificate has in the registry's URL",
	}
	if untrusted := advice.Explain(err); untrusted != nil {
		return fmt.Errorf("%w: %.500s", ErrUnavailable, untrusted.Error())
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("%w: %.200s", ErrUnavailable, request.Err.Error())
	}
	if cause := errors.Unwrap(err); cause != nil {
		err = cause
	}
	if strings.Contains(err.Error(), "unknown schema type") { // sr has no error value for this
		return fmt.Errorf("%.100s", err.Error())
	}
	return fmt.Errorf("%w: invalid response: %.200s", ErrUnavailable, err.Error())
}

// classifySubject is like classify, but accepts only a registry's own codes, 40401 and up, as proof that a subject does
// not exist. A wrong URL or a proxy also causes status 404, and records would then be sent without their encoding.
func classifySubject(err error) error {
	response, ok := errors.AsType[*sr.ResponseError](err)
	if ok && response.StatusCode == http.StatusNotFound && response.ErrorCode/100 != http.StatusNotFound {
		return fmt.Errorf("%w: the response has HTTP status 404 without a registry's error code; check the URL", ErrUnavailable)
	}
	return classify(err)
}

// fetch returns the text of a schema, with that of its direct and indirect references.
func (r *registry) fetch(ctx context.Context, ref Ref) (*Source, error) {
	response, err := r.fetchMain(ctx, ref)
	if err != nil {
		return nil, err
	}
	ctx = sr.WithParams(ctx, sr.ShowDeleted) // Old records can depend on versions that were soft-deleted since.
	get := func(subject string, version int) (sr.Schema, error) {
		child, err := r.client.SchemaByVersion(ctx, subject, version)
		if err != nil {
			return sr.Schema{}, fmt.Errorf("referenced subject %.100q: %w", subject, classify(err))
		}
		return child.Schema, nil
	}
	from := Resolver{Get: get, ReferencesMax: referencesMax, BytesMax: sourcesBytesMax, qualify: r.qualified}
	return from.resolve(response.Schema, response.Subject)
}
