package cli

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/disk"
)

var (
	// adminLine is a call of one of Kafka's scripts, or of a command that does the same, up to a pipe.
	adminLine = regexp.MustCompile(`(?m)^ *((?:ottla (?:topic|broker|quota|txn|group|acl|user|consume|dump)|(?:ottla )?kafka-[a-z-]+\.sh) [^|\n]*)`)
	// unknownValue is what only the administrator knows.
	unknownValue = regexp.MustCompile(`"\$\{\w+:\?[^}]*\}"`)
)

// TestRemediesByOttla: the command line takes each line for administrators that a report or a page of explain prints, whatever the version of the cluster. Whether it can be
// done is another matter: exit code 2 is for a command line that makes no sense.
func TestRemediesByOttla(t *testing.T) {
	w := &world{t: t, fs: disk.NewMem()}
	t.Cleanup(w.kill)
	w.serve(&datadriven.TestData{})
	var lines []string
	for _, version := range []string{"2.3", "2.6", "3.3", "4.3"} {
		found := reportLines(t, version)
		if len(found) == 0 {
			t.Errorf("no line for Kafka %s: the pattern is broken", version)
		}
		lines = append(lines, found...)
	}
	for _, id := range []string{"H1", "H2", "H3", "H4", "H4b", "H5", "groups"} {
		_, page, _ := client(nil, "", "investigate", "explain", id)
		for _, found := range adminLine.FindAllStringSubmatch(page, -1) {
			lines = append(lines, strings.NewReplacer("OFFSET", "0", "TOPIC", "orders").Replace(strings.TrimPrefix(found[1], "ottla ")))
		}
	}
	slices.Sort(lines)
	t.Chdir(filepath.Dir(write(t, "trim.json", `{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 5}]}`)))
	scripts := map[string]bool{}
	for _, line := range slices.Compact(lines) {
		args := shellWords(t, line)
		if slices.Contains(args, "--zookeeper") || args[0] == "kafka-server-start.sh" {
			continue // quotas before 2.6, which brokers cannot be asked for, and the start of Kafka itself
		}
		scripts[args[0]] = true
		for i := range args[1:] {
			if args[i] == "--bootstrap-server" || args[i] == "-b" {
				args[i+1] = w.addr
			}
		}
		var out bytes.Buffer
		if code := Run(t.Context(), Env{Args: args, Stdout: &out, Stderr: &out, FS: w.fs}); code == exitUsage {
			t.Errorf("%s:\n%s", line, &out)
		}
	}
	for _, want := range []string{"kafka-configs.sh", "kafka-topics.sh", "kafka-delete-records.sh", "kafka-acls.sh", "kafka-transactions.sh", "kafka-get-offsets.sh", "dump"} {
		if !scripts[want] {
			t.Errorf("no line for %s was tried", want)
		}
	}
}

// reportLines are those of a report about a leak on a cluster of some version, whose application a log has named.
func reportLines(t *testing.T, version string) (out []string) {
	t.Helper()
	file, err := os.Open("../../test/investigate/testdata/storm.scan.json.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	var scan map[string]any
	if err := json.NewDecoder(unpacked).Decode(&scan); err != nil {
		t.Fatal(err)
	}
	cluster := scan["cluster"].(map[string]any)
	cluster["version_least"], cluster["version_most"] = version, version
	if version != "4.3" { // what was read is that version's
		for _, broker := range scan["brokers"].([]any) {
			delete(broker.(map[string]any), "configs")
		}
	}
	scan["acls"] = map[string]any{"acls": []any{map[string]any{"resource": "topic:*", "pattern": "literal", "principal": "User:shop", "operation": "Write", "permission": "Allow"}}}
	scan["attributions"] = []any{map[string]any{"from": "request log", "client_id": "payments-audit", "principal": "User:-o'neil", "address": "10.0.0.7",
		"inits": 9000, "produces": 9000, "seconds": 60}}
	topic := scan["tails"].([]any)[0].(map[string]any)["topic"].(string)
	changed, err := json.Marshal(scan)
	if err != nil {
		t.Fatal(err)
	}
	_, report, errs := client(nil, "", "investigate", "--quiet", "-o", "json", "--remedies-for", topic, "--replay", write(t, "scan.json", string(changed)))
	var verdict struct {
		Remedies []struct{ Command, Undo, Check string }
	}
	if err := json.Unmarshal([]byte(report), &verdict); err != nil {
		t.Fatalf("%v\n%s%s", err, report, errs)
	}
	for _, r := range verdict.Remedies {
		for _, found := range adminLine.FindAllStringSubmatch(strings.Join([]string{r.Command, r.Undo, r.Check}, "\n"), -1) {
			out = append(out, strings.TrimPrefix(found[1], "ottla "))
		}
	}
	return out
}

// shellWords takes a line apart as a shell does.
func shellWords(t *testing.T, line string) []string {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "bash", "-c", "printf '%s\\0' "+unknownValue.ReplaceAllString(line, "1"))
	out, err := shell.Output()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}
