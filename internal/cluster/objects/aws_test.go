package objects

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/metrics"
)

// check calls Check with a timeout, so that endless retries cannot hang the test.
func check(t *testing.T, s Store) error {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	return Check(ctx, s)
}

const testConfig = `[default]
region = eu-north-1
endpoint_url = http://default
[profile near]
region = eu-west-1
endpoint_url = http://near
s3 =
    max_concurrent_requests = 20
    addressing_style = path
[profile many]
services = mine
endpoint_url = http://many
[services mine]
dynamodb =
  endpoint_url = http://dynamodb
s3 =
  endpoint_url = http://mine
[profile "far away"]
region = ap-south-1
services = quoted
s3 =
    addressing_style = path
[services 'quoted']
s3 =
  endpoint_url = http://quoted
[profile wrong]
services = missing
[profile dangling]
role_arn = arn:aws:iam::0:role/a
source_profile = gone
region = eu-west-2
services = mine
[profile bundle]
ca_bundle = /missing
endpoint_url = http://bundle
`

func TestAWSSettings(t *testing.T) {
	config := writeFile(t, testConfig)
	for _, c := range []struct {
		variables []string
		want      awsSettings
		err       string
	}{
		{[]string{"AWS_CONFIG_FILE", "/dev/null/missing"}, awsSettings{}, "not a directory"},
		{[]string{"AWS_CONFIG_FILE", "/missing"}, awsSettings{}, ""},
		{[]string{"AWS_SHARED_CREDENTIALS_FILE", "/dev/null/missing"}, awsSettings{}, "not a directory"},
		{[]string{"AWS_ENDPOINT_URL", "http://env", "AWS_CA_BUNDLE", "/missing"}, awsSettings{endpoint: "http://env", region: "eu-north-1"}, ""},
		{[]string{"AWS_CA_BUNDLE", "/missing"}, awsSettings{endpoint: "http://default", region: "eu-north-1"}, ""},
		{[]string{"AWS_PROFILE", "bundle"}, awsSettings{endpoint: "http://bundle"}, ""},
		{[]string{"AWS_PROFILE", "bundle", "AWS_ACCESS_KEY_ID", ""}, awsSettings{endpoint: "http://bundle"}, ""},
		{[]string{"AWS_PROFILE", "bundle", "AWS_ACCESS_KEY_ID", "", "AWS_ENDPOINT_URL", "https://env"}, awsSettings{}, "failed to load a certificate"},
		{[]string{"AWS_PROFILE", "dangling"}, awsSettings{endpoint: "http://mine", region: "eu-west-2"}, ""},
		{[]string{"AWS_PROFILE", "dangling", "AWS_ACCESS_KEY_ID", ""}, awsSettings{}, `no profile "gone"`},
		{[]string{"AWS_SHARED_CREDENTIALS_FILE", writeFile(t, "[default]\naws_access_key_id = a\n")}, awsSettings{endpoint: "http://default", region: "eu-north-1"}, ""},
		{nil, awsSettings{endpoint: "http://default", region: "eu-north-1"}, ""},
		{[]string{"AWS_PROFILE", "near"}, awsSettings{endpoint: "http://near", region: "eu-west-1", addressing: "path"}, ""},
		{[]string{"AWS_PROFILE", "default", "AWS_CONFIG_FILE", "/missing"}, awsSettings{}, ""},
		{[]string{"AWS_USE_DUALSTACK_ENDPOINT", "true", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"}, awsSettings{region: "eu-north-1", dualStack: true}, ""},
		{[]string{"AWS_PROFILE", "many"}, awsSettings{endpoint: "http://mine"}, ""},
		{[]string{"AWS_PROFILE", "many", "AWS_ENDPOINT_URL", "http://env", "AWS_DEFAULT_REGION", "r"}, awsSettings{endpoint: "http://env", region: "r"}, ""},
		{[]string{"AWS_ENDPOINT_URL", "http://env", "AWS_ENDPOINT_URL_S3", "http://s3"}, awsSettings{endpoint: "http://s3", region: "eu-north-1"}, ""},
		{[]string{"AWS_PROFILE", "far away"}, awsSettings{endpoint: "http://quoted", region: "ap-south-1", addressing: "path"}, ""},
		{[]string{"AWS_DEFAULT_PROFILE", "far"}, awsSettings{}, `no profile "far"`},
		{[]string{"AWS_PROFILE", "wrong"}, awsSettings{}, "no section [services missing]"},
		{[]string{"AWS_PROFILE", "far"}, awsSettings{}, `no profile "far"`},
		{[]string{"AWS_PROFILE", "far", "AWS_SHARED_CREDENTIALS_FILE", writeFile(t, "[far]\n")}, awsSettings{}, ""},
	} {
		t.Run(strings.Join(c.variables, " "), func(t *testing.T) {
			setAWS(t, append([]string{"AWS_CONFIG_FILE", config}, c.variables...)...)
			var got awsSettings
			loaded, err := loadAWSConfig(t.Context())
			if err == nil {
				got, err = settingsOf(loaded)
			}
			if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("%+v, %v, want %+v, %s", got, err, c.want, c.err)
			}
		})
	}
}

// TestCredentials checks that credentials are found in files, from a process, and through roles.
func TestCredentials(t *testing.T) {
	f := newFakeS3(t, (*httptest.Server).Start)
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"AccessKeyId": "`+testKey+`", "SecretAccessKey": "s", "Token": "t", "Expiration": "2126-12-22T09:00:00Z"}`)
	}))
	defer role.Close()
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>"+testKey+"</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>t</SessionToken><Expiration>2126-12-22T09:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>")
	}))
	defer sts.Close()
	file := writeFile(t, "[default]\naws_access_key_id = "+testKey+"\naws_secret_access_key = s\n")
	for name, from := range map[string][]string{
		"credentials file":   {"AWS_SHARED_CREDENTIALS_FILE", file},
		"configuration file": {"AWS_CONFIG_FILE", file},
		"process": {"AWS_CONFIG_FILE", writeFile(t, `[default]
credential_process = echo '{"Version": 1, "AccessKeyId": "`+testKey+`", "SecretAccessKey": "s"}'`)},
		"assumed role, before a web identity": {"AWS_WEB_IDENTITY_TOKEN_FILE", "/missing", "AWS_ROLE_ARN", "arn:aws:iam::0:role/a", "AWS_ENDPOINT_URL_STS", sts.URL, "AWS_PROFILE", "orders", "AWS_CONFIG_FILE", writeFile(t, `[profile base]
aws_access_key_id = base
aws_secret_access_key = s
[profile orders]
role_arn = arn:aws:iam::000000000000:role/orders
source_profile = base`)},
		"role": {"AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL},
	} {
		t.Run(name, func(t *testing.T) {
			setAWS(t, append([]string{"AWS_ENDPOINT_URL", f.URL, "AWS_ACCESS_KEY_ID", "", "AWS_SECRET_ACCESS_KEY", ""}, from...)...)
			if err := check(t, mustS3(t, "s3://orders")); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestRefusals checks that a misconfigured store fails startup promptly, with an error that gives the cause and the fix
// and contains no secret.
func TestRefusals(t *testing.T) {
	plain, secure := newFakeS3(t, (*httptest.Server).Start), newFakeS3(t, (*httptest.Server).StartTLS)
	far := newFakeS3(t, (*httptest.Server).Start)
	far.region = "eu-west-1"
	late := newFakeS3(t, (*httptest.Server).Start)
	late.fault = func(w http.ResponseWriter, _ *http.Request, _ func() *httptest.ResponseRecorder) bool {
		refuse(w, http.StatusForbidden, s3Error{Code: "RequestTimeTooSkewed", Message: "The difference between the request time and the current time is too large."})
		return true
	}
	moved := httptest.NewServer(http.RedirectHandler("https://example.com", http.StatusMovedPermanently))
	defer moved.Close()
	for name, c := range map[string]struct {
		location  string
		variables []string
		want      string
	}{
		"no bucket":            {"s3://order", nil, "create the bucket, or correct its name"},
		"wrong key":            {"s3://orders", []string{"AWS_ACCESS_KEY_ID", "other"}, "correct AWS_ACCESS_KEY_ID"},
		"no credentials":       {"s3://orders", []string{"AWS_SECRET_ACCESS_KEY", ""}, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		"broken secrets":       {"s3://orders", []string{"AWS_SECRET_ACCESS_KEY", "", "AWS_SHARED_CREDENTIALS_FILE", writeFile(t, "[default]\n"+testSecret+"\n")}, "set AWS_ACCESS_KEY_ID"},
		"unreadable settings":  {"s3://orders", []string{"AWS_CONFIG_FILE", writeFile(t, "[default]\n\""+testSecret+"\n")}, "aws configure list"},
		"broken process":       {"s3://orders", []string{"AWS_SECRET_ACCESS_KEY", "", "AWS_CONFIG_FILE", writeFile(t, "[default]\ncredential_process = echo "+testSecret)}, "output of credential_process"},
		"no token":             {"s3://orders", []string{"AWS_SECRET_ACCESS_KEY", "", "AWS_WEB_IDENTITY_TOKEN_FILE", "/missing", "AWS_ROLE_ARN", "arn:aws:iam::0:role/a"}, "/missing"},
		"other region":         {"s3://orders", []string{"AWS_ENDPOINT_URL", far.URL}, "set AWS_REGION=eu-west-1"},
		"clock":                {"s3://orders", []string{"AWS_ENDPOINT_URL", late.URL}, "correct this machine's clock"},
		"https for http":       {"s3://orders", []string{"AWS_ENDPOINT_URL", strings.Replace(plain.URL, "http", "https", 1)}, "must begin with http://"},
		"http for https":       {"s3://orders", []string{"AWS_ENDPOINT_URL", strings.Replace(secure.URL, "https", "http", 1)}, "correct AWS_ENDPOINT_URL (https or http"},
		"redirection":          {"s3://orders", []string{"AWS_ENDPOINT_URL", moved.URL}, "correct AWS_ENDPOINT_URL (https or http"},
		"no scheme":            {"s3://orders", []string{"AWS_ENDPOINT_URL", "127.0.0.1:9000"}, `"127.0.0.1:9000" is not a URL like https://HOST:PORT`},
		"secret in endpoint":   {"s3://orders", []string{"AWS_ENDPOINT_URL", "http://" + testKey + ":" + testSecret + "@127.0.0.1"}, `"127.0.0.1" is not a URL`},
		"secret in location":   {"s3://" + testKey + ":" + testSecret + "@orders/a", nil, "must be s3://BUCKET"},
		"mistyped":             {"S3://" + testKey + ":" + testSecret + "@orders", nil, "PREFIX or a directory, not S3://"},
		"another store":        {"gs:/orders", nil, "PREFIX or a directory, not gs:/"},
		"no name":              {"s3:///orders", nil, "must be s3://BUCKET"},
		"bucket without order": {"s3://orders--use1-az4--x-s3", nil, "use a general purpose bucket"},
		"no certificate":       {"s3://orders", []string{"AWS_ENDPOINT_URL", secure.URL, "AWS_CA_BUNDLE", writeFile(t, "a")}, "failed to load a certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			setAWS(t, append([]string{"AWS_ENDPOINT_URL", plain.URL}, c.variables...)...)
			var log bytes.Buffer
			s, _, err := Open(c.location)
			if err == nil {
				o := Observed(s, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil)))
				o.SetPatience(Patience{Refusal: time.Nanosecond})
				if err = check(t, o); !errors.Is(err, ErrRefused) || !errors.Is(err, ErrGaveUp) {
					t.Errorf("%v would be retried", err)
				}
			}
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error()+log.String(), testSecret) {
				t.Errorf("%v, want %s; log: %s", err, c.want, log.String())
			}
			t.Log(err)
		})
	}
}

// TestUnknownAuthority is like TestRefusals, with one request. Check opens 48 connections at once. Under the race
// detector, their handshakes take two processor seconds, and so time out on a busy machine.
func TestUnknownAuthority(t *testing.T) {
	setAWS(t, "AWS_ENDPOINT_URL", newFakeS3(t, (*httptest.Server).StartTLS).URL)
	var log bytes.Buffer
	o := Observed(mustS3(t, "s3://orders"), metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil)))
	o.SetPatience(Patience{Refusal: time.Nanosecond})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err := Retrying(o).Create(ctx, "check/a", []byte("a"))
	if !errors.Is(err, ErrRefused) || !errors.Is(err, ErrGaveUp) {
		t.Fatalf("%v would be retried", err)
	}
	const want = "set AWS_CA_BUNDLE to its certificate file"
	if !strings.Contains(err.Error(), want) || strings.Contains(err.Error()+log.String(), testSecret) {
		t.Errorf("%v, want %s; log: %s", err, want, log.String())
	}
}
