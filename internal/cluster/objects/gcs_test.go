package objects

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/metrics"
)

func TestGCS(t *testing.T) {
	for _, vague := range []bool{false, true} {
		f, _ := newFakeGCS(t)
		f.change(func() { f.vague = vague })
		s := mustGCS(t, "gs://orders//a b+c&d%/é?#/")
		testStoreContract(t, s)
		if err := check(t, s); err != nil || !s.OnLoopback() {
			t.Errorf("vague %v: %v", vague, err)
		}
	}
}

func TestGCSLocations(t *testing.T) {
	for _, c := range []struct{ location, host, want string }{
		{"gs://orders", "", "https://storage.googleapis.com"},
		{"gs://my_orders.example.com/a", "localhost:4443", "http://localhost:4443"},
		{"gs://orders/a", "https://[::1]:4443/storage/v1/", "https://[::1]:4443"},
		{"gs:///a", "", "must be gs://BUCKET"},
		{"gs://Orders", "", "must be gs://BUCKET"},
		{"gs://key:secret@orders", "", "must be gs://BUCKET"},
		{"gs://orders/a\nb", "", "control characters"},
		{"gs://orders", "ftp://localhost", "STORAGE_EMULATOR_HOST must be"},
		{"gs://orders", "http://key:secret@localhost", "STORAGE_EMULATOR_HOST must be"},
	} {
		t.Setenv(gcsEmulatorVariable, c.host)
		s, _, err := Open(c.location)
		if err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%v: %v", c, err)
		}
		if g, _ := s.(*GCS); err == nil && (g.endpoint != c.want || (g.tokens == nil) != (c.host != "")) {
			t.Errorf("%v: endpoint %s, tokens %v", c, g.endpoint, g.tokens)
		}
	}
}

// gcsCalls calls each method of the store once, and returns the errors by name.
func gcsCalls(ctx context.Context, s Store) map[string]error {
	errs := map[string]error{"create": s.Create(ctx, "x", []byte("x")), "put": s.Put(ctx, "x", nil), "delete": s.Delete(ctx, []string{"x"})}
	_, errs["get"] = s.Get(ctx, "y", 0, -1)
	_, errs["proof"] = s.Get(ctx, "y", 0, 0)
	_, errs["list"] = s.List(ctx, "", "", 5)
	return errs
}

// TestGCSBadResponses checks that no response below is the result of any call, and that only lasting ones have advice.
func TestGCSBadResponses(t *testing.T) {
	for name, c := range map[string]struct {
		status       int
		body, advice string
	}{
		"proxy's page":        {200, "<html>Sign in</html>", ""},
		"proxy's JSON":        {200, `{"ok":true}`, ""},
		"proxy's empty 200":   {200, "", ""},
		"another object":      {200, `{"name":"a/z","size":"1","crc32c":"` + contentCRC([]byte("x")) + `"}`, ""},
		"another checksum":    {200, `{"name":"a/x","size":"1","crc32c":"AAAAAA=="}`, ""},
		"proxy's 404":         {404, "<html>Not Found</html>", ""},
		"proxy's bare 404":    {404, "Not Found\n", ""},
		"proxy's JSON 404":    {404, `{"error":{"code":404,"message":"Not Found"}}`, ""},
		"proxy's 412":         {412, "", ""},
		"proxy's 416":         {416, "", ""},
		"redirect":            {302, "", "correct STORAGE_EMULATOR_HOST"},
		"timeout":             {408, "", ""},
		"throttled":           {429, gcsDocument(429, "rateLimitExceeded", "slow down"), ""},
		"throttled with 403":  {403, gcsDocument(403, "rateLimitExceeded", "slow down"), ""},
		"unavailable":         {503, gcsDocument(503, "backendError", "try\x1b again"), ""},
		"damaged":             {400, gcsDocument(400, "invalid", "Provided CRC32C doesn't match"), ""},
		"policy":              {412, gcsDocument(412, "orgPolicyConstraintFailed", "no"), "policies of its organization"},
		"anonymous":           {401, gcsDocument(401, "required", "Anonymous caller"), "unset it"},
		"missing bucket":      {404, gcsDocument(404, "notFound", "The specified bucket does not exist."), "create the bucket"},
		"lost with no status": {},
	} {
		t.Run(name, func(t *testing.T) {
			f, s := newFakeGCS(t)
			if _, err := s.List(t.Context(), "", "", 1); err != nil { // a bucket that is known to exist must not help
				t.Fatal(err)
			}
			f.setHook(func(_ string, w http.ResponseWriter, _ *http.Request) bool {
				if c.status == 0 {
					panic(http.ErrAbortHandler)
				}
				w.Header().Set("Etag", `"1"`)
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.body)
				return true
			})
			for call, err := range gcsCalls(t.Context(), s) {
				if isResult(err) || errors.Is(err, ErrRefused) != (c.advice != "") || !strings.Contains(err.Error(), c.advice) {
					t.Errorf("%s: %v", call, err)
				}
			}
		})
	}
}

// TestGCSMissing checks that a missing bucket is a refusal, and that a missing object costs no list.
func TestGCSMissing(t *testing.T) {
	for vague, want := range map[bool]string{false: "upload download download download", true: "upload download stat stat stat"} {
		f, s := newFakeGCS(t)
		f.change(func() { f.vague = vague })
		for call, err := range gcsCalls(t.Context(), mustGCS(t, "gs://other/a")) {
			if isResult(err) || !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "create the bucket") {
				t.Errorf("vague %v, %s: %v", vague, call, err)
			}
		}
		f.take()
		if err := s.Create(t.Context(), "log/1", nil); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			s.bucketSeen.Store(new(time.Now().Add(time.Hour))) // the machine may be slow
			if !vague {
				s.bucketSeen.Store(nil)
			}
			if _, err := s.Get(t.Context(), "log/2", 0, 0); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("vague %v: %v", vague, err)
			}
		}
		if got := f.take(); got != want {
			t.Errorf("vague %v: requests %q, want %q", vague, got, want)
		}
	}
}

// TestGCSFalse404 checks that an object does not read as missing if only its download has a 404.
func TestGCSFalse404(t *testing.T) {
	for _, body := range []string{"Not Found\n", "<html></html>", "No such object: orders/a/other"} {
		f, s := newFakeGCS(t)
		f.change(func() { f.objects["a/x"] = []byte("x") })
		f.setHook(func(kind string, w http.ResponseWriter, _ *http.Request) bool {
			if kind == "download" {
				http.Error(w, body, 404)
			}
			return kind == "download"
		})
		if _, err := s.Get(t.Context(), "x", 0, -1); isResult(err) {
			t.Errorf("%q: %v", body, err)
		}
	}
}

func TestGCSDamagedDownload(t *testing.T) {
	f, s := newFakeGCS(t)
	f.setHook(func(_ string, w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("X-Goog-Generation", "1")
		w.Header().Set("X-Goog-Hash", "crc32c=4waSgw==") // the check value of CRC-32C, for 123456789
		fmt.Fprint(w, "12345678", map[bool]string{true: "9"}[len(f.requests) == 1])
		return true
	})
	if data, err := s.Get(t.Context(), "x", 0, -1); string(data) != "123456789" || err != nil {
		t.Errorf("intact: %q, %v", data, err)
	}
	if data, err := s.Get(t.Context(), "x", 0, -1); isResult(err) {
		t.Errorf("damaged: %q, %v", data, err)
	}
}

func TestGCSLostResponse(t *testing.T) {
	f, s := newFakeGCS(t)
	f.setHook(func(kind string, _ http.ResponseWriter, r *http.Request) bool {
		f.hook = nil
		f.serve(kind, "orders", httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	})
	ours, err := Claim(t.Context(), s, "log/1", []byte("one"))
	if got := f.take(); !ours || err != nil || got != "upload upload download" {
		t.Errorf("%v, %v after %s", ours, err, got)
	}
}

// TestGCSOneWriteAtATime runs the test at startup, and heartbeats in quick succession, against a limit on the writes to
// a name. The limit counts requests in place of time.
func TestGCSOneWriteAtATime(t *testing.T) {
	f, s := newFakeGCS(t)
	writes := map[string]int{}
	f.setHook(func(kind string, w http.ResponseWriter, r *http.Request) bool {
		name := r.URL.Query().Get("name")
		if writes[name]++; kind != "upload" || writes[name]%3 == 1 || writes[name] > 12 {
			return false
		}
		gcsFail(w, kind, 429, "rateLimitExceeded", "The object exceeded the rate limit for object mutation operations")
		return true
	})
	if err := check(t, s); err != nil {
		t.Error(err)
	}
	if err := errors.Join(s.Put(t.Context(), "b/1", nil), Retrying(s).Put(t.Context(), "b/1", []byte("2"))); err != nil {
		t.Error(err)
	}
	if err := s.Create(t.Context(), "b/1", nil); !errors.Is(err, errBusy) || isResult(err) {
		t.Errorf("the loser of a race: %v", err)
	}
}

// TestGCSUnfit checks that the test at startup names a server that ignores a parameter.
func TestGCSUnfit(t *testing.T) {
	for parameter, want := range map[string]string{"ifGenerationMatch": "ifGenerationMatch", "startOffset": "listing should start"} {
		f, s := newFakeGCS(t)
		f.setHook(func(_ string, _ http.ResponseWriter, r *http.Request) bool {
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, parameter, "ignored", 1)
			return false
		})
		o := Observed(s, metrics.NewStore(), slog.New(slog.DiscardHandler))
		o.SetPatience(Patience{Refusal: time.Nanosecond})
		if err := check(t, o); !errors.Is(err, ErrUnfit) || !strings.Contains(err.Error(), want) {
			t.Errorf("without %s: %v", parameter, err)
		}
	}
}

func TestGCSPages(t *testing.T) {
	const empty = `{"kind":"storage#objects","nextPageToken":"1"}`
	page := func(next string, names ...string) string {
		return `{"kind":"storage#objects","nextPageToken":"` + next + `","items":[{"name":"` + strings.Join(names, `"},{"name":"`) + `"}]}`
	}
	for _, c := range []struct {
		pages []string
		want  string
	}{
		{[]string{empty, page("2", "a/b"), page("3", "a/c"), page("", "a/d")}, "c d <nil>"},
		{[]string{empty, empty}, "does not advance"},
		{[]string{page("1", "a/c"), "{}"}, "not valid"},
		{[]string{page("1", "a/d"), page("", "a/c")}, "name order"},
		{[]string{page("", "b/c")}, "ignores the prefix"},
	} {
		f, s := newFakeGCS(t)
		f.setHook(func(_ string, w http.ResponseWriter, _ *http.Request) bool {
			fmt.Fprint(w, c.pages[len(f.requests)-1])
			return true
		})
		list, err := s.List(t.Context(), "", "b", 5)
		var got string
		for _, o := range list {
			if got += o.Name + " "; o.Modified.IsZero() {
				t.Errorf("%s looks old", o.Name)
			}
		}
		if got += fmt.Sprint(err); !strings.Contains(got, c.want) || err == nil && got != c.want {
			t.Errorf("%q: %s", c.pages, got)
		}
	}
}

// TestGCSDeleteContinues checks that a retry deletes only what is left, and that a failing store gets few requests.
func TestGCSDeleteContinues(t *testing.T) {
	f, s := newFakeGCS(t)
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprint(i))
		f.change(func() { f.objects["a/"+names[i]] = nil })
	}
	failEvery := func(n int) {
		f.setHook(func(kind string, w http.ResponseWriter, _ *http.Request) bool {
			if len(f.requests)%n == 0 {
				gcsFail(w, kind, 429, "rateLimitExceeded", "slow down")
			}
			return len(f.requests)%n == 0
		})
	}
	failEvery(1)
	if err := s.Delete(t.Context(), names); !errors.Is(err, errBusy) || len(strings.Fields(f.take())) > 2*deletesMax {
		t.Errorf("all fail: %v", err)
	}
	failEvery(10)
	err := Retrying(Observed(s, metrics.NewStore(), slog.New(slog.DiscardHandler))).Delete(t.Context(), names)
	f.change(func() {
		if err != nil || len(f.objects) > 0 {
			t.Errorf("%d objects are left: %v", len(f.objects), err)
		}
	})
}

func TestGCSUploadDoesNotCopy(t *testing.T) {
	f, s := newFakeGCS(t)
	data := bytes.Repeat([]byte("x"), 8<<20)
	f.setHook(func(_ string, w http.ResponseWriter, r *http.Request) bool {
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprintf(w, `{"name":"a/x","size":"%d","crc32c":%q}`, len(data), contentCRC(data))
		return true
	})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := s.Create(t.Context(), "x", data)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; err != nil || n > 4<<20 {
		t.Errorf("allocated %d bytes: %v", n, err)
	}
}

func TestGCSSettings(t *testing.T) {
	f, s := newFakeGCS(t)
	f.change(func() {
		f.settings = `,"versioning":{"enabled":true},"softDeletePolicy":{"retentionDurationSeconds":"604800"}`
	})
	if got := s.Settings(t.Context()); got.SoftDelete != 7*24*time.Hour || !got.Versioning || got.Expiry != "" || got.Unchecked != nil {
		t.Errorf("%+v", got)
	}
	var log bytes.Buffer
	err := check(t, Observed(s, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil))))
	if err != nil || !strings.Contains(log.String(), "soft_delete=168h0m0s versioning=true") {
		t.Errorf("%v, with the log %s", err, &log)
	}
	for condition, deletes := range map[string]bool{
		`"age":30`: true, `"age":0,"isLive":true`: true, `"matchesPrefix":["b","a"]`: true, `"matchesPrefix":["a/log/"]`: true,
		`"matchesPrefix":["ab"]`: false, `"isLive":false`: false, `"numNewerVersions":1`: false, `"daysSinceNoncurrentTime":0`: false,
		`"matchesSuffix":[".tmp","x.csv"]`: false, `"matchesSuffix":[".tmp","0"]`: true, `"matchesSuffix":["a.b/secret"]`: true,
	} {
		f.change(func() {
			f.settings = `,"lifecycle":{"rule":[{"action":{"type":"SetStorageClass"}},{"action":{"type":"Delete"},"condition":{` + condition + `}}]}`
		})
		if got := s.Settings(t.Context()); strings.HasPrefix(got.Expiry, "rule 2") != deletes || got.Unchecked != nil {
			t.Errorf("%s: %+v", condition, got)
		}
	}
	f.change(func() { f.settings = `,"lifecycle":{"rule":[{"action":{"type":"Delete"},"condition":{"age":1}}]}` })
	if err := check(t, Observed(s, metrics.NewStore(), slog.New(slog.DiscardHandler))); !errors.Is(err, ErrUnfit) || !strings.Contains(err.Error(), "rule 1") {
		t.Errorf("with a rule: %v", err)
	}
	f.setHook(func(kind string, w http.ResponseWriter, _ *http.Request) bool {
		if kind == "bucket" {
			gcsFail(w, kind, 403, "forbidden", "no")
		}
		return kind == "bucket"
	})
	if got := s.Settings(t.Context()).UncheckedTexts(); len(got) != 3 || !strings.Contains(got[0], "storage.buckets.get") {
		t.Errorf("unchecked: %q", got)
	}
	if err := check(t, s); err != nil {
		t.Errorf("without the permission to look: %v", err)
	}
}
