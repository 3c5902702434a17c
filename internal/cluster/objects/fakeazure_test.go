package objects

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

const (
	azureLocation = "azblob://shop/orders/a b+c"
	azureKey      = "c2VjcmV0LWtleS1vZi10aGUtdGVzdHM="
)

// setAzure clears the variables of Azure, and sets the given name-value pairs. Tokens can only come from loopback.
func setAzure(t *testing.T, pairs ...string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "AZURE_") || strings.HasPrefix(name, "IDENTITY_") || strings.HasPrefix(name, "MSI_") {
			t.Setenv(name, "")
		}
	}
	pairs = append([]string{"AZURE_AUTHORITY_HOST", "https://127.0.0.1:1", "IDENTITY_ENDPOINT", "http://127.0.0.1:1", "IDENTITY_HEADER", "x"}, pairs...)
	for i := 0; i < len(pairs); i += 2 {
		t.Setenv(pairs[i], pairs[i+1])
	}
}

// azureFault may respond to a request in place of the server. It can call serve to apply the request.
type azureFault func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) (handled bool)

// fakeAzure implements the part of Azure Blob Storage that this package uses, for the container orders of the account
// shop. Its pages have at most three objects.
type fakeAzure struct {
	*httptest.Server
	objects  *Mem
	requests atomic.Int32
	fault    atomic.Pointer[azureFault]
	// The properties of the account, which a test sets before the first request.
	hierarchical, versioning, dataRoleOnly bool
	retention                              string
}

func newFakeAzure(t *testing.T, start func(*httptest.Server)) *fakeAzure {
	f := &fakeAzure{objects: NewMem(), retention: "<Enabled>false</Enabled>"}
	f.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.requests.Add(1)
		if fault := f.fault.Load(); fault == nil || !(*fault)(w, r, f.serve) {
			f.serve(w, r)
		}
	}))
	f.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(f.Server)
	t.Cleanup(f.Close)
	return f
}

func (f *fakeAzure) inject(fault azureFault) { f.fault.Store(&fault) }

// open returns a store with the given end of a connection string, and other variables.
func (f *fakeAzure) open(t *testing.T, secret string, pairs ...string) *Azure {
	t.Helper()
	setAzure(t, append(pairs, azureConnectionVariable, "AccountName=shop;BlobEndpoint="+f.URL+"/shop;"+secret)...)
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	if f.TLS != nil {
		config.RootCAs.AddCert(f.Certificate())
	}
	s, err := newAzure(azureLocation, config)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func openFakeAzure(t *testing.T) (*fakeAzure, *Azure) {
	f := newFakeAzure(t, (*httptest.Server).Start)
	return f, f.open(t, "AccountKey="+azureKey)
}

func refuseAzure(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	w.WriteHeader(status)
	fmt.Fprintf(w, "\ufeff<?xml version=\"1.0\" encoding=\"utf-8\"?><Error><Code>%s</Code><Message>No.\nRequestId:1</Message>"+
		"<AuthenticationErrorDetail>%s</AuthenticationErrorDetail></Error>", code, azureKey)
}

func (f *fakeAzure) serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Ms-Request-Id", "1")
	container, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/shop/"), "/")
	query, authorization := r.URL.Query(), r.Header.Get("Authorization")
	key, _ := base64.StdEncoding.DecodeString(azureKey)
	version := r.Header.Get("X-Ms-Version")
	if query.Has("sig") {
		version = cmp.Or(query.Get("api-version"), query.Get("sv"))
	}
	switch {
	case version != azureVersion:
		refuseAzure(w, http.StatusBadRequest, "InvalidHeaderValue")
	case authorization != (&azureAccount{name: "shop", key: key}).sharedKey(r) && !strings.HasPrefix(authorization, "Bearer ") && query.Get("sig") != azureKey:
		refuseAzure(w, http.StatusForbidden, "AuthenticationFailed")
	case query.Get("comp") == "properties" && f.dataRoleOnly:
		refuseAzure(w, http.StatusForbidden, "AuthorizationPermissionMismatch")
	case query.Get("restype") == "account":
		w.Header().Set("X-Ms-Is-Hns-Enabled", strconv.FormatBool(f.hierarchical))
	case query.Get("restype") == "service":
		fmt.Fprintf(w, "<StorageServiceProperties><DeleteRetentionPolicy>%s</DeleteRetentionPolicy></StorageServiceProperties>", f.retention)
	case container != "orders":
		refuseAzure(w, http.StatusNotFound, "ContainerNotFound")
	case query.Get("comp") == "list":
		f.list(w, r)
	case query.Get("restype") == "container":
		w.Header().Set("X-Ms-Has-Immutability-Policy", "false")
	case r.Method == http.MethodPut:
		f.put(w, r, name)
	default:
		f.getOrDelete(w, r, name)
	}
}

func (f *fakeAzure) describe(w http.ResponseWriter, data []byte) {
	w.Header().Set("Etag", `"0x1"`)
	w.Header().Set("Content-Md5", contentMD5(data))
	w.Header().Set(azureCRCHeader, contentCRC64(data))
	if f.versioning {
		w.Header().Set("X-Ms-Version-Id", "2026-01-01T00:00:00.0000000Z")
	}
}

func (f *fakeAzure) put(w http.ResponseWriter, r *http.Request, name string) {
	body, _ := io.ReadAll(r.Body)
	write := f.objects.Put
	if r.Header.Get("If-None-Match") == "*" {
		write = f.objects.Create
	}
	switch {
	case r.Header.Get("Content-Length") == "" || r.Header.Get("X-Ms-Blob-Type") != "BlockBlob":
		refuseAzure(w, http.StatusBadRequest, "MissingRequiredHeader")
	case r.Header.Get(azureCRCHeader) != contentCRC64(body):
		refuseAzure(w, http.StatusBadRequest, "Crc64Mismatch")
	case errors.Is(write(r.Context(), name, body), fs.ErrExist):
		refuseAzure(w, http.StatusConflict, "BlobAlreadyExists")
	default:
		f.describe(w, body)
		w.WriteHeader(http.StatusCreated)
	}
}

func (f *fakeAzure) getOrDelete(w http.ResponseWriter, r *http.Request, name string) {
	data, err := f.objects.Get(r.Context(), name, 0, -1)
	first, last := 0, len(data)
	ranged, _ := fmt.Sscanf(r.Header.Get("X-Ms-Range"), "bytes=%d-%d", &first, &last)
	switch {
	case err != nil:
		refuseAzure(w, http.StatusNotFound, "BlobNotFound")
	case r.Method == http.MethodDelete:
		_ = f.objects.Delete(r.Context(), []string{name})
		w.WriteHeader(http.StatusAccepted)
	case ranged > 0 && first >= len(data):
		refuseAzure(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	default:
		f.describe(w, data)
		w.Header().Set("X-Ms-Blob-Type", "BlockBlob")
		if f.hierarchical {
			w.Header().Set("X-Ms-Resource-Type", "file")
		}
		if last = min(last, len(data)-1); ranged > 0 {
			w.Header().Del("Content-Md5")
			w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, len(data)))
			w.WriteHeader(http.StatusPartialContent)
		}
		_, _ = w.Write(data[first : last+1])
	}
}

func (f *fakeAzure) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	size, _ := strconv.Atoi(query.Get("maxresults"))
	all, _ := f.objects.List(r.Context(), query.Get("prefix"), "", 1<<20)
	var blobs bytes.Buffer
	next, count, kind := "", 0, ""
	if f.hierarchical {
		kind = "<ResourceType>file</ResourceType>"
	}
	for _, o := range all {
		if o.Name < max(query.Get("startFrom"), strings.TrimPrefix(query.Get("marker"), "2!")) {
			continue
		}
		if count++; count > min(size, 3) {
			next = "2!" + o.Name
			break
		}
		fmt.Fprintf(&blobs, "<Blob><Name>%s</Name><Properties><Last-Modified>%s</Last-Modified>%s<Content-Length>%d</Content-Length></Properties></Blob>",
			html.EscapeString(o.Name), o.Modified.UTC().Format(http.TimeFormat), kind, o.Size)
	}
	writeAzurePage(w, blobs.String(), next)
}

func writeAzurePage(w http.ResponseWriter, blobs, next string) {
	fmt.Fprintf(w, "\ufeff<?xml version=\"1.0\" encoding=\"utf-8\"?><EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>",
		blobs, html.EscapeString(next))
}
