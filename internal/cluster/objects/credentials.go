package objects

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
)

const (
	// reloadMin is the shortest time between two loads of credentials.
	reloadMin = time.Second
	// reloadInterval is the maximum delay before a failed load is retried. It is also how often keys from a file are
	// reread.
	reloadInterval = time.Minute
	// loadMax is the timeout for loading credentials. It is long because a credential_process may wait for user input.
	loadMax = 2 * time.Minute
)

// credentials caches the credentials that the SDK finds, and renews them in the background. The SDK's own cache blocks
// requests during a renewal, which would delay acknowledgements, and never rereads a changed file.
type credentials struct {
	load func(context.Context) (aws.Credentials, error)
	mu   struct {
		sync.Mutex
		value   aws.Credentials
		err     error         // the error of the last load
		loaded  time.Time     // when the last load finished
		due     time.Time     // the earliest time of the next load
		loading chan struct{} // closed when the current load finishes; nil if none is running
	}
}

// get returns valid credentials. It blocks only if none are cached.
func (c *credentials) get(ctx context.Context) (aws.Credentials, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.loading == nil && !time.Now().Before(c.mu.due) {
		c.mu.loading = make(chan struct{})
		go c.reload()
	}
	if loading := c.mu.loading; loading != nil && !c.validLocked() {
		c.mu.Unlock()
		select {
		case <-loading:
		case <-ctx.Done():
		}
		c.mu.Lock()
		if err := ctx.Err(); err != nil {
			return aws.Credentials{}, fmt.Errorf("waiting for credentials: %w", err)
		}
	}
	if c.validLocked() {
		return c.mu.value, nil
	}
	// If the load succeeded but the credentials have expired, return them anyway. The server may still accept them.
	return c.mu.value, c.mu.err
}

// validLocked reports whether the cached credentials may still work. The expiry of an EC2 role's credentials is
// ignored, because the SDK caps it at an hour, and AWS extends it during an outage of the metadata service.
func (c *credentials) validLocked() bool {
	v := c.mu.value
	return v.HasKeys() && (!v.Expired() || v.Source == ec2rolecreds.ProviderName)
}

func (c *credentials) reload() {
	ctx, cancel := context.WithTimeout(context.Background(), loadMax)
	defer cancel()
	value, err := c.load(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.err = err; err == nil {
		c.mu.value = value
	}
	wait := 100 * 365 * 24 * time.Hour // static keys are reloaded only if the server rejects them
	switch v := c.mu.value; {
	case v.CanExpire || !v.HasKeys():
		wait = time.Until(v.Expires) / 2
	case strings.HasPrefix(v.Source, "SharedConfigCredentials"):
		wait = reloadInterval
	}
	if err != nil {
		wait = min(wait, reloadInterval)
	}
	c.mu.loaded = time.Now()
	c.mu.due = c.mu.loaded.Add(max(wait, reloadMin))
	close(c.mu.loading)
	c.mu.loading = nil
}

// rejected schedules a reload after the server has denied a request, since an operator may have replaced the
// credentials.
func (c *credentials) rejected() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.due = c.mu.loaded.Add(reloadMin)
}

// loadCredentials reads the configuration again, and gets credentials from the source that it specifies.
func loadCredentials(ctx context.Context) (aws.Credentials, error) {
	c, err := loadAWSConfig(ctx)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	value, err := c.Credentials.Retrieve(ctx)
	if err == nil {
		return value, nil
	}
	cause := err.Error()
	// Replace this SDK error, because it quotes the output of credential_process, which may contain secrets.
	if strings.Contains(cause, "parse failed of process output") {
		cause = "the output of credential_process is not in the expected JSON format"
	}
	missing := errors.New("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE to a profile that has them " +
		"(after \"aws sso login\" if it uses SSO), or give the machine a role: " + cause)
	if isTransient(err) {
		return value, missing
	}
	return value, fmt.Errorf("%w: %w", ErrRefused, missing)
}

// isTransient reports whether a failure to get credentials may resolve without an operator's help.
func isTransient(err error) bool {
	var response interface{ HTTPStatusCode() int }
	if errors.As(err, &response) && response.HTTPStatusCode() != 0 {
		status := response.HTTPStatusCode()
		return status/100 != 4 || status == http.StatusTooManyRequests || strings.Contains(err.Error(), "Throttling")
	}
	var unsent interface{ ConnectionError() bool }
	var network *net.OpError
	return errors.As(err, &unsent) || errors.As(err, &network) || errors.Is(err, context.DeadlineExceeded)
}
