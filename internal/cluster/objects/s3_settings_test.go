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

// TestS3ExpiryOfOldVersions has a server that announces an expiry for every object, as Ceph does with a rule for old
// versions.
func TestS3ExpiryOfOldVersions(t *testing.T) {
	const old = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
	const days, elsewhere = "<Expiration><Days>30</Days></Expiration>", "<Filter><Prefix>b/</Prefix></Filter>"
	rule := func(id, rest string) string {
		return "<Rule><ID>" + id + "</ID><Status>Enabled</Status>" + rest + "</Rule>"
	}
	manual := rule("ottla", "<Filter><Prefix>a/</Prefix></Filter>"+old+
		"<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>")
	for _, c := range []struct {
		name, rules string
		expires     bool
	}{
		{"the rule of the manual", manual, false},
		{"an expiry of another prefix", manual + rule("x", elsewhere+days), false},
		{"unreadable rules", "", true},
		{"another id", rule("x", old), true},
		{"a second rule that expires", manual + rule("x", days), true},
		{"the named rule expires", rule("ottla", elsewhere+old+days), true},
		{"an unknown action", manual + rule("x", "<Purge/>"), true},
		{"an unknown period", rule("ottla", old+"<Expiration><Hours>1</Hours></Expiration>"), true},
		{"zero days", manual + rule("x", "<Expiration><Days>0</Days></Expiration>"), true},
		{"an unknown status", manual + "<Rule><Status>On</Status>" + days + "</Rule>", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			responses := map[string]string{}
			s := s3WithSettings(t, responses, map[string]string{
				"x-amz-expiration": `expiry-date="Fri, 01 Jan 2100 00:00:00 GMT", rule-id="ottla"`,
			})
			setRules := func(rules string) {
				clear(responses)
				if rules != "" {
					responses["lifecycle"] = "<LifecycleConfiguration>" + rules + "</LifecycleConfiguration>"
				}
			}
			write := func(when string) {
				if err := s.Put(t.Context(), "b/1", []byte("x")); err != nil || (s.expiry() != "") != c.expires {
					t.Errorf("%s: the expiry is %q, %v", when, s.expiry(), err)
				}
			}
			setRules(c.rules)
			write("at first")
			setRules(manual)
			if got := FindingOf(s.Settings(t.Context()).Findings(), SettingExpiry); got.State != Fine {
				t.Errorf("with the rule of the manual: %+v", got)
			}
			setRules(c.rules)
			s.Settings(t.Context())
			write("after a change of the rules")
		})
	}
}
