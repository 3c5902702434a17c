package gatecmd

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/investigate/gate"
	"ottla/internal/protocol/sources"
)

func decodeFile[T any](t *testing.T, path string, unmarshal func([]byte, any) error) (value T) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err := errors.Join(err, unmarshal(data, &value)); err != nil {
		t.Fatal(err)
	}
	return value
}

func TestOutputsAgreeWithExitCode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "reports")
	jsonPath, junitPath := filepath.Join(dir, "gate.json"), filepath.Join(dir, "gate.xml")
	env := cmdenv.Env{Environ: []string{"GITHUB_ACTIONS=true"}}
	for _, c := range []struct {
		code            int
		result, printed string
		cases           [4]int // all, failures, errors and skipped
		args            []string
	}{
		{0, "passed", "Passed", [4]int{1, 0, 0, 0}, suite("1", "10")},
		{4, "no_client", "\n::error ", [4]int{1, 0, 1, 0}, []string{"--", "grep", "-q", "not_checked", jsonPath}},
		{0, "warning", "\n::warning ", [4]int{2, 0, 0, 1}, suite("10", "10")},
		{2, "leak", "\n::error ", [4]int{1, 1, 0, 0}, append([]string{"--max-producers", "1"}, suite("2", "10")...)},
		{1, "tests_failed", "\n::error ", [4]int{2, 0, 2, 0}, []string{"--", "sh", "-c", `rm -r "$0"; false`, dir}},
		{64, "not_checked", "failed to start", [4]int{1, 0, 1, 0}, []string{"--", "/no/such/command"}},
	} {
		flags := []string{"--topic", "mails", "--json", jsonPath, "--junit", junitPath}
		expect(t, env, c.code, c.printed, append(flags, c.args...)...)
		if got := decodeFile[map[string]any](t, jsonPath, json.Unmarshal); got["result"] != c.result {
			t.Errorf("%q: got %v, want the result %s", c.args, got, c.result)
		}
		junit := decodeFile[junitSuite](t, junitPath, xml.Unmarshal)
		if got := [4]int{len(junit.Cases), junit.Failures, junit.Errors, junit.Skipped}; got != c.cases {
			t.Errorf("%q: got the test cases %v, want %v", c.args, got, c.cases)
		}
	}
}

func TestClientIDStaysText(t *testing.T) {
	const id = "a\r\n::error::b,c%0A ##[error]d ]]><e>&\"\x1b [[ATTACHMENT|f]]"
	client := sources.ClientEvents{Source: sources.Source{ClientID: id}}
	for i := range int64(5) {
		client.Events = append(client.Events,
			sources.Event{Kind: sources.EventProducer, Producer: i},
			sources.Event{Kind: sources.EventBatch, Producer: i, Name: strconv.Itoa(int(i)), Records: 1})
	}
	evidence := gate.Evidence{Activities: []sources.Activity{{Clients: []sources.ClientEvents{client}}}}
	end := outcome{result: gate.Rule{}.Judge(evidence)}

	var log, asJSON, asXML bytes.Buffer
	end.print(&cmdenv.Env{Stderr: &log, Environ: []string{"GITHUB_ACTIONS=true"}})
	text := log.String()
	if strings.Count(text, "\n::") != 1 || strings.Contains(text, "##[") || strings.ContainsAny(text, "\r\x1b") ||
		!strings.Contains(text, "%3A%3Aerror%3A%3Ab%2Cc%250A") || !strings.Contains(text, "::error::b,c%250A") {
		t.Errorf("the log has an unescaped client id:\n%s", text)
	}

	var result jsonResult
	var junit junitSuite
	if err := errors.Join(new(options).encodeJSON(&asJSON, end), json.Unmarshal(asJSON.Bytes(), &result),
		encodeJUnit(&asXML, end), xml.Unmarshal(asXML.Bytes(), &junit)); err != nil {
		t.Fatal(err)
	}
	if got := result.Findings[0].Clients[0].ClientID; got != id {
		t.Errorf("JSON has the client id %q", got)
	}
	if !strings.Contains(junit.Cases[0].Skipped.Text, strconv.Quote(id)) || strings.Contains(junit.Cases[1].Output, "[[") {
		t.Errorf("JUnit has:\n%s", &asXML)
	}
}
