package console

import (
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/client/query"
)

// This file holds the common parts of the pages for users, ACLs and quotas. The pages do not refresh themselves,
// because a row must not move under a pointer that is about to delete it. The name of an existing item travels in the
// URL of a form, because browsers alter line breaks and invalid UTF-8 in fields.

// awaitVisible checks up to visibleTries times, with visiblePause between the checks.
const (
	visibleTries = 20
	visiblePause = 100 * time.Millisecond
)

// awaitVisible waits briefly until a successful change can be read back, so that the next page shows it. Kafka's
// brokers learn of a change after the controller has confirmed it. The next page reports any error.
func (r *request) awaitVisible(visible func() (bool, error)) {
	for range visibleTries {
		if is, err := visible(); is || err != nil {
			return
		}
		if !timing.Sleep(r.ctx, visiblePause) {
			return
		}
	}
}

// accessProblem explains the errors of a cluster that cannot manage users, ACLs or quotas, and returns others as is.
func accessProblem(err error) error {
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return &problem{http.StatusConflict, "This cluster has no authorizer, so it has no ACLs, and every client has full access. To enable ACLs, set authorizer.class.name on the brokers."}
	case query.IsUnsupported(err):
		return &problem{http.StatusNotImplemented, "This cluster does not support the request. Quotas need Kafka 2.6, and users need Kafka 2.7, or 3.5 with KRaft. A hosted service may manage them only with its own tools."}
	}
	return err
}

// showUnlisted shows why a list is unavailable. It keeps the links to the other lists, which may be available.
func (r *request) showUnlisted(title string, err error) error {
	p := r.explain(accessProblem(err))
	status := p.status
	if errors.Is(err, kerr.SecurityDisabled) || query.IsUnsupported(err) {
		status = http.StatusOK // a property of the cluster, and not a failure
	}
	return r.render(status, "access_note", r.page("access", title, accessNote{Text: p.text}))
}

// accessNote is the data of a page that has a message instead of a list. With a Button, it asks for a confirmation.
type accessNote struct {
	Text, Button, Back string
	Rules              []aclRow
	Fields             url.Values // the form to submit again; never one with a password
}

// confirmed reports whether the user has pressed the button of an accessNote.
func (r *request) confirmed() bool { return r.PostFormValue("confirmed") != "" }
