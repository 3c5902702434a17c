//go:build e2e

package registry

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

//go:embed schemas.json
var casesText []byte

// evolution is a schema with a reference. Its three Fields give the first version, the second, and one that is refused.
type evolution struct {
	Name, Referenced, Text string
	Fields                 []string
}

func describe(err error) string {
	if response, is := errors.AsType[*sr.ResponseError](err); is {
		return fmt.Sprintf("%s %s: status %d: %s", response.Method, response.URL, response.StatusCode, response.Raw)
	}
	return err.Error()
}

func hasStatus(err error, status int) bool {
	response, is := errors.AsType[*sr.ResponseError](err)
	return is && response.StatusCode == status
}

func (l *lab) python(registry, broker *server) string {
	l.prepare("python")
	l.Must(os.WriteFile(filepath.Join(l.Dir, "schemas.json"), l.cases, 0o600))
	command := []string{cache + "python/bin/python", here + "clients.py", registry.url, broker.Address, l.Dir}
	if registry != broker {
		command = append(command, "karapace")
	}
	return l.run("", command...)
}

func (l *lab) clients() {
	s := l.start("broker", "")
	l.Logf("%s", l.python(s, s))
	l.run("", cache+"python/bin/python", "-m", "mypy", "--strict", "--no-site-packages", "--ignore-missing-imports",
		"--cache-dir", cache+"python/mypy", here+"clients.py", here+"indexes.py")
	l.checkIndexes(s, indexFilesFew)
	l.prepare("node")
	l.Setenv("NODE_PATH", cache+"node/node_modules")
	l.Logf("%s", l.run("", "node", here+"clients.cjs", s.url, l.Dir))
	l.Logf("%s", l.franz(s))
	for _, kind := range []string{"AVRO", "JSON", "PROTOBUF"} {
		l.ottla(s, `{"id":9,"to":{"name":"Kyiv"},"note":"typed"}`, "produce", "python-"+kind)
		got := l.ottla(s, "", "consume", "python-"+kind)
		l.Require(strings.Contains(got, `"to":{"name":"Oslo"}`) && strings.Contains(got, `"note":"typed"`),
			"%s: consume printed %q", kind, got)
	}
	l.Logf("produce and consume use the registry without a flag")
}

// franz takes franz-go's client through the evolutions, and returns their ids as text.
func (l *lab) franz(s *server) (report string) {
	var cases map[string]evolution
	l.Must(json.Unmarshal(l.cases, &cases))
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		c, subject, kind := cases[name], "franz-"+name+"-value", sr.SchemaType(0)
		l.Must(kind.UnmarshalText([]byte(name)))
		must(s.RegisterSchema(l.Ctx, "city-"+name, sr.Schema{Type: kind, Schema: c.Referenced}, -1, -1))
		version := func(i int) sr.Schema {
			references := []sr.SchemaReference{{Name: c.Name, Subject: "city-" + name, Version: 1}}
			if c.Name == "" {
				references = nil
			}
			return sr.Schema{
				Type:       kind,
				Schema:     strings.Replace(c.Text, "FIELD", c.Fields[i], 1),
				References: references,
			}
		}
		var ids []int
		for i := range 2 {
			created := must(s.CreateSchema(l.Ctx, subject, version(i)))
			found := must(s.LookupSchema(l.Ctx, subject, version(i)))
			byID := must(s.SchemaByID(l.Ctx, created.ID))
			l.Require(created.Version == i+1 && found.ID == created.ID && byID.Type == kind &&
				len(byID.References) == len(version(i).References),
				"%s: version %d is %+v, %+v and %+v", name, i+1, created, found, byID)
			ids = append(ids, created.ID)
		}
		l.Require(!must(s.CheckCompatibility(l.Ctx, subject, -1, version(2))).Is,
			"%s: the third version is reported as compatible", name)
		_, err := s.CreateSchema(l.Ctx, subject, version(2))
		l.Require(hasStatus(err, http.StatusConflict), "%s: got %v for the third version, want status 409", name, err)
		report += fmt.Sprintln("franz-go", name, "has the ids", ids, "and the third version is refused")
	}
	return report
}
