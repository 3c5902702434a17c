package objects

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// summary lists the findings that are not fine, and how many days the bucket keeps a deleted object.
func summary(s Settings) string {
	var words []string
	for _, f := range s.Findings() {
		if f.State != Fine {
			words = append(words, f.Setting+"="+f.State)
		}
	}
	kept, unknown := s.Keeps()
	if unknown != "" {
		return strings.Join(append(words, "keeps=?"), " ")
	}
	return strings.Join(append(words, fmt.Sprintf("keeps=%d", kept/day)), " ")
}

// s3WithSettings returns a store whose server takes each setting from responses, and denies those that it lacks. The
// entries of header are added to every response.
func s3WithSettings(t *testing.T, responses, header map[string]string) *S3 {
	f := newFakeS3(t, (*httptest.Server).Start)
	f.fault = func(w http.ResponseWriter, r *http.Request, _ func() *httptest.ResponseRecorder) bool {
		for name, value := range header {
			w.Header().Set(name, value)
		}
		name, isSetting := strings.CutSuffix(r.URL.RawQuery, "=")
		switch body := responses[name]; {
		case r.URL.Query().Has("list-type") && responses["list"] != "":
			_, _ = io.WriteString(w, "<ListBucketResult>"+responses["list"]+"</ListBucketResult>")
		case !isSetting || r.Method != http.MethodGet:
			return false
		case body == "":
			refuse(w, http.StatusForbidden, s3Error{Code: "AccessDenied"})
		default:
			_, _ = io.WriteString(w, body)
		}
		return true
	}
	setAWS(t, "AWS_ENDPOINT_URL", f.URL)
	return mustS3(t, "s3://orders/a")
}

func TestS3Findings(t *testing.T) {
	const old = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
	const on, endless = "<Status>Enabled</Status>", "versioning=harmful keeps=?"
	filter := func(s string) string { return "<Filter>" + s + "</Filter>" }
	to := func(class string) string {
		return "<Transition><StorageClass>" + class + "</StorageClass></Transition>"
	}
	tiers := func(s string) string {
		const root = "ListBucketIntelligentTieringConfigurationsOutput>"
		return "<" + root + "<IntelligentTieringConfiguration>" + s + "</IntelligentTieringConfiguration></" + root
	}
	responses := map[string]string{}
	s := s3WithSettings(t, responses, nil)
	for _, c := range []struct{ versioning, rule, tiers, lock, want string }{
		{want: "keeps=0"},
		{versioning: on, want: endless},
		{versioning: "<Status>Suspended</Status>", want: endless},
		{versioning: on, rule: on + filter("<Prefix>a/</Prefix>") + old, want: "keeps=3"},
		{versioning: on, rule: "<Status>Disabled</Status>" + old, want: endless},
		{versioning: on, rule: on + filter("<Prefix>a/log/</Prefix>") + old, want: endless},
		{versioning: on, rule: on + filter("<ObjectSizeGreaterThan>9</ObjectSizeGreaterThan>") + old, want: endless},
		{versioning: on, rule: on + strings.Replace(old, "</NoncurrentDays>",
			"</NoncurrentDays><NewerNoncurrentVersions>1</NewerNoncurrentVersions>", 1), want: endless},
		{versioning: on, rule: on + old, lock: "<Days>30</Days>", want: "lock=harmful keeps=33"},
		{rule: on + to("STANDARD_IA") + to("GLACIER"), want: "archive=harmful keeps=0"},
		{rule: on + to("DEEP_ARCHIVE"), want: "archive=harmful keeps=0"},
		{rule: on + to("GLACIER_IR"), want: "keeps=0"},
		{rule: on + filter("<Prefix>b/</Prefix>") + to("GLACIER"), want: "keeps=0"},
		{rule: "<Status>Disabled</Status>" + to("GLACIER"), want: "keeps=0"},
		{rule: on + to("INTELLIGENT_TIERING"), want: "archive=unchecked keeps=0"},
		{rule: on + to("INTELLIGENT_TIERING"), tiers: tiers(on), want: "archive=harmful keeps=0"},
		{rule: on + to("INTELLIGENT_TIERING"), tiers: tiers(on + filter("<Prefix>b</Prefix>")), want: "keeps=0"},
		{tiers: tiers(on), want: "keeps=0"},
	} {
		responses["versioning"] = "<VersioningConfiguration>" + c.versioning + "</VersioningConfiguration>"
		responses["lifecycle"] = "<LifecycleConfiguration><Rule>" + c.rule + "</Rule></LifecycleConfiguration>"
		responses["intelligent-tiering"] = c.tiers
		responses["object-lock"] = "<ObjectLockConfiguration><Rule><DefaultRetention>" + c.lock +
			"</DefaultRetention></Rule></ObjectLockConfiguration>"
		if got := summary(s.Settings(t.Context())); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestS3FindingsWithoutPermissions(t *testing.T) {
	responses, header := map[string]string{}, map[string]string{}
	s := s3WithSettings(t, responses, header)
	var findings []Finding
	want := func(step, want string) {
		t.Helper()
		settings := s.Settings(t.Context())
		findings = CarryOver(settings.Findings(), findings)
		if got := summary(settings); got != want || fmt.Sprint(findings) != fmt.Sprint(settings.Findings()) {
			t.Errorf("%s: got %s and %v, want %s", step, got, findings, want)
		}
	}
	put := func(name string) {
		if err := s.Put(t.Context(), name, []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	const unread = "expiry=unchecked archive=unchecked "
	want("before a write", unread+"versioning=unchecked lock=unchecked keeps=?")
	put("b/1")
	want("after a write", unread+"keeps=0")

	for _, deleted := range [][]string{nil, {"log/2"}} {
		header["x-amz-expiration"] = `expiry-date="Fri, 01 Jan 2100 00:00:00 GMT", rule-id="tidy"`
		put("log/1")
		put("log/2")
		if err := s.Delete(t.Context(), deleted); err != nil {
			t.Fatal(err)
		}
		want("with a rule", "expiry=harmful archive=unchecked keeps=0")
		clear(header)
		put("b/1")
		if s.expiry() == "" {
			t.Error("an object that the rule may not cover has cleared it")
		}
		want("without the rule", unread+"keeps=0")
	}

	responses["list"] = "<Contents><Key>a/log/1</Key><StorageClass>GLACIER</StorageClass></Contents>"
	if _, err := s.List(t.Context(), "", "", 1); err != nil {
		t.Fatal(err)
	}
	want("with an archived object", "expiry=unchecked archive=harmful keeps=0")
	clear(responses)
	want("after its restore", unread+"keeps=0")

	header["x-amz-version-id"] = "v1"
	put("b/1")
	want("with versions", unread+"versioning=unchecked lock=unchecked keeps=?")
	if !s.Settings(t.Context()).Versioning {
		t.Error("versioning is not reported")
	}
}

func TestGCSFindings(t *testing.T) {
	f, s := newFakeGCS(t)
	const endless = "versioning=harmful keeps=?"
	versioned := func(condition string) string {
		return `,"versioning":{"enabled":true},"lifecycle":{"rule":[{"action":{"type":"Delete"},"condition":{` + condition + `}}]}`
	}
	const soft, old = `,"softDeletePolicy":{"retentionDurationSeconds":"604800"}`, `"daysSinceNoncurrentTime":1`
	for settings, want := range map[string]string{
		"":                                  "keeps=0",
		soft:                                "soft_delete=harmful keeps=7",
		versioned(old):                      "keeps=3",
		versioned(old) + soft:               "soft_delete=harmful keeps=10",
		versioned(`"isLive":false,"age":5`): "keeps=7",
		versioned(`"numNewerVersions":1`):   endless,
		versioned(old + `,"matchesPrefix":["a/log/"]`):                                           endless,
		`,"retentionPolicy":{"retentionPeriod":"86400"}`:                                         "lock=harmful keeps=0",
		`,"lifecycle":{"rule":[{"action":{"type":"SetStorageClass","storageClass":"ARCHIVE"}}]}`: "keeps=0",
	} {
		f.change(func() { f.settings = settings })
		if got := summary(s.Settings(t.Context())); got != want {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
	f.change(func() { f.settings = "" })
	f.setHook(func(_ string, w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("versions") {
			fmt.Fprint(w, `{"kind":"storage#objects","items":[{"timeDeleted":"2026-01-01T00:00:00Z"}]}`)
		}
		return r.URL.Query().Has("versions")
	})
	if got := summary(s.Settings(t.Context())); got != endless {
		t.Errorf("with versions from earlier: got %s", got)
	}
}

func TestAzureFindings(t *testing.T) {
	f, s := openFakeAzure(t)
	f.retention = "<Enabled>false</Enabled>"
	var blob, lock string
	f.inject(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) bool {
		w.Header().Set("X-Ms-Has-Legal-Hold", lock)
		lists := r.URL.Query().Get("comp") == "list"
		if lists {
			writeAzurePage(w, "<Blob><Name>"+s.prefix+"b/1</Name>"+blob+"</Blob>", "")
		}
		return lists
	})
	if err := s.Put(t.Context(), "b/1", nil); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ blob, lock, want string }{
		{"<Properties><AccessTier>Archive</AccessTier></Properties>", "", "archive=harmful keeps=0"},
		{"<Properties><AccessTier>Cold</AccessTier></Properties>", "", "archive=unchecked keeps=0"},
		{"", "true", "archive=unchecked lock=harmful keeps=0"},
		{"<VersionId>1</VersionId>", "", "archive=unchecked versioning=harmful keeps=?"},
		{"<VersionId>1</VersionId><IsCurrentVersion>true</IsCurrentVersion>", "", "archive=unchecked keeps=0"},
	} {
		blob = c.blob
		lock = c.lock
		_, err := s.List(t.Context(), "", "", 1)
		if got := summary(s.Settings(t.Context())); err != nil || got != "expiry=unchecked "+c.want {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

func TestFindingOutlivesFailedCheck(t *testing.T) {
	findings := Settings{Archive: "a rule", SoftDelete: time.Hour}.Findings()
	findings = CarryOver(Settings{Unchecked: []Unread{{About: AboutAll, Text: "no response"}}}.Findings(), findings)
	if FindingOf(findings, SettingArchive).State != Harmful || FindingOf(findings, SettingExpiry).State != Unchecked {
		t.Errorf("after a failure: %v", findings)
	}
	if findings = CarryOver(Settings{}.Findings(), findings); FindingOf(findings, SettingArchive).State != Fine {
		t.Errorf("after the removal: %v", findings)
	}
}

func TestS3VersioningFromResponses(t *testing.T) {
	const suspended = "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
	for _, c := range []struct{ name, earlier, code, written, read, want string }{
		{name: "plain", code: "AccessDenied", want: Fine},
		{name: "plain, read before", earlier: "<VersioningConfiguration/>", code: "SlowDown", want: Fine},
		{name: "suspended", code: "AccessDenied", read: "null", want: Unchecked},
		{name: "suspended, read before", earlier: suspended, code: "SlowDown", want: Unchecked},
		{name: "ids without versions", earlier: "<VersioningConfiguration/>", code: "SlowDown", written: "1", read: "1", want: Unchecked},
		{name: "ids only after writes", code: "AccessDenied", written: "1", want: Fine},
		{name: "ids only after writes, read before", earlier: "<VersioningConfiguration/>", code: "SlowDown", written: "1", want: Fine},
		{name: "ids only after writes, but versions", earlier: suspended, code: "SlowDown", written: "1", want: Unchecked},
		{name: "versioned", code: "AccessDenied", written: "1", read: "1", want: Harmful},
		{name: "a server without versioning", code: "NotImplemented", written: "null", read: "null", want: Fine},
	} {
		t.Run(c.name, func(t *testing.T) {
			statuses := map[string]int{"AccessDenied": 403, "NotImplemented": 501, "SlowDown": 503}
			ids := map[string]string{http.MethodPut: c.written, http.MethodGet: c.read}
			var checks atomic.Int32
			f := newFakeS3(t, (*httptest.Server).Start)
			f.fault = func(w http.ResponseWriter, r *http.Request, _ func() *httptest.ResponseRecorder) bool {
				w.Header().Set("X-Amz-Version-Id", ids[r.Method])
				if !r.URL.Query().Has("versioning") {
					return false
				}
				if n := checks.Add(1); n == 1 && c.earlier != "" {
					_, _ = io.WriteString(w, c.earlier)
				} else {
					refuse(w, statuses[c.code], s3Error{Code: c.code})
				}
				return true
			}
			setAWS(t, "AWS_ENDPOINT_URL", f.URL)
			s := mustS3(t, "s3://orders/a")
			putErr := s.Put(t.Context(), "b/1", []byte("x"))
			_, getErr := s.Get(t.Context(), "b/1", 0, 1)
			s.readVersioning(t.Context(), &Settings{})
			var settings Settings
			s.readVersioning(t.Context(), &settings)
			if got := settings.assessVersioning(); putErr != nil || getErr != nil || got.State != c.want {
				t.Errorf("got %+v, %v, %v; want %s", got, putErr, getErr, c.want)
			}
		})
	}
}

// TestS3VersionIDIsNotDismissed has reads without a version id that do not show that versioning is off.
func TestS3VersionIDIsNotDismissed(t *testing.T) {
	for _, switched := range []bool{false, true} {
		header := map[string]string{}
		s := s3WithSettings(t, nil, header)
		earlier := s
		if !switched {
			earlier = mustS3(t, "s3://orders/a")
		}
		err := earlier.Put(t.Context(), "old", []byte("x"))
		header["x-amz-version-id"] = "1"
		err = errors.Join(err, s.Put(t.Context(), "new", []byte("x")))
		clear(header)
		if !switched { // Only the object from before versioning can be read.
			err = errors.Join(err, s.Delete(t.Context(), []string{"new"}))
		}
		_, getErr := s.Get(t.Context(), "old", 0, 1)
		if got := s.Settings(t.Context()).assessVersioning(); err != nil || getErr != nil || got.State != Unchecked {
			t.Errorf("switched=%t: got %+v, %v, %v", switched, got, err, getErr)
		}
	}
}

func TestAzureRenewsOldDeletion(t *testing.T) {
	for _, c := range []struct {
		wasPermanent    bool
		permanent, want string
	}{{false, "true", Fine}, {true, "false", Harmful}, {true, "", Unchecked}} {
		s := withContainerRole(t, c.permanent, false, nil)
		s.versioned.Store(new(false))
		s.lastDeletion.Store(&azureDeletion{name: "a", permanent: c.wasPermanent, at: time.Now().Add(-time.Hour)})
		if got := FindingOf(s.Settings(t.Context()).Findings(), SettingSoftDelete); got.State != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestWordingDoesNotDecideWhatIsUnchecked(t *testing.T) {
	s := Settings{Unchecked: []Unread{{About: AboutVersioning, Text: "blocked: soft delete"}}}
	if got := summary(s); got != "versioning=unchecked keeps=?" {
		t.Error(got)
	}
}
