package console_test

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const liveView = "/messages/stream?topic=t&from=live"

// siteWithUsers returns a site with the topic t, and users whose passwords are their names.
func siteWithUsers(t *testing.T, set string, users ...string) *site {
	s := newSite(t, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", set)
	s.topic("t", 1, kgo.StringRecord("needle"))
	for _, name := range users {
		s.setPassword(name, name)
	}
	return s
}

func (s *site) setPassword(name, password string) {
	_, err := s.admin.AlterUserSCRAMs(s.t.Context(), nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	s.must(err)
}

// watch opens a live view as the given user, and returns a scanner positioned after the first line.
func (s *site) watch(user string) *bufio.Scanner {
	s.t.Helper()
	s.user = user
	resp := s.open(s.t.Context(), liveView, nil) //nolint:bodyclose // at the end of the test
	s.t.Cleanup(func() { _ = resp.Body.Close() })
	lines := bufio.NewScanner(resp.Body)
	if resp.StatusCode != http.StatusOK || !lines.Scan() {
		s.t.Fatalf("the live view of %s has the status %d", user, resp.StatusCode)
	}
	return lines
}

// firstWith returns the first line that contains one of texts, or "" if there is none.
func firstWith(lines *bufio.Scanner, texts ...string) string {
	for lines.Scan() {
		for _, text := range texts {
			if strings.Contains(lines.Text(), text) {
				return lines.Text()
			}
		}
	}
	return ""
}

// With a session lifetime of one millisecond, almost every request must reauthenticate, which needs valid credentials.
func TestLiveViewEndsWithItsSession(t *testing.T) {
	t.Parallel()
	s := siteWithUsers(t, "connections.max.reauth.ms=1", "stays", "removed", "changed")
	views := map[string]*bufio.Scanner{"stays": s.watch("stays"), "removed": s.watch("removed"), "changed": s.watch("changed")}
	_, err := s.admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "removed", Mechanism: kadm.ScramSha256}}, nil)
	s.must(err)
	s.setPassword("changed", "another")
	for range 2 { // after two iterations, any fetch that was in flight has returned
		s.produce("t", kgo.StringRecord("soon"))
		firstWith(views["stays"], "soon")
	}
	s.produce("t", kgo.StringRecord("later"))
	for user, want := range map[string]string{"stays": "later", "removed": "no longer valid", "changed": "no longer valid"} {
		if got := firstWith(views[user], "later", `"problem"`); !strings.Contains(got, want) {
			t.Errorf("the live view of %s has %q, want %q", user, got, want)
		}
	}
}

func TestLiveViewsLeaveRoomForOthers(t *testing.T) {
	s := siteWithUsers(t, "console=read", "u0", "u1", "u2", "u3")
	for user := range 3 {
		for range 8 {
			s.watch(fmt.Sprint("u", user))
		}
		s.want(http.StatusServiceUnavailable, liveView, nil, "8 concurrent live views for one user")
	}
	s.user = "u3"
	s.want(http.StatusServiceUnavailable, liveView, nil, "24 concurrent live views for all users")
	for _, s.user = range []string{"u0", "u3"} {
		s.get("/messages/stream?topic=t&search=needle", "found 1")
		s.get("/messages/download?topic=t&as=csv", "needle")
		s.get("/topics")
	}
}
