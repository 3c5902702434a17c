package connection

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/security/certs"
)

const (
	endpointTimeout    = 5 * time.Second // for all attempts together, unless the settings have their own
	endpointTimeoutMax = time.Minute     // for each of the two settings
	endpointAttempts   = 3
	endpointBackoff    = 100 * time.Millisecond
	endpointBytesMax   = 1 << 20 // of a response's body, and of its header
)

// oauthErrors are the error codes of RFC 6749. No other text of a response is shown, because it may repeat a secret.
var oauthErrors = []string{
	"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
	"invalid_scope", "access_denied", "server_error", "temporarily_unavailable",
}

// endpoint requests tokens with the client credentials grant.
type endpoint struct {
	url               *url.URL
	id, secret, scope string // as they are sent
	tls               *certs.Client
	timeout           time.Duration
}

// shownURL omits the parts of a URL that may hold a secret.
func shownURL(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// fetch returns a new token. Like the Java client, it retries after a failure that may be temporary.
func (e *endpoint) fetch(ctx context.Context) (token, error) {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		t, temporary, err := e.post(ctx)
		if !temporary || attempt == endpointAttempts || !timing.Sleep(ctx, time.Duration(attempt)*endpointBackoff) {
			return t, err
		}
	}
}

func (e *endpoint) post(ctx context.Context) (t token, temporary bool, err error) {
	form := "grant_type=client_credentials"
	if e.scope != "" {
		form += "&scope=" + e.scope // Java and librdkafka do not encode it either, so users' files may have done that.
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), strings.NewReader(form))
	if err != nil {
		return t, false, errors.New("the URL is invalid")
	}
	req.SetBasicAuth(e.id, e.secret)
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Cache-Control", "no-cache")
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	// Unlike an http.Client, a transport follows no redirects.
	transport := &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		TLSClientConfig:        e.tls.TLS,
		DialTLSContext:         e.tls.Dialer(&net.Dialer{Timeout: e.timeout}),
		DialContext:            (&net.Dialer{Timeout: e.timeout}).DialContext,
		TLSHandshakeTimeout:    e.timeout,
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: endpointBytesMax,
	}
	if req.URL.Scheme == "http" { // Only loopback may omit TLS, and net/http would send LOCALHOST to a proxy.
		transport.Proxy = nil
	}
	defer transport.CloseIdleConnections()
	sent := time.Now()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return t, isConnectionFailure(err), e.explain(ctx, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, endpointBytesMax+1))
	switch code := resp.StatusCode; {
	case code != http.StatusOK && code != http.StatusCreated:
		return t, isTemporaryStatus(code), statusError(code, body)
	case err != nil:
		return t, true, e.explain(ctx, err)
	case len(body) > endpointBytesMax:
		return t, false, fmt.Errorf("the response is too large: it has more than %d bytes", endpointBytesMax)
	}
	t, err = parseTokenResponse(body, sent)
	return t, false, err
}

// isConnectionFailure reports whether the network has failed, or the server has closed the connection.
func isConnectionFailure(err error) bool {
	_, isNetwork := errors.AsType[*net.OpError](err)
	return isNetwork || errors.Is(err, io.EOF)
}

// isTemporaryStatus reports whether an HTTP status means that the server has failed or is overloaded.
func isTemporaryStatus(code int) bool {
	return code >= http.StatusInternalServerError || code == http.StatusTooManyRequests
}

// explain describes a failed exchange. It omits the errors of package http, which quote the response.
func (e *endpoint) explain(ctx context.Context, err error) error {
	op, isNetwork := errors.AsType[*net.OpError](err)
	untrusted, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case ctx.Err() != nil, isNetwork && op.Timeout():
		return fmt.Errorf("timed out: no complete response within %s; to wait longer, set %s", e.timeout, keyReadTimeout)
	case isUntrusted:
		return fmt.Errorf("its certificate is not trusted (%w); set its CA with %s, or with the option ssl.truststore.location in sasl.jaas.config", untrusted.Err, keyEndpointCA)
	case isNetwork:
		return op
	case errors.As(err, new(tls.RecordHeaderError)):
		return errors.New("the server does not use TLS")
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the server closed the connection before its response was complete")
	}
	return errors.New("the response is not valid HTTP, or its header is too large")
}

func statusError(code int, body []byte) error {
	status := strings.TrimSpace(fmt.Sprintf("HTTP %d %s", code, http.StatusText(code)))
	var response struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(body, &response) == nil && slices.Contains(oauthErrors, response.Error) {
		status += " (" + response.Error + ")"
	}
	switch {
	case code >= http.StatusMultipleChoices && code < http.StatusBadRequest:
		return fmt.Errorf("%s: redirects are not followed; set %s to the final URL", status, TokenURLKey)
	case code == http.StatusBadRequest, code == http.StatusUnauthorized, code == http.StatusForbidden:
		return fmt.Errorf("%s; check the client's id, secret and scope", status)
	}
	return errors.New(status)
}

func parseTokenResponse(body []byte, sent time.Time) (token, error) {
	var response struct {
		Access    string          `json:"access_token"`
		ID        string          `json:"id_token"`   // the Java client's second choice
		ExpiresIn json.RawMessage `json:"expires_in"` // some providers send a string
	}
	if json.Unmarshal(body, &response) != nil {
		return token{}, errors.New("the response is not a JSON object with an access_token; check the URL")
	}
	t := newToken(cmp.Or(strings.TrimSpace(response.Access), strings.TrimSpace(response.ID)))
	switch {
	case t.text == "":
		return token{}, errors.New("the response has no access_token")
	case !tokenText.MatchString(t.text):
		return token{}, errors.New("the access_token in the response has characters that a token cannot have")
	}
	seconds, err := strconv.ParseInt(strings.Trim(string(response.ExpiresIn), `"`), 10, 32)
	if err == nil && seconds > 0 {
		if end := sent.Add(time.Duration(seconds) * time.Second); t.expires.IsZero() || end.Before(t.expires) {
			t.expires = end
		}
	}
	return t, nil
}
