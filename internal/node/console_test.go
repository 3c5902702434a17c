package node

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/disk"
)

// The console admits a request only if a Kafka listener would admit the same credentials, and as the same principal.
func TestConsoleAdmitsLikeKafkaListeners(t *testing.T) {
	file, broker := certificate(t, "broker")
	trustedFile, trusted := certificate(t, "trusted")
	scraperFile, scraper := certificate(t, "scraper") // trusted only by http.listener

	fsys := dataWithUsers(t)

	const rejected, noRights, admitted = "rejected", "without rights", "admitted"
	type attempt struct {
		login string
		pair  *tls.Certificate
		want  string
	}
	jaas := func(listener, password string) string {
		return fmt.Sprintf(`listener.name.%s.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=%q;`, listener, password)
	}
	for name, c := range map[string]struct {
		set      []string
		attempts []attempt
	}{
		"one SCRAM mechanism": {[]string{"listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-512"},
			[]attempt{{"ann:long", nil, admitted}, {"ann:short", nil, rejected}, {"bob:short", nil, rejected}, {"", &trusted, rejected}}},
		"PLAIN on two listeners": {[]string{"listeners=SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0", "sasl.enabled.mechanisms=PLAIN", jaas("sasl_plaintext", "one"), jaas("sasl_ssl", "two")},
			[]attempt{{"ann:short", nil, admitted}, {"ann:long", nil, admitted}, {"ann:one", nil, admitted}, {"ann:two", nil, admitted}, {"ann:three", nil, rejected}}},
		"tokens": {[]string{"listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://" + fileOf(t, testKeySet)},
			[]attempt{{"ann:short", nil, rejected}, {"ann:long", &trusted, rejected}}},
		"certificates": {[]string{"listeners=SSL://127.0.0.1:0", "listener.name.ssl.ssl.client.auth=required"},
			[]attempt{{"ann:short", nil, rejected}, {"ann:short", &scraper, rejected}, {"bob:short", &trusted, admitted}, {"", &trusted, rejected}}},
		"certificates, and no password for HTTP": {[]string{"listeners=SSL://127.0.0.1:0", "listener.name.ssl.ssl.client.auth=required", "http.listener=SSL://127.0.0.1:0"},
			[]attempt{{"ann:short", nil, rejected}, {"", &scraper, rejected}, {"", &trusted, admitted}}},
		"password and certificate": {[]string{"listeners=SASL_SSL://127.0.0.1:0", "listener.name.sasl_ssl.ssl.client.auth=required"},
			[]attempt{{"ann:short", nil, rejected}, {"ann:short", &scraper, rejected}, {"ann:short", &trusted, admitted}, {"bob:short", &trusted, noRights}, {"ann:wrong", &trusted, rejected}}},
		"no authentication": {[]string{"listeners=PLAINTEXT://127.0.0.1:0"},
			[]attempt{{"ann:short", nil, noRights}, {"ann:wrong", nil, rejected}, {"", nil, rejected}}},
	} {
		n := start(t, fsys, append([]string{
			"http.listener=SASL_SSL://127.0.0.1:0", "listener.name.http.ssl.client.auth=requested", "listener.name.http.ssl.truststore.location=" + trustedFile + "," + scraperFile,
			"ssl.keystore.location=" + file, "ssl.truststore.location=" + trustedFile, "connection.failed.authentication.delay.ms=0",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ann;User:CN=trusted,O=Example",
		}, c.set...)...)
		// This request also puts ann's password into the cache of verified passwords. The attempts below check that the
		// cached password is not accepted for another SASL mechanism.
		if status, _ := getWith(t, n, broker, "/metrics", "ann:short", nil); status != http.StatusOK {
			t.Errorf("%s: the metrics respond with %d", name, status)
		}
		for i, a := range c.attempts {
			status, page := getWith(t, n, broker, "/topics", a.login, a.pair)
			got := fmt.Sprint("status ", status)
			switch {
			case status == http.StatusUnauthorized:
				got = rejected
			case status == http.StatusOK && strings.Contains(page, "salaries"):
				got = admitted
			case status == http.StatusOK:
				got = noRights
			}
			if got != a.want {
				t.Errorf("%s: attempt %d with %q: %s, want %s", name, i, a.login, got, a.want)
			}
		}
		if name == "no authentication" { // An ACL for the name that signed in would have no effect.
			if _, page := getWith(t, n, broker, "/topic?name=salaries", "ann:short", nil); !strings.Contains(page, "--user ANONYMOUS") {
				t.Errorf("the denial does not name the principal that the broker sees: %s", page)
			}
		}
		stop(t, n)
	}
}

// dataWithUsers returns a data directory with a topic, and users with different passwords for the SCRAM mechanisms.
func dataWithUsers(t *testing.T) disk.FS {
	fsys := disk.NewMem()
	n := start(t, fsys)
	createTopic(t, n, "salaries", 1)
	admin := kadm.NewClient(client(t, n))
	for _, u := range []kadm.UpsertSCRAM{
		{User: "ann", Mechanism: kadm.ScramSha256, Password: "short"}, {User: "ann", Mechanism: kadm.ScramSha512, Password: "long"},
		{User: "bob", Mechanism: kadm.ScramSha256, Password: "short"},
	} {
		u.Iterations = 4096
		if _, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{u}); err != nil {
			t.Fatal(err)
		}
	}
	stop(t, n)
	return fsys
}

// testKeySet contains the Ed25519 public key from RFC 8037.
const testKeySet = `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"1","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`

// getWith requests a page over TLS, with NAME:PASSWORD and a client certificate if they are given.
func getWith(t *testing.T, n *Node, broker tls.Certificate, path, login string, pair *tls.Certificate) (int, string) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: trusting(broker), DisableKeepAlives: true}
	if pair != nil {
		transport.TLSClientConfig.Certificates = []tls.Certificate{*pair}
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.HTTPAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if name, password, given := strings.Cut(login, ":"); given {
		req.SetBasicAuth(name, password)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(page)
}
