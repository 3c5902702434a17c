package objects

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
)

func observe(s Store) *Observer {
	return Observed(s, metrics.NewStore(), slog.New(slog.DiscardHandler))
}

// TestObservedTimeout checks that a request to an unresponsive store times out, and that a large request gets more
// time.
func TestObservedTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := observe(stubStore{Mem: NewMem(), create: func(ctx context.Context, _ *Mem, _ string, _ []byte) error {
			<-ctx.Done()
			return ctx.Err()
		}})
		for size, want := range map[int]time.Duration{0: silenceMax, 1 << 20: silenceMax + copiesMax*4*time.Second} {
			began := time.Now()
			if err := s.Create(t.Context(), "1", make([]byte, size)); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != want {
				t.Errorf("%d bytes: %v after %v, want %v", size, err, time.Since(began), want)
			}
		}
	})
}

// TestObservedLogs checks that an outage is logged once at its start and once at its end, even if only writes fail, and
// that a briefly busy store is not logged.
func TestObservedLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var fails error
		s := Observed(stubStore{Mem: NewMem(), create: func(_ context.Context, m *Mem, name string, data []byte) error {
			if fails != nil {
				return fails
			}
			return m.create(name, data)
		}}, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil)))
		for i, c := range []struct {
			fails error
			want  string
		}{
			{ErrRefused, ""}, // not logged during startup, where the process exits with the error
			{nil, ""},
			{errBusy, ""},
			{nil, ""},
			{errors.New("disk full"), "requests to the store are failing"},
			{errors.New("disk full"), ""},
			{nil, "the store works again\" after=1s"},
			{nil, ""}, // Create returns fs.ErrExist, which is not an outage
			{ErrRefused, "requests to the store are failing"},
		} {
			log.Reset()
			if s.SetPatience(Patience{}); i == 0 {
				s.SetPatience(Patience{Refusal: time.Second})
			}
			fails = c.fails
			_ = s.Create(t.Context(), "1", nil)
			if i > 0 {
				_, _ = s.Get(t.Context(), "1", 0, -1)
				_, _ = s.Get(t.Context(), "2", 0, -1)
			}
			if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(len(c.want), 1) {
				t.Errorf("step %d: want %q, got %q", i, c.want, got)
			}
			<-time.After(time.Second / 2)
		}
	})
}

// TestObservedCounts checks the request metrics. fs.ErrExist and fs.ErrNotExist must not count as failures.
func TestObservedCounts(t *testing.T) {
	m, page := metrics.NewStore(), metrics.New()
	m.AddTo(page)
	s := Observed(stubStore{Mem: NewMem(), delete: func() error { return errors.New("busy") }}, m, slog.New(slog.DiscardHandler))
	_, _ = s.Get(t.Context(), "1", 0, -1)
	_ = s.Create(t.Context(), "1", []byte("12345"))
	_ = s.Create(t.Context(), "1", []byte("12345"))
	_, _ = s.Get(t.Context(), "1", 0, 3)
	_ = s.Delete(t.Context(), []string{"1"})
	scraped := httptest.NewRecorder()
	page.Handler().ServeHTTP(scraped, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, want := range []string{
		`store_request_seconds_count{request="create"} 2`, `store_request_seconds_count{request="get"} 2`, `store_request_seconds_count{request="delete"} 1`,
		`store_request_failures_total{request="create"} 0`, `store_request_failures_total{request="get"} 0`, `store_request_failures_total{request="delete"} 1`,
		`store_bytes_total{direction="sent"} 10`, `store_bytes_total{direction="received"} 3`,
	} {
		if !strings.Contains(scraped.Body.String(), "_"+want+"\n") {
			t.Errorf("the page has no %s", want)
		}
	}
}

// TestRefusedCommits checks that an outage lasts as long as the store rejects Create, which brokers use to write data,
// even if Put, which they use for heartbeats, succeeds.
func TestRefusedCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		m, page := metrics.NewStore(), metrics.New()
		m.AddTo(page)
		m.SetServes(true)
		refuses := stubStore{Mem: NewMem(), create: func(context.Context, *Mem, string, []byte) error { return ErrRefused }}
		s := Observed(refuses, m, slog.New(slog.NewTextHandler(&log, nil)))
		for range 70 {
			_ = s.Create(t.Context(), "log/1", nil)
			_ = s.Put(t.Context(), "b/1", nil)
			<-time.After(time.Second)
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "object=log/1") {
			t.Errorf("want one line with the object, got %s", got)
		}
		scraped := httptest.NewRecorder()
		page.Handler().ServeHTTP(scraped, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if !strings.Contains(scraped.Body.String(), "_cluster_serves 0\n") {
			t.Error("the broker still counts as serving")
		}
	})
}

type expiringMem struct {
	*Mem
	rule string
}

func (m expiringMem) expiry() string { return m.rule }

// TestCommandLogsExpiry checks that a lifecycle rule that expires objects is logged not only by brokers, but also by
// commands that write to the store, such as an import.
func TestCommandLogsExpiry(t *testing.T) {
	var log bytes.Buffer
	s := Observed(expiringMem{NewMem(), "a rule"}, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil)))
	s.SetPatience(Patience{Failure: time.Second})
	if err := s.Create(t.Context(), "data/1", nil); err != nil || !strings.Contains(log.String(), "lifecycle rule") {
		t.Errorf("%v, log: %s", err, log.String())
	}
}

func TestEachExpiryIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	store := &expiringMem{Mem: NewMem()}
	s := Observed(store, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil)))
	for _, store.rule = range []string{"first", "first", "second", "second"} {
		if err := s.Put(t.Context(), "b/1", nil); err != nil || strings.Count(log.String(), "expiration="+store.rule) != 1 {
			t.Fatalf("%v, log: %s", err, &log)
		}
	}
}
