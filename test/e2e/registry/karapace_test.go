//go:build e2e

package registry

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/test/harness"
)

// startKarapace starts Karapace on the topic of a broker, and returns when it accepts changes.
func (l *lab) startKarapace(broker *server) (*server, *harness.Process) {
	l.prepare("karapace")
	address := freeAddress()
	host, port, _ := net.SplitHostPort(address)
	cmd := exec.Command(cache+"karapace/env/bin/python", "-m", "karapace")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+cache+"karapace/source/src", "KARAPACE_KARAPACE_REGISTRY=true",
		"KARAPACE_LOG_LEVEL=WARNING",
		"KARAPACE_BOOTSTRAP_URI="+broker.Address, "KARAPACE_HOST="+host, "KARAPACE_PORT="+port,
		"KARAPACE_WAITING_TIME_BEFORE_ACTING_AS_MASTER_MS=100")
	p := must(harness.StartProcess(cmd, filepath.Join(l.Dir, "karapace.log")))
	l.keep(p)
	s := newServer(address)
	l.Await("Karapace", func() error {
		l.Require(p.Alive(), "Karapace has exited")
		var state struct {
			Available bool `json:"master_available"`
		}
		if err := s.Do(l.Ctx, http.MethodGet, "/master_available", nil, &state); err != nil || !state.Available {
			return errors.Join(errors.New("it is not the master"), err)
		}
		return nil
	})
	return s, p
}

// contents describes all versions of a registry, with their ids and the level of their subject.
func (l *lab) contents(s *server) (lines []string) {
	withDeleted := sr.WithParams(l.Ctx, sr.ShowDeleted)
	for _, subject := range must(s.Subjects(withDeleted)) {
		live, _ := s.SubjectVersions(l.Ctx, subject) // It fails if all are deleted.
		level := s.Compatibility(sr.WithParams(l.Ctx, sr.DefaultToGlobal), subject)[0].Level
		for _, v := range must(s.Schemas(withDeleted, subject)) {
			must(s.SchemaByID(l.Ctx, v.ID))
			if !slices.Contains(live, v.Version) {
				lines = append(lines, fmt.Sprint(subject, " ", v.Version, " ", v.ID, " deleted"))
			} else {
				lines = append(lines, fmt.Sprint(subject, " ", v.Version, " ", v.ID, " ", v.Type, v.References, level))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func (l *lab) requireContents(when string, s *server, want []string) {
	got := l.contents(s)
	l.Require(slices.Equal(got, want), "%s: the versions are\n%s\nwant\n%s",
		when, strings.Join(got, "\n"), strings.Join(want, "\n"))
	l.Logf("%s: the same %d versions, ids and levels", when, len(got))
}

// churn creates and deletes versions, so that compaction has something to remove. It returns the last id.
func (l *lab) churn(s *server, prefix string, from int) (id int) {
	for i, name := range []string{"kept", "soft", "gone"} {
		for version := range 3 {
			id = must(s.RegisterSchema(l.Ctx, prefix+name, numbered(from+3*i+version), -1, -1))
		}
	}
	l.Must(s.SetCompatibility(l.Ctx, sr.SetCompatibility{Level: sr.CompatFullTransitive}, prefix+"kept")[0].Err)
	l.Must(s.DeleteSchema(l.Ctx, prefix+"kept", 1, sr.SoftDelete))
	l.Must(s.DeleteSchema(l.Ctx, prefix+"kept", 2, sr.SoftDelete))
	l.Must(s.DeleteSchema(l.Ctx, prefix+"kept", 2, sr.HardDelete))
	must(s.DeleteSubject(l.Ctx, prefix+"soft", sr.SoftDelete))
	must(s.DeleteSubject(l.Ctx, prefix+"gone", sr.SoftDelete))
	must(s.DeleteSubject(l.Ctx, prefix+"gone", sr.HardDelete))
	return id
}

// compact waits until compaction has removed the versions of a subject that was deleted permanently.
func (l *lab) compact(broker, registry *server, gone string) {
	l.ottla(broker, "", "topic", "alter", "_schemas", "--set", "segment.ms=100", "--set", "min.cleanable.dirty.ratio=0")
	l.Await("compaction", func() error {
		kept := strings.Replace(gone, "gone", "kept", 1) // The write rolls the segment.
		l.Must(registry.SetCompatibility(l.Ctx, sr.SetCompatibility{Level: sr.CompatFullTransitive}, kept)[0].Err)
		for line := range strings.Lines(l.ottla(broker, "", "consume", "_schemas")) {
			if strings.Contains(line, `"`+gone+`"`) && strings.Contains(line, `"schema"`) {
				return errors.New("the topic still has " + line)
			}
		}
		return nil
	})
}

func (l *lab) karapace() {
	// Karapace has no references in JSON Schema.
	withoutReferences := strings.NewReplacer(
		`"name": "city.json"`, `"name": ""`,
		`{\"$ref\":\"city.json\"}`, `{\"type\":\"object\"}`,
	)
	l.cases = []byte(withoutReferences.Replace(string(l.cases)))
	quick := []string{"log.cleaner.backoff.ms=100", "group.initial.rebalance.delay.ms=0"}
	source := l.start("source", "", append(quick, registryOff)...)
	target := l.start("target", "", quick...)
	copied := l.start("copy", "")
	karapace, process := l.startKarapace(source)
	ids := l.python(karapace, source) + l.franz(karapace)
	requireIDs := func(name string, registry, broker *server) {
		got := l.python(registry, broker) + l.franz(registry)
		l.Require(got == ids, "Karapace gave the clients\n%sbut %s gave them\n%s", ids, name, got)
	}
	l.churn(karapace, "before-", 0)
	l.compact(source, karapace, "before-gone")
	want := l.contents(karapace)

	l.Logf("ottla schema copy: %s", l.ottla(copied, "", "schema", "copy", "--from", karapace.url))
	l.requireContents("after ottla schema copy", copied, want)
	requireIDs("the copy", copied, copied)

	l.ottla(target, "", "migrate", "start", "--from", source.Address, "--topics", "_schemas")
	l.Await("the copy", func() error {
		if len(must(target.Subjects(l.Ctx))) == 0 {
			return errors.New("there are no subjects")
		}
		return nil
	})
	_, err := target.RegisterSchema(l.Ctx, "early", numbered(50), -1, -1)
	l.Require(hasStatus(err, http.StatusUnprocessableEntity),
		"a registration during the copy: got %v, want status 422", err)
	process.Kill()
	l.ottla(target, "", "migrate", "finish", "--topics", "_schemas")
	l.requireContents("after ottla migrate", target, want)
	requireIDs("Ottla", target, target)
	l.requireContents("after the same clients have registered their schemas again", target, want)

	must(target.DeleteSubject(l.Ctx, "before-soft", sr.HardDelete))
	l.churn(target, "after-", 100)
	for _, kind := range []string{"AVRO", "JSON", "PROTOBUF"} {
		for _, v := range must(target.Schemas(l.Ctx, "python-"+kind+"-value")) {
			must(target.RegisterSchema(l.Ctx, "after-"+kind, v.Schema, -1, -1))
		}
	}
	l.compact(target, target, "after-gone")
	want = l.contents(target)
	l.restart(target, registryOff)
	karapace, _ = l.startKarapace(target)
	l.requireContents("back on Karapace", karapace, want)
	requireIDs("Karapace, after the way back,", karapace, target)
	l.Logf("the ids at each stage:\n%s", ids)
}
