//go:build e2e

package logins

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ottla/test/harness"
)

const role = "arn:aws:iam::123456789012:role/reader"

// mockAWS stands in for STS, and for the endpoint from which a container gets its credentials.
type mockAWS struct {
	*httptest.Server
	requests atomic.Int64
}

// startMockAWS starts a mock whose credentials all have this access key id.
func startMockAWS(key string) *mockAWS {
	m := &mockAWS{}
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.requests.Add(1)
		format := `{"AccessKeyId":"%s","SecretAccessKey":"aws-secret","Token":"token","Expiration":"%s"}`
		if r.Method == http.MethodPost {
			format = `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId>
				<SecretAccessKey>aws-secret</SecretAccessKey><SessionToken>token</SessionToken>
				<Expiration>%s</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`
		}
		fmt.Fprintf(w, format, key, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	}))
	return m
}

// environment returns the variables that send all of a process's requests for credentials to the mock.
func (m *mockAWS) environment() []string {
	return []string{"AWS_REGION=eu-west-1", "AWS_ENDPOINT_URL=" + m.URL, "AWS_ENDPOINT_URL_STS=" + m.URL,
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=" + m.URL}
}

// checkOwnIdentity copies from a source that asks for AWS_MSK_IAM, with the default credentials and with a role. The
// user and the broker have separate identities. The broker must use its own only if its lists allow that.
func (l *lab) checkOwnIdentity() {
	users := startMockAWS("AKIAOFTHEUSER")
	brokers := startMockAWS("AKIAOFTHEBROKER")
	defer users.Close()
	defer brokers.Close()
	for _, variable := range users.environment() {
		name, value, _ := strings.Cut(variable, "=")
		l.Setenv(name, value)
	}
	// copyTo returns the logins that the source has seen after the command has exited, and thus from the broker.
	copyTo := func(target *harness.Broker, options string) []string {
		l.run(l.Binary, "migrate", "start", "--topics", topic, "-b", target.Address, "--from-config",
			l.properties("msk", "SASL_PLAINTEXT", "sasl.mechanism=AWS_MSK_IAM",
				"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler",
				"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required "+options+";"))
		l.msk.takeLogins()
		l.msk.cut()
		l.awaitRecord(target, l.produce(fmt.Sprint("with-iam-", time.Now().UnixNano())))
		return l.msk.takeLogins()
	}
	signedBy := func(logins []string, key string) bool {
		return len(logins) > 0 && !slices.ContainsFunc(logins, func(s string) bool { return !strings.Contains(s, key) })
	}
	withRole := `awsRoleArn="` + role + `" awsStsRegion="eu-west-1"`

	empty := l.startOttla("empty-lists", harness.Options{Env: brokers.environment()})
	for _, options := range []string{"", withRole} {
		logins := copyTo(empty, options)
		l.Require(signedBy(logins, "AKIAOFTHEUSER"), "want logins as the user, got %q", logins)
	}
	empty.Kill()
	l.Require(brokers.requests.Load() == 0, "with empty lists, the broker has requested its AWS credentials")
	l.Logf("with empty lists, a copy uses the user's AWS credentials, and the broker makes no request for its own")

	// This also shows that the mock would have seen such a request.
	allowed := l.startOttla("filled-lists", harness.Options{
		Env:      brokers.environment(),
		Settings: []string{"migrate.aws.hosts=127.0.0.1", "migrate.aws.roles=" + role},
	})
	logins := copyTo(allowed, withRole)
	allowed.Kill()
	l.Require(signedBy(logins, "AKIAOFTHEBROKER") && brokers.requests.Load() > 0,
		"want logins as the broker, got %q", logins)
	l.Logf("with the host and the role listed, the broker uses its own identity")
}
