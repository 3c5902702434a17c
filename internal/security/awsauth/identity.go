package awsauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
)

// Advice lists the ways to provide credentials.
const Advice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE to a profile that has them (after \"aws sso login\" if it uses SSO), or give the machine a role"

// identityDialer opens the connections of an Identity. Tests replace it.
var identityDialer Dialer

// Identity specifies which credentials to use. The zero value selects those that the AWS CLI would use.
type Identity struct {
	Profile string          // if set, the credentials come only from this profile
	Keys    aws.Credentials // if set, they replace the credentials in the environment and the files
	Role    Role            // if set, it is assumed with those credentials
}

// Role holds the parameters for assuming a role. Only ARN is required.
type Role struct {
	ARN, SessionName, ExternalID string
	Region                       string // of the STS endpoint
	FIPS                         bool
}

// Check reads the configuration without requesting credentials. It returns the region that is set there, if any.
func (id Identity) Check(ctx context.Context) (region string, err error) {
	c, err := id.load(ctx)
	return cmp.Or(EnvironmentRegion(), sharedConfig(c).Region), err
}

func (id Identity) load(ctx context.Context) (aws.Config, error) {
	c, err := Load(ctx, id.Profile, identityDialer)
	if err == nil && c.BaseEndpoint != nil {
		// Unlike the AWS CLI, the SDK ignores AWS_ENDPOINT_URL for the role of a profile or web identity. Load keeps
		// that behaviour, because a store's endpoint may serve only S3.
		c, err = loadWithSTS(ctx, id.Profile, identityDialer, c.BaseEndpoint)
	}
	if err != nil || id.Profile == "" {
		return c, err
	}
	// For a profile without credentials, the SDK would use the role of the machine.
	p := sharedConfig(c)
	hasProvider := cmp.Or(p.RoleARN, p.CredentialProcess, p.SSOSessionName, p.SSOStartURL, p.LoginSession) != ""
	if !p.Credentials.HasKeys() && !hasProvider {
		return c, fmt.Errorf("the AWS profile %q has no credentials; give it aws_access_key_id and aws_secret_access_key, role_arn, sso_session or credential_process", id.Profile)
	}
	return c, nil
}

// Retrieve reads the configuration again, and gets the credentials. Its errors wrap no network error, which the caller
// could mistake for a failure of its own connection.
func (id Identity) Retrieve(ctx context.Context) (aws.Credentials, error) {
	c, err := id.load(ctx)
	if err != nil {
		return aws.Credentials{}, errors.New(err.Error())
	}
	if id.Keys.HasKeys() {
		c.Credentials = credentials.StaticCredentialsProvider{Value: id.Keys}
	}
	value, err := c.Credentials.Retrieve(ctx)
	switch {
	case err != nil && id.Profile != "":
		return value, fmt.Errorf("failed to get the credentials of the AWS profile %q: %s", id.Profile, Cause(err))
	case err != nil:
		return value, fmt.Errorf("no AWS credentials: %s; %s", Cause(err), Advice)
	case id.Role.ARN == "":
		return value, nil
	}
	if value, err = id.Role.provider(c).Retrieve(ctx); err != nil {
		return value, fmt.Errorf("failed to assume the role %s: %s", id.Role.ARN, Cause(err))
	}
	return value, nil
}

func (r Role) provider(c aws.Config) aws.CredentialsProvider {
	client := sts.NewFromConfig(c, func(o *sts.Options) {
		o.Region = cmp.Or(r.Region, o.Region)
		if r.FIPS {
			o.EndpointOptions.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
		}
	})
	return stscreds.NewAssumeRoleProvider(client, r.ARN, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName = r.SessionName
		o.Duration = roleLifetime
		if r.ExternalID != "" {
			o.ExternalID = &r.ExternalID
		}
	})
}

// The parts of an error response that are safe to show. Others may quote the request, with its session token.
var (
	errorCode = regexp.MustCompile(`^[A-Za-z]{1,64}$`)
	denial    = regexp.MustCompile(`User: arn:[!-~]{1,300} is not authorized to perform: sts:\w{1,40}`)
)

// Cause describes an error that the SDK has returned in place of credentials. Unlike the error's own text, it quotes no
// response and no output of a process, which may contain secrets.
func Cause(err error) string {
	service := cmp.Or(failedService(err), "the credentials endpoint")
	var response interface{ HTTPStatusCode() int }
	var timeout interface{ Timeout() bool }
	var refusal smithy.APIError
	switch text := err.Error(); {
	case strings.Contains(text, "parse failed of process output"):
		return "the output of credential_process is not in the expected JSON format"
	case strings.Contains(text, "no EC2 IMDS role found"):
		return "the environment and the AWS files have none, and the instance metadata service is disabled, unreachable or has no role"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Sprintf("%s timed out: no response within %s", service, RequestMax)
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Sprintf("the response of %s has more than %d bytes", service, responseBytesMax)
	case errors.As(err, &refusal) && errorCode.MatchString(refusal.ErrorCode()) &&
		refusal.ErrorCode() != "UnknownError":
		reason := denial.FindString(refusal.ErrorMessage())
		return strings.TrimSuffix(fmt.Sprintf("%s responded with %s: %s", service, refusal.ErrorCode(), reason), ": ")
	case errors.As(err, &response) && response.HTTPStatusCode() != 0:
		return fmt.Sprintf("%s sent an invalid response with HTTP status %d", service, response.HTTPStatusCode())
	case refusal != nil, errors.As(err, new(*smithy.DeserializationError)), strings.Contains(text, "malformed"):
		return service + " sent an invalid response"
	case strings.Contains(text, "validate credentials"):
		return "STS sent an invalid response, without complete credentials"
	}
	if unsent, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Sprintf("failed to reach %s: %v", service, unsent)
	}
	return err.Error()
}

// failedService returns the id of the service whose request has failed, or "". One role may be needed to assume
// another, so it is that of the innermost operation.
func failedService(err error) (service string) {
	for inner := err; inner != nil; inner = errors.Unwrap(inner) {
		if op, ok := errors.AsType[*smithy.OperationError](inner); ok {
			service = op.ServiceID
		}
	}
	return service
}

// EnvironmentRegion returns the region in the environment, if any.
func EnvironmentRegion() string {
	return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
}

// transientCode matches the error codes with which AWS requests a retry, also with status 400.
var transientCode = regexp.MustCompile(`Throttl|^(RequestLimitExceeded|TooManyRequests|RequestTimeout|IDPCommunicationError)`)

// IsTransient reports whether a failure to get credentials may resolve without an operator's help.
func IsTransient(err error) bool {
	var refusal smithy.APIError
	if errors.As(err, &refusal) && transientCode.MatchString(refusal.ErrorCode()) {
		return true
	}
	var response interface{ HTTPStatusCode() int }
	if errors.As(err, &response) && response.HTTPStatusCode() != 0 {
		status := response.HTTPStatusCode()
		return status/100 != 4 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests ||
			strings.Contains(err.Error(), "Throttling")
	}
	// The SDK hides the cause behind this type if the metadata service has failed to issue a session token, or has
	// rejected the request that the SDK then sends without one.
	var noSession interface{ RetryableError() bool }
	if errors.As(err, &noSession) && failedService(err) == "ec2imds" {
		return true
	}
	var unsent interface{ ConnectionError() bool }
	var network *net.OpError
	// The SDK drops the status of a container's endpoint if the body is incomplete, and the type of a
	// process's timeout.
	incomplete := errors.As(err, new(*smithy.DeserializationError)) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, io.EOF)
	timedOut := errors.Is(err, context.DeadlineExceeded) ||
		strings.Contains(err.Error(), "credential process timed out")
	unreachable := errors.As(err, &unsent) || errors.As(err, &network)
	return incomplete || timedOut || unreachable
}
