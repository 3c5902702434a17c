package postgres

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/objects"
)

func TestURLs(t *testing.T) {
	for _, c := range []struct{ url, password, redacted string }{
		{"postgres://u:s3cr3t@a/d", "s3cr3t", "postgres://u@a/d"},
		{"postgresql://u:s3%40%2F%3F%25:#'\\+@a:1,[::1]:2,b/d?sslmode=require", `s3@/?%:#'\+`, "postgres://u@a:1,[::1]:2,b/d"},
		{"postgres:///d?host=/run/pg&user=u%40x&password=s3+t&sslpassword=s3", "s3+t", "postgres://u%40x@%2Frun%2Fpg/d"},
		{`host=a,b port=7 user = u password='s3 \'t' dbname=d`, "s3 't", "postgres://u@a:7,b:7/d"},
		{`password=s3\ t://x host=a options='-c search_path=x'`, "s3 t://x", "postgres://a"},
	} {
		s, err := check(c.url)
		if err != nil {
			t.Errorf("%s: %v", c.url, err)
			continue
		}
		if config, _ := s.config(); config.Password != c.password || Redact(c.url) != c.redacted {
			t.Errorf("%s has the password %q, and is shown as %s", c.url, config.Password, Redact(c.url))
		}
	}
}

func TestInvalidURLsHideThePassword(t *testing.T) {
	for _, url := range []string{
		"", "s3cr3t", "mysql://u:s3cr3t@a/d", "postgres:/u:s3cr3t@a/d", "postgres://u:s3cr3t", "postgres://u:s3cr3t/d",
		"postgres://u:1/s3cr3t@a/d", "postgres://u:1?s3cr3t@a/d", "postgres://u:x@s3cr3t@a/d", "postgres://u:%s3cr3t@a/d",
		"postgres://u%3As3cr3t@a/d", "postgres://u:s3cr3t%40a:1/d", "postgres://u:s3cr3t@a:99999/d", "postgres://u:s3cr3t%00@a",
		"postgres://a/d&password=s3cr3t", "postgres://a/d?sslmode=require?password=s3cr3t", "postgres://a/d?password=x&s3cr3t",
		"postgres://a/d?password=x&s3cr3t=y", "postgres://a/d?pasword=s3cr3t", "postgres://a/d?password=s3cr3t&sslmode=x",
		"postgres://a/d?sslpassword=s3cr3t&sslmode=verify-ca&sslrootcert=/missing", "postgres://u:s3cr3t@a/d?synchronous_commit=off",
		"postgres://u:s3cr3t@a/d?target_session_attrs=standby", "postgres://u:s3cr3t@a/d?sslmod=",
		"user= password=s3cr3t", "password=x s3cr3t", "password=x s3cr3t=y", "password='s3cr3t", "password='x's3cr3t",
		"host=a;password=s3cr3t", "host=u:s3cr3t@a", "dbname=postgres://u:s3cr3t@a/d", `password='x\' s3cr3t' connect_timeout=x`,
	} {
		err := CheckURL(url)
		if err == nil || strings.Contains(err.Error()+Redact(url), "s3cr3t") || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%q is shown as %s, with the error %v", url, Redact(url), err)
		}
	}
}

func TestOrder(t *testing.T) {
	for _, c := range []struct {
		route route
		last  int
		want  []int
	}{
		{route{}, -1, []int{0, 1, 2}}, {route{}, 1, []int{1, 2, 0}}, {route{only: true}, 1, []int{1}},
		{route{hung: true}, 1, []int{2, 0, 1}}, {route{hung: true}, 2, []int{0, 1, 2}},
	} {
		if got := order(c.route, []int{0, 1, 2}, c.last); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestMissingSocketIsNoResult(t *testing.T) {
	db := open(t, "host="+filepath.Join(t.TempDir(), "none"), Options{Patience: objects.Patience{Failure: 1}})
	err := objects.Retry(t.Context(), func() error { return db.Probe(t.Context()) })
	if !errors.Is(err, objects.ErrGaveUp) || errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	db.SetPatience(objects.Patience{})
	db.Close()
	if err := db.Probe(t.Context()); !errors.Is(err, objects.ErrGaveUp) {
		t.Fatal(err)
	}
}

func TestOutageIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		patience := objects.Patience{Refusal: time.Second, Failure: time.Minute}
		h := &health{options: Options{slog.New(slog.NewTextHandler(&log, nil)), metrics.NewDatabase(), patience}, streaks: map[string]streak{}}
		for i := range 61 { // Reads succeed while the database is full.
			if err := h.failed("append", time.Now(), &failure{partial: true}); errors.Is(err, objects.ErrGaveUp) != (i == 60) {
				t.Fatalf("after %d s: %v", i, err)
			}
			h.succeeded("newest")
			<-time.After(time.Second)
		}
		h.succeeded("append")
		if text := log.String(); strings.Count(text, "WARN") != 1 || strings.Count(text, "works again") != 1 || h.err != nil {
			t.Fatal(text, h.err)
		}
		for i := range triesMin {
			if err := h.failed("read", time.Now(), &failure{refusal: true}); errors.Is(err, objects.ErrGaveUp) != (i == triesMin-1) {
				t.Fatalf("refusal %d: %v", i, err)
			}
			<-time.After(time.Second)
		}
	})
}
