package login

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// logged returns the lines that f has logged to b, without time and level, and resets b.
func logged(f *failures, b *bytes.Buffer) (out []string) {
	f.mu.Lock() // f writes to b under this lock.
	defer f.mu.Unlock()
	for line := range strings.Lines(regexp.MustCompile(`(?m)^time=\S+ level=WARN `).ReplaceAllString(b.String(), "")) {
		out = append(out, strings.TrimSpace(line))
	}
	b.Reset()
	return out
}

// TestFailuresAreCounted checks that many failures produce few log lines, which still show how often each user failed.
func TestFailuresAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		f := failures{log: slog.New(slog.NewTextHandler(&b, nil))}
		fail := func(user, address string) {
			f.add(Failure{&Refusal{User: user, Reason: "wrong password"}, Plain, testListener, netip.MustParseAddrPort(address), "app"})
		}
		for port := range 1000 {
			fail("alice", fmt.Sprint("192.0.2.1:", port))
		}
		fail("bob", "192.0.2.1:1")
		want := []string{
			`msg="login failed" user=alice mechanism=PLAIN reason="wrong password" listener=SASL address=192.0.2.1:0 client=app`,
			`msg="login failed" user=bob mechanism=PLAIN reason="wrong password" listener=SASL address=192.0.2.1:1 client=app`,
		}
		if got := logged(&f, &b); !slices.Equal(got, want) {
			t.Errorf("at once: %q", got)
		}
		<-time.After(failuresWindow)
		synctest.Wait()
		if got := logged(&f, &b); !slices.Equal(got, []string{`msg="login failed again" times=999 within=1m0s user=alice mechanism=PLAIN listener=SASL address=192.0.2.1`}) {
			t.Errorf("after a minute: %q", got)
		}
		// Exceed the limit on tracked user names, and then the limit on tracked addresses.
		for i := range 10_000 {
			fail(fmt.Sprint("user ", i), "192.0.2.1:1")
		}
		for i := range 200 {
			fail("eve", fmt.Sprintf("198.51.100.%d:1", i))
		}
		if got := logged(&f, &b); len(got) != failureKindsMax || len(f.mu.times) != 2*failureKindsMax+1 {
			t.Errorf("%d lines, %d are counted", len(got), len(f.mu.times))
		}
		f.flush()
		got := logged(&f, &b)
		if len(got) != failureKindsMax+1 || got[0] != fmt.Sprintf(`msg="more logins from this address failed; too many user names to list" times=%d within=1m0s address=192.0.2.1`, 10_000-failureKindsMax) ||
			got[1] != fmt.Sprintf(`msg="more logins failed; too many addresses to list" times=%d within=1m0s`, 200-failureKindsMax+1) {
			t.Errorf("%q", got)
		}
		f.flush()
		if got := logged(&f, &b); len(got) > 0 {
			t.Errorf("without failures: %q", got)
		}
	})
}
