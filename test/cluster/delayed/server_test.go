package delayed

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/cluster/objects"
)

// offline returns a server without a port, for use with do.
func offline(t *testing.T, dir string, delays Delays) *Server {
	t.Helper()
	f, err := openFiles(dir)
	if err != nil {
		t.Fatal(err)
	}
	return &Server{delays: delays, files: f, counts: Counts{}}
}

// do passes one request to the server's handler, and returns the response. The last arguments are pairs of a header
// name and its value.
func do(s *Server, method, target, body string, header ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	s.serve(w, r)
	return w
}

func TestRequests(t *testing.T) {
	s := offline(t, t.TempDir(), Delays{})
	chunked := func(kind string) []string {
		return []string{"X-Amz-Content-Sha256", "STREAMING-" + kind, "X-Amz-Decoded-Content-Length", "5"}
	}
	for _, c := range []struct {
		method, target, body string
		header               []string
		status               int
		want                 string // the body, or the code of an error
	}{
		{"PUT", "/ottla/a/1?x-id=PutObject", "0123456789", []string{"If-None-Match", "*"}, 200, ""},
		{"PUT", "/ottla/a/1", "other", []string{"If-None-Match", "*"}, 412, "PreconditionFailed"},
		{"GET", "/ottla/a/1", "", nil, 200, "0123456789"},
		{"GET", "/ottla/a/1", "", []string{"Range", "bytes=2-4"}, 206, "234"},
		{"GET", "/ottla/a/1", "", []string{"Range", "bytes=8-99"}, 206, "89"},
		{"GET", "/ottla/a/1", "", []string{"Range", "bytes=7-"}, 206, "789"},
		{"GET", "/ottla/a/1", "", []string{"Range", "bytes=-1"}, 206, "9"},
		{"GET", "/ottla/a/1", "", []string{"Range", "bytes=10-"}, 416, "InvalidRange"},
		{"GET", "/ottla/a", "", nil, 404, "NoSuchKey"},
		{"GET", "/other/a/1", "", nil, 404, "NoSuchBucket"},
		{"PUT", "/ottla/a/1", "2;chunk-signature=00\r\nab\r\n3;chunk-signature=00\r\ncde\r\n0;chunk-signature=00\r\n\r\n", chunked("AWS4-HMAC-SHA256-PAYLOAD"), 200, ""},
		{"GET", "/ottla/a/1", "", nil, 200, "abcde"},
		{"PUT", "/ottla/a/1", "5\r\nfghij\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n", chunked("UNSIGNED-PAYLOAD-TRAILER"), 200, ""},
		{"PUT", "/ottla/a/1", "5\r\nkl", chunked("UNSIGNED-PAYLOAD-TRAILER"), 400, "IncompleteBody"},
		{"PUT", "/ottla/a/1", "123456780", []string{crcHeader, "4waSgw=="}, 400, "BadDigest"},
		{"GET", "/ottla/a/1", "", nil, 200, "fghij"},
		{"PUT", "/ottla/a/1", "123456789", []string{crcHeader, "4waSgw=="}, 200, ""}, // the check value of CRC-32C
		{"PUT", "/ottla/a/../b", "", nil, 400, "InvalidArgument"},
		{"POST", "/ottla/a/1?uploads", "", nil, 501, "NotImplemented"},
		{"POST", "/ottla?delete", "<Delete></Delete>", nil, 400, "MalformedXML"},
		{"GET", "/ottla/?location", "", nil, 200, xml.Header + `<LocationConstraint xmlns="http://s3.amazonaws.com/doc/2006-03-01/"></LocationConstraint>`},
		{"DELETE", "/ottla/a/1", "", nil, 204, ""},
		{"DELETE", "/ottla/a/1", "", nil, 204, ""},
		{"GET", "/ottla/a/1", "", nil, 404, "NoSuchKey"},
	} {
		w := do(s, c.method, c.target, c.body, c.header...)
		got := w.Body.String()
		if e := (s3Error{}); xml.Unmarshal(w.Body.Bytes(), &e) == nil {
			got = e.Code
		}
		if w.Code != c.status || got != c.want {
			t.Errorf("%s %s %q: got %d %q, want %d %q", c.method, c.target, c.header, w.Code, got, c.status, c.want)
		}
	}
}

func TestDelaysAndCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := offline(t, t.TempDir(), S3())
		do(s, "PUT", "/ottla/log/1", "earlier")
		earlier, start := s.Counts(), time.Now()
		do(s, "PUT", "/ottla/data/1/1", strings.Repeat("x", 5<<19))
		if took := time.Since(start); took != 80*time.Millisecond {
			t.Errorf("a PUT of 2.5 MiB took %s", took)
		}
		start = time.Now()
		do(s, "GET", "/ottla/data/1/1", "", "Range", "bytes=1-100")
		do(s, "GET", "/ottla/secret", "")
		do(s, "GET", "/ottla?list-type=2&prefix=v/12/log/", "")
		if took := time.Since(start); took != 75*time.Millisecond {
			t.Errorf("three other requests took %s", took)
		}
		want := Counts{{Put, "data/"}: {1, 5 << 19}, {Get, "data/"}: {1, 100}, {Get, ""}: {1, 0}, {List, "log/"}: {1, 0}}
		if got := s.Counts().Since(earlier); !maps.Equal(got, want) || got.Total(Get) != (Count{2, 100}) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestOneCreateWins(t *testing.T) {
	s := offline(t, t.TempDir(), Delays{Put: time.Millisecond})
	var winners atomic.Int32
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			if do(s, "PUT", "/ottla/log/1", "x", "If-None-Match", "*").Code == http.StatusOK {
				winners.Add(1)
			}
		})
	}
	all.Wait()
	if winners.Load() != 1 {
		t.Errorf("%d creates succeeded", winners.Load())
	}
}

// TestWithTheBrokersClient tests the server with Ottla's own S3 client. It uses a key prefix that needs URL encoding,
// and more objects than fit in one page of a listing. The objects are written as files before the server starts.
func TestWithTheBrokersClient(t *testing.T) {
	const prefix = "a b+ü"
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, prefix, "log"), 0o755); err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range keysMax + 10 {
		names = append(names, fmt.Sprintf("log/%04d", i))
		if err := os.WriteFile(filepath.Join(dir, prefix, names[i]), []byte("x"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s, store := startWithClient(t, dir, prefix)
	ctx := t.Context()
	if err := store.Create(ctx, "secret", []byte("0123")); err != nil {
		t.Fatal(err)
	}
	if err := store.Create(ctx, "secret", nil); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second create: %v", err)
	}
	if data, err := store.Get(ctx, "secret", 1, 2); string(data) != "12" || err != nil {
		t.Errorf("get: %q, %v", data, err)
	}
	if data, err := os.ReadFile(filepath.Join(dir, prefix, "secret")); string(data) != "0123" || err != nil {
		t.Errorf("the file: %q, %v", data, err)
	}
	list, err := store.List(ctx, "log/", names[4], 2*keysMax)
	same := func(o objects.Object, name string) bool { return o.Name == name && o.Size == 1 && !o.Modified.IsZero() }
	if pages := s.Counts().Total(List).Requests; err != nil || !slices.EqualFunc(list, names[5:], same) || pages != 2 {
		t.Errorf("list: %d objects in %d pages, %v", len(list), pages, err)
	}
	if err := store.Delete(ctx, append(names, "missing")); err != nil || s.Size("") != 4 {
		t.Errorf("delete: %d bytes are left, %v", s.Size(""), err)
	}
	if _, err := store.Get(ctx, names[0], 0, -1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("get of a deleted object: %v", err)
	}
}

func startWithClient(t *testing.T, dir, prefix string) (*Server, objects.Store) {
	t.Helper()
	s, err := Start(dir, 0, Delays{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	for _, variable := range os.Environ() {
		if key, _, _ := strings.Cut(variable, "="); strings.HasPrefix(key, "AWS_") {
			t.Setenv(key, "")
		}
	}
	for _, variable := range Env(s.URL) {
		key, value, _ := strings.Cut(variable, "=")
		t.Setenv(key, value)
	}
	store, _, err := objects.Open("s3://" + Bucket + "/" + prefix)
	if err != nil {
		t.Fatal(err)
	}
	return s, store
}
