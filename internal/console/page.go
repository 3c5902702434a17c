package console

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html/template"
	"math"
	"net"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// templates returns the page templates by name, each combined with the shared layout.
var templates = sync.OnceValue(func() map[string]*template.Template {
	layout := template.Must(template.New("").Funcs(template.FuncMap{
		"name":        phrase.Typed,
		"number":      number,
		"bytes":       size,
		"rate":        rate,
		"span":        phrase.Span,
		"left":        timeLeft,
		"percent":     phrase.Percent,
		"time":        clock,
		"moment":      moment,
		"records":     recordCount,
		"plain":       plain,
		"inWords":     inWords,
		"pairInWords": pairInWords,
		"editable":    editable,
		"words":       phrase.Setting,
	}).ParseFS(files, "pages/layout.html", "pages/access.html", "pages/chart.html", "pages/record.html"))
	template.Must(layout.ParseFS(files, "pages/group_offsets.html"))
	out := map[string]*template.Template{}
	names := []string{
		"start", "producers", "topics", "topic", "messages", "message", "edit", "forward", "groups", "group",
		"subjects", "subject", "broker", "cluster", "users", "user", "acls", "quotas", "access_note", "confirm",
		"problem", "signin", "overview", "signout", "newest",
	}
	for _, name := range names {
		out[name] = template.Must(template.Must(layout.Clone()).ParseFS(files, path.Join("pages", name+".html")))
	}
	return out
})

const unknown = "–"

func number(n any) string {
	f, _ := strconv.ParseFloat(fmt.Sprint(n), 64)
	if f < 0 {
		return unknown
	}
	return phrase.Exact(f)
}

func size(n any) string {
	f, _ := strconv.ParseFloat(fmt.Sprint(n), 64)
	if f < 0 {
		return unknown
	}
	return phrase.Bytes(f)
}

func rate(perSecond float64) string {
	if perSecond < 100 {
		return strconv.FormatFloat(perSecond, 'f', 1, 64)
	}
	return phrase.Exact(perSecond)
}

// timeLeft formats query.Retention.LeftSeconds.
func timeLeft(seconds int64) string { return phrase.Span(float64(seconds)) }

func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000") }

// page is the data passed to every template.
type page struct {
	*Options
	request *request
	Section string
	Title   string
	User    string
	Notice  string
	Data    any
}

// Link returns the URL of a page with the given key-value pairs as its query, omitting empty values. Topic and group
// names go in the query rather than the path, because any bytes are safe there.
func (p *page) Link(to string, pairs ...any) string { return p.request.link(to, nil, pairs...) }

// Here is like Link, but starts from the query of the current page and overrides it with pairs.
func (p *page) Here(to string, pairs ...any) string {
	return p.request.link(to, p.request.URL.Query(), pairs...)
}

// Get returns a query parameter of the current page.
func (p *page) Get(key string) string { return p.request.get(key) }

// Path returns the URL path of the current page, without Root.
func (p *page) Path() string { return strings.TrimPrefix(p.request.URL.Path, p.Root) }

// Address returns the URL that the script puts in the address bar, or "" to keep the requested one.
func (p *page) Address() string { return p.request.address }

// With returns a copy of the page with different Data, for use in a nested template.
func (p *page) With(data any) *page {
	part := *p
	part.Data = data
	return &part
}

func (r *request) get(key string) string { return r.URL.Query().Get(key) }

func (r *request) link(to string, values url.Values, pairs ...any) string {
	if values == nil {
		values = url.Values{}
	}
	values.Del("done")
	values.Del("refresh")
	for i := 0; i+1 < len(pairs); i += 2 {
		values.Set(fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]))
	}
	for key := range values {
		if values.Get(key) == "" {
			values.Del(key)
		}
	}
	if len(values) == 0 {
		return r.base() + to
	}
	return r.base() + to + "?" + values.Encode()
}

// isRefresh reports whether the request comes from the script that refreshes an open page. A refresh also includes the
// slow sections that the initial load omits.
func (r *request) isRefresh() bool { return r.get("refresh") != "" }

// notices holds the confirmations shown after a change. The URL carries only the key, so that a crafted link cannot
// inject its own text.
var notices = map[string]string{
	"user-created":   "The user was created.",
	"password":       "The password was changed.",
	"user-deleted":   "The user was deleted.",
	"acl-added":      "The ACLs were added.",
	"acl-deleted":    "The ACL was deleted.",
	"quota-set":      "The quota was set.",
	"quota-removed":  "The quota was removed.",
	"sent-unchanged": "The record was sent. Its value is unchanged, byte for byte.",
	"sent-target":    "The record was sent. Its value was encoded with the schema of this topic.",
	"sent-own":       "The record was sent. Its value kept its schema, that of the original record.",

	"created":       "The topic was created.",
	"configured":    "The configuration was changed.",
	"grown":         "The partitions were added.",
	"deleted":       "The topic was deleted.",
	"sent":          "The record was sent. This is how it is stored.",
	"written":       "The record was sent. It cannot be read back, so its partition and encoding may differ from those of the topic's records.",
	"reset":         "The offsets were reset.",
	"group-deleted": "The group was deleted.",
	"emptied":       "The records were deleted. The size includes them until their segments are removed.",

	"offsets-deleted": "The offsets were deleted.",
}

// done redirects the browser to a page that shows the given notice.
func (r *request) done(notice, to string, pairs ...any) error {
	r.auditDone()
	http.Redirect(r.writer, r.Request, r.link(to, nil, append(pairs, "done", notice)...), http.StatusSeeOther)
	return nil
}

func (r *request) page(section, title string, data any) *page {
	return &page{
		Options: &r.console.options,
		request: r,
		Section: section,
		Title:   title,
		User:    r.user.Name,
		Notice:  notices[r.get("done")],
		Data:    data,
	}
}

func (r *request) show(name, section, title string, data any) error {
	return r.render(http.StatusOK, name, r.page(section, title, data))
}

// render sends a page. After withProgress has started the response, it sends only the rest, and cannot set the status.
func (r *request) render(status int, name string, p *page) error {
	part := "layout"
	if r.topSent {
		part = "rest"
	}
	text, err := p.execute(name, part)
	if err != nil {
		return err
	}
	if !r.topSent {
		r.startPage(status)
	}
	_, _ = r.Write(text) // An error only means that the browser has disconnected.
	return nil
}

func (r *request) startPage(status int) {
	r.writer.Header().Set("Content-Type", "text/html; charset=utf-8")
	r.writer.WriteHeader(status)
}

// execute returns a part of the layout. It replaces invalid UTF-8, which form fields may have copied from the URL.
func (p *page) execute(name, part string) ([]byte, error) {
	var b bytes.Buffer
	if err := templates()[name].ExecuteTemplate(&b, part, p); err != nil {
		return nil, &problem{http.StatusInternalServerError, "Failed to render the page: " + err.Error()}
	}
	return bytes.ToValidUTF8(b.Bytes(), []byte("\ufffd")), nil
}

// problem is an error with an HTTP status and a message for the user.
type problem struct {
	status int
	text   string
}

func (p *problem) Error() string { return p.text }

func invalid(format string, args ...any) error {
	return &problem{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

// explain converts an error to an HTTP status and a message for the user. The first error is the request's result in
// the audit trail.
func (r *request) explain(err error) (p *problem) {
	defer func() { r.auditProblem(err, p.status) }()
	err = r.orSignedOut(err)
	if known, is := errors.AsType[*problem](err); is {
		return known
	}
	code, hasCode := errors.AsType[*kerr.Error](err)
	switch {
	// This precedes the cases for error codes, which would present the change as rejected.
	case hasCode && r.isOutcomeUnknown(err):
		return &problem{http.StatusGatewayTimeout, "The outcome is unknown: the change may have taken effect, or may still do so. Check before you retry. The last response was: " + err.Error()}
	case query.IsDenied(err):
		return r.denial(err, r.routeNeeds())
	case errors.Is(err, query.ErrNotChecked):
		return &problem{
			http.StatusUnprocessableEntity, "Not checked in full: there are too many partitions for one page.",
		}
	case errors.Is(err, query.ErrNoRecord):
		return &problem{http.StatusNotFound, "There is no record at this offset. The offset is not written yet, was deleted or compacted, or holds a transaction marker."}
	case code == kerr.GroupIDNotFound:
		return &problem{http.StatusNotFound, "There is no such group."}
	case code == kerr.UnknownTopicOrPartition, code == kerr.UnknownTopicID:
		return &problem{http.StatusNotFound, "There is no such topic or partition."}
	case code == kerr.UnknownMemberID, code == kerr.NonEmptyGroup:
		return &problem{http.StatusConflict, "The group has members. Stop its consumers first."}
	case hasCode:
		return &problem{http.StatusBadRequest, "The broker rejected the request: " + withLiftButton(err.Error())}
	case errors.Is(context.Cause(r.ctx), errStreamTimeout):
		return errStreamTimeout
	case errors.Is(err, context.DeadlineExceeded), errors.Is(r.ctx.Err(), context.DeadlineExceeded):
		return &problem{
			http.StatusGatewayTimeout,
			"The cluster at " + r.bootstrap() + " did not respond in time. If you requested a change, it may still take effect.",
		}
	}
	text := "The request to the cluster at " + r.bootstrap() + " failed: " + err.Error()
	if errors.As(err, new(*net.OpError)) {
		text = "The cluster at " + r.bootstrap() + " cannot be reached: " + err.Error()
	}
	if r.isOutcomeUnknown(err) {
		text += ". The outcome is unknown: the change may have taken effect."
	}
	return &problem{http.StatusBadGateway, text}
}

// isOutcomeUnknown reports whether the request may have changed the cluster although it has failed with err.
func (r *request) isOutcomeUnknown(err error) bool {
	return r.Method == http.MethodPost && r.cluster != nil && r.cluster.IsOutcomeUnknown(err)
}

// errorText returns the message to show in place of a section that failed to load, or "" if err is nil.
func (r *request) errorText(err error) string {
	if err == nil {
		return ""
	}
	return r.explain(err).text
}

func problemTitle(status int) string {
	switch status {
	case http.StatusNotFound:
		return "Not found"
	case http.StatusForbidden:
		return "Not allowed"
	}
	return "The request failed"
}

func (r *request) fail(err error) {
	p := r.explain(err)
	if r.formAgain != nil {
		r.startPage(p.status)
		_, _ = r.Write(r.formAgain) // An error only means that the browser has disconnected.
		return
	}
	if r.render(p.status, "problem", r.page("", problemTitle(p.status), p.text)) != nil {
		http.Error(r.writer, p.text, p.status)
	}
}

func (r *request) bootstrap() string { return strings.Join(r.console.options.Bootstrap, ",") }

// command returns an ottla command line that connects to this cluster.
func (r *request) command(format string, args ...any) string {
	line := "ottla " + fmt.Sprintf(format, args...) + " -b " + phrase.ShellWord(r.bootstrap())
	if r.console.options.ClientConfig != "" {
		line += " --config " + phrase.ShellWord(r.console.options.ClientConfig)
	}
	return line
}

// integer parses a query parameter or form field as an integer. It returns fallback if the field is empty.
func (r *request) integer(key string, fallback, minValue, maxValue int64) (int64, error) {
	text := strings.TrimSpace(r.FormValue(key))
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err == nil && n >= minValue && n <= maxValue:
		return n, nil
	case maxValue >= math.MaxInt32 && minValue >= 0 && n < maxValue: // The upper limit would only confuse.
		return 0, invalid("The field %s has the invalid value %.50q. Enter a whole number of at least %d.", key, text, minValue)
	}
	return 0, invalid("The field %s has the invalid value %.50q. Enter a whole number from %d to %d.", key, text, minValue, maxValue)
}

// timeField parses a field as a time. It accepts RFC 3339, and the datetime-local format of browsers, which it
// interprets as UTC.
func (r *request) timeField(key string) (time.Time, error) {
	text := strings.Replace(strings.TrimSpace(r.FormValue(key)), " ", "T", 1)
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, invalid("The field %s has the invalid value %.50q. Enter a time in UTC, such as 2026-01-31T14:00.", key, text)
}

// rowsMax is the number of list rows per page.
const rowsMax = 50

// pager describes the visible range of a paginated list.
type pager struct{ First, Last, Total, Previous, Next int } // Previous and Next are 0 if there is no such page

// paged returns the rows selected by the "page" parameter.
func paged[T any](r *request, all []T) ([]T, pager) {
	last := max((len(all)+rowsMax-1)/rowsMax, 1)
	n, _ := strconv.Atoi(r.get("page"))
	n = min(max(n, 1), last)
	rows := all[(n-1)*rowsMax : min(n*rowsMax, len(all))]
	p := pager{First: (n-1)*rowsMax + 1, Last: (n-1)*rowsMax + len(rows), Total: len(all), Previous: n - 1}
	if n < last {
		p.Next = n + 1
	}
	return rows, p
}

// filter returns a function that reports whether the "filter" parameter excludes a name.
func (r *request) filter() func(name string) bool {
	part := strings.ToLower(r.get("filter"))
	return func(name string) bool { return part != "" && !strings.Contains(strings.ToLower(name), part) }
}
