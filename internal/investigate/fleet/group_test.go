package fleet

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/report"
)

func reportOf(rows ...Row) *Report { return (&run{o: Options{Now: time.Now}}).report(rows) }

func TestLeaksComeBeforeGroupedFailures(t *testing.T) {
	var rows []Row
	for i := range 32 {
		row := newRow(fmt.Sprint("dead-", i), nil)
		row.failed(&collect.ErrConnect{Cause: fmt.Errorf("10.0.0.%d:9092: %w", i, syscall.ECONNREFUSED)})
		rows = append(rows, row)
	}
	for _, level := range []diagnose.Level{diagnose.Healthy, diagnose.Armed} {
		row := newRow("leak-"+string(level), nil)
		row.ofVerdict(&diagnose.Verdict{Level: level, Suspects: []diagnose.Topic{{Name: "t", Application: "mailer"}}})
		row.UntilFull = Never
		rows = append(rows, row)
	}
	r := reportOf(rows...)
	if r.Rows[0].Name != "leak-armed" || r.Rows[1].Name != "leak-healthy" || len(r.Notices()) != 1 {
		t.Errorf("%s, then %s; warnings %q", r.Rows[0].Name, r.Rows[1].Name, r.Notices())
	}
	terminal := func(w io.Writer, r *Report) error { return Terminal(w, r, report.Style{}) }
	for i, write := range []func(io.Writer, *Report) error{terminal, Markdown, HTML, JSON} {
		var out strings.Builder
		if err := write(&out, r); err != nil {
			t.Fatal(err)
		}
		want := []int{1, 1, 1, 32}[i]
		if strings.Count(out.String(), "connection refused") != want || strings.Count(out.String(), "mailer") != 2 {
			t.Errorf("want the failure %d times, and the application twice:\n%s", want, &out)
		}
	}
}

func TestCausesOfConnectErrors(t *testing.T) {
	for want, cause := range map[Cause]error{
		"dns":        &net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host", Name: "kafka.invalid"}},
		"open-files": &net.OpError{Op: "dial", Err: syscall.EMFILE},
		"closed":     io.EOF,
		"connection": errors.New("something else"),
	} {
		row := newRow("a", nil)
		row.failed(&collect.ErrConnect{Cause: cause})
		if row.Cause != want || row.Level != Unreachable {
			t.Errorf("%v: %s with the cause %q, want %q", cause, row.Level, row.Cause, want)
		}
	}
}

func TestLinesFit(t *testing.T) {
	for _, text := range []string{"界", "x", "a b", "\x1b[2J\n"} {
		rows := sample().Rows
		for i := range rows {
			long := strings.Repeat(text, 250)
			rows[i].Name = strings.Repeat(text, NameBytesMax/len(text))
			rows[i].Labels = map[string]string{"team": long + "§"}
			rows[i].Why = long
			if rows[i].TopTopic != "" {
				rows[i].TopTopic = long
				rows[i].Application = long + "¶"
			}
		}
		for _, verbose := range []bool{false, true} {
			var out strings.Builder
			if err := Terminal(&out, reportOf(rows...), report.Style{Verbose: verbose}); err != nil {
				t.Fatal(err)
			}
			for line := range strings.SplitSeq(out.String(), "\n") {
				if report.Columns(line) > 120 || report.Clean(line) != line {
					t.Errorf("%d columns: %q", report.Columns(line), line)
				}
			}
			if strings.Count(out.String(), "§") != len(rows) || strings.Count(out.String(), "¶") != 2 {
				t.Errorf("labels or applications were cut:\n%s", &out)
			}
		}
	}
}

func TestUnsetVariables(t *testing.T) {
	c, err := Parse([]byte(`
defaults: {x: {user: reader, pass: "${SHARED}", sasl.mechanism: PLAIN}}
clusters:
  - {name: inherits, bootstrap: b}
  - {name: overrides, bootstrap: b, x: ["pass=${SET}"]}
  - {name: adds, bootstrap: b, x: {user: "${USER}"}}
`), ".", []string{"SET=x"})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range [][]Variable{{{"pass", "SHARED"}}, nil, {{"pass", "SHARED"}, {"user", "USER"}}} {
		if got := c.Clusters[i]; !slices.Equal(got.Unset, want) {
			t.Errorf("%s: got %v, want %v", got.Name, got.Unset, want)
		}
	}
	w := &world{}
	if r := Run(t.Context(), c, w.options()); w.asked.Load() != 1 || r.Exit != 64 || len(r.Notices()) != 2 {
		t.Errorf("%d scans, exit %d, warnings %q", w.asked.Load(), r.Exit, r.Notices())
	}
}
