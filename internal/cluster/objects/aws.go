package objects

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"

	"ottla/internal/security/awsauth"
)

const defaultRegion = awsauth.DefaultRegion

// loadAWSConfig reads the AWS environment variables and the shared config and credentials files.
func loadAWSConfig(ctx context.Context) (aws.Config, error) {
	c, err := awsauth.Load(ctx, "", dial)
	if errors.Is(err, awsauth.ErrBundle) {
		// An endpoint that uses plain HTTP needs no CA bundle.
		if s, err := settingsOf(c); err != nil || strings.HasPrefix(s.endpoint, "http://") {
			return c, err
		}
	}
	return c, asFailure(err)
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
	if awsauth.IsTokenRejected(err) {
		return value, errors.New("the token of the workload identity was rejected: " + awsauth.Cause(err) +
			"; if that lasts, check the role's OIDC provider, or the pod identity association")
	}
	missing := errors.New("no credentials: " + awsauth.Advice + ": " + awsauth.Cause(err))
	if awsauth.IsTransient(err) {
		return value, missing
	}
	return value, fmt.Errorf("%w: %w", ErrRefused, missing)
}

// awsSettings are the AWS settings that determine the endpoint of a bucket. Each may be unset.
type awsSettings struct {
	endpoint, region, addressing string
	dualStack, fips              bool
}

// settingsOf picks the settings for S3. The environment takes precedence over the profile.
func settingsOf(c aws.Config) (s awsSettings, err error) {
	var env config.EnvConfig
	var profile config.SharedConfig
	for _, source := range c.ConfigSources {
		switch source := source.(type) {
		case config.EnvConfig:
			env = source
		case config.SharedConfig:
			profile = source
		}
	}
	if name := profile.ServicesSectionName; name != "" && profile.Services.ServiceValues == nil {
		return s, fmt.Errorf("the AWS configuration has no section [services %s], which profile %q refers to", name, profile.Profile)
	}
	if ignore := cmp.Or(env.IgnoreConfiguredEndpoints, profile.IgnoreConfiguredEndpoints); ignore == nil || !*ignore {
		s.endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), env.BaseEndpoint,
			profile.Services.ServiceValues["s3"]["endpoint_url"], profile.BaseEndpoint)
	}
	s.region = cmp.Or(env.Region, profile.Region)
	s.fips = cmp.Or(env.UseFIPSEndpoint, profile.UseFIPSEndpoint) == aws.FIPSEndpointStateEnabled
	p, err := awsauth.ReadProfile(cmp.Or(env.SharedConfigProfile, "default"))
	if err != nil {
		return s, err
	}
	nested := p.S3()
	dualStack := cmp.Or(env.UseDualStackEndpoint, profile.UseDualStackEndpoint)
	s.dualStack = dualStack == aws.DualStackEndpointStateEnabled ||
		(dualStack == aws.DualStackEndpointStateUnset && strings.EqualFold(nested["use_dualstack_endpoint"], "true"))
	s.addressing = nested["addressing_style"]
	return s, nil
}

// tlsConfigOf returns a TLS configuration that trusts the system's CAs and those in AWS_CA_BUNDLE.
func tlsConfigOf(c aws.Config) *tls.Config {
	client, ok := c.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		panic("BUG: the SDK replaced the HTTP client")
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: client.GetTransport().TLSClientConfig.RootCAs}
}
