//go:build e2e

package logins

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const (
	tokenLife = 6 * time.Second
	expiries  = 3
)

// checkExpiries runs two watches and a copy on short-lived tokens. In each round it waits until all earlier tokens have
// expired and cuts the connections, so that only a new token lets them continue. A second broker, which does not list
// the endpoint, must never call it.
func (l *lab) checkExpiries() {
	listed := l.startOttla("listed", harness.Options{Settings: []string{"migrate.token.endpoint.urls=" + l.tokenURL}})
	unlisted := l.startOttla("unlisted", harness.Options{})
	l.setTokenLife(tokenLife)
	first := l.write("first-token", l.newToken())
	l.renewTokenFile()
	watches := map[string]string{}
	files := map[string]string{
		"file":     l.oauth("file", "file://"+l.File("token"), "", "ssl.truststore.type=PKCS12"),
		"endpoint": l.endpoint("endpoint"),
	}
	for name, file := range files {
		watches[name] = l.address()
		l.StartProcess("watch-"+name+".log",
			exec.Command(l.Binary, "investigate", "watch", "--config", file, "--listen", watches[name],
				"--interval", "1s", "--counter-every", "1s"))
	}
	l.startCopy(listed, files["endpoint"])
	l.startCopy(unlisted, l.endpoint("unlisted"))
	byCommand := l.tokenRequests("unlisted")
	l.awaitScans(watches)

	for round := 1; round <= expiries; round++ {
		timing.Sleep(l.Ctx, tokenLife+time.Second)
		l.sasl.cut()
		l.awaitRecord(listed, l.produce(fmt.Sprint("after-expiry-", round)))
		l.awaitScans(watches)
		l.Logf("expiry %d: the copy, a watch with a token file and one with an endpoint have reconnected", round)
	}
	l.Logf("the first token no longer works: %s", l.refused(l.oauth("expired", "file://"+first, ""), "expired"))
	l.run(l.Binary, "migrate", "finish", "--topics", topic, "-b", listed.Address)
	l.Logf("the copy is finished")

	byBroker := l.tokenRequests("unlisted") - byCommand
	l.Require(byBroker == 0, "a broker that does not list the endpoint has called it %d times", byBroker)
	l.Require(!strings.Contains(l.records(unlisted), "after-expiry"), "a copy with an expired token has continued")
	l.Logf("the broker that does not list the endpoint has not called it, and its copy has paused")
}

// renewTokenFile replaces the token file every second, until the end of the test.
func (l *lab) renewTokenFile() {
	l.write("token", l.newToken())
	var renewer sync.WaitGroup
	l.Cleanup(renewer.Wait)
	renewer.Go(func() {
		for timing.Sleep(l.Ctx, time.Second) {
			l.write("token", l.newToken())
		}
	})
}

// startCopy starts the copy of the topic. It tries again, because a token can expire first on a busy machine.
func (l *lab) startCopy(target *harness.Broker, file string) {
	l.Await("the start of the copy", func() error {
		out, ok := l.try(l.Binary, "migrate", "start", "--from-config", file, "--topics", topic, "-b", target.Address)
		return e2e.Unless(ok, "%s", out)
	})
}

// produce writes a record to the server, and returns its value.
func (l *lab) produce(value string) string {
	cmd := exec.CommandContext(l.Ctx, l.Binary, "produce", topic, "-b", l.plain)
	cmd.Stdin = strings.NewReader(value + "\n")
	out, err := cmd.CombinedOutput()
	l.Require(err == nil, "%s: %v\n%s", cmd, err, out)
	return value
}

func (l *lab) records(b *harness.Broker) string {
	return l.run(l.Binary, "consume", topic, "--from", "start", "-b", b.Address)
}

func (l *lab) awaitRecord(b *harness.Broker, value string) {
	l.Await("the copy of "+value, func() error {
		records := l.records(b)
		return e2e.Unless(strings.Contains(records, value), "%s", records)
	})
}

// awaitScans waits until each watch has completed a scan that started after the call.
func (l *lab) awaitScans(watches map[string]string) {
	before := map[string]int{}
	for name, address := range watches {
		before[name] = scans(address)
	}
	for name, address := range watches {
		l.Await("the watch with the token "+name, func() error {
			return e2e.Unless(scans(address) >= before[name]+2, "see watch-%s.log", name)
		})
	}
}

var successfulScans = regexp.MustCompile(`(?m)^ottla_investigate_scans_total\{.*result="answered".*\} (\d+)$`)

// scans returns the number of successful scans of a watch, or 0 if it does not serve its metrics.
func scans(address string) (n int) {
	response, err := (&http.Client{Timeout: waitMax}).Get("http://" + address + "/metrics")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // A partial response only delays the caller.
	for _, match := range successfulScans.FindAllSubmatch(text, -1) {
		count, _ := strconv.Atoi(string(match[1])) // The expression matches only digits.
		n += count
	}
	return n
}
