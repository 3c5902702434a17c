package objects

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestS3Settings checks that only the server's own word counts as "off", and which lifecycle rules are reported.
func TestS3Settings(t *testing.T) {
	const never, noRules = "<VersioningConfiguration/>", "NoSuchLifecycleConfiguration"
	status := func(s string) string {
		return "<VersioningConfiguration><Status>" + s + "</Status></VersioningConfiguration>"
	}
	rule := func(status, rest string) string {
		return "<LifecycleConfiguration><Rule><ID>r</ID><Status>" + status + "</Status>" + rest + "</Rule></LifecycleConfiguration>"
	}
	const days = "<Expiration><Days>30</Days></Expiration>"
	const noLock = "ObjectLockConfigurationNotFoundError"
	codes := map[string]int{noRules: 404, noLock: 404, "AccessDenied": 403, "NotImplemented": 501}
	var responses map[string]string
	f := newFakeS3(t, (*httptest.Server).Start)
	f.fault = func(w http.ResponseWriter, r *http.Request, _ func() *httptest.ResponseRecorder) bool {
		if body := responses[r.URL.RawQuery]; codes[body] != 0 {
			refuse(w, codes[body], s3Error{Code: body})
		} else {
			_, _ = io.WriteString(w, body)
		}
		return true
	}
	setAWS(t, "AWS_ENDPOINT_URL", f.URL)
	s := mustS3(t, "s3://orders/a")
	for _, c := range []struct {
		versioning, lifecycle string
		on, expires           bool
		unchecked             string
	}{
		{versioning: never, lifecycle: noRules},
		{versioning: status("Enabled"), lifecycle: noRules, on: true},
		{versioning: status("Suspended"), lifecycle: noRules, on: true},
		{versioning: "AccessDenied", lifecycle: noRules, unchecked: "grant s3:GetBucketVersioning"},
		{versioning: "<html>hello</html>", lifecycle: noRules, unchecked: "versioning: "},
		{versioning: never, lifecycle: "NotImplemented", unchecked: "lifecycle rules: "},
		{versioning: never, lifecycle: rule("Enabled", days), expires: true},
		{versioning: never, lifecycle: rule("Enabled", "<Filter><And><Prefix>a/data/</Prefix></And></Filter>"+days), expires: true},
		{versioning: never, lifecycle: rule("Enabled", "<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>"), expires: true},
		{versioning: never, lifecycle: rule("Disabled", days)},
		{versioning: never, lifecycle: rule("Enabled", "<Filter><Prefix>ab/</Prefix></Filter>"+days)},
		{versioning: never, lifecycle: rule("Enabled", "<Filter><Tag><Key>k</Key></Tag></Filter>"+days)},
		{versioning: never, lifecycle: rule("Enabled", "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>")},
	} {
		responses = map[string]string{"versioning=": c.versioning, "lifecycle=": c.lifecycle, "object-lock=": noLock}
		got := s.Settings(t.Context())
		unchecked := strings.Join(got.UncheckedTexts(), "\n")
		if got.Versioning != c.on || (got.Expiry != "") != c.expires || (unchecked == "") != (c.unchecked == "") || !strings.Contains(unchecked, c.unchecked) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
