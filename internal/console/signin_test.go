package console_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// redirect posts a form, and returns the headers of the redirect without following it.
func (s *site) redirect(path string, form url.Values) http.Header {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.url+path, strings.NewReader(form.Encode()))
	s.must(err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for key, value := range s.headers {
		req.Header.Set(key, value)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	s.must(err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSeeOther {
		s.t.Fatalf("%s: status %d, want a redirect", path, resp.StatusCode)
	}
	return resp.Header
}

// signedIn returns a copy of the site that sends the cookie of a new session, even after signing out.
func (s *site) signedIn(user string) *site {
	cookie, _, _ := strings.Cut(s.redirect("/signin", form("name", user, "password", user)).Get("Set-Cookie"), ";")
	browser := *s
	browser.headers = map[string]string{"Cookie": cookie}
	return &browser
}

func TestSignInAndOut(t *testing.T) {
	s := siteWithUsers(t, "console=read", "ann")
	s.want(http.StatusUnauthorized, "/topics", nil, "Sign in", "not "+s.node.Addr())
	s.want(http.StatusUnauthorized, "/signin", form("name", "ann", "password", "wrong"), "was not accepted")
	s.body(http.StatusBadRequest, "/signin", form("name", strings.Repeat("a", 9000)))
	desk, phone := s.signedIn("ann"), s.signedIn("ann")
	desk.get("/messages?topic=t", "needle", "Sign out")
	ended, continues := desk.watch(""), phone.watch("")
	if cookie := desk.redirect("/signout", nil).Get("Set-Cookie"); !strings.Contains(cookie, "Max-Age=0") {
		t.Errorf("signing out sets the cookie %q", cookie)
	}
	if line := firstWith(ended, `"problem"`); !strings.Contains(line, "You are signed out") {
		t.Errorf("the live view ends with %q", line)
	}
	desk.body(http.StatusUnauthorized, "/topics", nil)
	s.produce("t", kgo.StringRecord("later"))
	if firstWith(continues, "later") == "" {
		t.Error("the live view of another session has ended")
	}

	s.setPassword("ann", "another")
	phone.want(http.StatusUnauthorized, "/topics", nil, "no longer valid")
	s.setPassword("ann", "ann")
	phone.body(http.StatusUnauthorized, "/topics", nil)

	for accept, want := range map[string]string{"*/*": "Basic ", "text/html,application/xhtml+xml": "Cookie "} {
		s.headers = map[string]string{"Accept": accept}
		resp := s.open(t.Context(), "/", nil)
		s.must(resp.Body.Close())
		if got := resp.Header.Get("WWW-Authenticate"); resp.StatusCode != http.StatusUnauthorized || !strings.HasPrefix(got, want) {
			t.Errorf("Accept %s: status %d, challenge %q", accept, resp.StatusCode, got)
		}
	}
	s.headers = map[string]string{"Origin": "http://127.0.0.1:1"}
	s.body(http.StatusForbidden, "/signin", form("name", "ann", "password", "ann"))
	s.body(http.StatusForbidden, "/signout", form())
}

func TestBehindProxy(t *testing.T) {
	s := siteWithUsers(t, "console=write", "ann")
	s.commit("g", "t", 0)
	for scheme, want := range map[string]string{"http": "HttpOnly; SameSite=Lax", "https": "HttpOnly; Secure; SameSite=Lax"} {
		s.headers = map[string]string{"X-Forwarded-Prefix": "/tools/kafka/", "X-Forwarded-Proto": scheme}
		for next, page := range map[string]string{"/topic?name=t": "/topic?name=t", "//other.invalid/x": "/", `/\other.invalid`: "/", "/../x": "/"} {
			h := s.redirect("/signin?next="+url.QueryEscape(next), form("name", "ann", "password", "ann"))
			if h.Get("Location") != "/tools/kafka"+page || !strings.HasSuffix(h.Get("Set-Cookie"), "Path=/tools/kafka/; "+want) {
				t.Errorf("%s, next %s: %v", scheme, next, h)
			}
		}
	}
	s = s.signedIn("ann")
	s.headers["X-Forwarded-Prefix"] = "/kafka"
	links := regexp.MustCompile(`[\w-]+="(/[^"]*)"`)
	for _, path := range []string{
		"/", "/topics", "/topic?name=t", "/messages?topic=t", "/messages?topic=t&from=live", "/message?topic=t", "/groups", "/group?name=g&to=end", "/broker", "/cluster",
		"/users", "/quotas", "/message/edit?topic=t", "/messages/forward?topic=t&search=needle",
	} {
		for _, link := range links.FindAllStringSubmatch(s.body(http.StatusOK, path, nil), -1) {
			if !strings.HasPrefix(link[1], "/kafka/") {
				t.Errorf("%s has %s", path, link[0])
			}
		}
	}
	if to := s.redirect("/messages?topic=t", form("value", "v")).Get("Location"); !strings.HasPrefix(to, "/kafka/message?") {
		t.Errorf("a change redirects to %s", to)
	}
	live := s.open(t.Context(), liveView, nil)
	s.must(live.Body.Close())
	if live.Header.Get("X-Accel-Buffering") != "no" {
		t.Error("nginx would buffer a live view")
	}
	for _, prefix := range []string{"kafka", "//other.invalid", `/\other.invalid`, "/a/..", "/a;b", "/a, /b", "/%2f", "/a?b", strings.Repeat("/a", 200)} {
		s.headers["X-Forwarded-Prefix"] = prefix
		s.want(http.StatusBadRequest, "/", nil, "X-Forwarded-Prefix is invalid")
	}
}
