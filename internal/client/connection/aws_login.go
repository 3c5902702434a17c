package connection

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"ottla/internal/security/awsauth"
)

const (
	awsWaitMax       = 10 * time.Second // of a login that has no valid credentials
	awsPatience      = time.Second      // of a login that has valid credentials, for their renewal
	awsAnswerMax     = 3 * time.Second  // after which a login that has not succeeded counts as rejected
	awsIdentitiesMax = 1024             // entries of awsCaches
)

// IAMFailed starts the error of a login for which no AWS signature could be made. Some callers see it only as text.
const IAMFailed = "failed to log in with IAM"

// emptyHash is the SHA-256 of an empty body.
const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// awsHost matches the host names that contain a region.
var awsHost = regexp.MustCompile(`\.([^.]+)\.(amazonaws\.com(\.cn)?|c2s\.ic\.gov|sc2s\.sgov\.gov)$`)

// awsCaches lets all clients of the process share the credentials of an identity. Like the AWS configuration that it
// reflects, it is global.
var awsCaches = struct {
	sync.Mutex
	of map[awsauth.Identity]*awsCache
}{of: map[awsauth.Identity]*awsCache{}}

// awsCache also reloads credentials that a broker rejects, because they may have been revoked or replaced. franz-go
// does not tell a mechanism about an error code, so a rejection shows only as a login that never succeeds.
type awsCache struct {
	*awsauth.Cache

	unconfirmed atomic.Pointer[time.Time] // when the first login after the last success or reload was signed
}

func (c *awsCache) get(ctx context.Context) (aws.Credentials, error) {
	at := c.unconfirmed.Load()
	overdue := at != nil && time.Since(*at) >= awsAnswerMax
	if overdue {
		isFirst := c.unconfirmed.CompareAndSwap(at, nil) // Of concurrent logins, only one reports the rejection.
		if isFirst {
			c.Rejected()
		}
	}
	return c.Get(ctx)
}

func awsCacheOf(id awsauth.Identity) *awsCache {
	awsCaches.Lock()
	defer awsCaches.Unlock()
	if awsCaches.of[id] == nil {
		if len(awsCaches.of) == awsIdentitiesMax {
			clear(awsCaches.of)
		}
		awsCaches.of[id] = &awsCache{Cache: awsauth.NewCache(id.Retrieve, awsPatience)}
	}
	return awsCaches.of[id]
}

// iam logs in to Amazon MSK with a presigned request. It does not use the mechanism of franz-go, which takes the region
// only from the host or from the environment, and has no variant for OAUTHBEARER.
type iam struct {
	name     string // AWS_MSK_IAM or OAUTHBEARER
	identity awsauth.Identity
	region   string  // for hosts whose names contain none
	policy   *Policy // set if the identity is the broker's own

	regionHint string // ends the error for a missing region
}

// Name implements sasl.Mechanism.
func (m *iam) Name() string { return m.name }

// hasFixedKeys reports whether the credentials are known without the AWS configuration.
func (m *iam) hasFixedKeys() bool { return m.identity.Keys.HasKeys() && m.identity.Role.ARN == "" }

func (m *iam) credentials(ctx context.Context) (value aws.Credentials, err error) {
	value = m.identity.Keys
	if !m.hasFixedKeys() {
		limited, cancel := context.WithTimeout(ctx, awsWaitMax)
		defer cancel()
		value, err = awsCacheOf(m.identity).get(limited)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return value, fmt.Errorf("timed out: no AWS credentials within %s; check STS and any credential_process", awsWaitMax)
	case err == nil && !awsauth.Valid(value):
		return value, fmt.Errorf("the AWS credentials expired at %s", value.Expires.UTC().Format(time.RFC3339))
	}
	return value, err
}

// Authenticate implements sasl.Mechanism.
func (m *iam) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	signed, err := m.presign(ctx, address)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", IAMFailed, err)
	}
	session := iamSession{bearer: m.name == "OAUTHBEARER"}
	if !m.hasFixedKeys() {
		session.cache = awsCacheOf(m.identity)
		session.cache.unconfirmed.CompareAndSwap(nil, new(time.Now()))
	}
	if session.bearer {
		token := base64.RawURLEncoding.EncodeToString([]byte(signed.String() + "&User-Agent=ottla"))
		_, message, err := oauth.Auth{Token: token}.AsMechanism().Authenticate(ctx, address)
		return session, message, err
	}
	fields := map[string]string{"version": "2020_10_22", "host": signed.Host, "user-agent": "ottla"}
	for name, values := range signed.Query() {
		fields[strings.ToLower(name)] = values[0]
	}
	message, err := json.Marshal(fields)
	return session, message, err
}

// presign returns the URL that proves the identity to the broker at address.
func (m *iam) presign(ctx context.Context, address string) (*url.URL, error) {
	// The source chooses the addresses that it advertises, so each login is checked.
	if m.policy != nil {
		if err := m.policy.checkAWSHost(address); err != nil {
			return nil, err
		}
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	region := m.region
	if parts := awsHost.FindStringSubmatch(host); parts != nil {
		region = parts[1]
	}
	if region == "" {
		return nil, fmt.Errorf("%s contains no region; use the host names that AWS has assigned%s", address, m.regionHint)
	}
	if m.name == "OAUTHBEARER" {
		host = "kafka." + region + ".amazonaws.com"
	}
	value, err := m.credentials(ctx)
	if err != nil {
		return nil, err
	}
	req := &http.Request{
		Method: http.MethodGet,
		Header: http.Header{},
		Host:   host,
		URL: &url.URL{
			Scheme:   "https",
			Host:     host,
			Path:     "/",
			RawQuery: "Action=kafka-cluster%3AConnect&X-Amz-Expires=900",
		},
	}
	text, _, err := v4.NewSigner().PresignHTTP(ctx, value, req, emptyHash, "kafka-cluster", region, time.Now())
	signed, parseErr := url.Parse(text)
	if cmp.Or(err, parseErr) != nil { // omit the errors, because they may quote the session token
		return nil, fmt.Errorf("failed to sign a request for %q", address)
	}
	return signed, nil
}

type iamSession struct {
	bearer bool
	cache  *awsCache // nil for fixed keys
}

// Challenge implements sasl.Session. Success is an empty response for OAUTHBEARER, and any other for AWS_MSK_IAM.
func (s iamSession) Challenge(response []byte) (done bool, next []byte, err error) {
	if s.bearer != (len(response) == 0) {
		return false, nil, rejectedError("the broker rejected the AWS credentials; check that they allow kafka-cluster:Connect")
	}
	if s.cache != nil {
		s.cache.unconfirmed.Store(nil)
	}
	return true, nil, nil
}
