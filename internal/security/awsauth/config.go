// Package awsauth finds AWS credentials and settings where the AWS CLI does, and renews the credentials. It serves a
// cluster's store and logins to Amazon MSK.
//
// The package must not depend on what the credentials are used for. Its errors never contain a secret.
package awsauth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"ottla/internal/base/userfile"
)

const (
	// settingsBytesMax is the maximum size of an AWS config, credentials or CA bundle file.
	settingsBytesMax = 1 << 20
	// responseBytesMax is the maximum size of a response with credentials.
	responseBytesMax = 1 << 20
	// RequestMax is the timeout of one request for a role's credentials.
	RequestMax = 5 * time.Second
	// roleLifetime is the default of STS and of the AWS CLI, which every role allows. The SDK's default is shorter.
	roleLifetime = time.Hour
	// DefaultRegion is the region that S3-compatible servers expect, and that Amazon's global endpoints use.
	DefaultRegion = "us-east-1"
)

// ErrBundle means that the CA bundle is unusable. Load returns the rest of the configuration with it.
var ErrBundle = errors.New("failed to load a certificate from the file in AWS_CA_BUNDLE or ca_bundle")

// Dialer opens the connections to the services that issue credentials.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// Load reads the AWS environment variables and the shared config and credentials files. If profile is not empty, it
// takes precedence over all credentials in the environment. A nil dial selects the SDK's dialer.
func Load(ctx context.Context, profile string, dial Dialer) (aws.Config, error) {
	return loadWithSTS(ctx, profile, dial, nil)
}

// loadWithSTS implements Load. endpoint, if not nil, is used for STS unless that has an endpoint of its own.
func loadWithSTS(ctx context.Context, profile string, dial Dialer, endpoint *string) (aws.Config, error) {
	env, err := config.NewEnvConfig()
	if err != nil {
		return aws.Config{}, fmt.Errorf("load the AWS configuration: %w", err)
	}
	usesKeys := profile == "" && env.Credentials.HasKeys()
	l, err := newLoader(dial, usesKeys)
	if err != nil {
		return aws.Config{}, err
	}
	l.options = roleOptions(endpoint)
	name := cmp.Or(profile, env.SharedConfigProfile, "default")
	if profile != "" || (!usesKeys && overridesWebIdentity(env, name)) {
		l.options = append(l.options, config.WithSharedConfigProfile(name))
	}
	c, err := l.load(ctx)
	missing, noProfile := errors.AsType[config.SharedConfigProfileNotExistError](err)
	switch {
	case err == nil && name != "default" && sharedConfig(c).Profile == "":
		// The SDK ignores a missing profile if AWS_DEFAULT_PROFILE selects it.
		return aws.Config{}, l.noProfile(name, "AWS_DEFAULT_PROFILE")
	case err == nil:
		return c, nil
	case noProfile && profile == "" && missing.Profile == "default" && os.Getenv("AWS_PROFILE") == "default":
		// The SDK requires the profile in AWS_PROFILE to exist, but a missing default profile should not be an error.
		// The SDK has no option to ignore the variable, so unset it and try again.
		if err := os.Unsetenv("AWS_PROFILE"); err != nil {
			return c, err
		}
		return loadWithSTS(ctx, profile, dial, endpoint)
	case usesKeys && (!noProfile || missing.Profile != name):
		return loadForKeys(l.client, env, name)
	case noProfile && missing.Profile != name:
		return c, l.noProfile(missing.Profile, "source_profile")
	case noProfile && profile == "":
		return c, l.noProfile(name, "AWS_PROFILE")
	case noProfile:
		return c, l.noProfile(name, "the name")
	}
	// The error may come from an unusable CA bundle. The SDK cannot ignore a bundle, so retry with a placeholder. If
	// that succeeds, the bundle was the cause.
	l.options = append(l.options, config.WithCustomCABundle(bytes.NewReader(placeholderCA())))
	c, otherErr := l.load(ctx)
	if otherErr != nil {
		return c, fmt.Errorf("load the AWS configuration: %w", otherErr)
	}
	return c, fmt.Errorf("%w: %w", ErrBundle, err)
}

// roleOptions returns the options for the roles that a profile or the environment specifies.
func roleOptions(endpoint *string) []func(*config.LoadOptions) error {
	redirect := func(client *sts.Client) *sts.Client {
		return sts.New(client.Options(), func(o *sts.Options) { o.BaseEndpoint = cmp.Or(o.BaseEndpoint, endpoint) })
	}
	return []func(*config.LoadOptions) error{
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.Duration = cmp.Or(o.Duration, roleLifetime)
			if client, ok := o.Client.(*sts.Client); ok && endpoint != nil {
				o.Client = redirect(client)
			}
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			if client, ok := o.Client.(*sts.Client); ok && endpoint != nil {
				o.Client = redirect(client)
			}
		}),
	}
}

// overridesWebIdentity reports whether the profile takes precedence over a web identity in the environment. As in the
// AWS CLI, a role that the profile assumes does, but the profile's keys do not.
func overridesWebIdentity(env config.EnvConfig, name string) bool {
	if env.WebIdentityTokenFilePath == "" {
		return false
	}
	p, err := ReadProfile(name)
	return err == nil && p.value("role_arn") != "" && p.value("source_profile")+p.value("credential_source") != ""
}

// sharedConfig returns the profile that c was loaded from, or the zero value if there was none.
func sharedConfig(c aws.Config) config.SharedConfig {
	for _, source := range c.ConfigSources {
		if shared, ok := source.(config.SharedConfig); ok {
			return shared
		}
	}
	return config.SharedConfig{}
}

// loader holds the input of the SDK's loader.
type loader struct {
	config, credentials *sharedFile
	client              *awshttp.BuildableClient
	options             []func(*config.LoadOptions) error
}

// newLoader reads the AWS files. The SDK reads files of any size. It also silently skips an unreadable file or header,
// and would then use other credentials than the intended ones. That cannot happen if usesKeys is set, which means that
// the credentials come from the environment.
func newLoader(dial Dialer, usesKeys bool) (l *loader, err error) {
	l = &loader{}
	if l.config, err = readShared(configVariable); err != nil {
		return nil, err
	}
	if l.credentials, err = readShared(credentialsVariable); err != nil {
		return nil, err
	}
	if err := cmp.Or(l.config.fault, l.credentials.fault); err != nil && !usesKeys {
		return nil, err
	}
	// The SDK adds AWS_CA_BUNDLE to this pool. Without a pool, it would trust only the bundle.
	l.client = awshttp.NewBuildableClient().WithTimeout(RequestMax).WithTransportOptions(func(t *http.Transport) {
		if dial != nil {
			t.DialContext = dial
		}
		t.DisableKeepAlives = true
		t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
		t.TLSClientConfig.RootCAs, _ = x509.SystemCertPool() // nil if the system has no certificate pool
	})
	return l, nil
}

func (l *loader) load(ctx context.Context) (c aws.Config, err error) {
	err = l.config.withPath(func(configPath string) error {
		return l.credentials.withPath(func(credentialsPath string) (err error) {
			c, err = config.LoadDefaultConfig(ctx, append(l.options,
				config.WithSharedConfigFiles([]string{configPath}),
				config.WithSharedCredentialsFiles([]string{credentialsPath}),
				config.WithHTTPClient(l.client),
				config.WithDefaultRegion(DefaultRegion),
				config.WithLogger(logging.Nop{}),
				config.WithRetryer(noRetries),
				config.WithAPIOptions(apiOptions),
				config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = l.client }),
			)...)
			return err
		})
	})
	return c, err
}

// noProfile returns the error for a missing profile. setting is where its name came from.
func (l *loader) noProfile(name, setting string) error {
	configFile := cmp.Or(l.config.path, configVariable)
	credentialsFile := cmp.Or(l.credentials.path, credentialsVariable)
	return fmt.Errorf("the AWS configuration has no profile %q; correct %s, or add [profile %s] to %s or [%s] to %s",
		name, setting, name, configFile, name, credentialsFile)
}

// noRetries disables the SDK's retries, because Cache repeats a failed load.
func noRetries() aws.Retryer { return aws.NopRetryer{} }

// apiOptions apply responseBytesMax to the SDK's requests.
var apiOptions = []func(*middleware.Stack) error{func(stack *middleware.Stack) error {
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("LimitResponse", limitResponse), middleware.After)
}}

func limitResponse(
	ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler,
) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	if resp, ok := out.RawResponse.(*smithyhttp.Response); ok && err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, responseBytesMax)
	}
	return out, metadata, err
}

// loadForKeys builds the configuration without the SDK's loader, for access keys that are set in the environment. The
// loader rejects a profile with incomplete credentials even if they are unused, but the profile's other settings must
// still apply.
func loadForKeys(client *awshttp.BuildableClient, env config.EnvConfig, name string) (aws.Config, error) {
	p, err := ReadProfile(name)
	if err != nil {
		return aws.Config{}, err
	}
	shared := config.SharedConfig{
		Profile:                   name,
		Region:                    p.value("region"),
		BaseEndpoint:              p.value("endpoint_url"),
		ServicesSectionName:       p.value("services"),
		IgnoreConfiguredEndpoints: aws.Bool(p.isTrue("ignore_configured_endpoint_urls")),
	}
	if services, err := p.file.GetSection("services " + shared.ServicesSectionName); err == nil {
		shared.Services.ServiceValues = map[string]map[string]string{"s3": s3Settings(services)}
	}
	if p.isTrue("use_fips_endpoint") {
		shared.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
	}
	if p.isTrue("use_dualstack_endpoint") {
		shared.UseDualStackEndpoint = aws.DualStackEndpointStateEnabled
	}
	c := aws.Config{
		ConfigSources: []any{env, shared},
		HTTPClient:    client,
		Region:        cmp.Or(env.Region, shared.Region, DefaultRegion),
		Retryer:       noRetries,
		APIOptions:    apiOptions,
	}
	if endpoint := cmp.Or(env.BaseEndpoint, shared.BaseEndpoint); endpoint != "" {
		c.BaseEndpoint = &endpoint
	}
	c.Credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return env.Credentials, nil
	})
	path := cmp.Or(env.CustomCABundle, p.value("ca_bundle"))
	if path == "" {
		return c, nil
	}
	bundle, err := userfile.Read(path, settingsBytesMax)
	pool := cmp.Or(client.GetTransport().TLSClientConfig.RootCAs, x509.NewCertPool())
	// A failed read yields no bytes, so this check also covers err.
	if !pool.AppendCertsFromPEM(bundle) {
		return c, fmt.Errorf("%w: %w", ErrBundle, cmp.Or(err, errors.New(path)))
	}
	c.HTTPClient = client.WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = pool })
	return c, nil
}

// placeholderCA returns a PEM certificate that is harmless to trust, because it has expired and its key is discarded.
func placeholderCA() []byte {
	public, private, _ := ed25519.GenerateKey(nil) // the system's random source never fails
	template := &x509.Certificate{}
	// On failure the certificate is empty, which the SDK reports.
	der, _ := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
