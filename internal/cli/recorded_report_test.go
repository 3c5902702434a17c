package cli

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla/internal/cli/leakcmd"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/report"
)

// The manual shows the report of one recorded scan twice: whole in a picture, and its start as text in a guide.
const (
	manualRecording = "../../test/investigate/testdata/storm.scan.json.gz"
	reportPicture   = "../../docs/pictures/terminal.svg"
	reportGuide     = "../../docs/leaks/find.md"
)

var (
	// colouredText matches the escapes of a terminal around some text. Its groups are the SGR parameters and the text.
	colouredText = regexp.MustCompile("\x1b\\[([\\d;]+)m(.*?)\x1b\\[0m")
	// reportStart matches a report up to the title of its first step.
	reportStart = regexp.MustCompile(`(?s)^.*?\n1\. [^\n]*\n`)
	// guideExcerpt matches the guide's block with the start of the report. Its group is the content.
	guideExcerpt = regexp.MustCompile("(?s)<!-- make docs generates this report. -->\n\n```text\n(.*?)```\n")
)

func TestRecordedReportIsFresh(t *testing.T) {
	coloured := colouredReport(t)
	plain := colouredText.ReplaceAllString(coloured, "$2")
	t.Run("command", func(t *testing.T) {
		if printed := replayedReport(t); printed != plain {
			t.Errorf("the command prints:\n%s\nbut the manual would show:\n%s", printed, plain)
		}
	})
	t.Run("picture", func(t *testing.T) { checkGenerated(t, reportPicture, terminalPicture(t, coloured)) })
	t.Run("guide", func(t *testing.T) {
		guide, err := os.ReadFile(reportGuide)
		if err != nil {
			t.Fatal(err)
		}
		at := guideExcerpt.FindSubmatchIndex(guide)
		if at == nil {
			t.Fatalf("%s has no block that matches %s", reportGuide, guideExcerpt)
		}
		start := reportStart.FindString(plain)
		if start == "" {
			t.Fatalf("the report has no first step:\n%s", plain)
		}
		checkGenerated(t, reportGuide, string(guide[:at[2]])+start+string(guide[at[3]:]))
	})
}

// shownRecording is the name of the recording in the report's commands. The guide records its scan under this name.
const shownRecording = "before.json.gz"

// colouredReport returns the report as a terminal receives it. The command itself uses colours only on a real terminal.
func colouredReport(t *testing.T) string {
	t.Helper()
	scan, err := leakcmd.ReadScan(manualRecording)
	if err != nil {
		t.Fatal(err)
	}
	scan.Given.Recorded = shownRecording
	var out strings.Builder
	if err := report.Terminal(&out, diagnose.Diagnose(scan), report.Style{Colour: true}); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// replayedReport returns the output of the command for the recording. It changes the test's working directory.
func replayedReport(t *testing.T) string {
	t.Helper()
	recording, err := os.ReadFile(manualRecording)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, shownRecording), recording, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	code, out, errs := command(t, nil, "investigate", "--replay", shownRecording, "--fail-on", "never")
	if code != 0 {
		t.Fatalf("exit code %d: %s", code, errs)
	}
	return out
}

// terminalStyles has the attributes of an SVG element for each SGR parameter that the report uses.
var terminalStyles = map[string]string{
	"1":  ` font-weight="bold"`,
	"2":  ` fill="#9da7b1"`,
	"31": ` fill="#ff7b72"`,
	"32": ` fill="#7ee787"`,
	"33": ` fill="#e3b341"`,
	"36": ` fill="#79c0ff"`,
}

// terminalPicture returns an SVG of a terminal that shows the text.
func terminalPicture(t *testing.T, text string) string {
	t.Helper()
	// In pixels. The width is enough for the report's 100 columns in the usual monospaced fonts.
	const width, margin, lineHeight = 900, 18, 20
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	var out strings.Builder
	fmt.Fprintf(&out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img">
<title>A report of ottla investigate</title>
<style>text{font-family:Menlo,Consolas,"Liberation Mono",monospace;font-size:14px;white-space:pre}</style>
<rect width="100%%" height="100%%" rx="8" fill="#0d1117"/>
<g fill="#e6edf3" xml:space="preserve">
`, width, 2*margin+len(lines)*lineHeight)
	for i, line := range lines {
		if line == "" {
			continue
		}
		spans := colouredText.ReplaceAllStringFunc(html.EscapeString(line), func(match string) string {
			groups := colouredText.FindStringSubmatch(match)
			var attributes strings.Builder
			for parameter := range strings.SplitSeq(groups[1], ";") {
				if terminalStyles[parameter] == "" {
					t.Fatalf("terminalStyles lacks the SGR parameter %s", parameter)
				}
				attributes.WriteString(terminalStyles[parameter])
			}
			return "<tspan" + attributes.String() + ">" + groups[2] + "</tspan>"
		})
		baseline := margin + i*lineHeight + lineHeight*3/4
		fmt.Fprintf(&out, "<text x=\"%d\" y=\"%d\">%s</text>\n", margin, baseline, spans)
	}
	return out.String() + "</g>\n</svg>\n"
}
