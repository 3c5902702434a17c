package console

import (
	"context"
	"embed"
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/investigate/evidence"
	"ottla/internal/schema"
	"ottla/internal/security/audit"
	"ottla/internal/security/origin"
)

const (
	// pageTimeout limits how long a page waits for the cluster. streamTimeout applies instead to searches, downloads
	// and live views.
	pageTimeout, streamTimeout = 20 * time.Second, time.Hour
	// writeTimeout limits how long a browser may take to read one chunk of a response.
	writeTimeout = 30 * time.Second
	// formBytesMax limits the size of a submitted form, and therefore of a record entered in the browser.
	formBytesMax = 4 << 20
	policy       = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)

//go:embed pages static
var files embed.FS

// User identifies the sender of a request.
type User struct {
	Name    string    // empty if the request is not authenticated
	Connect []kgo.Opt // client options for connecting as this user
	// Principal identifies the user in ACLs. The default is "User:" and Name.
	Principal string
	// Expires is the expiry of the user's token, at which all work for the request ends. It is zero without a token.
	Expires time.Time

	token  string
	claims string // a hash of the claims, if only the cluster can derive the principal from the token; see owner
}

// ErrLoginEnded is the error for the dialer in User.Connect to return when the user's credentials are no longer valid.
var ErrLoginEnded error = &problem{
	http.StatusForbidden, "Your credentials are no longer valid. Reload the page to sign in.",
}

var errStreamTimeout = &problem{
	http.StatusGatewayTimeout, "The limit of one hour for a search, a download or a live view was reached.",
}

// Options configure a Console. User and Bootstrap are required.
type Options struct {
	// User authenticates a request that has the given credentials. It is called for every request, also within a
	// session. The text of an error other than ErrRejected is shown to the unauthenticated visitor.
	User func(*http.Request, Credentials) (User, error)
	// BehindTLSProxy specifies that browsers use HTTPS, even if requests arrive unencrypted.
	BehindTLSProxy bool
	// TakesTokens specifies that User gets the bearer token of a request. OnlyTokens hides the form for a password.
	TakesTokens, OnlyTokens bool
	// IsStrayToken, if set, reports whether to treat a request as if it had no token.
	IsStrayToken func(r *http.Request, token string) bool
	// SignOutURL is where a visitor with a token signs out. If it is empty, they have no button for that.
	SignOutURL string
	// Root is the URL path prefix of all pages. It is either empty or of the form "/name".
	Root      string
	Bootstrap []string // the broker addresses shown in pages and suggested commands
	// ClientConfig is the file that suggested commands pass to --config. It may be empty.
	ClientConfig string
	// BrokerConfigs stand in for the settings that an investigation cannot read.
	BrokerConfigs evidence.BrokerConfigs
	// Hosts lists the accepted host names of the console. localhost and IP addresses are always accepted.
	Hosts []string
	// Writable allows changes to the cluster. For a read-only console, the field Otherwise holds the text that explains
	// to users how to enable changes.
	Writable  bool
	Otherwise string
	// Schemas decodes and encodes keys and values. It may be nil.
	Schemas *schema.Schemas
	// BuiltInRegistry reports whether the cluster may have a built-in schema registry, which is used if Schemas has
	// none. nil disables it.
	BuiltInRegistry func() bool
	Tool            string // "ottla" and its version
	Metrics         bool   // whether the same server also serves /metrics
	// Sampling lets charts cover the time in which no page is open. nil disables it.
	Sampling *Sampling
	// Audit receives the events of logins, reads of records and changes. nil discards them.
	Audit *audit.Trail
	// interval is the sampling interval of investigations. Zero selects the default.
	interval time.Duration
}

// Console is the http.Handler that serves the web UI.
type Console struct {
	options        Options
	mux            *http.ServeMux
	sessions       sessions
	tokenRequests  tokenRequests
	resets         pastResets
	trends         trends
	lags           watched[lagTrend]
	stalls         stalls
	letters        watched[*groupLetters]
	history        history
	sampler        *sampler // nil without Options.Sampling
	investigations investigations
	lists          query.ListGuard

	pages, searches, liveViews *slots
}

// request is an HTTP request together with its user and its connection to the cluster.
type request struct {
	*http.Request
	writer  http.ResponseWriter
	console *Console
	ctx     context.Context
	session *session // nil unless the user has signed in with the form
	user    User
	cluster *query.Client

	unchecked []string // see notChecked
	topSent   bool     // see withProgress

	address   string           // the URL of the page, if it is not the requested one
	formAgain []byte           // see keepingForm
	gone      map[string]error // see findGone

	access access
	audit  auditState
	order  string // set by sortRows

	sources       *schema.Schemas // see schemaSources
	hasSought     bool            // sources is final, even if it is nil
	schemaSession *schema.Session // see schemas
}

type route struct {
	pattern string
	handle  func(*request) error
	streams bool
	// needs lists the permissions that a denial can name, as in "READ topic name, DESCRIBE cluster". The third word is
	// the parameter or form field that holds the resource's name; of "to|topic", the first that is set applies.
	needs string
}

// routes returns the routes of all pages. GET routes never modify the cluster. Every POST route does, except the one
// that starts an investigation. The path of a POST route extends that of its form's page; see redisplay.go.
func routes() []route {
	return []route{
		{pattern: "GET /{$}", handle: (*request).firstPage, needs: "DESCRIBE cluster"},
		{pattern: "GET /overview", handle: (*request).overview, needs: "DESCRIBE cluster"},
		{pattern: "GET /producers", handle: (*request).producers, needs: "DESCRIBE cluster"},
		{pattern: "POST " + investigatePath, handle: (*request).investigate, needs: "DESCRIBE cluster"},
		{pattern: "GET /start", handle: (*request).start, needs: "DESCRIBE topic"},
		{pattern: "GET /topics", handle: (*request).topics, needs: "DESCRIBE topic"},
		{pattern: "POST /topics", handle: (*request).createTopic, needs: "CREATE topic name"},
		{pattern: "GET /topic", handle: (*request).topic, needs: "DESCRIBE topic name"},
		{
			pattern: "POST /topic/configure",
			handle:  (*request).configureTopic,
			needs:   "DESCRIBE topic name, ALTER_CONFIGS topic name",
		},
		{pattern: "POST /topic/grow", handle: (*request).growTopic, needs: "ALTER topic name"},
		{pattern: "POST /topic/delete", handle: (*request).deleteTopic, needs: "DELETE topic name"},
		{pattern: "POST /topic/empty", handle: (*request).emptyTopic, needs: "DELETE topic name"},
		{pattern: "GET /messages", handle: (*request).messages, needs: "READ topic topic"},
		{pattern: "GET /messages/stream", handle: (*request).streamMessages, streams: true, needs: "READ topic topic"},
		// It takes the slot of a search, so that slow storage cannot use up those of the pages.
		{pattern: "GET /messages/newest", handle: (*request).newest, streams: true, needs: "READ topic topic"},
		{pattern: "GET /messages/download", handle: (*request).download, streams: true, needs: "READ topic topic"},
		{pattern: "POST /messages", handle: (*request).send, needs: "WRITE topic topic"},
		{pattern: "GET /message", handle: (*request).message, needs: "READ topic topic"},
		{pattern: "GET /message/edit", handle: (*request).edit, needs: "READ topic topic"},
		{
			pattern: "POST /message/edit",
			handle:  (*request).sendEdited,
			needs:   "READ topic topic, WRITE topic target|topic",
		},
		{pattern: "GET /messages/forward", handle: (*request).confirmForward, streams: true, needs: "READ topic topic"},
		{
			pattern: "POST /messages/forward",
			handle:  (*request).forward,
			streams: true,
			needs:   "READ topic topic, WRITE topic target",
		},
		{pattern: "POST /message/again", handle: (*request).sendAgain, needs: "READ topic topic, WRITE topic topic"},
		{pattern: "GET /groups", handle: (*request).groups, needs: "DESCRIBE group"},
		{pattern: "GET /group", handle: (*request).group, needs: "DESCRIBE group name"},
		{pattern: "POST /group/reset", handle: (*request).resetGroup, needs: "READ group name, READ topic topic"},
		{
			pattern: "POST /group/delete-offsets", handle: (*request).deleteOffsets,
			needs: "DELETE group name, READ topic topic",
		},
		{pattern: "POST /group/delete", handle: (*request).deleteGroup, needs: "DELETE group name"},
		{pattern: "GET /subjects", handle: (*request).subjects, needs: "DESCRIBE topic"},
		{pattern: "GET /subject", handle: (*request).subject, needs: "DESCRIBE topic"},
		{pattern: "GET /users", handle: (*request).users, needs: "DESCRIBE cluster"},
		{pattern: "POST /users", handle: (*request).createUser, needs: "ALTER cluster"},
		{pattern: "GET /user", handle: (*request).showUser, needs: "DESCRIBE cluster"},
		{pattern: "POST /user/password", handle: (*request).changePassword, needs: "ALTER cluster"},
		{pattern: "POST /user/delete", handle: (*request).deleteUser, needs: "ALTER cluster"},
		{pattern: "GET /acls", handle: (*request).acls, needs: "DESCRIBE cluster"},
		{pattern: "POST /acls", handle: (*request).addACLs, needs: "ALTER cluster"},
		{pattern: "POST /acl/delete", handle: (*request).deleteACL, needs: "ALTER cluster"},
		{pattern: "GET /quotas", handle: (*request).quotas, needs: "DESCRIBE_CONFIGS cluster"},
		{pattern: "POST /quotas", handle: (*request).setQuota, needs: "ALTER_CONFIGS cluster"},
		{pattern: "POST /quota/remove", handle: (*request).removeQuota, needs: "ALTER_CONFIGS cluster"},
		{pattern: "GET /broker", handle: (*request).broker, needs: "DESCRIBE cluster, READ topic"},
		{pattern: "GET /cluster", handle: (*request).showCluster, needs: "DESCRIBE cluster"},
	}
}

// New returns a console. Only Options.Sampling starts a goroutine, and the templates are parsed on first use.
func New(o Options) *Console {
	c := &Console{options: o, mux: http.NewServeMux()}
	c.lists.Count = countGroups
	c.stalls.keep = stallKeep
	c.pages = newSlots("page loads", true, pagesMax, userPagesMax)
	c.searches = newSlots("searches and downloads", false, searchesMax, userSearchesMax)
	c.liveViews = newSlots("live views", false, liveViewsMax, userLiveViewsMax)
	for _, r := range routes() {
		method, path, _ := strings.Cut(r.pattern, " ")
		c.mux.HandleFunc(method+" "+o.Root+path, func(w http.ResponseWriter, req *http.Request) { c.serve(w, req, r) })
	}
	for pattern, handle := range map[string]func(*request){
		"GET " + o.Root + "/signin":   (*request).goToNext,
		"POST " + o.Root + "/signin":  (*request).signIn,
		"POST " + o.Root + "/signout": (*request).signOut,
	} {
		c.mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) { handle(c.newRequest(w, req)) })
	}
	c.mux.HandleFunc("GET "+o.Root+"/static/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := "static/" + r.PathValue("name")
		if info, err := fs.Stat(files, name); err != nil || info.IsDir() {
			http.NotFound(w, r)
			return
		}
		http.ServeFileFS(w, r, files, name)
	})
	if o.Sampling != nil {
		c.sampler = startSampler(*o.Sampling, &c.history, &c.stalls, &c.lists)
	}
	return c
}

// Close ends all sessions, cancels the sampler and running investigations, and waits for them to stop.
func (c *Console) Close() {
	if c.sampler != nil {
		c.sampler.stop()
	}
	c.sessions.close()
	c.investigations.close()
	c.trends.close()
	c.lags.close()
	c.stalls.close()
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	switch {
	case !origin.IsOwnHost(r.Host, c.options.Hosts):
		text := "The console does not accept this host name. Use its IP address, or add the name to console.hosts on a broker or to --hosts of ottla console."
		http.Error(w, text, http.StatusMisdirectedRequest)
	case !hasValidPrefix(r):
		http.Error(w, "The header X-Forwarded-Prefix is invalid. Set it in the proxy to a plain path, such as /kafka.", http.StatusBadRequest)
	case origin.IsCrossSite(r):
		http.Error(w, "Cross-site requests are not allowed.", http.StatusForbidden)
	default:
		c.mux.ServeHTTP(w, r)
	}
}

func (c *Console) newRequest(w http.ResponseWriter, req *http.Request) *request {
	return &request{Request: req, writer: w, console: c, ctx: req.Context()}
}

func (c *Console) serve(w http.ResponseWriter, req *http.Request, to route) {
	r := c.newRequest(w, req)
	if !r.authenticate() {
		return
	}
	limit := pageTimeout
	cause := context.DeadlineExceeded
	if to.streams {
		limit = streamTimeout
		cause = errStreamTimeout
		w.Header().Set("X-Accel-Buffering", "no") // makes nginx pass on each chunk immediately
	}
	ctx, cancel := context.WithTimeoutCause(req.Context(), limit, cause)
	defer cancel()
	ctx, done := c.tokenRequests.track(ctx, r)
	defer done()
	r.ctx = ctx
	if r.session != nil {
		// Signing out also cancels the requests that are still running.
		stop := context.AfterFunc(r.session.ctx, cancel)
		defer stop()
	}
	r.access.needs = to.needs
	r.startAudit(to.pattern)
	err := r.admit()
	defer func() { r.finishAudit(err) }()
	if err == nil {
		err = r.slotsFor(to).run(ctx, r.limitKey(), func() error { return r.connected(to.handle) })
	}
	if err != nil && req.Context().Err() == nil {
		r.fail(err)
	}
}

// admit rejects changes if the console is read-only, and parses the form of a POST request.
func (r *request) admit() error {
	if r.Method != http.MethodPost {
		return nil
	}
	if !r.console.options.Writable && r.URL.Path != r.console.options.Root+investigatePath {
		return &problem{http.StatusForbidden, "This console is read-only. " + r.console.options.Otherwise}
	}
	r.Body = http.MaxBytesReader(r.writer, r.Body, formBytesMax)
	if err := r.ParseForm(); errors.As(err, new(*http.MaxBytesError)) {
		return &problem{
			http.StatusRequestEntityTooLarge, "The form exceeds the limit of 4 MiB. Send larger records with ottla produce.",
		}
	} else if err != nil {
		return invalid("Failed to parse the form: %v", err)
	}
	return nil
}

// connected runs handle with a dedicated connection to the cluster.
func (r *request) connected(handle func(*request) error) (err error) {
	if r.cluster, err = query.Connect(r.ctx, r.user.Connect); err != nil {
		return err
	}
	defer r.cluster.Close()
	r.cluster.SetListGuard(&r.console.lists)
	return r.keepingForm(r.needing(handle(r), r.routeNeeds()...)) // both need the connection
}

// Write writes and flushes one chunk of the response. It fails after writeTimeout, so that a stalled browser cannot
// keep its request slot.
func (r *request) Write(b []byte) (int, error) {
	r.auditRead()
	control := http.NewResponseController(r.writer)
	_ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) // not every ResponseWriter supports deadlines
	n, err := r.writer.Write(b)
	if err == nil {
		err = control.Flush()
	}
	_ = control.SetWriteDeadline(time.Time{})
	return n, err
}
