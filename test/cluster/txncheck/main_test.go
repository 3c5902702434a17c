package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness/faults"
)

// against runs txncheck against a fake in-process broker until 3,000 values have been sent. The broker is never killed.
// If the function mistake is not nil, it may modify each request to simulate a bug in the broker.
func against(t *testing.T, mistake func(kmsg.Request), args ...string) (code int, out string) {
	t.Helper()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	if mistake != nil {
		fake.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
			mistake(r)
			return nil, nil, false
		})
	}
	var b bytes.Buffer
	code = run(t.Context(), append([]string{"-b", fake.ListenAddrs()[0], "-for", "1m", "-values", "3000", "-clients", "4", "-seed", "1", "-transaction-timeout", "1s"}, args...), &b, &b)
	t.Log(b.String())
	return code, b.String()
}

func TestCorrectBroker(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "history")
	if code, out := against(t, nil, "-history", file); code != 0 || !strings.Contains(out, "no anomalies") {
		t.Errorf("code %d", code)
	}
	var b bytes.Buffer
	if code := run(t.Context(), []string{"-judge", file}, &b, &b); code != 0 {
		t.Errorf("code %d of the same history from its file: %s", code, b.String())
	}
}

func TestControls(t *testing.T) {
	t.Parallel()
	for control, fault := range map[string]string{controlUncommittedReads: "aborted read: ", controlResends: "duplicate: "} {
		t.Run(control, func(t *testing.T) {
			t.Parallel()
			if code, out := against(t, nil, "-control", control); code != faults.CodeAnomalies || !strings.Contains(out, "\n"+fault) {
				t.Errorf("code %d, want %d and %q", code, faults.CodeAnomalies, fault)
			}
		})
	}
}

func TestFaultyBroker(t *testing.T) {
	t.Parallel()
	commits := 0
	for _, c := range []struct {
		name    string
		mistake func(kmsg.Request)
		fault   string
	}{
		{"an acknowledged commit is aborted", func(r kmsg.Request) {
			// Client c1 copies records. If it lost its last commit, the check would wait stallMax for its offsets.
			if end, is := r.(*kmsg.EndTxnRequest); is && end.Commit && !strings.Contains(end.TransactionalID, "-c1-") {
				commits++
				end.Commit = commits%20 != 10
			}
		}, "lost write: "},
		{"read_committed is served as read_uncommitted", func(r kmsg.Request) {
			if fetch, is := r.(*kmsg.FetchRequest); is {
				fetch.IsolationLevel = 0
			}
		}, "aborted read: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if code, out := against(t, c.mistake); code != faults.CodeAnomalies || !strings.Contains(out, "\n"+c.fault) {
				t.Errorf("code %d, want %d and %q", code, faults.CodeAnomalies, c.fault)
			}
		})
	}
}

func TestInvalidArguments(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "exactly one of"},
		{[]string{"-b", "x", "-clients", "1"}, "must be at least 2"},
		{[]string{"-b", "x", "-ottla", "x"}, "exactly one of"},
		{[]string{"-b", "x", "-store", "dir"}, "-store needs -ottla"},
		{[]string{"-ottla", "x", "-store", "dir", "-fault", "store"}, "needs a -store other than dir"},
		{[]string{"-ottla", "x", "-others"}, "need -store"},
		{[]string{"-ottla", "x", "-store", "dir", "-fault", "kill,drain"}, "drain needs -grow"},
		{[]string{"-ottla", "x", "-store", "dir", "-grow", "3,4"}, "4 is not a larger multiple of 3"},
		{[]string{"-ottla", "x", "-store", "dir", "-grow", "3,6"}, "at least the number of volumes"},
		{[]string{"-ottla", "x", "-log", "postgres"}, "needs -store"},
		{[]string{"-ottla", "x", "-store", "dir", "-fault", "db-full"}, "db-full needs -log"},
		{[]string{"-ottla", "x", "-store", "dir", "-fault", "database"}, "database needs -log"},
		{[]string{"-ottla", "x", "-store", "dir", "-log", "postgres", "-others", "-fault", "crash-sync"},
			"cannot judge"},
		{[]string{"-b", "x", "-control", "x"}, "-control x is not known"},
		{[]string{"-b", "x", "-fault", "x"}, "-fault x is not known"},
		{[]string{"-b", "x", "-for", "0s"}, "above 0"},
		{[]string{"-judge", empty}, "does not have the whole log"},
		{[]string{"-judge", empty + "x"}, "no such file"},
	} {
		var b bytes.Buffer
		if code := run(t.Context(), c.args, &b, &b); code != faults.CodeInconclusive || !strings.Contains(b.String(), c.want) {
			t.Errorf("%v: code %d and %q, want %q", c.args, code, b.String(), c.want)
		}
	}
}
