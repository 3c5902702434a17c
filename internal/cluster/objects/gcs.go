package objects

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"ottla/internal/base/loopback"
)

const (
	gcsEndpoint = "https://storage.googleapis.com"
	// gcsEmulatorVariable names another endpoint, as it does for Google's libraries. It gets no credentials.
	gcsEmulatorVariable = "STORAGE_EMULATOR_HOST"
	// gcsBucketTrust is how long a successful response shows that the bucket exists. It matters only for servers whose
	// 404 does not tell what is missing. Heartbeats are more frequent, so a broker needs no extra request.
	gcsBucketTrust = 5 * time.Second
)

// GCS keeps objects in a bucket of Google Cloud Storage, below a prefix. It uses the JSON API, because Google's S3
// interface ignores If-None-Match on a write.
type GCS struct {
	bucket, prefix string
	endpoint       string
	tokens         *tokens // nil for an emulator
	transport      http.RoundTripper
	deleter        deleter
	bucketSeen     atomic.Pointer[time.Time] // when a response last showed that the bucket exists
	bare404        atomic.Bool               // whether a download has had a 404 that a proxy could have sent
}

// isGCSBucket reports whether name is a valid name of a bucket.
func isGCSBucket(name string) bool {
	validCharacters := strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") == ""
	validEnds := strings.Trim(name, "-_.") == name
	return len(name) >= 3 && len(name) <= 222 && validCharacters && validEnds
}

// isGCSEmulator reports whether u is a valid address of an emulator. Its path may be that of the API.
func isGCSEmulator(u *url.URL) bool {
	extraPath := strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/storage/v1")
	return isHTTPWithoutUser(u) && u.Hostname() != "" && u.RawQuery == "" && extraPath == ""
}

// NewGCS returns the store at location. It looks for credentials at the first request.
func NewGCS(location string) (*GCS, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(location, GCSPrefix), "/")
	if !isGCSBucket(bucket) {
		return nil, errors.New("the location must be gs://BUCKET or gs://BUCKET/PREFIX, where BUCKET is at least 3 lowercase letters, digits, dots, hyphens and underscores; set a file of credentials in " + gcsCredentialsVariable)
	}
	if !utf8.ValidString(prefix) || strings.ContainsFunc(prefix, unicode.IsControl) {
		return nil, errors.New("the PREFIX of gs://BUCKET/PREFIX must be UTF-8 without control characters")
	}
	if strings.Contains(strings.ToLower(prefix), "signature=") { // messages would show it
		return nil, errors.New("the location must be gs://BUCKET/PREFIX, without the query of a signed URL")
	}
	s := &GCS{
		bucket:    bucket,
		prefix:    cleanPrefix(prefix),
		transport: newTransport(&tls.Config{MinVersion: tls.VersionTLS12}),
	}
	host := os.Getenv(gcsEmulatorVariable)
	if host == "" {
		s.endpoint = gcsEndpoint
		s.tokens = newTokens(loadGoogleToken)
		return s, nil
	}
	if !strings.Contains(host, "://") {
		host = "http://" + host
	}
	u, err := url.Parse(host)
	if err != nil || !isGCSEmulator(u) {
		return nil, errors.New(gcsEmulatorVariable + " must be HOST:PORT, http://HOST:PORT or https://HOST:PORT")
	}
	s.endpoint = u.Scheme + "://" + u.Host
	return s, nil
}

// OnLoopback reports whether the endpoint is a loopback address.
func (s *GCS) OnLoopback() bool {
	u, err := url.Parse(s.endpoint)
	return err == nil && loopback.IsHost(u.Hostname())
}

type gcsRequest struct {
	method, path string // the path is escaped
	query        url.Values
	header       http.Header
	body         [][]byte
}

func (s *GCS) bucketPath() string { return "/storage/v1/b/" + s.bucket }

func (s *GCS) objectPath(name string) string {
	// Some servers read a plus sign in a path as a space.
	return s.bucketPath() + "/o/" + strings.ReplaceAll(url.QueryEscape(s.prefix+name), "+", "%20")
}

// send sends a request once, and returns the response if its status is 2xx. Any other status results in a *gcsError.
func (s *GCS) send(ctx context.Context, r gcsRequest) (*http.Response, error) {
	target := s.endpoint + r.path
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, r.method, target, nil)
	if err != nil {
		return nil, err
	}
	if r.header != nil {
		req.Header = r.header
	}
	var token string
	if s.tokens != nil {
		if token, err = s.tokens.get(ctx); err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := roundTrip(s.transport, req, r.query.Get("alt") == "media", r.body...)
	if err != nil {
		if ctx.Err() == nil {
			s.bucketSeen.Store(nil) // an emulator that restarts may lose its buckets
		}
		return nil, connectionError(s.endpoint, err, gcsEmulatorVariable, "SSL_CERT_FILE")
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	// Ignore read errors, because a server that rejects a request early may reset the connection.
	text, _ := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	if token != "" {
		text = bytes.ReplaceAll(text, []byte(token), []byte("TOKEN"))
		if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
			s.tokens.rejected()
		}
	}
	return nil, s.errorOf(resp, text)
}

// document sends a request and decodes the JSON response into result. valid must tell the result from any other JSON,
// such as a proxy's.
func (s *GCS) document(ctx context.Context, r gcsRequest, result any, valid func() bool) error {
	resp, err := s.send(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := readDocument(s.endpoint, resp)
	if err != nil {
		return err
	}
	if json.Unmarshal(text, result) != nil || !valid() {
		return s.foreign(resp)
	}
	s.bucketSeen.Store(new(time.Now()))
	return nil
}

// gcsObject is the metadata of an object.
type gcsObject struct {
	Name    string
	Size    int64 `json:",string"`
	CRC32C  string
	Updated string
}

// Create implements Store.
func (s *GCS) Create(ctx context.Context, name string, data []byte) error {
	err := s.upload(ctx, name, data, url.Values{"ifGenerationMatch": {"0"}})
	// A policy of the organization can cause a 412 too.
	e, ok := errors.AsType[*gcsError](err)
	if ok && e.status == http.StatusPreconditionFailed && e.reason == "conditionNotMet" {
		return fmt.Errorf("%s: %w", name, fs.ErrExist)
	}
	s.deleter.noteWrite(ctx, err)
	return err
}

// Put implements Store.
func (s *GCS) Put(ctx context.Context, name string, data []byte) error {
	return s.upload(ctx, name, data, url.Values{})
}

func (s *GCS) upload(ctx context.Context, name string, data []byte, query url.Values) error {
	key := s.prefix + name
	sum := contentCRC(data)
	// Without cacheControl, caches may serve an object of a public bucket for an hour.
	metadata, err := json.Marshal(map[string]string{"name": key, "crc32c": sum, "cacheControl": "no-store"})
	if err != nil {
		return err
	}
	boundary := rand.Text() // unpredictable, so that no record can contain it
	head := fmt.Appendf(nil, "--%s\r\nContent-Type: application/json; charset=UTF-8\r\n\r\n%s\r\n"+
		"--%[1]s\r\nContent-Type: application/octet-stream\r\n\r\n", boundary, metadata)
	query.Set("uploadType", "multipart")
	query.Set("name", key)
	query.Set("fields", "name,size,crc32c")
	r := gcsRequest{
		method: http.MethodPost,
		path:   "/upload" + s.bucketPath() + "/o",
		query:  query,
		header: http.Header{"Content-Type": {"multipart/related; boundary=" + boundary}},
		body:   [][]byte{head, data, []byte("\r\n--" + boundary + "--\r\n")},
	}
	var o gcsObject
	isStored := func() bool { return o.Name == key && o.Size == int64(len(data)) && o.CRC32C == sum }
	return s.aboutBucket(s.document(ctx, r, &o, isStored))
}

// Get implements Store.
func (s *GCS) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if n == 0 && s.bare404.Load() {
		return nil, s.stat(ctx, name) // a proof of ownership then takes one request, not two
	}
	r := gcsRequest{method: http.MethodGet, path: s.objectPath(name), query: url.Values{"alt": {"media"}}}
	if want := byteRange(off, n); want != "" {
		r.header = http.Header{"Range": {want}}
	}
	resp, err := s.send(ctx, r)
	if e, ok := errors.AsType[*gcsError](err); ok {
		switch {
		case e.status == http.StatusRequestedRangeNotSatisfiable && e.fromService && r.header != nil:
			return nil, nil // the object exists, but has no bytes at off
		case e.status == http.StatusNotFound && !e.fromService:
			// An emulator's 404 for a download looks like a proxy's. For the metadata, it sends an error document.
			s.bare404.Store(true)
			if err := s.stat(ctx, name); err != nil || n == 0 {
				return nil, err
			}
			if e.isBare { // the object may be newer than the 404
				return nil, fmt.Errorf("%w: %s exists, but its download had status 404", errBusy, name)
			}
			return nil, e
		}
	}
	if err != nil {
		return nil, s.aboutObject(ctx, name, err)
	}
	defer resp.Body.Close()
	return s.readObject(resp, name, off, n)
}

func (s *GCS) readObject(resp *http.Response, name string, off, n int64) ([]byte, error) {
	if resp.Header.Get("X-Goog-Generation") == "" {
		return nil, s.foreign(resp)
	}
	data, err := readRange(s.endpoint, resp, off, n)
	if err != nil {
		return nil, err
	}
	// The checksum is that of the whole object, as it is stored.
	hashes := strings.Join(resp.Header.Values("X-Goog-Hash"), ",")
	asStored := off == 0 && n < 0 && resp.Header.Get("X-Goog-Stored-Content-Encoding") != "gzip"
	if asStored && strings.Contains(hashes, "crc32c=") && !strings.Contains(hashes, "crc32c="+contentCRC(data)) {
		return nil, fmt.Errorf("%s sent content for %s that does not match its checksum", s.endpoint, name)
	}
	return data, nil
}

// stat returns nil if an object exists, and fs.ErrNotExist if it does not.
func (s *GCS) stat(ctx context.Context, name string) error {
	var o gcsObject
	r := gcsRequest{method: http.MethodGet, path: s.objectPath(name), query: url.Values{"fields": {"name"}}}
	return s.aboutObject(ctx, name, s.document(ctx, r, &o, func() bool { return o.Name == s.prefix+name }))
}

// aboutObject turns the error of a request for an object into fs.ErrNotExist, if it proves that the object is missing
// from a bucket that exists.
func (s *GCS) aboutObject(ctx context.Context, name string, err error) error {
	e, ok := errors.AsType[*gcsError](err)
	if !ok || e.status != http.StatusNotFound || !e.fromService {
		return err
	}
	missing := fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	// A message that names the object is not about the bucket.
	if e.message == "No such object: "+s.bucket+"/"+s.prefix+name {
		return missing
	}
	// This one does not tell what is missing, but the bucket has just been seen.
	if e.message == "Not Found" && e.reason == "notFound" && s.sawBucketRecently() {
		return missing
	}
	// Listings are strongly consistent, and fail if the bucket is missing.
	listed, err := s.List(ctx, name, "", 1)
	if err != nil {
		return err
	}
	if len(listed) > 0 && listed[0].Name == name {
		return fmt.Errorf("%w: %s is listed, but a request for it had status 404", errBusy, name)
	}
	return missing
}

// sawBucketRecently reports whether a response within gcsBucketTrust has shown that the bucket exists.
func (s *GCS) sawBucketRecently() bool {
	seen := s.bucketSeen.Load()
	return seen != nil && time.Since(*seen) < gcsBucketTrust
}

// aboutBucket marks a 404 for a request that needs no object as a missing bucket.
func (s *GCS) aboutBucket(err error) error {
	if e, ok := errors.AsType[*gcsError](err); ok && e.status == http.StatusNotFound && e.fromService {
		e.noBucket = true
		s.bucketSeen.Store(nil)
	}
	return err
}

// List implements Store.
func (s *GCS) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	query := url.Values{"prefix": {s.prefix + prefix}, "fields": {"kind,nextPageToken,items(name,size,updated)"}}
	if after != "" {
		query.Set("startOffset", s.prefix+after)
	}
	return listPages(s.prefix, prefix, after, limit, func(token string, size int) ([]Object, string, error) {
		query.Set("maxResults", strconv.Itoa(min(size, pageMax)))
		if token != "" {
			query.Set("pageToken", token)
		}
		var page struct {
			Kind, NextPageToken string
			Items               []gcsObject
		}
		r := gcsRequest{method: http.MethodGet, path: s.bucketPath() + "/o", query: query}
		// An empty listing has no items, so only its kind tells it from other JSON.
		if err := s.document(ctx, r, &page, func() bool { return page.Kind == "storage#objects" }); err != nil {
			return nil, "", s.aboutBucket(err)
		}
		out := make([]Object, len(page.Items))
		for i, o := range page.Items {
			modified, err := time.Parse(time.RFC3339, o.Updated)
			if err != nil {
				modified = time.Now() // an object of unknown age must not look old enough to delete
			}
			out[i] = Object{Name: o.Name, Size: o.Size, Modified: modified}
		}
		return out, page.NextPageToken, nil
	})
}

func (*GCS) pacesDeletes() {}

// Delete implements Store.
func (s *GCS) Delete(ctx context.Context, names []string) error {
	return s.deleter.each(ctx, names, func(ctx context.Context, name string) error {
		resp, err := s.send(ctx, gcsRequest{method: http.MethodDelete, path: s.objectPath(name)})
		if err != nil {
			if err = s.aboutObject(ctx, name, err); errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		}
		defer resp.Body.Close()
		text, err := readDocument(s.endpoint, resp)
		// Google responds with 204, and fake-gcs-server with a JSON null.
		if err == nil && resp.StatusCode != http.StatusNoContent && string(bytes.TrimSpace(text)) != "null" {
			return s.foreign(resp)
		}
		return err
	})
}
