// Package console is the web page of a Kafka cluster: producers, topics, messages, groups and brokers. The broker serves it for itself, and
// `ottla console` for any other cluster.
//
// It has no rights of its own: each request gets a connection as its user, through package query, and the broker decides. Pages are rendered here; a
// small script refreshes them. Between requests it keeps only recent samples for rates (trend.go) and running investigations (investigate.go).
package console

import (
	"context"
	"embed"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/query"
)

const (
	// pageMax is how long a page may wait for the cluster; searches and downloads have streamMax.
	pageMax, streamMax = 20 * time.Second, time.Hour
	// writeMax is how long a browser may take to read a part of an answer.
	writeMax = 30 * time.Second
	// formBytesMax bounds a form, and so a record that is typed in.
	formBytesMax = 4 << 20
	policy       = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)

//go:embed pages static
var files embed.FS

// User is who sends a request.
type User struct {
	Name    string    // empty: nobody has logged in
	Connect []kgo.Opt // how to reach the cluster as this user
}

// ErrLoginEnded is the error for the dialer in User.Connect to return when the user's credentials are no longer valid.
var ErrLoginEnded error = &problem{http.StatusForbidden, "Your credentials are no longer valid. Load the page again to log in."}

// Options say which cluster a console shows. User and Bootstrap are required.
type Options struct {
	// User says who sends a request. Without a login it answers the request itself, and returns false.
	User func(http.ResponseWriter, *http.Request) (User, bool)
	// Root is the path before all pages: empty, or a slash and a name.
	Root      string
	Bootstrap []string // the cluster, as pages and commands name it
	// ClientConfig is the file that commands need to connect; may be empty.
	ClientConfig string
	// Hosts are the names by which the console is reached, beside localhost and IP addresses.
	Hosts []string
	// Writable allows changes. Otherwise says how to allow them.
	Writable  bool
	Otherwise string
	// SchemaRegistry is the address of one; empty: Avro is not decoded.
	SchemaRegistry string
	Tool           string // "ottla" and its version
	Metrics        bool   // /metrics is served beside the console
	// interval is that of an investigation; 0: its default.
	interval time.Duration
}

// Console is an http.Handler.
type Console struct {
	o              Options
	mux            *http.ServeMux
	origins        *http.CrossOriginProtection
	trends         trends
	investigations investigations

	pages, searches, liveViews *slots
}

// request is one request of a user.
type request struct {
	*http.Request
	w       http.ResponseWriter
	c       *Console
	ctx     context.Context
	user    User
	cluster *query.Client
}

type route struct {
	pattern string
	handle  func(*request) error
	streams bool
}

// routes are all pages. A POST changes the cluster, but for that to investigatePath; nothing else does.
func routes() []route {
	return []route{
		{pattern: "GET /{$}", handle: (*request).producers},
		{pattern: "POST " + investigatePath, handle: (*request).investigate},
		{pattern: "GET /topics", handle: (*request).topics},
		{pattern: "POST /topics", handle: (*request).createTopic},
		{pattern: "GET /topic", handle: (*request).topic},
		{pattern: "POST /topic/configure", handle: (*request).configureTopic},
		{pattern: "POST /topic/grow", handle: (*request).growTopic},
		{pattern: "POST /topic/delete", handle: (*request).deleteTopic},
		{pattern: "GET /messages", handle: (*request).messages},
		{pattern: "GET /messages/stream", handle: (*request).streamMessages, streams: true},
		{pattern: "GET /messages/download", handle: (*request).download, streams: true},
		{pattern: "POST /messages", handle: (*request).send},
		{pattern: "GET /message", handle: (*request).message},
		{pattern: "POST /message/again", handle: (*request).sendAgain},
		{pattern: "GET /groups", handle: (*request).groups},
		{pattern: "GET /group", handle: (*request).group},
		{pattern: "POST /group/reset", handle: (*request).resetGroup},
		{pattern: "GET /broker", handle: (*request).broker},
	}
}

// New returns a console. It starts nothing, and parses its templates when the first page is asked for.
func New(o Options) *Console {
	c := &Console{o: o, mux: http.NewServeMux(), origins: http.NewCrossOriginProtection()}
	c.pages = newSlots("page loads", true, pagesMax, userPagesMax)
	c.searches = newSlots("searches and downloads", false, searchesMax, userSearchesMax)
	c.liveViews = newSlots("live views", false, liveViewsMax, userLiveViewsMax)
	for _, r := range routes() {
		method, path, _ := strings.Cut(r.pattern, " ")
		c.mux.HandleFunc(method+" "+o.Root+path, func(w http.ResponseWriter, req *http.Request) { c.serve(w, req, r) })
	}
	c.mux.HandleFunc("GET "+o.Root+"/static/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := "static/" + r.PathValue("name")
		if info, err := fs.Stat(files, name); err != nil || info.IsDir() {
			http.NotFound(w, r)
			return
		}
		http.ServeFileFS(w, r, files, name)
	})
	return c
}

// Close ends investigations.
func (c *Console) Close() { c.investigations.close() }

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	site := r.Header.Get("Sec-Fetch-Site")
	switch {
	case !c.isOwnHost(r.Host):
		http.Error(w, "The console is not known by this host name. Use its IP address; on a broker, the key console.hosts adds names.", http.StatusMisdirectedRequest)
	case c.origins.Check(r) != nil, (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Dest") != "document": // a link may lead here
		http.Error(w, "Requests from other sites are refused.", http.StatusForbidden)
	default:
		c.mux.ServeHTTP(w, r)
	}
}

// isOwnHost keeps out sites that have pointed a name of theirs at this address (DNS rebinding). An IP address cannot be such a name.
func (c *Console) isOwnHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost") || slices.ContainsFunc(c.o.Hosts, func(own string) bool { return strings.EqualFold(own, host) })
}

func (c *Console) serve(w http.ResponseWriter, req *http.Request, to route) {
	user, known := c.o.User(w, req)
	if !known {
		return
	}
	limit := pageMax
	if to.streams {
		limit = streamMax
	}
	ctx, cancel := context.WithTimeout(req.Context(), limit)
	defer cancel()
	r := &request{Request: req, w: w, c: c, ctx: ctx, user: user}
	err := r.admit()
	if err == nil {
		err = r.slotsFor(to).run(ctx, r.limitedAs(), func() error { return r.connected(to.handle) })
	}
	if err != nil && req.Context().Err() == nil {
		r.fail(err)
	}
}

// admit refuses changes where the console is read-only, and reads the form.
func (r *request) admit() error {
	if r.Method != http.MethodPost {
		return nil
	}
	if !r.c.o.Writable && r.URL.Path != r.c.o.Root+investigatePath {
		return &problem{http.StatusForbidden, "This console is read-only. " + r.c.o.Otherwise}
	}
	r.Body = http.MaxBytesReader(r.w, r.Body, formBytesMax)
	if err := r.ParseForm(); errors.As(err, new(*http.MaxBytesError)) {
		return &problem{http.StatusRequestEntityTooLarge, "A form can have 4 MiB. Send larger records with ottla produce."}
	} else if err != nil {
		return invalid("The form cannot be read: %v", err)
	}
	return nil
}

// connected handles the request with its own connection to the cluster.
func (r *request) connected(handle func(*request) error) (err error) {
	if r.cluster, err = query.Connect(r.ctx, r.user.Connect); err != nil {
		return err
	}
	defer r.cluster.Close()
	return handle(r)
}

// Write writes a part of the answer. A browser that does not read loses its slot.
func (r *request) Write(b []byte) (int, error) {
	control := http.NewResponseController(r.w)
	_ = control.SetWriteDeadline(time.Now().Add(writeMax)) // not every ResponseWriter has one
	n, err := r.w.Write(b)
	if err == nil {
		err = control.Flush()
	}
	_ = control.SetWriteDeadline(time.Time{})
	return n, err
}
