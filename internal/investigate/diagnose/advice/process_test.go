package advice

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// outputOf returns the output of commands, after a script that defines their tools.
func outputOf(t *testing.T, script, commands string) string {
	t.Helper()
	out, err := exec.Command("bash", "-c", "ottla() { :; }\n"+script+"\n"+commands+"\n:").CombinedOutput()
	if err != nil {
		return "failed: " + string(out)
	}
	return string(out)
}

// illWithIDs is ill with an unknown application, and the leaked ids 12 and 7.
func illWithIDs() (*evidence.Scan, *judge.Findings) {
	s, v := ill("4.3")
	v.Suspects[0].Who = nil
	v.Suspects[0].Leaked = past.LeakedIDs{IDs: []int64{12, 7}, Since: s.Ended.Add(-time.Minute)}
	return s, v
}

func TestSearchFindsOnlyTheLeakedIDs(t *testing.T) {
	dir := t.TempDir()
	var log string
	for _, id := range []string{"123", "12", "112", "70"} {
		log += "INFO ProducerId set to " + id + " with epoch 0\n"
	}
	if err := os.WriteFile(filepath.Join(dir, "a.log"), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	r := find(advise(illWithIDs()), "R0-logs")
	got := outputOf(t, "cd '"+dir+"'; LOGS=. NAMESPACE=shop; kubectl() { cat a.log; }", r.Command)
	if want := "./a.log:INFO ProducerId set to 12 with epoch 0\nINFO ProducerId set to 12 with epoch 0\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSearchComesBeforeStepsThatNeedAccess(t *testing.T) {
	for _, host := range []string{"kafka1.example.com", "b-1.x.kafka.eu-west-1.amazonaws.com", "pkc-1.confluent.cloud"} {
		s, v := illWithIDs()
		s.Brokers[0].Host = host
		got := advise(s, v)
		if !strings.Contains(ids(got), "R0-logs R0-who") || find(got, "R0-logs").Priority != Next {
			t.Errorf("%s: got %s", host, ids(got))
		}
		wantRemedy(t, got, "R0-logs", "after 09:24 UTC", "--since-time=2026-11-21T09:24:00Z", "--remedies shows", "!copied")
	}

	s, v := illWithIDs()
	v.Suspects[0].Leaked.Copied = true
	v.Suspects[0].Leaked.Since = s.Ended.Add(time.Hour)
	wantRemedy(t, advise(s, v), "R0-logs", "copied from another cluster", "after 09:25 UTC")
	v.Suspects[0].Leaked.Span = 20 * time.Minute
	wantRemedy(t, advise(s, v), "R0-logs", "after 09:05 UTC")

	v.Suspects[0].Application = "mailer"
	if r := find(advise(s, v), "R0-logs"); r == nil || r.Priority != "" {
		t.Errorf("a known application: got %+v, want a further remedy", r)
	}
	for library, logs := range map[string]bool{"apache-kafka-java 3.7.0": true, "kafka-python 3.0": true, "confluent-kafka-python": false, "kgo": false} {
		v.Suspects[0].Who = []suspect.Suspect{{What: "client library", Name: library}}
		if got := find(advise(s, v), "R0-logs") != nil; got != logs {
			t.Errorf("%s: has a search: %v", library, got)
		}
	}
}

func TestPodOfAnAddress(t *testing.T) {
	const kubectl = `kubectl() { printf '%s\n' 'a <none> 10.0.0.7' 'b <none> 10.0.0.70' 'c <none> 110.0.0.7' \
		'd <none> 10.0.1.1,fd00::7' 'e <none> fd00::7:1'; }`
	for address, want := range map[string]string{
		"10.0.0.7":                  "a",
		"::ffff:10.0.0.7":           "a",
		"10.0.1.1":                  "d",
		"[fd00:0:0:0:0:0:0:7%eth0]": "d",
		"fd00::7%'; echo unquoted'": "d",
		"127.0.0.1":                 "",
		"$(echo 10.0.0.7)":          "",
	} {
		s, v := illWithIDs()
		s.Attributions = []evidence.Attribution{{Address: address, Inits: 10}}
		v.Suspects[0].Who = suspect.Applications(s.Attributions, "payments.audit")
		r := find(advise(s, v), "R0-pod")
		if (r == nil) != (want == "") {
			t.Errorf("%s: got %+v", address, r)
		} else if r != nil {
			if got := outputOf(t, kubectl, r.Command); !strings.HasPrefix(got, want+" ") || strings.Count(got, "\n") != 1 {
				t.Errorf("%s: got %q, want only pod %s", address, got, want)
			}
		}
	}
}

func TestJcmdGetsTheBroker(t *testing.T) {
	// The oldest process is a controller.
	const jcmd = `jcmd() { printf '%s\n' 100: '"ExpirationReaper-1-AlterAcls" #30' 200: '"ExpirationReaper-11-Produce" #41' \
		300: '"ExpirationReaper-1-AlterAcls" #30' '"ExpirationReaper-1-Produce" #41'; }`
	for command, want := range map[string]string{
		findBroker(1):   "300\n",
		findBroker(11):  "200\n",
		findAnyBroker(): "200\n",
		findBroker(2):   "failed: ",
	} {
		if got := outputOf(t, jcmd, lines(command, "echo "+brokerPID)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
