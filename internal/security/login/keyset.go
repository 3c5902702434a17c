package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"ottla/internal/base/certfault"
	"ottla/internal/security/certs"
)

const (
	// keySetBytesMax limits the size of a key set. One key takes half a KiB, or a few KiB with its certificates.
	keySetBytesMax = 1 << 20
	// keySetTimeMax is the timeout for fetching a key set, including the first fetch at startup.
	keySetTimeMax = 10 * time.Second
	// keySetPause is the minimum time between two fetches, even if clients keep sending tokens with unknown key ids.
	keySetPause = 10 * time.Second
	// keySetRetry is the delay before a failed fetch is retried.
	keySetRetry = 30 * time.Second
	// keysTriedMax limits the number of keys tried for a token whose key id is missing or matches many keys.
	keysTriedMax = 16
	redirectsMax = 3
)

// errNoKeys indicates that tokens cannot be validated, because the key set has not been loaded yet.
var errNoKeys = errors.New("the token signing keys (JWKS) have not been loaded yet")

// keySource holds the URL of a key set and its refresh interval.
type keySource struct {
	address string
	refresh time.Duration
}

// keySet holds the public keys of a token issuer. It reloads them periodically, and when a token has an unknown key id.
// As in Kafka, clients do not wait for the reload, because issuers publish a new key before they sign with it.
type keySet struct {
	from     keySource
	redacted string // the URL with its password redacted
	client   *http.Client
	log      *slog.Logger
	keys     atomic.Pointer[[]jose.JSONWebKey] // nil until the first successful fetch
	missed   chan struct{}                     // signalled when a token has an unknown key id
	end      context.CancelFunc
	ended    chan struct{}
}

// newKeySet loads the keys and starts refreshing them in the background. An unreadable file is an error, but an
// unreachable server is retried.
func newKeySet(from keySource, client *http.Client, log *slog.Logger) (*keySet, error) {
	at, err := url.Parse(from.address)
	if err != nil {
		// Do not wrap err, because it would reveal a password in the URL.
		return nil, errors.New("sasl.oauthbearer.jwks.endpoint.url is not a valid URL")
	}
	file := at.Scheme == "file" && at.Host == "" && at.Path != ""
	if !file && (at.Scheme != "https" || at.Host == "") {
		return nil, fmt.Errorf("sasl.oauthbearer.jwks.endpoint.url must be https://... or file:///..., got %q", at.Redacted())
	}
	k := &keySet{
		from:     from,
		redacted: at.Redacted(),
		client:   client,
		log:      log,
		missed:   make(chan struct{}, 1),
		ended:    make(chan struct{}),
	}
	ctx, end := context.WithCancel(context.Background())
	k.end = end
	err = k.read(ctx)
	if err != nil && file {
		end()
		return nil, err
	}
	go k.run(ctx, err)
	return k, nil
}

var keySetAdvice = certfault.Advice{
	Server: "the server of the key set",
	Trust:  "to trust a private CA, set SSL_CERT_FILE to its certificate file in the broker's environment",
	Name:   "use a name that the certificate has in sasl.oauthbearer.jwks.endpoint.url",
}

// keyClient returns the HTTP client that fetches key sets. It also reads file:// URLs, so that files and downloads are
// subject to the same limits. It follows redirects only to https.
func keyClient() *http.Client {
	t := certs.Transport()
	t.DisableKeepAlives = true // fetches are an hour apart by default, so keep no idle connection
	t.RegisterProtocol("file", http.NewFileTransport(http.Dir("/")))
	return &http.Client{
		Transport: t,
		Timeout:   keySetTimeMax,
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if r.URL.Scheme != "https" || len(via) > redirectsMax {
				return errors.New("redirected too often, or to a URL that is not https")
			}
			return nil
		},
	}
}

func (k *keySet) close() {
	k.end()
	<-k.ended
}

// run refreshes the keys until ctx is cancelled. err is the result of the first fetch.
func (k *keySet) run(ctx context.Context, err error) {
	defer close(k.ended)
	for {
		wait := max(k.from.refresh, time.Second)
		if err != nil {
			k.log.Warn("failed to load the token signing keys (JWKS); keeping any previous keys, will retry", "from", k.redacted, "err", err)
			wait = min(wait, keySetRetry)
		}
		pause := min(wait, keySetPause)
		// An unknown key id shortens only the part of the wait after the pause.
		if !sleep(ctx, pause, nil) {
			return
		}
		if !sleep(ctx, wait-pause, k.missed) {
			return
		}
		err = k.read(ctx)
	}
}

// sleep waits for d or for a signal on wake. It returns false if ctx is cancelled.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (k *keySet) read(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.from.address, nil)
	if err != nil {
		return err
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return cmp.Or(keySetAdvice.Explain(err), err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with %s", k.redacted, resp.Status)
	}
	// One more byte distinguishes a key set at the limit from a truncated one.
	b, err := io.ReadAll(io.LimitReader(resp.Body, keySetBytesMax+1))
	if err != nil {
		return err
	}
	if len(b) > keySetBytesMax {
		return fmt.Errorf("%s returned more than %d bytes", k.redacted, keySetBytesMax)
	}
	keys, err := parseKeys(b)
	if err != nil {
		return fmt.Errorf("%s: %w", k.redacted, err)
	}
	k.keys.Store(&keys)
	return nil
}

// verify returns the token's payload if one of the keys verifies its signature.
func (k *keySet) verify(signed *jose.JSONWebSignature) ([]byte, error) {
	keys := k.keys.Load()
	if keys == nil {
		k.requestRefresh()
		return nil, errNoKeys
	}
	header := signed.Signatures[0].Header
	tried := 0
	for _, key := range *keys {
		otherID := header.KeyID != "" && key.KeyID != header.KeyID
		otherAlgorithm := key.Algorithm != "" && key.Algorithm != header.Algorithm
		if otherID || otherAlgorithm || tried == keysTriedMax {
			continue
		}
		tried++
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	// Only an unknown key requests a reload. A wrong signature does not.
	if tried > 0 {
		return nil, errors.New("the token's signature is invalid")
	}
	k.requestRefresh()
	return nil, fmt.Errorf("the key set contains no key %q for the algorithm %s", header.KeyID, header.Algorithm)
}

// requestRefresh schedules an early reload of the keys.
func (k *keySet) requestRefresh() {
	select {
	case k.missed <- struct{}{}:
	default:
	}
}
