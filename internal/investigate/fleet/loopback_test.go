package fleet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
)

// listen serves a stand-in on a loopback port until the test ends.
func (s *standIn) listen(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(conn, l.Addr().(*net.TCPAddr))
		}
	}()
	return l.Addr().String()
}

// closedPort returns a loopback address that refuses connections. It is bound, so that no other process can take it.
func closedPort(t *testing.T) string {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	syscall.CloseOnExec(fd)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	address, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", address.(*syscall.SockaddrInet4).Port)
}

const loginDefaults = "defaults: {heap: 1g, x: {user: reader, pass: " + password + ", sasl.mechanism: PLAIN}}\n"

func TestCausesOnLoopback(t *testing.T) {
	var connections atomic.Int64
	untouched, denying := newStandIn("untouched", &connections), newStandIn("denying", &connections)
	denying.denies = true
	open, dead := newStandIn("open", &connections).listen(t), closedPort(t)
	secured := httptest.NewUnstartedServer(nil)
	secured.Config.ErrorLog = log.New(io.Discard, "", 0)
	secured.StartTLS()
	defer secured.Close()
	text := loginDefaults + "clusters:\n"
	for name, keys := range map[string]string{
		"none":           "bootstrap: '" + open + "'",
		"authentication": "bootstrap: ['" + dead + "', '" + open + "'], x: {pass: wrong}",
		"refused":        "bootstrap: '" + dead + "'",
		"tls":            "bootstrap: '" + secured.Listener.Addr().String() + "', x: {security.protocol: SASL_SSL}",
		"denied":         "bootstrap: '" + denying.listen(t) + "'",
		"unset-variable": "bootstrap: '" + untouched.listen(t) + "', x: {pass: '" + password + "${UNSET}'}",
		"settings":       "bootstrap: '" + open + "', config: missing.properties",
	} {
		text += "  - {name: " + name + ", interval: 1s, " + keys + "}\n"
	}
	c, err := Parse([]byte(text), t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, level := range []int{LevelSweep, LevelFull} {
		r := Run(t.Context(), c, Options{Ask: collect.Scan, Level: &level})
		for _, row := range r.Rows {
			unreachable := row.Name == "authentication" || row.Name == "refused" || row.Name == "tls"
			if cmp.Or(string(row.Cause), "none") != row.Name || unreachable != (row.Level == Unreachable) {
				t.Errorf("level %d: %+v", level, row)
			}
		}
		if r.Exit != 64 || r.ExitFor("never") != 64 || len(untouched.probes) > 0 {
			t.Errorf("level %d: exit %d, %d probes without the variable", level, r.Exit, len(untouched.probes))
		}
	}
}

// TestTwoThousandClusters runs the binary that OTTLA_BINARY names, or builds one. It logs the figures of
// docs/internals/measurements.md.
func TestTwoThousandClusters(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("takes minutes; set LONG_TESTS=1")
	}
	dir, binary := t.TempDir(), os.Getenv("OTTLA_BINARY")
	if binary == "" {
		binary = filepath.Join(dir, "ottla")
		if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", binary, "ottla/cmd/ottla").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	var connections atomic.Int64
	var servers []*standIn
	list := loginDefaults + "clusters:\n"
	for i := range 2000 {
		kind, extra := "healthy", ""
		s := newStandIn(fmt.Sprint("cluster-", i), &connections)
		switch {
		case i%200 == 199:
			kind = "leaking"
			s.leaks = true
		case i%50 == 10:
			kind = "password"
			extra = ", x: {pass: wrong}"
		case i%20 == 5:
			kind = "dead"
		case i%50 == 1:
			kind = "alias"
			s = servers[i-1]
		}
		servers = append(servers, s)
		var address string
		if kind == "dead" {
			address = closedPort(t)
		} else {
			address = s.listen(t)
		}
		list += fmt.Sprintf("  - {name: %s-%04d, bootstrap: '%s', labels: {team: t%d}%s}\n", kind, i, address, i%7, extra)
	}
	if err := os.WriteFile(filepath.Join(dir, "fleet.yaml"), []byte(list), 0o600); err != nil {
		t.Fatal(err)
	}

	const script = `ulimit -n 1024 && exec "$0" investigate fleet.yaml --state state`
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, binary)
	var out bytes.Buffer
	cmd.Dir = dir
	cmd.Stdout = &out
	cmd.Stderr = &out
	started := time.Now()
	peak, files := runMeasured(t, cmd)
	took, state := time.Since(started), cmd.ProcessState
	t.Logf("%s\n%s", script, &out)
	t.Logf("exit %d, wall time %.0f s, CPU time %.1f s, peak memory %d MiB, at most %d open files",
		state.ExitCode(), took.Seconds(), (state.UserTime() + state.SystemTime()).Seconds(), peak>>10, files)
	if took > 5*time.Minute || peak > 512<<10 {
		t.Error("want at most five minutes and 512 MiB")
	}
	checkTwoThousand(t, filepath.Join(dir, "state"), out.String())
	for _, s := range servers {
		if s.overlapped() {
			t.Errorf("%s was probed under two names at once", s.id)
		}
	}
}

func checkTwoThousand(t *testing.T, state, output string) {
	paths, err := filepath.Glob(filepath.Join(state, "*", "*.json"))
	if err != nil || len(paths) != 2000 {
		t.Fatalf("%d records, %v", len(paths), err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var record Record
		if err := json.Unmarshal(text, &record); err != nil {
			t.Fatal(err)
		}
		row := record.Row
		right := row.Level == diagnose.Healthy && row.BirthsKnown && row.BirthsPerSecond == 0
		switch kind, _, _ := strings.Cut(row.Name, "-"); kind {
		case "leaking":
			right = row.TopTopic == "orders" && row.BirthsPerSecond > leakRate-1 && row.BirthsPerSecond < leakRate+1
		case "password":
			right = row.Cause == Cause(collect.FailureAuthentication)
		case "dead":
			right = row.Cause == Cause(collect.FailureRefused)
		}
		if !right {
			t.Errorf("%+v", row)
		}
	}
	_, table, _ := strings.Cut(output, "\nCLUSTER")
	if _, rows, _ := strings.Cut(table, "\n"); !strings.HasPrefix(rows, "leaking-") || strings.Count(output, "\n") > 50 {
		t.Error("want the leaks first, and at most 50 lines")
	}
}

// runMeasured runs a command, and samples its peak memory in KiB and its open files from /proc. The peak that wait4
// reports would include the memory of this process.
func runMeasured(t *testing.T, cmd *exec.Cmd) (peak, files int) {
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	proc := fmt.Sprintf("/proc/%d/", cmd.Process.Pid)
	for {
		select {
		case err := <-done:
			t.Logf("the command ended: %v", err)
			return peak, files
		case <-time.After(100 * time.Millisecond):
		}
		if status, err := os.ReadFile(proc + "status"); err == nil {
			_, rest, _ := strings.Cut(string(status), "VmHWM:")
			_, _ = fmt.Sscan(rest, &peak) // A process that has exited has no such line.
		}
		if entries, err := os.ReadDir(proc + "fd"); err == nil {
			files = max(files, len(entries))
		}
	}
}
