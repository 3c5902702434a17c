package console_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console"
	"ottla/internal/node/config"
)

// everyChange is a URL query that, together with changeForm, is valid input for every route that modifies the cluster.
const everyChange = "?name=t&topic=t&partition=0&offset=0"

func changeForm() url.Values {
	return form("name", "new", "user", "u", "confirm", "t", "key", "retention.ms", "value", "1", "partitions", "3", "target", "secret", "count", "1", "last", `{"0":0}`)
}

// TestReadOnly checks that no route of a read-only console modifies the cluster, with either POST or GET.
func TestReadOnly(t *testing.T) {
	s := newSite(t, "console=read")
	s.topic("t", 1, kgo.StringRecord("one"))
	s.commit("t", "t", 1)
	for _, path := range console.Changes() {
		s.want(http.StatusForbidden, path+everyChange+"&to=start", changeForm(), "read-only", "console=write")
		resp := s.open(t.Context(), path+everyChange+"&"+changeForm().Encode(), nil)
		s.must(resp.Body.Close())
	}
	s.want(http.StatusNotFound, "/messages?topic=made-by-looking", nil, "no such topic")
	s.get("/topics", "t 71 B", " 1 1 t 0 ", "not new", "not made-by-looking", "not Create a topic")
	s.get("/topic?name=t", " retention.ms 7 days (604800000) default", "not Delete")
	s.get("/group?name=t&to=start", "read 1 record again", "This console is read-only")
}

func TestOtherSites(t *testing.T) {
	s := newSite(t, "console.hosts=kafka.example.com")
	s.topic("t", 1)
	for _, c := range []struct {
		status  int
		path    string
		form    url.Values
		headers map[string]string
	}{
		{http.StatusForbidden, "/topic/delete?name=t", changeForm(), map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}},
		{http.StatusForbidden, "/topic/delete?name=t", changeForm(), map[string]string{"Origin": "http://127.0.0.1:1"}},
		{http.StatusForbidden, "/messages?topic=t", nil, map[string]string{"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "image"}},
		{http.StatusOK, "/topic?name=t", nil, map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}},
		{http.StatusMisdirectedRequest, "/", nil, map[string]string{"Host": "rebound.example.org:9464"}},
		{http.StatusOK, "/metrics", nil, map[string]string{"Host": "service.example.org"}},
		{http.StatusOK, "/readyz", nil, map[string]string{"Host": "service.example.org"}},
		{http.StatusOK, "/", nil, map[string]string{"Host": "Kafka.example.com"}},
		{http.StatusOK, "/", nil, map[string]string{"Host": "[::1]:9464"}},
	} {
		s.headers = c.headers
		s.body(c.status, c.path, c.form)
	}
	resp := s.open(t.Context(), "/", nil)
	defer resp.Body.Close()
	if policy := resp.Header.Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("the policy is %q", policy)
	}
}

// TestDefault checks that the console is enabled by default only on a loopback address.
func TestDefault(t *testing.T) {
	for set, want := range map[string]string{
		"": "write", "http.listener=localhost:1": "write", "http.listener=:9464": "off", "http.listener=10.0.0.1:1": "off", "http.listener=off": "off",
		"http.listener=:9464 console=read": "read", "console=off": "off", "console=yes": "", "http.listener=off console=read": "",
		"console.hosts=a.example:80": "", "console.schema.registry.url=localhost:8081": "",
	} {
		if c, err := config.Load(config.Input{Set: strings.Fields(set)}); (err != nil) != (want == "") || err == nil && c.Console() != want {
			t.Errorf("%q: %v, want %q", set, err, want)
		}
	}
	s := newSite(t, "console=off")
	s.get("/", "/metrics", "console is off")
	s.body(http.StatusNotFound, "/topics", nil)
}

// TestPermissions checks that the console requires authentication if any listener does, and that each user is limited
// by the broker's ACLs.
func TestPermissions(t *testing.T) {
	s := newSite(t, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "bootstrap.user=admin:admin", "super.users=User:ANONYMOUS",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	s.topic("open", 1, kgo.StringRecord("for readers"))
	s.topic("secret", 1, kgo.StringRecord("for nobody"))
	s.commit("spies", "secret", 0)
	for name, allow := range map[string]*kadm.ACLBuilder{
		"reader": kadm.NewACLs().Operations(kadm.OpRead).AllowHosts("127.0.0.1"), "writer": kadm.NewACLs().Operations(kadm.OpWrite),
		"far": kadm.NewACLs().Operations(kadm.OpRead).AllowHosts("10.0.0.1"),
	} {
		_, err := s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: name}})
		s.must(err)
		_, err = s.admin.CreateACLs(t.Context(), allow.Topics("open").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+name))
		s.must(err)
	}
	s.want(http.StatusUnauthorized, "/topics", nil, "ottla console --config")
	s.get("/metrics", "ottla_")
	s.user = "nobody"
	s.want(http.StatusUnauthorized, "/messages/download?topic=open&as=csv", nil, "not for readers")
	s.user = "far"
	s.body(http.StatusForbidden, "/messages?topic=open", nil)

	s.user = "reader"
	s.get("/producers", "shown to users with DESCRIBE on the cluster", "not kgo")
	s.get("/topics", "open", "not secret", "not copies")
	s.get("/groups", "not spies")
	s.get("/messages?topic=open", "for readers")
	s.get("/broker", "Permission denied", "not Failed logins")
	s.want(http.StatusForbidden, "/cluster", nil, "You need DESCRIBE on the cluster")
	s.want(http.StatusForbidden, "/messages?topic=secret", nil, "Permission denied")
	for _, path := range console.Changes() {
		if path != "/group/reset" {
			f := changeForm()
			f.Set("confirm", "open")
			s.want(http.StatusForbidden, path+"?name=open&topic=open", f, "Permission denied")
		}
	}
	s.want(http.StatusForbidden, "/group/reset?name=spies&to=end", form(), "Permission denied")

	s.user = "writer"
	s.want(http.StatusOK, "/messages?topic=open", form("value", "from the writer"), "The record was sent")
	s.want(http.StatusForbidden, "/messages?topic=open", nil, "not for readers")

	s.user = "admin"
	s.get("/messages?topic=open", "from the writer")
	s.get("/topics", "secret", "spies 1")
	s.get("/broker", "Failed logins 1 ")
	s.want(http.StatusOK, "/topic/delete?name=secret", form("confirm", "secret"), "was deleted", "not secret")
}

// TestConfiguredUsers checks that the console accepts the credentials of a client listener, but not those of the
// metrics endpoint.
func TestConfiguredUsers(t *testing.T) {
	const jaas = `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_%s="%[1]s";`
	s := newSite(t, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=PLAIN", "http.listener=SASL_PLAINTEXT://127.0.0.1:0",
		fmt.Sprintf("listener.name.sasl_plaintext.plain."+jaas, "app"), fmt.Sprintf("listener.name.http."+jaas, "prometheus"))
	s.user = "prometheus"
	s.body(http.StatusOK, "/metrics", nil)
	s.body(http.StatusUnauthorized, "/topics", nil)
	s.user = "app"
	s.body(http.StatusUnauthorized, "/metrics", nil)
	s.body(http.StatusOK, "/topics", nil)
}

func TestConsoleUserDoesNotBecomeAnonymous(t *testing.T) {
	s := newSite(t, "http.listener=SASL_PLAINTEXT://127.0.0.1:0", "super.users=User:ANONYMOUS",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		`listener.name.http.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_prometheus="prometheus";`)
	s.topic("t", 1, kgo.StringRecord("private"))
	s.user = "prometheus"
	s.want(http.StatusForbidden, "/messages?topic=t", nil, "Permission denied")
}

// TestHostileText checks that every page escapes strings supplied by clients, and that links containing them still
// work.
func TestHostileText(t *testing.T) {
	const evil = "<script>alert(\"x\")</script>'\n\xff\u202e/../?a=b#"
	s := newSite(t)
	s.topic("t", 1)
	r := &kgo.Record{Topic: "t", Key: []byte(evil), Value: []byte(evil), Headers: []kgo.RecordHeader{{Key: evil, Value: []byte(evil)}}}
	s.must(s.connect(s.node.Addr(), kgo.ClientID(evil)).ProduceSync(t.Context(), r).FirstErr())
	s.commit(evil, "t", 0)
	entity := kadm.ClientQuotaEntity{{Type: "client-id", Name: new(strings.ToValidUTF8(evil, ""))}}
	_, err := s.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: "request_percentage", Value: 500}}}})
	s.must(err)
	escaped := url.QueryEscape(evil)
	for _, path := range []string{
		"/producers", "/topics", "/topics?filter=" + escaped, "/topic?name=t", "/messages?topic=t&format=text", "/message?topic=t&format=text", "/groups", "/broker",
		"/message/edit?topic=t", "/messages/forward?topic=t&search=" + escaped, "/messages/newest?topic=t&format=text",
		"/group?to=end&name=" + escaped, "/messages?topic=t&search=" + escaped, "/messages/stream?topic=t&format=text&search=script",
	} {
		page := paint.ReplaceAllString(s.body(http.StatusOK, path, nil), "")
		if strings.Contains(page, "<script>") || strings.Contains(page, `\u003cscript\u003e`) || !strings.Contains(page, "lt;script") {
			t.Errorf("%s: %s", path, page)
		}
	}
	if page := s.body(http.StatusOK, "/groups", nil); !strings.Contains(page, fmt.Sprintf(`href="/group?name=%s"`, escaped)) || strings.Contains(page, "\u202e") {
		t.Errorf("no link leads to the group: %s", page)
	}
	s.want(http.StatusBadRequest, "/messages?topic=t&from="+escaped, nil, "<script>")
	for action, fields := range map[string]url.Values{
		"/group/delete?name=" + escaped: form("confirm", evil+"x"), "/topic/configure?name=t": form("key", evil+".ms", "value", evil),
		"/topics": form("name", evil, "configuration", "</textarea>"+evil),
	} {
		page := s.body(http.StatusBadRequest, action, fields)
		if strings.Contains(page, "<script>") || !strings.Contains(page, `value="&lt;script&gt;alert(&#34;x&#34;)`) {
			t.Errorf("%s must return its form with the escaped input: %s", action, page)
		}
	}
	// the group name is escaped twice, as the offset reset form sends it
	s.get("/group?to=end&escaped="+url.QueryEscape(escaped), "skip 1")
	s.want(http.StatusOK, "/group/reset?to=end&name="+escaped, form(), "were reset", "Lag 0")
}
