package console

import (
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
	"ottla/internal/security/audit"
	"ottla/internal/security/login"
)

// A read is recorded before the first byte of its response, because a live view or a download may run for an hour. A
// change is recorded when its request ends. A preview or a question for confirmation has no event.
//
// An event has only the fields that its row lists. Search texts, the values of settings, and error messages are never
// among them, because they can hold record content or secrets.

// auditListener is the listener in the events of logins.
const auditListener = "http.console"

// audited describes the event of a route.
type audited struct {
	action *audit.Action
	// kind is that of the resource, and name the parameter or form field with its name.
	kind, name string
	fields     string // the parameters and form fields to record, separated by spaces
}

const (
	rangeFields  = "partition from offset time until limit"
	recordFields = "partition offset"
	quotaFields  = "entity user client-id ip default key value"
)

// auditedRoutes has a row for each route that changes the cluster or reads records.
var auditedRoutes = map[string]audited{
	"GET /messages":           {audit.ConsoleBrowse, "topic", "topic", rangeFields},
	"GET /messages/stream":    {audit.ConsoleBrowse, "topic", "topic", rangeFields},
	"GET /messages/newest":    {audit.ConsoleBrowse, "topic", "topic", ""},
	"GET /messages/download":  {audit.ConsoleDownload, "topic", "topic", rangeFields + " as"},
	"GET /messages/forward":   {audit.ConsoleCount, "topic", "topic", rangeFields},
	"GET /message":            {audit.ConsoleRecordRead, "topic", "topic", recordFields},
	"GET /message/edit":       {audit.ConsoleRecordRead, "topic", "topic", recordFields},
	"POST " + investigatePath: {audit.ConsoleInvestigate, "cluster", "", ""},
	"POST /messages":          {audit.ConsoleSend, "topic", "topic", ""},
	"POST /message/edit":      {audit.ConsoleEdit, "topic", "topic", recordFields + " target"},
	"POST /message/again":     {audit.ConsoleResend, "topic", "topic", recordFields},
	"POST /messages/forward":  {audit.ConsoleForward, "topic", "topic", rangeFields + " target"},
	"POST /topics":            {audit.ConsoleTopicCreate, "topic", "name", "partitions"},
	"POST /topic/configure":   {audit.ConsoleTopicConfigure, "topic", "name", "key unset"},
	"POST /topic/grow":        {audit.ConsoleTopicGrow, "topic", "name", "partitions"},
	"POST /topic/delete":      {audit.ConsoleTopicDelete, "topic", "name", ""},
	"POST /topic/empty":       {audit.ConsoleTopicEmpty, "topic", "name", ""},
	"POST /group/reset":       {audit.ConsoleGroupReset, "group", "name", "topic partition to number time"},
	"POST /group/delete":      {audit.ConsoleGroupDelete, "group", "name", ""},
	"POST /users":             {audit.ConsoleUserCreate, "user", "name", ""},
	"POST /user/password":     {audit.ConsoleUserPassword, "user", "name", ""},
	"POST /user/delete":       {audit.ConsoleUserDelete, "user", "name", ""},
	"POST /acls": {
		audit.ConsoleACLCreate, "acl", "", "of user permission operation topic group transactional-id cluster prefix host",
	},
	"POST /group/delete-offsets": {audit.ConsoleOffsetsDelete, "group", "name", "topic"},

	"POST /acl/delete":   {audit.ConsoleACLDelete, "acl", "", "rule"},
	"POST /quotas":       {audit.ConsoleQuotaSet, "quota", "", quotaFields},
	"POST /quota/remove": {audit.ConsoleQuotaDelete, "quota", "", quotaFields},
}

// auditState is what a request knows of its event. A response may be written by a second goroutine.
type auditState struct {
	mu sync.Mutex
	audited
	result    audit.Result // of the first error or of the completed change; empty until then
	code      string
	details   []slog.Attr
	announced bool // the read is recorded as successful
}

// startAudit selects the event of a request.
func (r *request) startAudit(pattern string) {
	a := auditedRoutes[pattern]
	live := r.get("from") == string(query.FromLive)
	searches := r.get("search") != "" || r.lettersGroup() != ""
	switch {
	case pattern == "GET /messages" && (r.get("topic") == "" || searches || live):
		a.action = nil // The page has no records. Its script requests them.
	case a.action == audit.ConsoleBrowse && searches:
		a.action = audit.ConsoleSearch
	case a.action == audit.ConsoleBrowse && live:
		a.action = audit.ConsoleFollow
	case pattern == "GET /message" && r.get("raw") != "":
		a.action = audit.ConsoleRecordDownload
	}
	r.audit.audited = a
	if searches && strings.HasPrefix(a.fields, rangeFields) {
		r.auditDetails(slog.Bool("search", true))
	}
}

// auditDetails adds fields to the event.
func (r *request) auditDetails(details ...slog.Attr) {
	r.audit.mu.Lock()
	defer r.audit.mu.Unlock()
	r.audit.details = append(r.audit.details, details...)
}

// auditDone notes that the request has made its change.
func (r *request) auditDone() {
	r.audit.mu.Lock()
	defer r.audit.mu.Unlock()
	r.audit.result = audit.OK
	r.audit.code = ""
}

// auditProblem notes the first error of a request. status is the one that explains err.
func (r *request) auditProblem(err error, status int) {
	r.audit.mu.Lock()
	defer r.audit.mu.Unlock()
	if r.audit.action == nil || r.audit.result != "" {
		return
	}
	code, hasCode := errors.AsType[*kerr.Error](err)
	r.audit.code = "HTTP " + strconv.Itoa(status)
	if hasCode {
		r.audit.code = code.Message
	}
	// A change may still take effect after its request was cancelled or timed out.
	interrupted := r.ctx.Err() != nil || status == http.StatusGatewayTimeout || code == kerr.RequestTimedOut
	switch {
	case r.Method == http.MethodPost && interrupted, r.isOutcomeUnknown(err):
		r.audit.result = audit.Unknown
	case r.ctx.Err() != nil, status >= http.StatusInternalServerError, code == kerr.KafkaStorageError:
		r.audit.result = audit.Failed
	case status == http.StatusForbidden:
		r.audit.result = audit.Denied
	default:
		r.audit.result = audit.Refused
	}
}

// auditRead records a read whose response is about to start.
func (r *request) auditRead() {
	a := &r.audit
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.action != nil && r.Method != http.MethodPost && !a.announced && a.result == "" {
		a.announced = true
		r.recordLocked(audit.OK)
	}
}

// finishAudit records the result of a request, unless auditRead has. err is that of the handler.
func (r *request) finishAudit(err error) {
	if r.audit.action == nil {
		return
	}
	if err == nil {
		r.auditRead() // An empty download writes nothing.
	} else if r.Context().Err() != nil { // The error was not explained, because the browser has gone.
		r.auditProblem(err, http.StatusRequestTimeout)
	}
	a := &r.audit
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.result != "" && (!a.announced || a.result == audit.Denied) {
		r.recordLocked(a.result)
	}
}

func (r *request) recordLocked(result audit.Result) {
	a := &r.audit
	values := r.URL.Query()
	e := audit.Event{
		Action:   a.action,
		Actor:    r.actor(),
		Resource: audit.Resource{Kind: a.kind},
		Result:   result,
		More:     r.forwardedFor,
	}
	switch {
	case a.kind == "group":
		e.Resource.Name = r.groupName()
	case a.action == audit.ConsoleTopicCreate, a.action == audit.ConsoleUserCreate:
		e.Resource.Name = strings.TrimSpace(r.PostForm.Get(a.name))
	case a.name != "": // As for the handler, a form field must not replace the name in the URL.
		e.Resource.Name = values.Get(a.name)
	}
	var which []string
	for key := range strings.FieldsSeq(a.fields) {
		given := []string{values.Get(key), r.PostForm.Get(key)} // The handler may use either.
		if key == "default" {
			given = slices.DeleteFunc(query.QuotaTypes(), func(kind string) bool {
				return !slices.Contains(r.PostForm[key], kind)
			})
		}
		for _, value := range slices.Compact(given) {
			if key == "key" { // A user may paste KEY=VALUE there.
				value, _, _ = strings.Cut(value, "=")
			}
			if value != "" {
				which = append(which, key+"="+audit.Quote(value[:min(len(value), auditValueBytesMax)]))
			}
		}
	}
	e.Details = slices.Concat([]slog.Attr{slog.String("which", strings.Join(which, " "))}, a.details)
	if r.user.Name != "" && r.principal() != "User:"+r.user.Name { // The listeners give several users one principal.
		e.Details = append(e.Details, slog.String("user", r.user.Name))
	}
	if result != audit.OK {
		e.Error = a.code
	}
	r.console.options.Audit.Record(e)
}

// auditValueBytesMax limits the value of a parameter or a form field in an event.
const auditValueBytesMax = 256

func (r *request) actor() audit.Actor {
	who := actorOf(r.Request)
	who.Principal = r.principal()
	return who
}

func actorOf(r *http.Request) audit.Actor {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // The server has written it.
	return audit.Actor{Client: r.UserAgent(), Address: from}
}

func (r *request) forwardedFor() []slog.Attr { return ForwardedFor(r.Request) }

// ForwardedFor returns the field of an event with the browser's address behind a proxy. A client can forge it.
func ForwardedFor(r *http.Request) []slog.Attr {
	// A proxy appends the address that it has seen, so the end of the list is the part to keep.
	if list := strings.Join(r.Header.Values("X-Forwarded-For"), ", "); list != "" {
		return []slog.Attr{slog.String("forwarded_for", list[max(len(list)-auditValueBytesMax, 0):])}
	}
	return nil
}

// auditLogin records that the credentials of a request or of the sign-in form were accepted. Options.User records the
// failures, because only it knows their reasons.
func (r *request) auditLogin(user User, c Credentials) {
	if user.Name == "" {
		return
	}
	l := audit.Login{
		Actor:     actorOf(r.Request),
		User:      user.Name,
		Mechanism: "PLAIN",
		Listener:  auditListener,
		More:      r.forwardedFor,
	}
	l.Principal = user.Principal
	if c.Token != "" {
		l.Mechanism = login.OAuthBearer
	} else if !c.Given {
		l.Mechanism = audit.ByCertificate
	}
	r.console.options.Audit.Login(audit.LoginConsole, l)
}

func (r *request) auditLogout() {
	if s := r.findSession(); s != nil {
		r.recordLogout("User:" + s.user)
	}
}

func (r *request) recordLogout(principal string) {
	who := actorOf(r.Request)
	who.Principal = principal
	r.console.options.Audit.Record(audit.Event{
		Action:   audit.ConsoleLogout,
		Actor:    who,
		Resource: audit.Resource{Kind: "listener", Name: auditListener},
		Result:   audit.OK,
		More:     r.forwardedFor,
	})
}
