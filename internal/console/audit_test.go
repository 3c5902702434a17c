package console_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console"
	"ottla/internal/security/audit"
)

// auditedConsole is a console whose requests have returned, and so have written their events, when do returns.
type auditedConsole struct {
	t       *testing.T
	handler http.Handler
	log     strings.Builder
	cookie  string
}

func newAuditedConsole(t *testing.T, address string, writable bool) *auditedConsole {
	a := &auditedConsole{t: t}
	trail := audit.New(slog.NewTextHandler(&a.log, nil))
	c := console.New(console.Options{
		Bootstrap: []string{address}, Writable: writable, Audit: trail,
		User: func(_ *http.Request, given console.Credentials) (console.User, error) {
			return console.User{Name: given.Name, Connect: []kgo.Opt{kgo.SeedBrokers(address)}}, nil
		},
	})
	t.Cleanup(trail.Close)
	t.Cleanup(c.Close)
	a.handler = c
	a.want("/signin", form("name", "ann", "password", "hunter2"), "login.console ok listener http.console")
	return a
}

var consoleEvent = regexp.MustCompile(`(?m)principal=User:ann client=browser address=192.0.2.1:1234 resource="?([^"=]+?)"? (?:error=.* )?audit=(\S+) result=(\S+)$`)

// want sends a request, and checks the action, the result and the resource of its events. It returns their lines.
func (a *auditedConsole) want(path string, fields url.Values, want string) string {
	a.t.Helper()
	method, body := http.MethodGet, io.Reader(nil)
	if fields != nil {
		method, body = http.MethodPost, strings.NewReader(fields.Encode())
	}
	req, resp := httptest.NewRequest(method, "http://127.0.0.1"+path, body), httptest.NewRecorder()
	req.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "User-Agent": {"browser"}, "Cookie": {a.cookie}}
	a.log.Reset()
	a.handler.ServeHTTP(resp, req)
	if cookie := resp.Header().Get("Set-Cookie"); cookie != "" {
		a.cookie, _, _ = strings.Cut(cookie, ";")
	}
	var events []string
	for _, m := range consoleEvent.FindAllStringSubmatch(a.log.String(), -1) {
		events = append(events, m[2]+" "+m[3]+" "+m[1])
	}
	if got := strings.Join(events, "; "); got != want || strings.Contains(a.log.String(), "hunter2") {
		a.t.Errorf("%s: status %d, and the log %q; want %q, and no secret", path, resp.Code, &a.log, want)
	}
	return a.log.String()
}

func TestAuditTrail(t *testing.T) {
	s := newSite(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	s.topic("t", 1, aged(3), kgo.StringRecord("hunter2"))
	s.topic("u", 1)
	s.commit("g", "t", 1)
	a := newAuditedConsole(t, s.node.Addr(), true)
	const record = "?topic=t&partition=0&offset=1"
	for _, step := range []struct {
		path   string
		fields url.Values
		want   string
	}{
		{"/topics", nil, ""},
		{"/messages?topic=t", nil, "console.records.browse ok topic t"},
		{"/topic?name=t", nil, ""},
		{"/messages/newest?topic=t", nil, "console.records.browse ok topic t"},
		{"/messages/newest?topic=absent", nil, "console.records.browse refused topic absent"},
		{"/messages?topic=absent", nil, "console.records.browse refused topic absent"},
		{"/messages?topic=t&search=hunter2", nil, ""},
		{"/messages/stream?topic=t&search=hunter2", nil, "console.records.search ok topic t"},
		{"/messages/stream?topic=absent&search=hunter2", nil, "console.records.search refused topic absent"},
		{"/messages/download?topic=t&search=hunter2&as=csv", nil, "console.records.download ok topic t"},
		{"/messages/download?topic=u&as=jsonl", nil, "console.records.download ok topic u"},
		{"/messages/forward?topic=t&search=hunter2", nil, "console.records.count ok topic t"},
		{"/message" + record, nil, "console.record.read ok topic t"},
		{"/message/edit" + record, nil, "console.record.read ok topic t"},
		{"/message" + record + "&raw=1", nil, "console.record.download ok topic t"},
		{"/messages?topic=u", form("value", "hunter2", "preview", "1"), ""},
		{"/messages?topic=u", form("value", "hunter2", "headers", "hunter2"), "console.record.send refused topic u"},
		{"/messages?topic=u", form("value", "hunter2"), "console.record.send ok topic u"},
		{"/message/again" + record, form(), "console.record.resend ok topic t"},
		{"/messages/forward?topic=t&search=hunter2", form("target", "u", "anyway", "u", "count", "1", "last", `{"0":1}`), "console.records.forward ok topic t"},
		{"/topic/configure?name=t", form("key", "retention.ms", "value", "1000"), ""}, // It asks for a confirmation.
		{"/topic/configure?name=u", form("key", "unknown", "value", "hunter2"), "console.topic.configure refused topic u"},
		{"/topic/configure?name=u", form("key", "secret=hunter2"), "console.topic.configure refused topic u"},
		{"/topics", form("name", "new"), "console.topic.create ok topic new"},
		{"/topic/grow?name=new", form("partitions", "2", "name", "other"), "console.topic.grow ok topic new"},
		{"/topic/empty?name=u", form("confirm", "u"), "console.topic.empty ok topic u"},
		{"/topic/delete?name=u", form("confirm", "mistyped"), "console.topic.delete refused topic u"},
		{"/topic/delete?name=u", form("confirm", "u"), "console.topic.delete ok topic u"},
		{"/group/reset?name=g&to=start", form(), "console.group.reset ok group g"},
		{"/group/delete-offsets?name=g&topic=t", form("confirm", "u"), "console.offsets.delete refused group g"},
		{"/group/delete?name=g", form("confirm", "g"), "console.group.delete ok group g"},
		{"/users", form("name", "bob", "password", "hunter2hunter2", "again", "hunter2hunter2"), "console.user.create ok user bob"},
		{"/user/delete?name=bob", form("confirmed", "1"), "console.user.delete ok user bob"},
		{"/acls", form("user", "bob", "permission", "allow", "operation", "read", "topic", "t", "confirmed", "1"), "console.acl.create ok acl"},
		{"/quotas", form("user", "bob", "key", "producer_byte_rate", "value", "5"), "console.quota.set ok quota"},
		{"/signout", form(), "console.logout ok listener http.console"},
	} {
		a.want(step.path, step.fields, step.want)
	}
	t.Run("a read-only console", func(t *testing.T) {
		a := newAuditedConsole(t, s.node.Addr(), false)
		a.want("/topic/delete?name=t", form("confirm", "t"), "console.topic.delete denied topic t")
		if log := a.want("/message"+record, nil, "console.record.read ok topic t"); !strings.Contains(log, `which="partition=0 offset=1"`) {
			t.Errorf("got %s, want the partition and the offset", log)
		}
	})
}

func TestAuditTellsChangesApart(t *testing.T) {
	s := newSite(t)
	s.topic("t", 1)
	a := newAuditedConsole(t, s.node.Addr(), true)
	const configure, configured = "/topic/configure?name=t", "console.topic.configure ok topic t"
	defaults := url.Values{"default": {"user", "client-id"}, "key": {"producer_byte_rate"}, "value": {"5"}}
	for _, step := range []struct {
		path          string
		fields        url.Values
		event, detail string
	}{
		{configure, form("key", "protected", "value", "true"), configured, " protected=true "},
		{configure, form("key", "protected", "value", "false"), configured, " protected=false "},
		{"/quotas", defaults, "console.quota.set ok quota", "default=user default=client-id"},
	} {
		if log := a.want(step.path, step.fields, step.event); !strings.Contains(log, step.detail) {
			t.Errorf("got %s, want %q in it", log, step.detail)
		}
	}
}

func TestAuditHasDeletedOffsets(t *testing.T) {
	s := newSite(t)
	s.topic("t", 1, aged(3), kgo.StringRecord("b"))
	s.topic("u", 1)
	s.commit("g", "t", 1)
	s.commit("g", "u", 0)
	a := newAuditedConsole(t, s.node.Addr(), true)
	const path = "/group/delete-offsets?name=g&topic=t"
	if log := a.want(path, form("confirm", "t"), "console.offsets.delete ok group g"); !strings.Contains(log, " offsets=t,0,1 ") {
		t.Errorf("got %s, want the former offset of t alone", log)
	}
	if log := a.want(path, form("confirm", "t"), "console.offsets.delete refused group g"); strings.Contains(log, " offsets=") {
		t.Errorf("got %s, want no offsets, because none was deleted", log)
	}
}
