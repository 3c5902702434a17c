package clustertool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// readOnlyBucket serves the objects of a store as s3://orders. It denies all writes, and also object reads while
// denyReads is set.
func readOnlyBucket(t *testing.T, store objects.Store) (denyReads *atomic.Bool) {
	denyReads = new(atomic.Bool)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // an idle connection would keep the synctest clock from advancing
		name := strings.TrimPrefix(r.URL.Path, "/orders/")
		data, err := store.Get(r.Context(), name, 0, -1)
		switch {
		case r.Method != http.MethodGet, name != "" && denyReads.Load():
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case name == "":
			list, _ := store.List(r.Context(), r.FormValue("prefix"), r.FormValue("start-after"), 1000)
			_, _ = io.WriteString(w, "<ListBucketResult>")
			for _, o := range list {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", o.Name, o.Size)
			}
			_, _ = io.WriteString(w, "</ListBucketResult>")
		case err != nil:
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		default:
			w.Header().Set("ETag", `"0"`)
			_, _ = w.Write(data)
		}
	}))
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_S3": server.URL, "AWS_ENDPOINT_URL_STS": server.URL, "AWS_EC2_METADATA_DISABLED": "true", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "",
		"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "s", "AWS_PROFILE": "", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	return denyReads
}

// TestCommandsOnlyRead checks that status, export and check need no write permission, and that they report the cause if
// reads are denied.
func TestCommandsOnlyRead(t *testing.T) {
	store, logger := objects.NewMem(), slog.New(slog.DiscardHandler)
	v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Interval: -1})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(disk.WriteFileSynced(v.FS(), "/copy/file", []byte("text")), v.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	read := func(v Inspected) error {
		_, err := disk.ReadFile(v.FS, filepath.Join(v.Dir, "file"), 10)
		return err
	}
	denyReads := readOnlyBucket(t, store)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, want := range []error{nil, objects.ErrGaveUp} {
			denyReads.Store(want != nil)
			_, err := Status(ctx, "s3://orders", 0, logger)
			for command, err := range map[string]error{
				"status": err,
				"export": Export(ctx, ExportOptions{
					FS: disk.NewMem(), Location: "s3://orders", Dir: "/backup", Logger: logger,
					Finish: func(disk.FS, string) error { return nil },
				}),
				"check": InspectStore(ctx, InspectOptions{FS: disk.NewMem(), Temp: "/tmp", Location: "s3://orders", Logger: logger}, read),
			} {
				if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), "AccessDenied") {
					t.Errorf("%s: %v, want %v", command, err, want)
				}
			}
		}
	})
}

// TestCommandOutlastsOutage checks that a command's first request is retried for as long as any other.
func TestCommandOutlastsOutage(t *testing.T) {
	var requests atomic.Int32
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close") // an idle connection would keep the synctest clock from advancing
		if requests.Add(1) <= 30 {            // 30 retries take 18 to 25 seconds
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "<ListBucketResult></ListBucketResult>")
	}))
	defer s3.Close()
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "s", "AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL_S3": s3.URL,
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_PROFILE": "", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "",
	} {
		t.Setenv(name, value)
	}
	synctest.Test(t, func(t *testing.T) {
		if _, err := openCluster(t.Context(), "s3://orders", slog.New(slog.DiscardHandler)); err != nil {
			t.Error(err)
		}
	})
}
