package objects

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"ottla/internal/base/loopback"
	"ottla/internal/security/awsauth"
)

// S3Prefix is the scheme of a bucket location, as in s3://BUCKET/PREFIX.
const S3Prefix = "s3://"

// S3 keeps objects in a bucket, below a prefix.
//
// It uses the AWS SDK's signer, but not its S3 client. A commit, an ownership check and a takeover each depend on a
// single response, so S3 must validate the root element, the range, and whether a 404 is about the object. It must also
// observe progress, and leave all retries to its callers. Wrapping a client to do that would take no less code. S3
// builds Amazon's host names itself, and does not support access point ARNs.
type S3 struct {
	bucket, prefix string
	addresses      *addresses
	credentials    *awsauth.Cache
	signer         *v4.Signer
	transport      http.RoundTripper
	usesCRC        atomic.Bool // see TryCRC

	// What responses have shown of the bucket's settings.
	expiration                   atomic.Pointer[s3Expiration]
	sawVersion, wroteUnversioned atomic.Bool
	sawNullVersion               atomic.Bool
	writtenWithID                atomic.Pointer[string] // the last object whose write returned a version id
	readLackedID                 atomic.Bool            // whether a read of such an object has returned none
	versionedWhenRead            atomic.Pointer[bool]   // nil until the setting itself has been read
	sawTiered                    atomic.Bool            // whether a listing has had an object in Intelligent-Tiering
	archived                     archivedObject

	versionRules atomic.Pointer[[]string] // see s3Lifecycle.versionRules; nil unless the last reading has succeeded
	announcing   sync.Mutex               // makes concurrent uploads share one reading of the rules
}

// NewS3 returns the store at location. It reads the credentials, endpoint, region, CA bundle and addressing style from
// the standard AWS environment variables and files.
func NewS3(location string) (*S3, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(location, S3Prefix), "/")
	if !bucketName.MatchString(bucket) || strings.Contains(bucket, "..") {
		return nil, errors.New("the location must be s3://BUCKET or s3://BUCKET/PREFIX, where BUCKET is 3 to 63 letters, digits, dots and hyphens; set the server in AWS_ENDPOINT_URL, and the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if strings.HasSuffix(bucket, "--x-s3") {
		return nil, fmt.Errorf("%w: S3 Express directory buckets do not list objects in order; use a general purpose bucket", ErrUnfit)
	}
	config, err := loadAWSConfig(context.Background())
	if err != nil {
		return nil, err
	}
	settings, err := settingsOf(config)
	if err != nil {
		return nil, err
	}
	s := &S3{
		bucket:      bucket,
		prefix:      cleanPrefix(prefix),
		credentials: awsauth.NewCache(loadCredentials, 0),
		transport:   newTransport(tlsConfigOf(config)),
		// Unlike other AWS services, S3 expects the path to be escaped only once.
		signer: v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }),
	}
	s.addresses, err = newAddresses(settings, bucket)
	return s, err
}

// OnLoopback reports whether the endpoint is a loopback address.
func (s *S3) OnLoopback() bool {
	return loopback.IsHost((&url.URL{Host: s.addresses.current().host}).Hostname())
}

// expiry implements expiring.
func (s *S3) expiry() string {
	if last := s.expiration.Load(); last != nil {
		return last.rule
	}
	return ""
}

// s3Request is a request for an object, or for the bucket if key is empty.
type s3Request struct {
	method, key string
	query       url.Values
	header      http.Header
	body        []byte
}

// send sends a request without retries, and returns the response if its status is 2xx. Any other status results in a
// *serverError.
func (s *S3) send(ctx context.Context, r s3Request) (*http.Response, error) {
	resp, err := s.sendTo(ctx, s.addresses.current(), r)
	if errors.Is(err, errMoved) {
		resp, err = s.sendTo(ctx, s.addresses.current(), r)
	}
	return resp, err
}

func (s *S3) sendTo(ctx context.Context, at address, r s3Request) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	req, err := s.signed(httptrace.WithClientTrace(ctx, trace), at, r)
	if err != nil {
		return nil, err
	}
	resp, err := roundTrip(s.transport, req, r.method == http.MethodGet && r.key != "", r.body)
	if err != nil {
		err = connectionError(at.String(), err, "AWS_ENDPOINT_URL", "AWS_CA_BUNDLE")
		if !connected.Load() && !errors.Is(err, ErrRefused) {
			s.addresses.unreachable(at)
		}
		return nil, err
	}
	if resp.StatusCode/100 == 2 {
		return resp, s.addresses.responded(at, "")
	}
	defer resp.Body.Close()
	// Ignore read errors, because a server that rejects a request early may reset the connection.
	text, _ := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	e := s.serverError(resp.StatusCode, text)
	e.isHTML = isHTML(resp, text)
	e.Region = cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), e.Region)
	if err := s.addresses.responded(at, e.Region); err != nil {
		return nil, err
	}
	if errors.Is(e, ErrRefused) {
		s.credentials.Rejected()
	}
	return nil, e
}

// signed returns the signed HTTP request, without its body. The signature covers an object's content through
// its checksum, because SHA-256 took more than half of a busy broker's CPU time.
func (s *S3) signed(ctx context.Context, at address, r s3Request) (*http.Request, error) {
	credentials, err := s.credentials.Get(ctx)
	if err != nil {
		return nil, err
	}
	u := &url.URL{Scheme: at.scheme, Host: at.host, Path: "/" + s.bucket + "/" + r.key, RawQuery: r.query.Encode()}
	if at.virtual {
		u.Host = s.bucket + "." + at.host
		u.Path = "/" + r.key
	}
	u.RawPath = httpbinding.EscapePath(u.Path, false)
	req := &http.Request{
		Method:        r.method,
		URL:           u,
		Host:          u.Host,
		Header:        http.Header{},
		ContentLength: int64(len(r.body)),
	}
	maps.Copy(req.Header, r.header)
	if r.method != http.MethodGet && req.Header.Get(crcHeader) == "" {
		setMD5(req.Header, r.body)
	}
	hash := "UNSIGNED-PAYLOAD" // An upload has one of the checksums above instead.
	if r.method != http.MethodPut {
		sum := sha256.Sum256(r.body)
		hash = hex.EncodeToString(sum[:])
	}
	req.Header.Set("X-Amz-Content-Sha256", hash)
	return req.WithContext(ctx), s.signer.SignHTTP(ctx, credentials, req, hash, "s3", at.region, time.Now())
}

// Create implements Store.
func (s *S3) Create(ctx context.Context, name string, data []byte) error {
	err := s.put(ctx, name, data, http.Header{"If-None-Match": {"*"}})
	if e, ok := errors.AsType[*serverError](err); ok && e.status == http.StatusPreconditionFailed {
		return fmt.Errorf("%s: %w", name, fs.ErrExist)
	}
	return err
}

// Put implements Store.
func (s *S3) Put(ctx context.Context, name string, data []byte) error {
	return s.put(ctx, name, data, http.Header{})
}

func (s *S3) put(ctx context.Context, name string, data []byte, header http.Header) error {
	withCRC := s.usesCRC.Load()
	if withCRC {
		setCRC(header, data)
	}
	response, err := s.upload(ctx, name, data, header)
	if withCRC && concernsChecksum(err) {
		s.usesCRC.Store(false) // The retry uses MD5.
	}
	if err != nil {
		return err
	}
	unverified := withCRC && response.Get(crcHeader) != header.Get(crcHeader)
	if unverified {
		s.usesCRC.Store(false)
	}
	// A response without an ETag may come from a proxy instead of the store.
	if response.Get("Etag") != "" && !unverified {
		return nil
	}
	stored, err := s.Get(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !bytes.Equal(stored, data)) {
		return s.serverError(http.StatusOK, nil)
	}
	return err
}

// upload sends one PUT, and returns the header of its response.
func (s *S3) upload(ctx context.Context, name string, data []byte, header http.Header) (http.Header, error) {
	header.Set("Content-Type", "application/octet-stream")
	resp, err := s.send(ctx, s3Request{method: http.MethodPut, key: s.prefix + name, header: header, body: data})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	if err != nil {
		return nil, s.incomplete(err)
	}
	if len(bytes.TrimSpace(text)) > 0 {
		return nil, s.serverError(resp.StatusCode, text)
	}
	s.noteExpiration(ctx, name, len(data) == 0, resp.Header)
	s.noteWrittenVersion(name, resp.Header)
	return resp.Header, nil
}

// Get implements Store.
func (s *S3) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	r := s3Request{method: http.MethodGet, key: s.prefix + name}
	if want := byteRange(off, n); want != "" {
		r.header = http.Header{"Range": {want}}
	}
	resp, err := s.send(ctx, r)
	if e, ok := errors.AsType[*serverError](err); ok {
		switch {
		case e.status == http.StatusNotFound && e.Code == "NoSuchKey":
			return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
		case e.status == http.StatusRequestedRangeNotSatisfiable && r.header != nil && !e.isHTML:
			return nil, nil // the object exists, but has no bytes at off
		}
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	s.noteReadVersion(name, resp.Header)
	data, err := s.readObject(ctx, resp, name, off, n)
	if n >= 0 {
		data = data[:min(n, int64(len(data)))]
	}
	return data, err
}

// readObject reads the response to a request for n bytes at off. It may return more than n bytes. It fails if the
// response is incomplete or is not the object's content.
func (s *S3) readObject(ctx context.Context, resp *http.Response, name string, off, n int64) ([]byte, error) {
	at := s.addresses.current().String()
	data, err := readBody(at, resp)
	if err != nil {
		return nil, err
	}
	if isPartial(resp) {
		size, err := checkPartial(at, resp, int64(len(data)), off, n)
		if err != nil {
			return nil, err
		}
		if err := s.rejectHTML(ctx, resp, name, nil, size); err != nil {
			return nil, err
		}
		return data, nil
	}
	if (resp.Header.Get("Etag") == "" && resp.Header.Get("Last-Modified") == "") || isErrorDocument(data) {
		return nil, s.serverError(resp.StatusCode, data)
	}
	if err := checkWhole(at, resp); err != nil {
		return nil, err
	}
	if err := s.rejectHTML(ctx, resp, name, data, int64(len(data))); err != nil {
		return nil, err
	}
	return data[min(off, int64(len(data))):], nil // a server may ignore a range
}

// rejectHTML returns an error if a response is a web page, for example from a proxy, instead of the object. A real
// object can also look like HTML, because of its content or a content type set during a restore. Such a response is
// therefore accepted if the bucket lists an object of that name and size. A size of 0 means unknown.
func (s *S3) rejectHTML(ctx context.Context, resp *http.Response, name string, body []byte, size int64) error {
	if !isHTML(resp, body) {
		return nil
	}
	listed, err := s.List(ctx, name, "", 1)
	if err != nil {
		return err
	}
	found := len(listed) > 0 && listed[0].Name == name
	if !found || (size > 0 && listed[0].Size != size) {
		return s.serverError(resp.StatusCode, nil)
	}
	return nil
}

// listPage is the response to ListObjectsV2.
type listPage struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	EncodingType          string
	IsTruncated           bool
	NextContinuationToken string
	Contents              []struct {
		Key, LastModified string
		StorageClass      string
		Size              int64
	}
}

// List implements Store.
func (s *S3) List(ctx context.Context, prefix, after string, limit int) (out []Object, err error) {
	query := url.Values{"list-type": {"2"}, "encoding-type": {"url"}, "prefix": {s.prefix + prefix}}
	if after != "" {
		query.Set("start-after", s.prefix+after)
	}
	for len(out) < limit {
		query.Set("max-keys", strconv.Itoa(min(limit-len(out), pageMax)))
		var page listPage
		if err := s.document(ctx, s3Request{method: http.MethodGet, query: query}, &page); err != nil {
			return nil, err
		}
		for _, c := range page.Contents {
			if decoded, err := url.QueryUnescape(c.Key); err == nil && page.EncodingType == "url" {
				c.Key = decoded
			}
			modified, err := time.Parse(time.RFC3339, c.LastModified)
			if err != nil {
				modified = time.Now() // an object of unknown age must not look old enough to delete
			}
			s.noteClass(strings.TrimPrefix(c.Key, s.prefix), c.StorageClass)
			out = append(out, Object{strings.TrimPrefix(c.Key, s.prefix), c.Size, modified})
		}
		if !page.IsTruncated || len(out) >= limit {
			break
		}
		if page.NextContinuationToken == "" || page.NextContinuationToken == query.Get("continuation-token") {
			return nil, s.incomplete(errors.New("a truncated listing has no new continuation token"))
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
	return out[:min(len(out), limit)], nil
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, names []string) error {
	for first := 0; first < len(names); first += pageMax {
		end := min(first+pageMax, len(names))
		failed, err := s.deleteObjects(ctx, names[first:end])
		if err != nil {
			return err
		}
		if len(failed) == 0 {
			continue
		}
		partial := &partialDelete{error: &failed[0].serverError}
		for i := first; i < len(names); i++ {
			key := s.prefix + names[i]
			if i >= end || slices.ContainsFunc(failed, func(e keyError) bool { return e.Key == key }) {
				partial.left = append(partial.left, i)
			}
		}
		unsent := len(names) - end
		if len(partial.left) != len(failed)+unsent { // An error for an unknown key may be about any object.
			return partial.error
		}
		partial.advanced = len(partial.left) < len(names)
		return partial
	}
	return nil
}

// keyError is the failure to delete one of the objects of a request.
type keyError struct {
	serverError
	Key string
}

// deleteObjects sends one request, and returns the objects that the server has failed to delete.
func (s *S3) deleteObjects(ctx context.Context, names []string) (failed []keyError, err error) {
	body := bytes.NewBufferString(`<Delete xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	for _, name := range names {
		body.WriteString("<Object><Key>")
		_ = xml.EscapeText(body, []byte(s.prefix+name)) // a buffer never fails
		body.WriteString("</Key></Object>")
	}
	body.WriteString("</Delete>")
	var result struct {
		XMLName xml.Name `xml:"DeleteResult"`
		Error   []keyError
	}
	r := s3Request{
		method: http.MethodPost,
		query:  url.Values{"delete": {""}},
		header: http.Header{"Content-Type": {"application/xml"}},
		body:   body.Bytes(),
	}
	if err := s.document(ctx, r, &result); err != nil {
		return nil, err
	}
	for _, e := range result.Error {
		if e.Code != "NoSuchKey" {
			e.status = http.StatusOK
			e.bucket = s.bucket
			e.endpoint = s.addresses.current()
			failed = append(failed, e)
		}
	}
	return failed, nil
}

// document sends a request and decodes the XML response into result. An unexpected root element is an error.
func (s *S3) document(ctx context.Context, r s3Request, result any) error {
	resp, err := s.send(ctx, r)
	if err != nil {
		return err
	}
	text, err := readDocument(s.addresses.current().String(), resp)
	if err != nil {
		return err
	}
	if xml.Unmarshal(text, result) != nil {
		return s.serverError(resp.StatusCode, text)
	}
	return nil
}
