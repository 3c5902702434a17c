package objects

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
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/smithy-go/logging"
	"gopkg.in/ini.v1"

	"ottla/internal/base/userfile"
)

const (
	// settingsBytesMax is the maximum size of an AWS config, credentials or CA bundle file.
	settingsBytesMax = 1 << 20
	// roleMax is the timeout of one request for a role's credentials.
	roleMax = 5 * time.Second
	// defaultRegion is the region that S3-compatible servers expect, and that Amazon's global endpoints use.
	defaultRegion = "us-east-1"
)

// loadAWSConfig reads the AWS environment variables and the shared config and credentials files.
func loadAWSConfig(ctx context.Context) (aws.Config, error) {
	// Check first that the AWS files are readable and not too large. The SDK reads files of any size. It also silently
	// skips an unreadable file, and would then use the machine's IAM role instead of the intended credentials.
	for variable, name := range map[string]string{"AWS_CONFIG_FILE": "config", "AWS_SHARED_CREDENTIALS_FILE": "credentials"} {
		if _, _, err := awsFile(variable, name); err != nil {
			return aws.Config{}, err
		}
	}
	// The SDK adds AWS_CA_BUNDLE to this pool. Without a pool, it would trust only the bundle.
	client := awshttp.NewBuildableClient().WithTimeout(roleMax).WithTransportOptions(func(t *http.Transport) {
		t.DialContext, t.DisableKeepAlives, t.TLSClientConfig = dial, true, &tls.Config{MinVersion: tls.VersionTLS12}
		t.TLSClientConfig.RootCAs, _ = x509.SystemCertPool() // nil if the system has no certificate pool
	})
	env, err := config.NewEnvConfig()
	if err != nil {
		return aws.Config{}, fmt.Errorf("load the AWS configuration: %w", asFailure(err))
	}
	c, err := loadWithSDK(ctx, client, env)
	name := cmp.Or(env.SharedConfigProfile, "default")
	missing, noProfile := errors.AsType[config.SharedConfigProfileNotExistError](err)
	switch {
	case err == nil:
		return c, nil
	case noProfile && missing.Profile == "default" && os.Getenv("AWS_PROFILE") == "default":
		// The SDK requires the profile in AWS_PROFILE to exist, but a missing default profile should not be an error.
		// The SDK has no option to ignore the variable, so unset it and try again.
		if err := os.Unsetenv("AWS_PROFILE"); err != nil {
			return c, err
		}
		return loadAWSConfig(ctx)
	case env.Credentials.HasKeys() && (!noProfile || missing.Profile != name):
		return loadForKeys(client, env, name)
	case noProfile:
		return c, fmt.Errorf("the AWS configuration has no profile %q; correct AWS_PROFILE or source_profile", missing.Profile)
	}
	// The error may come from an unusable CA bundle. The SDK cannot ignore a bundle, so retry with a placeholder. If
	// that succeeds, the bundle was the cause.
	c, otherErr := loadWithSDK(ctx, client, env, config.WithCustomCABundle(bytes.NewReader(placeholderCA())))
	if otherErr != nil {
		return c, fmt.Errorf("load the AWS configuration: %w", asFailure(otherErr))
	}
	return c, bundleError(c, err)
}

func loadWithSDK(ctx context.Context, client *awshttp.BuildableClient, env config.EnvConfig, options ...func(*config.LoadOptions) error) (aws.Config, error) {
	if env.WebIdentityTokenFilePath != "" && !env.Credentials.HasKeys() {
		// As in the AWS CLI, a web identity in the environment overrides a profile's keys, but not a role that the
		// profile assumes.
		name := cmp.Or(env.SharedConfigProfile, "default")
		if p, err := readProfile(name); err == nil && p.value("role_arn") != "" && p.value("source_profile")+p.value("credential_source") != "" {
			options = append(options, config.WithSharedConfigProfile(name))
		}
	}
	return config.LoadDefaultConfig(ctx, append(options,
		config.WithHTTPClient(client), config.WithDefaultRegion(defaultRegion), config.WithLogger(logging.Nop{}),
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }), // this package does its own retries
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = client }),
	)...)
}

// loadForKeys builds the configuration without the SDK's loader, for access keys that are set in the environment. The
// loader rejects a profile with incomplete credentials even if they are unused, but the profile's other settings must
// still apply.
func loadForKeys(client *awshttp.BuildableClient, env config.EnvConfig, name string) (aws.Config, error) {
	p, err := readProfile(name)
	if err != nil {
		return aws.Config{}, err
	}
	shared := config.SharedConfig{
		Profile: name, Region: p.value("region"), BaseEndpoint: p.value("endpoint_url"), ServicesSectionName: p.value("services"),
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
	c := aws.Config{ConfigSources: []any{env, shared}, HTTPClient: client}
	c.Credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return env.Credentials, nil })
	path := cmp.Or(env.CustomCABundle, p.value("ca_bundle"))
	if path == "" {
		return c, nil
	}
	bundle, err := userfile.Read(path, settingsBytesMax)
	pool := cmp.Or(client.GetTransport().TLSClientConfig.RootCAs, x509.NewCertPool())
	if !pool.AppendCertsFromPEM(bundle) {
		return c, bundleError(c, cmp.Or(err, errors.New(path)))
	}
	c.HTTPClient = client.WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = pool })
	return c, nil
}

// bundleError returns the error for an unusable CA bundle, or nil if the endpoint uses plain HTTP and needs none.
func bundleError(c aws.Config, cause error) error {
	if s, err := settingsOf(c); err != nil || strings.HasPrefix(s.endpoint, "http://") {
		return err
	}
	return fmt.Errorf("failed to load a certificate from the file in AWS_CA_BUNDLE or ca_bundle: %w", asFailure(cause))
}

// placeholderCA returns a PEM certificate that is harmless to trust, because it has expired and its key is discarded.
func placeholderCA() []byte {
	public, private, _ := ed25519.GenerateKey(nil) // the system's random source never fails
	template := &x509.Certificate{}
	// On failure the certificate is empty, which the SDK reports.
	der, _ := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// awsFile reads the AWS config or credentials file. A missing file is treated as empty.
func awsFile(variable, name string) (path string, text []byte, err error) {
	if path = os.Getenv(variable); path == "" {
		home, err := os.UserHomeDir()
		if err != nil { // a service may have no home directory
			return "", nil, nil
		}
		path = filepath.Join(home, ".aws", name)
	}
	if text, err = userfile.Read(path, settingsBytesMax); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return path, nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	return path, text, nil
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
		s.endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), env.BaseEndpoint, profile.Services.ServiceValues["s3"]["endpoint_url"], profile.BaseEndpoint)
	}
	s.region = cmp.Or(env.Region, profile.Region)
	s.fips = cmp.Or(env.UseFIPSEndpoint, profile.UseFIPSEndpoint) == aws.FIPSEndpointStateEnabled
	p, err := readProfile(cmp.Or(env.SharedConfigProfile, "default"))
	if err != nil {
		return s, err
	}
	nested := s3Settings(p.section)
	dualStack := cmp.Or(env.UseDualStackEndpoint, profile.UseDualStackEndpoint)
	s.dualStack = dualStack == aws.DualStackEndpointStateEnabled ||
		dualStack == aws.DualStackEndpointStateUnset && strings.EqualFold(nested["use_dualstack_endpoint"], "true")
	s.addressing = nested["addressing_style"]
	return s, nil
}

// profileText is a profile read directly from the AWS config file, without the SDK's validation.
type profileText struct {
	file    *ini.File
	section *ini.Section
}

func (p *profileText) value(key string) string { return p.section.Key(key).Value() }

func (p *profileText) isTrue(key string) bool { return strings.EqualFold(p.value(key), "true") }

func readProfile(profile string) (*profileText, error) {
	path, text, err := awsFile("AWS_CONFIG_FILE", "config")
	if err != nil {
		return nil, err
	}
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true, SkipUnrecognizableLines: true}, text)
	if err != nil { // omit err, because it quotes a line that may hold a secret
		return nil, fmt.Errorf("%s is not a valid AWS config file; run \"aws configure list\" for details", path)
	}
	section := "profile " + profile
	if profile == "default" && !file.HasSection(section) {
		section = profile
	}
	return &profileText{file, file.Section(section)}, nil
}

// s3Settings returns the indented lines below the key "s3". The AWS CLI reads them in a profile, but the SDK does not.
func s3Settings(section *ini.Section) map[string]string {
	settings := map[string]string{}
	for _, line := range section.Key("s3").NestedValues() {
		key, value, _ := strings.Cut(line, "=")
		settings[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return settings
}

// tlsConfigOf returns a TLS configuration that trusts the system's CAs and those in AWS_CA_BUNDLE.
func tlsConfigOf(c aws.Config) *tls.Config {
	client, ok := c.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		panic("BUG: the SDK replaced the HTTP client")
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: client.GetTransport().TLSClientConfig.RootCAs}
}
