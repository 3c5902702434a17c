package objects

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"ottla/internal/base/userfile"
)

const (
	// azureScope is the audience of tokens for any storage account, in all of Azure's clouds.
	azureScope = "https://storage.azure.com/.default"
	// azureCredentialBytesMax is the maximum size of a file or a response that holds credentials.
	azureCredentialBytesMax = 1 << 20
	// azureTokenRequestMax is the timeout of one request for a token. It is below silenceMax, so that the error shows
	// the real cause instead of a stall.
	azureTokenRequestMax = 5 * time.Second
)

// azureTokenRejected matches the codes with which Entra ID rejects a federated token: no federated credential matches
// it yet, it is outside its lifetime, or the issuer's keys were unavailable or did not verify it.
var azureTokenRejected = regexp.MustCompile(`\bAADSTS(70021[1-3]?|700024|700027|50013|50166)\b`)

// azureIdentity is a source of tokens.
type azureIdentity struct {
	name, advice string
	// open sends no request. It is called for each token, because a credential would return its cached token even after
	// the store has rejected it, and would not reread its files.
	open func(azcore.ClientOptions) (azcore.TokenCredential, error)
	// local is set if the tokens come from an endpoint of the machine, which must not be reached through a proxy.
	local bool
	// federated is set if the platform issues and renews the proof of the identity, so that its rejection may pass.
	federated bool
}

// chooseAzureIdentity picks one identity by the environment, in the order of the SDK's default chain. The chain itself
// would continue with the machine's identity if the intended one were misconfigured.
func chooseAzureIdentity() (azureIdentity, error) {
	application := azureIdentity{
		name:   "the service principal",
		open:   openAzureApplication,
		advice: "check AZURE_TENANT_ID, AZURE_CLIENT_ID, and AZURE_CLIENT_SECRET or AZURE_CLIENT_CERTIFICATE_PATH",
	}
	workload := azureIdentity{
		name:      "the workload identity",
		open:      openAzureWorkload,
		federated: true,
		advice:    "check AZURE_TENANT_ID, AZURE_CLIENT_ID, AZURE_FEDERATED_TOKEN_FILE and the identity's federated credential",
	}
	managed := azureIdentity{
		name:  "the managed identity",
		open:  openAzureManaged,
		local: true,
		advice: "on Azure, assign an identity and set AZURE_CLIENT_ID; elsewhere, set " + azureConnectionVariable +
			", or run \"az login\" and set AZURE_TOKEN_CREDENTIALS=AzureCLICredential",
	}
	switch strings.ToLower(os.Getenv("AZURE_TOKEN_CREDENTIALS")) {
	case "", "prod":
		if os.Getenv("AZURE_CLIENT_SECRET")+os.Getenv("AZURE_CLIENT_CERTIFICATE_PATH") != "" {
			return application, nil
		}
		if os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "" {
			return workload, nil
		}
		return managed, nil
	case "environmentcredential":
		return application, nil
	case "workloadidentitycredential":
		return workload, nil
	case "managedidentitycredential":
		return managed, nil
	case "azureclicredential", "dev":
		return azureIdentity{
			name:   "the Azure CLI",
			advice: `run "az login"`,
			open: func(azcore.ClientOptions) (azcore.TokenCredential, error) {
				return azidentity.NewAzureCLICredential(nil)
			},
		}, nil
	}
	return azureIdentity{}, errors.New("AZURE_TOKEN_CREDENTIALS must be prod, dev, EnvironmentCredential, WorkloadIdentityCredential, ManagedIdentityCredential or AzureCLICredential")
}

// openAzureApplication, like openAzureWorkload, disables instance discovery. That would ask the public cloud about the
// operator's own AZURE_AUTHORITY_HOST.
func openAzureApplication(o azcore.ClientOptions) (azcore.TokenCredential, error) {
	tenant := os.Getenv("AZURE_TENANT_ID")
	client := os.Getenv("AZURE_CLIENT_ID")
	secret := os.Getenv("AZURE_CLIENT_SECRET")
	path := os.Getenv("AZURE_CLIENT_CERTIFICATE_PATH")
	switch {
	case tenant == "" || client == "" || secret+path == "":
		return nil, errors.New("a variable is not set")
	case secret != "":
		options := &azidentity.ClientSecretCredentialOptions{ClientOptions: o, DisableInstanceDiscovery: true}
		return azidentity.NewClientSecretCredential(tenant, client, secret, options)
	}
	data, err := userfile.Bytes(path, azureCredentialBytesMax)
	if err != nil {
		return nil, err
	}
	if text, err := userfile.Text(data); err == nil && bytes.Contains(text, []byte("-----BEGIN")) { // PEM, not PKCS #12
		data = text
	}
	certificates, key, err := azidentity.ParseCertificates(data, []byte(os.Getenv("AZURE_CLIENT_CERTIFICATE_PASSWORD")))
	if err != nil {
		return nil, fmt.Errorf("%s is not PEM with a certificate and its key, or PKCS #12 that the SDK can decrypt: %w", path, err)
	}
	chain := os.Getenv("AZURE_CLIENT_SEND_CERTIFICATE_CHAIN")
	options := &azidentity.ClientCertificateCredentialOptions{
		ClientOptions:            o,
		DisableInstanceDiscovery: true,
		SendCertificateChain:     chain == "1" || strings.EqualFold(chain, "true"),
	}
	return azidentity.NewClientCertificateCredential(tenant, client, certificates, key, options)
}

// openAzureWorkload reads the federated token itself, because the SDK's WorkloadIdentityCredential reads a file of any
// size.
func openAzureWorkload(o azcore.ClientOptions) (azcore.TokenCredential, error) {
	tenant := os.Getenv("AZURE_TENANT_ID")
	client := os.Getenv("AZURE_CLIENT_ID")
	path := os.Getenv("AZURE_FEDERATED_TOKEN_FILE")
	if tenant == "" || client == "" || path == "" {
		return nil, errors.New("a variable is not set")
	}
	text, err := userfile.Read(path, azureCredentialBytesMax)
	if err != nil {
		return nil, err
	}
	assertion := strings.TrimSpace(string(text))
	if assertion == "" {
		return nil, fmt.Errorf("%s is empty", path)
	}
	getAssertion := func(context.Context) (string, error) { return assertion, nil }
	options := &azidentity.ClientAssertionCredentialOptions{ClientOptions: o, DisableInstanceDiscovery: true}
	return azidentity.NewClientAssertionCredential(tenant, client, getAssertion, options)
}

func openAzureManaged(o azcore.ClientOptions) (azcore.TokenCredential, error) {
	options := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: o}
	if id := os.Getenv("AZURE_CLIENT_ID"); id != "" {
		options.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(options)
}

// newAzureTokens returns the tokens of the identity that the environment selects. It sends no request.
func newAzureTokens(config *tls.Config) (*tokens, error) {
	id, err := chooseAzureIdentity()
	if err != nil {
		return nil, err
	}
	transport := newTransport(config.Clone())
	transport.DisableKeepAlives = true
	request := policy.TokenRequestOptions{Scopes: []string{azureScope}}
	if id.local {
		// The SDK caches a managed identity's tokens for the whole process. Claims bypass that cache, and are not sent.
		transport.Proxy = nil
		request.Claims = "{}"
	}
	options := azcore.ClientOptions{
		Transport: azureTokenClient{transport},
		Retry:     policy.RetryOptions{MaxRetries: -1, TryTimeout: azureTokenRequestMax},
	}
	if _, err := id.open(options); err != nil {
		return nil, fmt.Errorf("failed to use %s: %s; %s", id.name, firstLine(err.Error()), id.advice)
	}
	return newTokens(func(ctx context.Context) (string, time.Time, error) {
		credential, err := id.open(options)
		if err != nil {
			return "", time.Time{}, id.failure(err)
		}
		token, err := credential.GetToken(ctx, request)
		if err != nil {
			return "", time.Time{}, id.failure(err)
		}
		return token.Token, token.ExpiresOn, nil
	}), nil
}

// failure shortens an error of the SDK to one line. The full text quotes the response, which may hold a token.
func (id azureIdentity) failure(err error) error {
	// The SDK puts the cause of a failed connection on a second line.
	cause := firstLine(strings.Replace(err.Error(), "server response error:\n ", "", 1))
	permanent := true
	if e, ok := errors.AsType[*azidentity.AuthenticationFailedError](err); ok {
		cause, _, _ = strings.Cut(cause, " To troubleshoot")
		permanent = false
		if resp := e.RawResponse; resp != nil {
			var body struct {
				Code        string `json:"error"`
				Description string `json:"error_description"`
			}
			text, _ := runtime.Payload(resp) // without a body, the status is all there is to report
			_ = json.Unmarshal(text, &body)
			description := cmp.Or(body.Description, body.Code, http.StatusText(resp.StatusCode))
			cause = fmt.Sprintf("%s (status %d)", firstLine(description), resp.StatusCode)
			permanent = id.isPermanent(resp.StatusCode, body.Code, body.Description)
		}
	}
	text := fmt.Sprintf("failed to sign in to Azure with %s: %s; %s",
		id.name, strings.TrimSuffix(cause, "."), id.advice)
	if permanent {
		return fmt.Errorf("%w: %s", ErrRefused, text)
	}
	return errors.New(text)
}

// isPermanent reports whether an error response to a request for a token lasts until an operator acts.
func (id azureIdentity) isPermanent(status int, code, description string) bool {
	// OAuth reports an overloaded or failing server by these codes, also with status 400.
	if code == "temporarily_unavailable" || code == "server_error" {
		return false
	}
	if id.federated && azureTokenRejected.MatchString(description) {
		return false
	}
	// A machine's endpoint responds with 404 or 410 while it is being updated.
	return status == http.StatusBadRequest || status == http.StatusUnauthorized || status == http.StatusForbidden
}

// azureTokenClient sends the SDK's requests. It follows no redirect, and limits the size of a response.
type azureTokenClient struct{ transport http.RoundTripper }

// Do implements policy.Transporter.
func (c azureTokenClient) Do(req *http.Request) (*http.Response, error) {
	resp, err := c.transport.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, azureCredentialBytesMax)
	}
	return resp, err
}
