package objects

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
)

const azureConnectionVariable = "AZURE_STORAGE_CONNECTION_STRING"

// azureAccount is the endpoint of a storage account, and its secret if the environment has one. Errors about these
// settings never quote a value, because a misplaced separator can put the secret into any of them.
type azureAccount struct {
	name     string
	endpoint url.URL // the path is empty, or ends with the account's name as on an emulator
	key      []byte
	sas      url.Values // a shared access signature
}

// loadAzureAccount reads the settings of the named account from the variables that the Azure CLI uses.
func loadAzureAccount(name string) (*azureAccount, error) {
	source := azureConnectionVariable
	fields, err := parseConnectionString(os.Getenv(source))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	a := &azureAccount{name: name}
	if err := a.setEndpoint(fields); err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	key := fields["accountkey"]
	sas := fields["sharedaccesssignature"]
	if key == "" && sas == "" { // A secret in the connection string takes precedence over the separate variables.
		key = strings.TrimSpace(os.Getenv("AZURE_STORAGE_KEY"))
		sas = strings.TrimSpace(os.Getenv("AZURE_STORAGE_SAS_TOKEN"))
		source = "AZURE_STORAGE_SAS_TOKEN"
		if key != "" {
			source = "AZURE_STORAGE_KEY"
		}
		if owner := os.Getenv("AZURE_STORAGE_ACCOUNT"); key+sas != "" && owner != "" && owner != name {
			return nil, fmt.Errorf("%s is for another account: AZURE_STORAGE_ACCOUNT is not %s", source, name)
		}
	}
	switch {
	case key != "":
		if a.key, err = base64.StdEncoding.DecodeString(key); err != nil {
			return nil, fmt.Errorf("%s: the account key is not valid base64; copy all of it", source)
		}
	case a.endpoint.Scheme != "https":
		return nil, fmt.Errorf("%s: an endpoint with http:// needs an AccountKey, because a token or a shared access signature would be sent unencrypted; use https://", azureConnectionVariable)
	case sas != "":
		if a.sas, err = url.ParseQuery(strings.TrimPrefix(sas, "?")); err != nil || a.sas.Get("sig") == "" {
			return nil, fmt.Errorf("%s: the shared access signature is not a query string with the parameter sig; copy all of it", source)
		}
	}
	return a, nil
}

// parseConnectionString returns the fields of a connection string by their lowercase names.
func parseConnectionString(text string) (map[string]string, error) {
	fields := map[string]string{}
	for i, field := range strings.Split(text, ";") {
		field = strings.TrimSpace(field)
		if field == "" {
			continue
		}
		name, value, _ := strings.Cut(field, "=")
		name = strings.ToLower(strings.TrimSpace(name))
		switch name {
		case "accountname", "accountkey", "sharedaccesssignature", "blobendpoint", "defaultendpointsprotocol",
			"endpointsuffix":
		// These fields are stored below.
		case "queueendpoint", "tableendpoint", "fileendpoint",
			"blobsecondaryendpoint", "queuesecondaryendpoint", "tablesecondaryendpoint", "filesecondaryendpoint":
			continue // Ottla uses neither the other services nor a secondary endpoint.
		default:
			return nil, fmt.Errorf("field %d is not understood; use AccountName, AccountKey, SharedAccessSignature, BlobEndpoint, DefaultEndpointsProtocol and EndpointSuffix, as NAME=VALUE with semicolons between them", i+1)
		}
		value = strings.TrimSpace(value)
		if value == "" || fields[name] != "" {
			return nil, fmt.Errorf("field %d (%s) is empty or repeated", i+1, name)
		}
		fields[name] = value
	}
	return fields, nil
}

func (a *azureAccount) setEndpoint(fields map[string]string) error {
	if cmp.Or(fields["accountname"], a.name) != a.name {
		return fmt.Errorf("AccountName is not %s, the account in the store's location; correct one of them", a.name)
	}
	standard := cmp.Or(fields["defaultendpointsprotocol"], "https") + "://" + a.name + ".blob." +
		cmp.Or(fields["endpointsuffix"], "core.windows.net")
	u, err := url.Parse(cmp.Or(fields["blobendpoint"], standard))
	if err != nil || !isAzureEndpoint(u) {
		return errors.New("the endpoint must be https://HOST or https://HOST/ACCOUNT; correct BlobEndpoint, DefaultEndpointsProtocol or EndpointSuffix")
	}
	// The account is in the path or in a host name of Azure. A custom domain does not show it.
	account := strings.Trim(u.Path, "/")
	if label, domain, _ := strings.Cut(strings.ToLower(u.Hostname()), "."); account == "" && isAzureBlobDomain(domain) {
		account = label
	}
	switch {
	case strings.HasSuffix(account, "-secondary"):
		return errors.New("BlobEndpoint is a secondary endpoint, whose data lags behind; use the primary endpoint")
	case account != "" && account != a.name:
		return fmt.Errorf("BlobEndpoint is not the endpoint of %s, the account in the store's location; correct one of them", a.name)
	}
	a.endpoint = url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")}
	return nil
}

// isAzureEndpoint reports whether u consists of only a scheme, a host and a path.
func isAzureEndpoint(u *url.URL) bool {
	validHost := u.Hostname() != "" && !strings.ContainsAny(u.Host, "=,")
	return isHTTPWithoutUser(u) && validHost && u.RawQuery == "" && u.Fragment == ""
}

// isAzureBlobDomain reports whether the hosts in domain are named after accounts, in any of Azure's clouds.
func isAzureBlobDomain(domain string) bool {
	return strings.Contains("."+domain, ".blob.core.") || strings.HasSuffix(domain, "blob.storage.azure.net")
}

// sharedKey returns the Authorization header of a request that is otherwise complete. It follows "Authorize with Shared
// Key" in the reference of the storage services. The signature covers an object's content through its checksum.
func (a *azureAccount) sharedKey(req *http.Request) string {
	length := ""
	if req.ContentLength > 0 {
		length = strconv.FormatInt(req.ContentLength, 10)
	}
	h := req.Header.Get
	lines := []string{
		req.Method, h("Content-Encoding"), h("Content-Language"), length, h("Content-Md5"), h("Content-Type"),
		h("Date"), h("If-Modified-Since"), h("If-Match"), h("If-None-Match"), h("If-Unmodified-Since"), h("Range"),
	}
	// The service sorts names by its own collation, which agrees with byte order for the names that this package sends.
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		if strings.HasPrefix(name, "X-Ms-") {
			lines = append(lines, strings.ToLower(name)+":"+h(name))
		}
	}
	lines = append(lines, "/"+a.name+req.URL.EscapedPath())
	query := req.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		lines = append(lines, strings.ToLower(name)+":"+query.Get(name))
	}
	mac := hmac.New(sha256.New, a.key)
	mac.Write([]byte(strings.Join(lines, "\n")))
	return "SharedKey " + a.name + ":" + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
