package objects

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
)

// withContainerRole returns a store whose credentials cannot read the account's settings. Deletions report permanent
// unless it is empty. Unless listed is nil, a listing of deleted blobs has it on its second page.
func withContainerRole(t *testing.T, permanent string, versioning bool, listed func(prefix string) string) *Azure {
	f, s := openFakeAzure(t)
	f.dataRoleOnly, f.versioning = true, versioning
	f.inject(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
		if r.Method == http.MethodDelete && permanent != "" {
			w.Header().Set("X-Ms-Delete-Type-Permanent", permanent)
		}
		switch query := r.URL.Query(); {
		case query.Get("include") != "deleted" || listed == nil:
			return false
		case query.Has("marker"):
			writeAzurePage(w, listed(strings.TrimPrefix(query.Get("prefix"), s.prefix)), "")
		default:
			writeAzurePage(w, "", "next")
		}
		return true
	})
	return s
}

// keptBlob returns a listing with one blob that has had the given part of a retention of seven days.
func keptBlob(name string, age time.Duration) func(prefix string) string {
	return func(prefix string) string {
		if !strings.HasPrefix(name, prefix) {
			return ""
		}
		return fmt.Sprintf("<Blob><Name>%s</Name><Deleted>true</Deleted><Properties><DeletedTime>%s</DeletedTime>"+
			"<RemainingRetentionDays>%d</RemainingRetentionDays></Properties></Blob>",
			name, time.Now().Add(-age).UTC().Format(http.TimeFormat), int((7*azureDay-age)/azureDay))
	}
}

func TestAzureSoftDeleteWithContainerRole(t *testing.T) {
	for _, c := range []struct {
		name, permanent     string
		deletes, versioning bool
		listed              func(string) string
		want                string
	}{
		{"a kept deletion", "false", true, false, keptBlob("a", time.Second), "168h0m0s false [lifecycle rules]"},
		{"a kept deletion that is not listed", "false", true, false, nil, "24h0m0s true [the retention of soft delete lifecycle rules]"},
		{"a permanent deletion", "true", true, false, nil, "0s false [lifecycle rules]"},
		{"a deletion without the header", "", true, false, nil, "0s false [soft delete lifecycle rules]"},
		{"a deletion that versioning keeps", "false", true, true, nil, "0s false [soft delete lifecycle rules]"},
		{"a reader after a startup", "", false, false, keptBlob("check/1", time.Second), "168h0m0s false [lifecycle rules]"},
		{"a reader days later", "", false, false, keptBlob("log/1", 60*time.Hour), "168h0m0s false [lifecycle rules]"},
		{"a reader without evidence", "", false, false, nil, "0s false [soft delete lifecycle rules]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := withContainerRole(t, c.permanent, c.versioning, c.listed)
			err := s.Put(t.Context(), "a", nil)
			if err == nil && c.deletes {
				err = s.Delete(t.Context(), []string{"a"})
			}
			settings := s.Settings(t.Context())
			unchecked := settings.UncheckedTexts()
			for i, text := range unchecked {
				unchecked[i], _, _ = strings.Cut(text, ":")
			}
			if got := fmt.Sprint(settings.SoftDelete, settings.SoftDeleteAtLeast, unchecked); err != nil || got != c.want {
				t.Errorf("got %s, %v; want %s", got, err, c.want)
			}
		})
	}
}

func TestStartupWarnsOfKeptDeletions(t *testing.T) {
	var log bytes.Buffer
	s := withContainerRole(t, "false", false, nil)
	err := check(t, Observed(s, metrics.NewStore(), slog.New(slog.NewTextHandler(&log, nil))))
	if want := `soft_delete="at least 24h0m0s"`; err != nil || !strings.Contains(log.String(), want) {
		t.Errorf("%v, with the log %s; want %s", err, &log, want)
	}
}

// slowSettings is a bucket whose settings take many requests.
type slowSettings struct{ Inspector }

func (slowSettings) Settings(ctx context.Context) Settings {
	for range 10 {
		<-time.After(SettingsWait / 2)
		progressOf(ctx)(0)
	}
	return Settings{Versioning: ctx.Err() == nil}
}

func TestSettingsMayTakeLongWithProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if !ReadSettings(t.Context(), slowSettings{}).Versioning {
			t.Error("the requests were cancelled, want them to finish")
		}
	})
}
