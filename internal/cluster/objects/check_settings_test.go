package objects

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
)

// silentSettings is a bucket that never responds to a request for its settings.
type silentSettings struct{ Store }

func (silentSettings) Provider() string { return "azure" }

func (silentSettings) Settings(ctx context.Context) Settings {
	<-ctx.Done()
	return Settings{Unchecked: []Unread{{About: AboutSoftDelete, Text: "soft delete: " + ctx.Err().Error()}}}
}

func TestCheckDoesNotWaitForSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var log bytes.Buffer
		began := time.Now()
		err := Check(ctx, Observed(silentSettings{NewMem()}, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil))))
		if took := time.Since(began); err != nil || took > 2*SettingsWait || !strings.Contains(log.String(), "not checked") {
			t.Errorf("%v after %s, with the log %s", err, took, &log)
		}
	})
}

func TestAzureSettingsWithSignatureForContainer(t *testing.T) {
	f := newFakeAzure(t, (*httptest.Server).StartTLS)
	s := f.open(t, "SharedAccessSignature=sr=c&sig="+url.QueryEscape(azureKey))
	f.inject(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
		denied := r.URL.Query().Get("restype") == "service"
		if denied {
			refuseAzure(w, http.StatusForbidden, "AuthenticationFailed")
		}
		return denied
	})
	if got := s.Settings(t.Context()).WhyUnread(AboutSoftDelete); !strings.HasPrefix(got, "soft delete: ") || !strings.Contains(got, "resource type") {
		t.Error(got)
	}
}
