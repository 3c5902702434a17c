package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema"
)

// latestVersion selects the newest version of a subject in a request to the registry.
const latestVersion = -1

// ShowsSubjects reports whether the pages of the schema registry are offered. An outside registry is used with one
// login for all users, so it is shown only if the console does not tell its users apart.
func (p *page) ShowsSubjects() bool {
	if p.Schemas.HasRegistry() {
		return p.request.user.Name == ""
	}
	return p.seeksBuiltIn()
}

// registry returns nil if there is no registry to show.
func (r *request) registry() *sr.Client {
	if !r.page("", "", nil).ShowsSubjects() || !r.schemaSources().HasRegistry() {
		return nil
	}
	return r.schemaSources().Client()
}

func isForbidden(err error) bool {
	response, is := errors.AsType[*sr.ResponseError](err)
	return is && response.StatusCode == http.StatusForbidden
}

func registryProblem(err error) error {
	if response, is := errors.AsType[*sr.ResponseError](err); is {
		status := http.StatusBadGateway
		if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusForbidden {
			status = response.StatusCode
		}
		// The rest of the body is omitted, because a proxy might repeat the login in it.
		text := fmt.Sprintf("The schema registry responded with status %d. %.500s", response.StatusCode, response.Message)
		return &problem{status, text}
	}
	return &problem{http.StatusBadGateway, "The request to the schema registry failed: " + err.Error()}
}

func (r *request) subjects() error {
	client := r.registry()
	if client == nil {
		return r.show("subjects", "schemas", "Schemas", map[string]any{"Off": true})
	}
	names, err := listSubjects(r.ctx, client)
	if err != nil {
		return registryProblem(err)
	}
	slices.Sort(names)
	names, pager := paged(r, slices.DeleteFunc(names, r.filter()))
	rows := make([]sr.SubjectSchema, len(names))
	for i, name := range names {
		if rows[i], err = client.SchemaByVersion(r.ctx, name, latestVersion); err != nil {
			rows[i] = sr.SubjectSchema{Subject: name} // Its own page has the reason.
		}
	}
	return r.show("subjects", "schemas", "Schemas", map[string]any{"Rows": rows, "Pager": pager})
}

// listSubjects requests the subjects in parts, because a response of the registry is limited in size.
func listSubjects(ctx context.Context, client *sr.Client) (names []string, _ error) {
	const partMax = 1000 // subjects
	for {
		part, err := client.Subjects(sr.WithParams(ctx, sr.Offset(len(names)), sr.Limit(partMax)))
		if err != nil {
			return nil, err
		}
		// A registry that ignores the offset and the limit returns the whole list each time.
		isRepeat := len(part) > 0 && len(names) > 0 && part[0] == names[0]
		if isRepeat {
			return names, nil
		}
		names = append(names, part...)
		if len(part) != partMax {
			return names, nil
		}
	}
}

// topicSchemasTimeout limits how long the page of a topic waits for the registry.
const topicSchemasTimeout = 2 * time.Second

// topicSchemas has the subjects of a topic's values and keys. A name is empty if there is no such subject.
type topicSchemas struct {
	Value, Key string
	Missing    string // why they are unknown
}

// schemasOf looks up the subjects that serializers use for a topic by default. A refresh does not show them.
func (r *request) schemasOf(topic string) (found topicSchemas) {
	if r.isRefresh() {
		return found
	}
	client := r.registry()
	if client == nil {
		return found
	}
	ctx, cancel := context.WithTimeout(r.ctx, topicSchemasTimeout)
	defer cancel()
	existing := func(subject string) string {
		_, err := client.SubjectVersions(ctx, subject)
		if err == nil {
			return subject
		}
		response, responded := errors.AsType[*sr.ResponseError](err)
		// Only a 404 shows that there is no such subject.
		if !responded || response.StatusCode != http.StatusNotFound {
			found.Missing = registryProblem(err).Error()
		}
		return ""
	}
	found.Value = existing(topic + "-value")
	found.Key = existing(topic + "-key")
	return found
}

// subjectPage is one version of a subject, and its difference from another.
type subjectPage struct {
	sr.SubjectSchema
	Text     string
	Level    string
	Versions []int
	From     int // the version with which it is compared, or 0
	Changes  []diffLine
}

// subject shows one version of a subject, and by default its difference from the previous one.
func (r *request) subject() error {
	client := r.registry()
	name := r.get("name")
	if client == nil {
		return r.subjects()
	}
	number, badNumber := r.integer("version", latestVersion, 1, math.MaxInt32)
	from, badFrom := r.integer("from", 0, 1, math.MaxInt32)
	if err := cmp.Or(badNumber, badFrom); err != nil {
		return err
	}
	p := subjectPage{From: int(from), Level: unknown}
	var err error
	p.Versions, err = client.SubjectVersions(r.ctx, name)
	// A user may read a version that a readable one references, even without access to its subject.
	if err != nil && (number < 0 || !isForbidden(err)) {
		return registryProblem(err)
	}
	ctx := sr.WithParams(r.ctx, showDeletedIf(number > 0)...)
	p.SubjectSchema, err = client.SchemaByVersion(ctx, name, int(number))
	if err != nil {
		return registryProblem(err)
	}
	slices.Sort(p.Versions)
	p.Text = schema.Indented(p.Schema.Schema)
	if at, _ := slices.BinarySearch(p.Versions, p.Version); at > 0 && p.From == 0 {
		p.From = p.Versions[at-1]
	}
	if p.From != 0 {
		old, err := client.SchemaByVersion(sr.WithParams(r.ctx, sr.ShowDeleted), name, p.From)
		if err != nil {
			return registryProblem(err)
		}
		oldText := referenceLines(old.References) + schema.Indented(old.Schema.Schema)
		p.Changes = diff(oldText, referenceLines(p.References)+p.Text)
	}
	if level := client.Compatibility(sr.WithParams(r.ctx, sr.DefaultToGlobal), name)[0]; level.Err == nil {
		p.Level = level.Level.String()
	}
	return r.show("subject", "schemas", name, p)
}

// showDeletedIf lets a link reach a soft-deleted version, which a reference may name.
func showDeletedIf(wanted bool) []sr.Param {
	if wanted {
		return []sr.Param{sr.ShowDeleted}
	}
	return nil
}

func referenceLines(references []sr.SchemaReference) (text string) {
	for _, to := range references {
		text += fmt.Sprintf("reference %s: version %d of %s\n", to.Name, to.Version, to.Subject)
	}
	return text
}
