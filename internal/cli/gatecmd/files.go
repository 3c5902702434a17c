package gatecmd

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"ottla/internal/cli/output"
	"ottla/internal/investigate/gate"
)

// resultFile is a file that the user has requested.
type resultFile struct {
	flag, path string
	encode     func(io.Writer, outcome) error
}

func (o *options) resultFiles() (files []resultFile) {
	if o.jsonPath != "" {
		files = append(files, resultFile{"--json", o.jsonPath, o.encodeJSON})
	}
	if o.junitPath != "" {
		files = append(files, resultFile{"--junit", o.junitPath, encodeJUnit})
	}
	return files
}

// resetFiles runs before the tests. It finds a wrong path early, and replaces the result of an earlier run, which would
// otherwise pass for that of a gate that was killed.
func (o *options) resetFiles() error {
	for _, f := range o.resultFiles() {
		if output.IsStream(f.path) {
			continue
		}
		if err := f.write(unchecked("the gate has not finished.")); err != nil {
			return err
		}
	}
	return nil
}

func (o *options) writeFiles(end outcome) (err error) {
	for _, f := range o.resultFiles() {
		err = errors.Join(err, f.write(end))
	}
	return err
}

// write creates the directory each time, because a test command such as `mvn clean verify` removes it.
func (f resultFile) write(end outcome) error {
	err := os.MkdirAll(filepath.Dir(f.path), 0o777)
	if err == nil {
		err = output.WriteFile(f.path, func(w io.Writer) error { return f.encode(w, end) })
	}
	if err != nil {
		return fmt.Errorf("failed to write the file of %s: %w", f.flag, err)
	}
	return nil
}

type jsonResult struct {
	Result       string         `json:"result"`
	MaxProducers int            `json:"max_producers,omitempty"`
	Topics       []gate.Topic   `json:"topics"`
	Findings     []gate.Finding `json:"findings"`
	Gaps         []string       `json:"gaps"`
	Text         string         `json:"text"`
}

func (o *options) encodeJSON(w io.Writer, end outcome) error {
	// The lists are never null, so that a script can iterate over them.
	return output.PrintJSON(w, jsonResult{
		Result:       end.name(),
		MaxProducers: o.rule.MaxProducers,
		Topics:       append([]gate.Topic{}, end.result.Topics...),
		Findings:     append([]gate.Finding{}, end.result.Findings...),
		Gaps:         append([]string{}, end.result.Gaps...),
		Text:         end.text(),
	})
}

// name returns the value of the JSON field "result".
func (o outcome) name() string {
	switch o.code() {
	case 0:
		if len(o.result.Findings) > 0 {
			return "warning"
		}
		return "passed"
	case codeTestsFailed:
		return "tests_failed"
	case codeLeak:
		return "leak"
	case codeNoClient:
		return "no_client"
	}
	return "not_checked"
}

type junitSuite struct {
	XMLName  xml.Name    `xml:"testsuite"`
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Class   string       `xml:"classname,attr"`
	Name    string       `xml:"name,attr"`
	Failure *junitDetail `xml:"failure"`
	Error   *junitDetail `xml:"error"`
	Skipped *junitDetail `xml:"skipped"`
	// Output must not contain client ids, because GitLab and Jenkins search it for the names of attachments.
	Output string `xml:"system-out,omitempty"`
}

type junitDetail struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// encodeJUnit writes one test case for each message. JUnit has no warnings. A skipped case stands out without failing
// the build, and GitLab shows its text, which it does not for a case that has passed.
func encodeJUnit(w io.Writer, end outcome) error {
	const class = "ottla.gate"
	suite := junitSuite{Name: "ottla gate"}
	for _, m := range end.messages() {
		c := junitCase{Class: class, Name: m.Title}
		firstLine, _, _ := strings.Cut(m.Text, "\n")
		detail := &junitDetail{Message: firstLine, Text: m.Text}
		switch m.Severity {
		case gate.Failure:
			c.Failure = detail
			suite.Failures++
		case gate.Incomplete:
			c.Error = detail
			suite.Errors++
		case gate.Warning:
			c.Skipped = detail
			suite.Skipped++
		}
		suite.Cases = append(suite.Cases, c)
	}
	if end.code() == 0 {
		passed := junitCase{Class: class, Name: "Producers", Output: end.result.Summary(flagSyntax)}
		suite.Cases = append(suite.Cases, passed)
	}
	suite.Tests = len(suite.Cases)
	body, err := xml.MarshalIndent(suite, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s%s\n", xml.Header, body)
	return err
}
