package objects

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"golang.org/x/oauth2"
)

const (
	// gcsMetadataHost is the address of the metadata server, unless gcsMetadataVariable has another.
	gcsMetadataHost     = "169.254.169.254"
	gcsMetadataVariable = "GCE_METADATA_HOST"
	// gcsMetadataWait is the timeout of a request to the metadata server. It is below silenceMax, so that the error
	// shows the real cause instead of a stall.
	gcsMetadataWait = 5 * time.Second
)

var errNoMetadata = errors.New("failed to reach Google's metadata server")

// googleMetadata gets tokens from the metadata server. The library's source bypasses the transport that classifies
// failures. It also decides only once whether the server exists, so a process that starts first would get no token.
type googleMetadata struct{ transport *googleTokenTransport }

// Token implements oauth2.TokenSource.
func (m googleMetadata) Token() (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(m.transport.ctx, gcsMetadataWait)
	defer cancel()
	// A proxy would request the token of its own machine.
	m.transport.ctx = ctx
	m.transport.next.Proxy = nil
	host := cmp.Or(os.Getenv(gcsMetadataVariable), gcsMetadataHost)
	tokenURL := "http://" + host + "/computeMetadata/v1/instance/service-accounts/default/token"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, tokenURL, nil)
	if err != nil {
		return nil, fmt.Errorf("%s must be HOST or HOST:PORT", gcsMetadataVariable)
	}
	req.Header.Set("Metadata-Flavor", "Google")
	resp, err := m.transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoMetadata, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, gcsCredentialsBytesMax))
	if resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusUnauthorized {
		// This request has no credentials, so the rejected token is the pod's, which the server itself renews.
		m.transport.transient.Store(true)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the metadata server responded with status %d: %s", resp.StatusCode, text)
	}
	var token oauth2.Token
	if err != nil || json.Unmarshal(text, &token) != nil || token.AccessToken == "" || token.ExpiresIn <= 0 {
		return nil, errors.New("the response of the metadata server has no complete token")
	}
	token.Expiry = time.Now().Add(time.Duration(token.ExpiresIn) * time.Second)
	return &token, nil
}
