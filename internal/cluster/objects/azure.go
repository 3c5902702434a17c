package objects

import (
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"ottla/internal/base/loopback"
)

// azureVersion is the first version of the API in which a listing can start at a name.
const azureVersion = "2026-02-06"

// azureCRCHeader has the checksum of an upload, in the request and in the response.
const azureCRCHeader = "X-Ms-Content-Crc64"

// Azure keeps objects as block blobs in a container of Azure Blob Storage, below a prefix.
type Azure struct {
	container, prefix string
	account           *azureAccount
	endpoint          string  // the endpoint, for messages
	tokens            *tokens // nil if the account has a key or a shared access signature
	transport         http.RoundTripper
	deleter           deleter
	accountChecked    atomic.Bool
	versioned         atomic.Pointer[bool] // whether the last write created a version; nil before the first
	archived          archivedObject
	lastDeletion      atomic.Pointer[azureDeletion]
}

// NewAzure returns the store at location. It reads the endpoint and the credentials from Azure's standard environment
// variables, and sends no request.
func NewAzure(location string) (*Azure, error) {
	return newAzure(location, &tls.Config{MinVersion: tls.VersionTLS12})
}

func newAzure(location string, config *tls.Config) (*Azure, error) {
	form := regexp.MustCompile(`^([a-z0-9]{3,24})/([a-z0-9](?:-?[a-z0-9])+)(/.*)?$`)
	parts := form.FindStringSubmatch(strings.TrimPrefix(location, AzurePrefix))
	if parts == nil || len(parts[2]) < 3 || len(parts[2]) > 63 {
		return nil, errors.New("the location must be azblob://ACCOUNT/CONTAINER or azblob://ACCOUNT/CONTAINER/PREFIX, where ACCOUNT is 3 to 24 lowercase letters and digits, and CONTAINER is 3 to 63 lowercase letters, digits and single hyphens; set a key or another endpoint in " + azureConnectionVariable)
	}
	s := &Azure{container: parts[2], prefix: cleanPrefix(parts[3]), transport: newTransport(config)}
	// Azure alters or rejects such names, and a question mark suggests a pasted shared access signature.
	badCharacter := strings.ContainsAny(s.prefix, `\?`) || strings.ContainsFunc(s.prefix, unicode.IsControl)
	if badCharacter || strings.Contains(s.prefix, "./") {
		return nil, errors.New("the prefix of the location must have no backslash, question mark or control character, and no part that ends with a dot")
	}
	var err error
	if s.account, err = loadAzureAccount(parts[1]); err != nil {
		return nil, err
	}
	s.endpoint = s.account.endpoint.String()
	if s.account.key == nil && s.account.sas == nil {
		s.tokens, err = newAzureTokens(config)
	}
	return s, err
}

// OnLoopback reports whether the endpoint is a loopback address.
func (s *Azure) OnLoopback() bool { return loopback.IsHost(s.account.endpoint.Hostname()) }

// azureRequest is a request for a blob or the container, or for the account if path is "/".
type azureRequest struct {
	method, path string
	query        url.Values
	header       http.Header
	body         []byte
}

func (s *Azure) blobPath(name string) string { return "/" + s.container + "/" + s.prefix + name }

// send sends a request without retries, and returns the response if its status is 2xx. Any other status results in an
// *azureError.
func (s *Azure) send(ctx context.Context, r azureRequest) (*http.Response, error) {
	req, err := s.authorized(ctx, r)
	if err != nil {
		return nil, err
	}
	isObject := r.method == http.MethodGet && r.query == nil
	resp, err := roundTrip(s.transport, req, isObject, r.body)
	if err != nil {
		return nil, connectionError(s.endpoint, err, "BlobEndpoint in "+azureConnectionVariable, "SSL_CERT_FILE")
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	e := s.readError(resp)
	if s.tokens != nil && e.isDenial() {
		s.tokens.rejected()
	}
	return nil, e
}

// authorized returns the HTTP request with its credentials, but without its body.
func (s *Azure) authorized(ctx context.Context, r azureRequest) (*http.Request, error) {
	query := url.Values{}
	maps.Copy(query, s.account.sas)
	maps.Copy(query, r.query)
	if s.account.sas != nil { // Azure then ignores X-Ms-Version, and would use the version of the signature.
		query.Set("api-version", azureVersion)
	}
	u := s.account.endpoint
	u.Path += r.path
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20") // as Microsoft's SDK does
	req := &http.Request{
		Method:        r.method,
		URL:           &u,
		Host:          u.Host,
		ContentLength: int64(len(r.body)),
		Header: http.Header{
			"X-Ms-Version": {azureVersion},
			"X-Ms-Date":    {time.Now().UTC().Format(http.TimeFormat)},
		},
	}
	maps.Copy(req.Header, r.header)
	switch {
	case s.account.key != nil:
		req.Header.Set("Authorization", s.account.sharedKey(req))
	case s.tokens != nil:
		token, err := s.tokens.get(ctx)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req.WithContext(ctx), nil
}

// exchange sends a request whose successful response has the given status and no body, and returns its headers.
func (s *Azure) exchange(ctx context.Context, r azureRequest, status int) (http.Header, error) {
	resp, err := s.send(ctx, r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := readDocument(s.endpoint, resp)
	if err == nil && (resp.StatusCode != status || len(text) > 0) {
		err = s.foreign(resp.StatusCode)
	}
	return resp.Header, err
}

// document sends a GET request and decodes the XML response into result. An unexpected root element is an error.
func (s *Azure) document(ctx context.Context, path string, query url.Values, result any) error {
	resp, err := s.send(ctx, azureRequest{method: http.MethodGet, path: path, query: query})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := readDocument(s.endpoint, resp)
	if err == nil && xml.Unmarshal(text, result) != nil {
		err = s.foreign(resp.StatusCode)
	}
	return err
}

// checkAccount rejects an account with a hierarchical namespace. Once it has passed, it sends no more requests. None of
// the built-in data roles permits its request, so Get and List also look for the marks of such an account. The test at
// startup calls both.
func (s *Azure) checkAccount(ctx context.Context) error {
	if s.accountChecked.Load() {
		return nil
	}
	query := url.Values{"restype": {"account"}, "comp": {"properties"}}
	r := azureRequest{method: http.MethodGet, path: "/" + s.container, query: query}
	header, err := s.exchange(ctx, r, http.StatusOK)
	if e, ok := errors.AsType[*azureError](err); ok && e.code != "" && e.status == http.StatusForbidden {
		// If the credentials are wrong altogether, the caller's own request reports that.
		s.accountChecked.Store(true)
		return nil
	}
	switch {
	case err != nil:
		return err
	case strings.EqualFold(header.Get("X-Ms-Is-Hns-Enabled"), "true"):
		return s.hierarchical()
	case header.Get("X-Ms-Request-Id") == "":
		return s.foreign(http.StatusOK)
	}
	s.accountChecked.Store(true)
	return nil
}

// Create implements Store.
func (s *Azure) Create(ctx context.Context, name string, data []byte) error {
	err := s.put(ctx, name, data, http.Header{"If-None-Match": {"*"}})
	exists := isAzureError(err, http.StatusConflict, "BlobAlreadyExists") ||
		isAzureError(err, http.StatusPreconditionFailed, "ConditionNotMet")
	if exists {
		return fmt.Errorf("%s: %w", name, fs.ErrExist)
	}
	s.deleter.noteWrite(ctx, err)
	return err
}

// Put implements Store.
func (s *Azure) Put(ctx context.Context, name string, data []byte) error {
	return s.put(ctx, name, data, http.Header{})
}

func (s *Azure) put(ctx context.Context, name string, data []byte, header http.Header) error {
	if err := s.checkAccount(ctx); err != nil {
		return err
	}
	// CRC-64 takes less processor time than MD5. The service still computes the MD5 that Get verifies.
	sum := contentCRC64(data)
	header.Set(azureCRCHeader, sum)
	header.Set("Content-Type", "application/octet-stream")
	header.Set("X-Ms-Blob-Type", "BlockBlob")
	r := azureRequest{method: http.MethodPut, path: s.blobPath(name), header: header, body: data}
	got, err := s.exchange(ctx, r, http.StatusCreated)
	if err != nil {
		return err
	}
	storedSum := got.Get(azureCRCHeader)
	wrongSum := storedSum != "" && storedSum != sum
	if got.Get("Etag") == "" || wrongSum {
		return s.foreign(http.StatusCreated)
	}
	s.versioned.Store(new(got.Get("X-Ms-Version-Id") != ""))
	return nil
}

// Get implements Store.
func (s *Azure) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if err := s.checkAccount(ctx); err != nil {
		return nil, err
	}
	r := azureRequest{method: http.MethodGet, path: s.blobPath(name)}
	if span := byteRange(off, n); span != "" {
		r.header = http.Header{"X-Ms-Range": {span}}
	}
	resp, err := s.send(ctx, r)
	switch {
	case isAzureError(err, http.StatusNotFound, "BlobNotFound"):
		return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	case r.header != nil && isAzureError(err, http.StatusRequestedRangeNotSatisfiable, "InvalidRange"):
		return nil, nil // the object exists, but has no bytes at off
	case err != nil:
		return nil, err
	}
	defer resp.Body.Close()
	if err := s.checkBlob(resp.StatusCode, resp.Header); err != nil {
		return nil, err
	}
	data, err := readRange(s.endpoint, resp, off, n)
	if sum := resp.Header.Get("Content-Md5"); err == nil && r.header == nil && sum != "" && sum != contentMD5(data) {
		return nil, fmt.Errorf("the content of %s from %s does not match its checksum", name, s.endpoint)
	}
	return data, err
}

// checkBlob returns an error unless a successful response describes a blob in a flat namespace. An ETag would not show
// that, because web servers send one with their own pages.
func (s *Azure) checkBlob(status int, header http.Header) error {
	switch {
	case header.Get("X-Ms-Resource-Type") != "":
		return s.hierarchical()
	case header.Get("X-Ms-Blob-Type") == "", status != http.StatusOK && status != http.StatusPartialContent:
		return s.foreign(status)
	}
	return nil
}

// azurePage is the response to List Blobs.
type azurePage struct {
	XMLName    xml.Name `xml:"EnumerationResults"`
	NextMarker string
	Blobs      *struct {
		Blob []struct {
			Name struct {
				Text    string `xml:",chardata"`
				Encoded bool   `xml:",attr"` // set for a name that XML cannot hold
			}
			Modified         string `xml:"Properties>Last-Modified"`
			Size             int64  `xml:"Properties>Content-Length"`
			ResourceType     string `xml:"Properties>ResourceType"` // only in a hierarchical namespace
			Tier             string `xml:"Properties>AccessTier"`
			Version          string `xml:"VersionId"` // only in a listing of versions
			IsCurrentVersion bool
			// The other fields describe a soft-deleted blob, which is listed only on request.
			Deleted       bool
			DeletedTime   string `xml:"Properties>DeletedTime"`
			RemainingDays uint16 `xml:"Properties>RemainingRetentionDays"`
		}
	}
}

// List implements Store.
func (s *Azure) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	if err := s.checkAccount(ctx); err != nil {
		return nil, err
	}
	return listPages(s.prefix, prefix, after, limit, func(token string, size int) ([]Object, string, error) {
		query := url.Values{"restype": {"container"}, "comp": {"list"}, "maxresults": {strconv.Itoa(size)}}
		if s.prefix+prefix != "" {
			query.Set("prefix", s.prefix+prefix)
		}
		if after != "" && after >= prefix {
			query.Set("startFrom", s.prefix+after)
		}
		if token != "" {
			query.Set("marker", token)
		}
		return s.listPage(ctx, query)
	})
}

func (s *Azure) listPage(ctx context.Context, query url.Values) (out []Object, next string, err error) {
	var page azurePage
	if err := s.document(ctx, "/"+s.container, query, &page); err != nil {
		return nil, "", err
	}
	if page.Blobs == nil {
		return nil, "", s.foreign(http.StatusOK)
	}
	for _, b := range page.Blobs.Blob {
		if b.ResourceType != "" {
			return nil, "", s.hierarchical()
		}
		if decoded, err := url.QueryUnescape(b.Name.Text); err == nil && b.Name.Encoded {
			b.Name.Text = decoded
		}
		modified, err := http.ParseTime(b.Modified)
		if err != nil {
			modified = time.Now() // an object of unknown age must not look old enough to delete
		}
		s.archived.note(strings.TrimPrefix(b.Name.Text, s.prefix), b.Tier == "Archive")
		out = append(out, Object{Name: b.Name.Text, Size: b.Size, Modified: modified})
	}
	return out, page.NextMarker, nil
}

func (*Azure) pacesDeletes() {}

// Delete implements Store. It works in a hierarchical namespace too, so that the test at startup can clean up.
func (s *Azure) Delete(ctx context.Context, names []string) error {
	return s.deleter.each(ctx, names, func(ctx context.Context, name string) error {
		r := azureRequest{method: http.MethodDelete, path: s.blobPath(name)}
		header, err := s.exchange(ctx, r, http.StatusAccepted)
		switch {
		case isAzureError(err, http.StatusNotFound, "BlobNotFound"):
			return nil
		case err == nil && header.Get("X-Ms-Request-Id") == "":
			return s.foreign(http.StatusAccepted)
		}
		permanent, parseErr := strconv.ParseBool(header.Get("X-Ms-Delete-Type-Permanent"))
		if err == nil && parseErr == nil {
			s.lastDeletion.Store(&azureDeletion{name: name, permanent: permanent, at: time.Now()})
		}
		return err
	})
}
