package objects

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/metrics"
)

func TestAzureContract(t *testing.T) {
	f, s := openFakeAzure(t)
	if err := check(t, s); err != nil {
		t.Fatal(err)
	}
	testStoreContract(t, s)
	for name, call := range azureCalls(t.Context(), s) {
		f.requests.Store(0)
		if err := call(); !isResult(err) || f.requests.Load() != 1 {
			t.Errorf("%s: %v after %d requests, want one request", name, err, f.requests.Load())
		}
	}
}

// azureCalls returns each kind of call.
func azureCalls(ctx context.Context, s Store) map[string]func() error {
	return map[string]func() error{
		"create": func() error { return s.Create(ctx, "x/1", []byte("one")) },
		"put":    func() error { return s.Put(ctx, "x/2", []byte("two")) },
		"get":    func() error { _, err := s.Get(ctx, "x/3", 0, -1); return err },
		"range":  func() error { _, err := s.Get(ctx, "x/3", 0, 0); return err },
		"list":   func() error { _, err := s.List(ctx, "x/", "", 10); return err },
		"delete": func() error { return s.Delete(ctx, []string{"x/4"}) },
	}
}

// TestAzureBadResponses checks that no call takes these responses for a result, as its first request or a later one.
func TestAzureBadResponses(t *testing.T) {
	for _, c := range []struct {
		status     int
		code, body string
		is         error
		text       string
	}{
		{404, "ContainerNotFound", "", ErrRefused, "create the container"},
		{404, "ResourceNotFound", "", ErrRefused, "create the container"},
		{403, "AuthorizationPermissionMismatch", "", ErrRefused, "Storage Blob Data Contributor"},
		{403, "AuthenticationFailed", "", ErrRefused, "check the account key"},
		{403, "AuthorizationFailure", "", ErrRefused, "network rules"},
		{400, "InvalidHeaderValue", "", ErrRefused, azureVersion},
		{409, "BlobImmutableDueToPolicy", "", ErrRefused, "immutability"},
		{412, "LeaseIdMissing", "", ErrRefused, "lease"},
		{429, "TooManyRequests", "", errBusy, "status 429"},
		{503, "ServerBusy", "", errBusy, "No. (status 503, ServerBusy)"},
		{500, "OperationTimedOut", "", nil, "OperationTimedOut"},
		{500, "BlobNotFound", "", nil, "status 500"},
		{307, "", "", ErrRefused, "correct BlobEndpoint"},
		{404, "", "<html>Not Found</html>", nil, "not valid for Azure"},
		{403, "", "<html>Forbidden</html>", nil, "not valid for Azure"},
		{409, "", "", errBusy, "not valid for Azure"},
		{412, "", "", nil, "not valid for Azure"},
		{416, "", "", nil, "not valid for Azure"},
		{200, "", "", nil, "not valid for Azure"},
		{200, "", "<html>Sign in</html>", nil, "not valid for Azure"},
		{200, "", "<EnumerationResults/>", nil, "not valid for Azure"},
		{200, "", "<EnumerationResults><Blobs></Blobs>", nil, "not valid for Azure"},
		{201, "", "", nil, "not valid for Azure"},
		{201, "", "created", nil, "not valid for Azure"},
		{202, "", "", nil, "not valid for Azure"},
	} {
		f, s := openFakeAzure(t)
		f.inject(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) bool {
			if c.code != "" {
				refuseAzure(w, c.status, c.code)
				return true
			}
			if c.body != "" || c.status == http.StatusOK {
				w.Header().Set("Etag", `"page"`)
			}
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
			return true
		})
		for _, checked := range []bool{false, true} {
			for name, call := range azureCalls(t.Context(), s) {
				s.accountChecked.Store(checked)
				err := call()
				if isResult(err) || isRefusal(err) != errors.Is(c.is, ErrRefused) || c.is != nil && !errors.Is(err, c.is) ||
					!strings.Contains(err.Error(), c.text) || strings.Contains(err.Error(), azureKey) {
					t.Errorf("%s with %d %s%s: %v", name, c.status, c.code, c.body, err)
				}
			}
		}
	}
}

func TestAzureChecksums(t *testing.T) {
	// The published check value of CRC-64/NVME is 0xae8b14860a799888.
	if got, want := contentCRC64([]byte("123456789")), "iJh5CoYUi64="; got != want {
		t.Errorf("the checksum is %s, want %s", got, want)
	}
	f, s := openFakeAzure(t)
	if err := s.Put(t.Context(), "a", []byte("right")); err != nil {
		t.Fatal(err)
	}
	f.inject(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
		f.describe(w, []byte("right"))
		if r.Method == http.MethodPut {
			w.WriteHeader(http.StatusCreated)
			return true
		}
		w.Header().Set("X-Ms-Blob-Type", "BlockBlob")
		fmt.Fprint(w, "wrong")
		return true
	})
	if data, err := s.Get(t.Context(), "a", 0, -1); isResult(err) {
		t.Errorf("read %q, %v", data, err)
	}
	if err := s.Create(t.Context(), "b", []byte("other")); isResult(err) {
		t.Errorf("a response about other content: %v", err)
	}
}

// TestAzureRace checks that the test at startup survives each response that the loser of a race may get.
func TestAzureRace(t *testing.T) {
	f, s := openFakeAzure(t)
	var losers atomic.Int32
	f.inject(func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) bool {
		if r.Header.Get("If-None-Match") == "" {
			return false
		}
		got := httptest.NewRecorder()
		switch serve(got, r); {
		case got.Code == http.StatusCreated:
			w.Header().Set("Etag", `"0x1"`)
			w.WriteHeader(got.Code)
		case losers.Add(1) < 30:
			refuseAzure(w, http.StatusTooManyRequests, "TooManyRequests")
		default:
			refuseAzure(w, http.StatusPreconditionFailed, "ConditionNotMet")
		}
		return true
	})
	if err := check(t, s); err != nil {
		t.Error(err)
	}
}

func TestAzureLostResponse(t *testing.T) {
	f, s := openFakeAzure(t)
	var lose atomic.Bool
	f.inject(func(_ http.ResponseWriter, r *http.Request, serve http.HandlerFunc) bool {
		if r.Method == http.MethodPut && lose.Swap(false) {
			serve(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		return false
	})
	lose.Store(true)
	if err := s.Create(t.Context(), "log/0", []byte("mine")); isResult(err) {
		t.Errorf("create: %v", err)
	}
	for _, data := range []string{"mine", "theirs"} {
		lose.Store(true)
		if ours, err := Claim(t.Context(), s, "log/1", []byte(data)); ours != (data == "mine") || err != nil {
			t.Errorf("claim with %s: %t, %v", data, ours, err)
		}
	}
}

func TestAzureEmptyPages(t *testing.T) {
	f, s := openFakeAzure(t)
	for i := range 8 {
		if err := s.Put(t.Context(), fmt.Sprint("log/", i), nil); err != nil {
			t.Fatal(err)
		}
	}
	var pages atomic.Int32
	f.inject(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
		if pages.Add(1) > 3 {
			return false
		}
		writeAzurePage(w, "", fmt.Sprint("2!", pages.Load()))
		return true
	})
	got, err := s.List(t.Context(), "log/", "log/1", 100)
	if len(got) != 6 || got[0].Name != "log/2" || err != nil || got[0].Modified.Nanosecond() != 0 {
		t.Errorf("listed %v, %v", got, err)
	}
	f.inject(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) bool {
		writeAzurePage(w, "", "always")
		return true
	})
	if got, err := s.List(t.Context(), "log/", "", 100); err == nil {
		t.Errorf("endless empty pages: %v", got)
	}
}

// TestAzureUnfit checks that the test at startup names each unfit server, and leaves nothing behind.
func TestAzureUnfit(t *testing.T) {
	for _, c := range []struct {
		hierarchical, dataRoleOnly bool
		ignore, want               string
	}{
		{hierarchical: true, want: "hierarchical namespace"},
		{hierarchical: true, dataRoleOnly: true, want: "hierarchical namespace"},
		{ignore: "If-None-Match", want: "requests succeeded in creating the same object"},
		{ignore: "startFrom", want: "ignores the name at which a listing should start"},
	} {
		f, s := openFakeAzure(t)
		f.hierarchical, f.dataRoleOnly = c.hierarchical, c.dataRoleOnly
		f.inject(func(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
			query := r.URL.Query()
			query.Del(c.ignore)
			r.URL.RawQuery = query.Encode()
			r.Header.Del(c.ignore)
			r.Header.Set("Authorization", "Bearer any") // the signature no longer matches
			return false
		})
		o := Observed(s, metrics.NewStore(), slog.New(slog.DiscardHandler))
		o.SetPatience(Patience{Refusal: time.Nanosecond})
		if err := check(t, o); !errors.Is(err, ErrUnfit) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
		if left, _ := f.objects.List(t.Context(), "", "", 10); len(left) > 0 {
			t.Errorf("%+v: left %v", c, left)
		}
		if c.hierarchical {
			_ = f.objects.Put(t.Context(), s.prefix+"a", nil)
			if _, err := s.List(t.Context(), "", "", 1); !errors.Is(err, ErrUnfit) {
				t.Errorf("%+v: list: %v", c, err)
			}
		}
	}
}

func TestAzureSettings(t *testing.T) {
	for _, c := range []struct {
		retention                       string
		versioning, dataRoleOnly, empty bool
		want                            string
	}{
		{retention: "<Enabled>false</Enabled>", want: "0s false [lifecycle rules]"},
		{retention: "<Enabled>true</Enabled><Days>7</Days>", versioning: true, want: "168h0m0s true [lifecycle rules]"},
		{versioning: true, dataRoleOnly: true, want: "0s true [soft delete lifecycle rules]"},
		{empty: true, want: "0s false [soft delete versioning lifecycle rules]"},
	} {
		f, writer := openFakeAzure(t)
		f.retention, f.versioning, f.dataRoleOnly = c.retention, c.versioning, c.dataRoleOnly
		if !c.empty {
			if err := writer.Put(t.Context(), "b/1", nil); err != nil {
				t.Fatal(err)
			}
		}
		for _, s := range []Inspector{writer, f.open(t, "AccountKey="+azureKey)} {
			settings := s.Settings(t.Context())
			unchecked := settings.UncheckedTexts()
			for i, text := range unchecked {
				unchecked[i], _, _ = strings.Cut(text, ":")
			}
			if got := fmt.Sprint(settings.SoftDelete, settings.Versioning, unchecked); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		}
	}
}

func TestAzureSharedAccessSignature(t *testing.T) {
	f := newFakeAzure(t, (*httptest.Server).StartTLS)
	s := f.open(t, "SharedAccessSignature=sv=2022-11-02&sig="+azureKey)
	if _, err := s.Get(t.Context(), "a", 0, -1); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
	f.inject(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>Denied</Code><Message>%s</Message></Error>", strings.ReplaceAll(r.RequestURI, "&", "&amp;"))
		return true
	})
	for range 2 {
		for name, call := range azureCalls(t.Context(), s) {
			if err := call(); isResult(err) || strings.Contains(err.Error(), azureKey[:20]) {
				t.Errorf("%s: %v", name, err)
			}
		}
		f.Close()
	}
}

func TestAzureConfiguration(t *testing.T) {
	const key = ";AccountKey=" + azureKey
	for _, c := range []struct{ location, connection, want string }{
		{"azblob://shop/orders", "", "https://shop.blob.core.windows.net"},
		{"", "DefaultEndpointsProtocol=https;AccountName=shop;EndpointSuffix=core.chinacloudapi.cn" + key + ";\n", "https://shop.blob.core.chinacloudapi.cn"},
		{"", "blobendpoint=http://127.0.0.1:1/shop/;QueueEndpoint=x" + key, "http://127.0.0.1:1/shop"},
		{"", "BlobEndpoint=https://blobs.example.com", "https://blobs.example.com"},
		{"", "AccountName=other" + key, "AccountName is not shop"},
		{"", "AccountName=shop,AccountKey=" + azureKey, "AccountName is not shop"},
		{"", "BlobEndpoint=https://other.blob.core.windows.net" + key, "not the endpoint of shop"},
		{"", "BlobEndpoint=http://127.0.0.1:1/other" + key, "not the endpoint of shop"},
		{"", "BlobEndpoint=https://shop-secondary.blob.core.windows.net" + key, "secondary"},
		{"", "BlobEndpoint=https://shop.example.com/?sig=" + azureKey, "must be https://HOST"},
		{"", "EndpointSuffix=core.windows.net,AccountKey=" + azureKey, "must be https://HOST"},
		{"", "BlobEndpoint=http://127.0.0.1:1/shop", "unencrypted"},
		{"", "DefaultEndpointsProtocol=http;SharedAccessSignature=sig=" + azureKey, "unencrypted"},
		{"", "SharedAccessSignature=" + azureKey, "parameter sig"},
		{"", key[:len(key)-1], "base64"},
		{"", "AccountKey=", "empty or repeated"},
		{"", key + key, "empty or repeated"},
		{"", azureKey, "field 1 is not understood"},
		{"azblob://shop", "", "the location must be"},
		{"azblob://shop.blob.core.windows.net/orders", "", "the location must be"},
		{"azblob://shop/or--ders", "", "the location must be"},
		{"azblob://shop/orders?sig=" + azureKey, "", "the location must be"},
		{"azblob://shop/orders/a?sig=" + azureKey, "", "question mark"},
		{"azblob://shop/orders/a./b", "", "ends with a dot"},
	} {
		setAzure(t, azureConnectionVariable, c.connection)
		if c.location == "" {
			c.location = azureLocation
		}
		s, _, err := Open(c.location)
		got := fmt.Sprint(err)
		if err == nil {
			got = s.(*Azure).endpoint
		}
		if (err == nil) != strings.HasPrefix(c.want, "http") || !strings.Contains(got, c.want) || strings.Contains(strings.ToLower(got), strings.ToLower(azureKey[:20])) {
			t.Errorf("%s with %q: %s, want %s", c.location, c.connection, got, c.want)
		}
	}
}
