package node

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"testing"

	"ottla/internal/base/disk"
)

// unverifiable returns a JWT of the issuer with a wrong signature.
func unverifiable(issuer string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"EdDSA","kid":"1"}`)) + "." + encode([]byte(`{"iss":"`+issuer+`"}`)) + ".AAAA"
}

// A script with a client certificate may send the token of another service. But a proxy's visitor whose token is
// rejected must not get the permissions of the proxy's certificate.
func TestCertificateWithStrayToken(t *testing.T) {
	file, broker := certificate(t, "broker")
	trustedFile, trusted := certificate(t, "trusted")
	n := start(t, disk.NewMem(),
		"listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"http.listener=SSL://127.0.0.1:0", "listener.name.http.ssl.client.auth=requested",
		"listener.name.ssl.ssl.client.auth=required", "ssl.keystore.location="+file, "ssl.truststore.location="+trustedFile,
		"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://"+fileOf(t, testKeySet),
		"sasl.oauthbearer.expected.issuer=provider", "metrics.names.authorize=true",
		"authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "super.users=User:ANONYMOUS;User:CN=trusted,O=Example")
	defer stop(t, n)
	createTopic(t, n, "salaries", 1)

	own := []tls.Certificate{trusted}
	for name, c := range map[string]struct {
		token, forwardedFor string
		pairs               []tls.Certificate
		want                int
	}{
		"not a JWT":            {"opaque", "", own, http.StatusOK},
		"another issuer":       {unverifiable("other"), "", own, http.StatusOK},
		"the cluster's issuer": {unverifiable("provider"), "", own, http.StatusUnauthorized},
		"through a proxy":      {unverifiable("other"), "192.0.2.1", own, http.StatusUnauthorized},
		"no certificate":       {"opaque", "", nil, http.StatusUnauthorized},
	} {
		transport := &http.Transport{TLSClientConfig: trusting(broker), DisableKeepAlives: true}
		transport.TLSClientConfig.Certificates = c.pairs
		for _, path := range []string{"/topics", "/metrics"} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.HTTPAddr()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+c.token)
			if c.forwardedFor != "" {
				req.Header.Set("X-Forwarded-For", c.forwardedFor)
			}
			resp, err := transport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			page, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			hasName := strings.Contains(string(page), "salaries")
			if err != nil || resp.StatusCode != c.want || hasName != (c.want == http.StatusOK) {
				t.Errorf("%s: %s: status %d, want %d; has the name: %t; %v", name, path, resp.StatusCode, c.want, hasName, err)
			}
		}
	}
}
