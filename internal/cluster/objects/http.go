package objects

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"unicode"

	"ottla/internal/base/certfault"
)

// allocateMax limits the buffer that is preallocated for a response, in bytes.
const allocateMax = 64 << 20

// documentBytesMax is the maximum size of an XML or JSON response. A listing page with the longest possible names takes
// about 4 MB.
const documentBytesMax = 16 << 20

// cleanPrefix returns the prefix of a location as it precedes names: empty, or with one final slash. Not all servers
// preserve double slashes.
func cleanPrefix(prefix string) string {
	prefix = strings.Trim(path.Clean("/"+prefix), "/")
	if prefix != "" {
		prefix += "/"
	}
	return prefix
}

// roundTrip sends req once, follows no redirect, and reports the progress of both bodies to the Observer. The body of
// the request is the concatenation of parts, which are not copied. The caller may reuse them once it has closed the
// response, or after an error. isObject tells whether a successful response is the content of an object.
func roundTrip(transport http.RoundTripper, req *http.Request, isObject bool, parts ...[]byte) (*http.Response, error) {
	body := &upload{parts: parts, progress: progressOf(req.Context())}
	req.ContentLength = 0
	for _, part := range parts {
		req.ContentLength += int64(len(part))
	}
	if req.ContentLength > 0 {
		req.Body, _ = body.open() // never fails
		req.GetBody = body.open
	}
	req.Header.Set("User-Agent", "ottla")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		body.release()
		return nil, err
	}
	body.progress(0)
	resp.Body = download{resp.Body, body.progress, body, isObject && resp.StatusCode/100 == 2}
	return resp, nil
}

// connectionError adds the endpoint to an error of roundTrip. It wraps ErrRefused if the cause is a wrong TLS setting,
// which retries cannot fix. The advice names the settings for the endpoint and for the CA.
func connectionError(at string, err error, endpointSetting, caSetting string) error {
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(record.RecordHeader[:]) == "HTTP/" {
		return fmt.Errorf("%w: %s does not use TLS; %s must begin with http://", ErrRefused, at, endpointSetting)
	}
	advice := certfault.Advice{
		Server: at,
		Trust:  "to trust a private CA, set " + caSetting + " to its certificate file",
		Name:   "set " + endpointSetting + " to a name that the certificate has, and check for a proxy in between",
	}
	if untrusted := advice.Explain(err); untrusted != nil {
		return fmt.Errorf("%w: %w", ErrRefused, untrusted)
	}
	return fmt.Errorf("%s: %w", at, asFailure(err))
}

// incomplete returns the error for a response that ended early.
func incomplete(at string, err error) error {
	return fmt.Errorf("the response from %s is incomplete: %w", at, err)
}

// byteRange returns the value of the Range header for the arguments of Store.Get, or "" for the whole object.
func byteRange(off, n int64) string {
	switch {
	case n >= 0:
		return fmt.Sprintf("bytes=%d-%d", off, off+max(n, 1)-1) // an HTTP range cannot be empty
	case off > 0:
		return fmt.Sprintf("bytes=%d-", off)
	}
	return ""
}

// readRange reads a successful response to a request with byteRange(off, n), and returns the result of Store.Get. The
// caller must check that the response comes from the store.
func readRange(at string, resp *http.Response, off, n int64) ([]byte, error) {
	data, err := readBody(at, resp)
	if err != nil {
		return nil, err
	}
	if isPartial(resp) {
		_, err = checkPartial(at, resp, int64(len(data)), off, n)
	} else {
		// a server may ignore a range
		data = data[min(off, int64(len(data))):]
		err = checkWhole(at, resp)
	}
	if err != nil {
		return nil, err
	}
	if n >= 0 {
		data = data[:min(n, int64(len(data)))]
	}
	return data, nil
}

func readBody(at string, resp *http.Response) ([]byte, error) {
	b := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), allocateMax)+bytes.MinRead))
	if _, err := b.ReadFrom(resp.Body); err != nil {
		return nil, incomplete(at, err)
	}
	return b.Bytes(), nil
}

func isPartial(resp *http.Response) bool {
	return resp.Header.Get("Content-Range") != "" || resp.StatusCode == http.StatusPartialContent
}

// checkPartial checks that a partial response of got bytes is the requested range. It returns the size of the object,
// or 0 if that is unknown.
func checkPartial(at string, resp *http.Response, got, off, n int64) (size int64, err error) {
	var first, last int64
	contentRange := resp.Header.Get("Content-Range")
	parsed, _ := fmt.Sscanf(contentRange, "bytes %d-%d/%d", &first, &last, &size) // the size may be "*"
	describesBody := parsed >= 2 && first == off && last-first+1 == got
	reachesEnd := parsed == 3 && last == size-1
	hasAllRequested := n >= 0 && got >= n
	complete := reachesEnd || hasAllRequested
	if !describesBody || !complete {
		return 0, fmt.Errorf("%s sent %d bytes with Content-Range %q in response to a request for %d bytes at offset %d", at, got, contentRange, n, off)
	}
	return size, nil
}

// checkWhole rejects a response whose end cannot be told from a broken connection.
func checkWhole(at string, resp *http.Response) error {
	if resp.ContentLength < 0 && len(resp.TransferEncoding) == 0 {
		return incomplete(at, errors.New("missing Content-Length header"))
	}
	return nil
}

// readDocument reads and closes a response that is not an object.
func readDocument(at string, resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, documentBytesMax))
	if err != nil {
		return nil, incomplete(at, err)
	}
	return text, nil
}

// emptyPagesMax is how many successive pages without an object a listing may have. Stores send such pages while they
// skip deleted objects.
const emptyPagesMax = 10000

// pageFunc requests a page of at most size objects, with their full names. token is empty for the first page, and next
// for the last.
type pageFunc func(token string, size int) (page []Object, next string, err error)

// listPages implements Store.List for a server whose listings start at a name, not after it. root is the prefix of the
// location. fetch must ask for the names that begin with root+prefix, from root+after on.
func listPages(root, prefix, after string, limit int, fetch pageFunc) ([]Object, error) {
	var out []Object
	last := root + after
	token := ""
	empty := 0
	for len(out) < limit {
		size := min(limit-len(out), pageMax)
		if len(out) == 0 && after != "" {
			size++ // leave room for after itself
		}
		page, next, err := fetch(token, size)
		if err != nil {
			return nil, err
		}
		empty++
		for _, o := range page {
			switch {
			case len(out) == 0 && o.Name == last: // also drops the placeholder that consoles create for a folder
				continue
			case !strings.HasPrefix(o.Name, root+prefix):
				return nil, badListing("the store ignores the prefix of a listing")
			case len(out) == 0 && o.Name < last:
				return nil, badListing("the store ignores the name at which a listing should start")
			case o.Name <= last:
				return nil, badListing(unordered)
			}
			last = o.Name
			o.Name = o.Name[len(root):]
			empty = 0
			out = append(out, o)
		}
		if next == "" {
			break
		}
		if len(out) < limit && (next == token || empty >= emptyPagesMax) {
			return nil, errors.New("the store sends pages of a listing that does not advance")
		}
		token = next
	}
	return out[:min(len(out), limit)], nil
}

// badListing wraps ErrRefused too, because a retry would get the same listing.
func badListing(cause string) error { return fmt.Errorf("%w: %w", ErrRefused, unfit("%s", cause)) }

// isHTTPWithoutUser reports whether u has the scheme http or https, and no user info.
func isHTTPWithoutUser(u *url.URL) bool {
	return (u.Scheme == "http" || u.Scheme == "https") && u.User == nil
}

// excerpt returns the start of a server's text as one line that is safe for a terminal.
func excerpt(text string) string {
	isSeparator := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	words := strings.FieldsFunc(fmt.Sprintf("%.300s", text), isSeparator)
	return strings.Join(words, " ")
}
