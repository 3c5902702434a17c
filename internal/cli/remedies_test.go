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

	"ottla/internal/base/disk"
)

var (
	// adminLine matches a call of a Kafka script or an equivalent ottla command, up to the first pipe.
	adminLine = regexp.MustCompile(`(?m)^ *((?:ottla (?:topic|broker|quota|txn|group|acl|user|consume|dump)|(?:ottla )?kafka-[a-z-]+\.sh) [^|\n]*)`)
	// unknownValue matches a shell placeholder that the administrator must fill in.
	unknownValue = regexp.MustCompile(`"\$\{\w+:\?[^}]*\}"`)
)

// TestRemediesByOttla checks that ottla accepts every admin command printed by a report or an explain page, for several
// Kafka versions. A command may fail, but not with a usage error.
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
			continue // ottla can neither set quotas through ZooKeeper (Kafka before 2.6) nor start Kafka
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

// reportLines returns the admin commands in a report for the given Kafka version. The report is about a leak whose
// application was identified from a request log.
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
	if version != "4.3" { // the recorded configs are specific to Kafka 4.3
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

// shellWords splits a line into words, using bash.
func shellWords(t *testing.T, line string) []string {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "bash", "-c", "printf '%s\\0' "+unknownValue.ReplaceAllString(line, "1"))
	out, err := shell.Output()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}
