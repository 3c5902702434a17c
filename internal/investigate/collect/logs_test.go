package collect

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/evidence"
)

// attributed reads log files and prints what was counted, a line for each client, without the seconds.
func attributed(t *testing.T, c *logCounter, files ...string) string {
	t.Helper()
	for _, f := range files {
		if _, err := c.readFile(context.Background(), f); err != nil {
			t.Fatal(err)
		}
	}
	var b strings.Builder
	out, _ := c.attributions()
	for _, a := range out {
		if a.Seconds <= 0 {
			t.Errorf("%+v: over no time", a)
		}
		fmt.Fprintf(&b, "%s|%s|%s|%s|%s inits %d matched %d produces %d\n", a.ClientID, a.Principal, a.Address, a.Software, a.Topic, a.Inits, a.Matched, a.Produces)
	}
	return b.String()
}

// The files are from real brokers of these versions, with a client that makes a producer for each record. Where no topic is named it
// wrote to two, and where one is named it is because the ids or the names of topics say so.
func TestLogsOfReleases(t *testing.T) {
	for _, test := range []struct {
		file, want string
		pids       []int64
	}{
		{"request-2.3.1.log", "example-orders-*|User:ANONYMOUS|127.0.0.1|| inits 3 matched 2 produces 2\n", []int64{0, 1}},
		{"request-2.8.2.log", "example-orders-*|User:ANONYMOUS|127.0.0.1|example-app 1.2| inits 3 matched 2 produces 2\n", []int64{401, 402}},
		{"request-4.3.1.log", "example-orders-*|User:ANONYMOUS|127.0.0.1|example-app 1.2|orders inits 3 matched 2 produces 2\n", []int64{401, 402}},
		{"authorizer-2.3.1.log", "|User:ANONYMOUS|127.0.0.1||orders inits 3 matched 0 produces 2\n", nil},
		{"authorizer-2.8.2.log", "|User:ANONYMOUS|127.0.0.1||churn inits 3 matched 0 produces 2\n", nil},
		{"authorizer-4.3.1.log", "|User:ANONYMOUS|127.0.0.1||churn inits 3 matched 0 produces 2\n", nil},
	} {
		topics := map[int64]string{}
		for _, pid := range test.pids {
			topics[pid] = "orders"
		}
		c := newLogCounter(topics)
		got := attributed(t, c, filepath.Join("testdata", "logs", test.file))
		if got != test.want {
			t.Errorf("%s:\n%swant\n%s", test.file, got, test.want)
		}
	}
}

// The same log as other programs pass it on, and packed, tells the same.
func TestWrappedAndPackedLogs(t *testing.T) {
	plain, err := os.ReadFile(filepath.Join("testdata", "logs", "request-4.3.1.log"))
	if err != nil {
		t.Fatal(err)
	}
	var compose, layout, table, numbered, tarred, gzipped bytes.Buffer
	for line := range bytes.Lines(plain) {
		fmt.Fprintf(&compose, "\x1b[36mkafka-1  | \x1b[0m%s", line)
		fmt.Fprintf(&table, "\"Dec 14, 2026 @ 08:00:00.123\",h,\"%s\"\n", bytes.ReplaceAll(bytes.TrimSpace(line), []byte(`"`), []byte(`""`)))
		fmt.Fprintf(&numbered, "%7d %s", 1, line)
		if err := json.NewEncoder(&layout).Encode(map[string]string{"@timestamp": "2026-12-14T08:00:00Z", "message": string(bytes.TrimSpace(line))}); err != nil {
			t.Fatal(err)
		}
	}
	z := gzip.NewWriter(&gzipped)
	w := tar.NewWriter(z)
	for name, b := range map[string][]byte{"a/controller.log": []byte("nothing\n"), "a/request.log": plain} {
		if err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(b)), Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(b); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(w.Close(), z.Close()); err != nil {
		t.Fatal(err)
	}
	zipArchive := zip.NewWriter(&tarred)
	member, err := zipArchive.Create("logs.tar.gz")
	if err == nil {
		_, err = member.Write(gzipped.Bytes())
	}
	if err = errors.Join(err, zipArchive.Close()); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, b := range map[string][]byte{"compose.log": compose.Bytes(), "layout.json": layout.Bytes(), "table.csv": table.Bytes(), "numbered.log": numbered.Bytes(), "LOGS.TGZ": gzipped.Bytes(), "logs.zip": tarred.Bytes()} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		want := "example-orders-*|User:ANONYMOUS|127.0.0.1|example-app 1.2|orders inits 3 matched 2 produces 2\n"
		if got := attributed(t, newLogCounter(map[int64]string{401: "orders", 402: "orders"}), file); got != want {
			t.Errorf("%s:\n%swant\n%s", name, got, want)
		}
	}
	file := filepath.Join(dir, "request.log.xz")
	if err := os.WriteFile(file, []byte("\xfd7zXZ\x00\x00\x04"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := newLogCounter(nil).readFile(t.Context(), file); err == nil || !strings.Contains(err.Error(), "xz -d request.log.xz") {
		t.Errorf("xz: %v", err)
	}
}

// TestLogsWithUnclearDates: requests count, but over no time, since the time of some of them would make a wrong rate.
func TestLogsWithUnclearDates(t *testing.T) {
	plain, err := os.ReadFile(filepath.Join("testdata", "logs", "request-4.3.1.log"))
	if err != nil {
		t.Fatal(err)
	}
	own := regexp.MustCompile(`(?m)^\[\d{4}-\d\d-\d\d`)
	for date, unclear := range map[string]bool{"[05/03/2026": true, "[05/13/2026": false} {
		c := newLogCounter(nil)
		understood, err := c.read(t.Context(), "x", bytes.NewReader(own.ReplaceAll(plain, []byte(date))))
		if out, _ := c.attributions(); err != nil || understood == 0 || len(out) != 1 || (out[0].Seconds == 0) != unclear || (c.unclear == understood) != unclear {
			t.Errorf("%s: %d lines, %d unclear, %+v, %v", date, understood, c.unclear, out, err)
		}
	}
}

func TestLogsStayBounded(t *testing.T) {
	longtest.Slow(t)
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	line := func(client string) {
		fmt.Fprintf(z, "Completed request:RequestHeader(apiKey=INIT_PRODUCER_ID, apiVersion=3, clientId=%s, correlationId=2) -- {},response:{error_code=0,producer_id=1,x} from connection a:1-b:2-3;\n", client)
	}
	const many = 2 * clientlog.ClientsMax
	for i := range many {
		line(fmt.Sprintf("x%dx", i))
		if i%10 == 0 {
			line("leak")
		}
	}
	fmt.Fprintln(z, strings.Repeat("y", 3*logLineMax))
	line("leak")
	z.Close()
	name := filepath.Join(t.TempDir(), "request.log.gz")
	if err := os.WriteFile(name, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	c := newLogCounter(nil)
	lines, err := c.readFile(context.Background(), name)
	if err != nil || lines != many+many/10+1 || c.long != 1 {
		t.Fatalf("%d lines, %d too long, %v", lines, c.long, err)
	}
	out, left := c.attributions()
	if len(out) != evidence.AttributionsMax-metricClientsMax-registryClientsMax || out[0].ClientID != "leak" || out[0].Inits != many/10+1 {
		t.Errorf("%d given, first %+v", len(out), out[0])
	}
	if n := int64(len(out)) + left; n != many+1 {
		t.Errorf("%d clients accounted for", n)
	}
	if err := os.WriteFile(name, b.Bytes()[:b.Len()/2], 0o600); err != nil {
		t.Fatal(err)
	}
	if lines, err := newLogCounter(nil).readFile(context.Background(), name); err == nil || lines == 0 {
		t.Errorf("of half a file %d lines, %v", lines, err)
	}
}

// endless is a line that never ends.
type endless struct {
	cancel context.CancelFunc
	reads  int
}

func (e *endless) Read(b []byte) (int, error) {
	if e.reads++; e.reads == 3 {
		e.cancel()
	}
	if e.reads > 10 {
		return 0, errors.New("read on after the end of the scan")
	}
	return len(b), nil
}

func TestALineWithoutEnd(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	_, err := newLogCounter(nil).read(ctx, "zero", bufio.NewReaderSize(&endless{cancel: cancel}, 16))
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// TestAPipeThatSaysNothing: nobody writes to it, or somebody does and stops.
func TestAPipeThatSaysNothing(t *testing.T) {
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Skip(err)
	}
	if lines, err := newLogCounter(nil).readFile(t.Context(), name); lines != 0 || err != nil {
		t.Errorf("without a writer: %d lines, %v", lines, err)
	}
	w, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	fmt.Fprintln(w, "hello\nthere")
	ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Millisecond, errTimeMax)
	defer cancel()
	if lines, err := newLogCounter(nil).readFile(ctx, name); lines != 0 || !errors.Is(err, errTimeMax) {
		t.Errorf("with a silent one: %d lines, %v", lines, err)
	}
}

func FuzzParseLogLine(f *testing.F) {
	files, err := filepath.Glob(filepath.Join("testdata", "logs", "*"))
	if err != nil || len(files) == 0 {
		f.Fatal(files, err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		for _, line := range slices.Collect(bytes.Lines(b)) {
			f.Add(line)
		}
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		c := newLogCounter(nil)
		n, err := c.read(context.Background(), "x", bufio.NewReaderSize(bytes.NewReader(line), 256))
		if out, _ := c.attributions(); err != nil || n > 0 && len(out) == 0 {
			t.Errorf("%d lines, %v, %v", n, out, err)
		}
	})
}

// A log that is read into a recorded scan replaces what the scan had from it, and nothing else.
func TestAddLogs(t *testing.T) {
	scan := &evidence.Scan{
		Tails:        []evidence.Tail{{Topic: "orders", Producers: []evidence.Producer{{PID: 401, Born: true}}}},
		Attributions: []evidence.Attribution{{From: "log other.log", ClientID: "kept"}, {From: "metrics of x", ClientID: "kept"}},
		Sources:      []evidence.Source{{Name: evidence.SourceLogs, State: evidence.Skipped}},
	}
	for range 2 {
		AddLogs(t.Context(), scan, []string{filepath.Join("testdata", "logs", "request-4.3.1.log")}, nil)
		if n := len(scan.Attributions); n != 3 || scan.Attributions[2].Inits != 3 || scan.Attributions[2].Matched != 1 || len(scan.Sources) != 1 || scan.Sources[0].State != evidence.Seen {
			t.Fatalf("%+v\n%+v", scan.Attributions, scan.Sources)
		}
	}
	AddLogs(t.Context(), scan, []string{"none"}, nil)
	if line := scan.Source(evidence.SourceLogs); line.State != evidence.Failed || !strings.Contains(line.Why, "no such file") {
		t.Errorf("%+v", line)
	}
}
