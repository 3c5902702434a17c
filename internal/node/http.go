package node

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"ottla/internal/console"
	"ottla/internal/node/config"
	"ottla/internal/security/audit"
	"ottla/internal/security/login"
)

const (
	httpHeaderTimeout = 5 * time.Second
	httpIdleTimeout   = time.Minute
	httpStopTimeout   = time.Second
)

func (n *Node) serveHTTP() error {
	n.schemas.start()
	if n.httpBound != nil {
		n.servePages(n.metricsPage(), n.ready)
	}
	return nil
}

func (n *Node) servePages(page http.Handler, ready http.HandlerFunc) {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", page)
	mux.HandleFunc("GET /{$}", n.index)
	if n.config.Bool("http.pprof.enable") {
		// That is where they are if the program imports net/http/pprof. A program with a broker inside may serve DefaultServeMux to
		// others, so that import is not ours.
		mux.Handle("/debug/pprof/", http.DefaultServeMux)
	}
	open := http.NewServeMux() // asks for no login
	open.HandleFunc("GET /healthz", healthy)
	open.HandleFunc("GET /readyz", ready)
	l, _ := n.config.HTTP()
	rest := http.Handler(mux)
	switch {
	case l.Login && n.logins == nil:
		rest = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "this broker is a standby and cannot authenticate users; send the request to the serving broker", http.StatusServiceUnavailable)
		})
	case l.Login:
		rest = n.whileCurrent(n.forUsers(mux))
	}
	if n.console == nil {
		open.Handle("/", rest)
	} else { // which asks for a login by its own rule
		open.Handle("/", n.whileCurrent(n.console))
		open.Handle("/metrics", rest)
		open.Handle("/debug/pprof/", rest)
	}
	n.serveHandler(open)
}

func healthy(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }

// serveHandler starts the HTTP server on the bound address.
func (n *Node) serveHandler(handler http.Handler) {
	l, _ := n.config.HTTP()
	n.http = &http.Server{
		Handler:        limitHeaders(handler, n.logger),
		ReadTimeout:    httpHeaderTimeout,
		MaxHeaderBytes: httpHeaderReadMax,
	}
	slots := &httpSlots{max: n.files.http, unusedMin: httpUnusedMin, closesNew: true}
	n.startHTTP(n.http, l, n.httpBound, slots, func(err error) {
		n.logger.Error("the HTTP listener failed; metrics and health checks are unavailable until the broker restarts", "address", n.HTTPAddr(), "error", err)
	})
}

// startHTTP completes a server with the limits and the TLS settings of its listener, and starts it.
func (n *Node) startHTTP(s *http.Server, l config.Listener, bound net.Listener, slots *httpSlots, failed func(error)) {
	s.ReadHeaderTimeout, s.IdleTimeout = httpHeaderTimeout, httpIdleTimeout
	serve := s.Serve
	if l.TLS {
		s.TLSConfig = n.certificates[l.Name].TLS()
		s.ErrorLog = slog.NewLogLogger(n.logger.Handler(), slog.LevelDebug) // a line for each handshake that fails
		s.ConnState = n.auditHandshakes(l.Name)
		serve = func(bound net.Listener) error { return s.ServeTLS(bound, "", "") }
	}
	limited := slots.apply(s, bound)
	n.serving.Go(func() {
		if err := serve(limited); !errors.Is(err, http.ErrServerClosed) {
			failed(err)
		}
	})
}

// forUsers wants the name and the password of a user before next.
func (n *Node) forUsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := credentialsOf(r)
		if refused := n.logins.CheckPassword(r.Context(), httpLogins, c.from.Addr(), c.name, c.password); refused != nil {
			n.loginFailed(&c, httpLogins, refused)
			n.delayRefusal(r.Context(), &c)
			w.Header().Set("WWW-Authenticate", `Basic realm="ottla", charset="UTF-8"`)
			http.Error(w, "log in with a user name and password", http.StatusUnauthorized)
			return
		}
		n.auditWebLogin(&c, httpLogins, "", nil)
		next.ServeHTTP(w, r)
	})
}

// credentials identify the sender of an HTTP request.
type credentials struct {
	name, password string
	hasPassword    bool
	token          string              // a bearer token, which replaces the password
	chain          []*x509.Certificate // from the TLS handshake; nil without a client certificate
	from           netip.AddrPort
	agent          string
	proxied        []slog.Attr // see console.ForwardedFor
}

func (c *credentials) hasSecret() bool { return c.hasPassword || c.token != "" }

// mechanism returns the name of the login in metrics and in the audit trail.
func (c *credentials) mechanism() string {
	switch {
	case c.token != "":
		return login.OAuthBearer
	case c.hasPassword:
		return login.Plain
	}
	return audit.ByCertificate
}

func credentialsOf(r *http.Request) credentials {
	c := credentials{agent: r.UserAgent(), proxied: console.ForwardedFor(r)}
	c.name, c.password, c.hasPassword = r.BasicAuth()
	c.from, _ = netip.ParseAddrPort(r.RemoteAddr) // as the server writes it
	if r.TLS != nil {
		c.chain = r.TLS.PeerCertificates
	}
	return c
}

// loginFailed counts and logs a rejected secret. A browser's first request has none, which is not a failure.
func (n *Node) loginFailed(c *credentials, listener string, why *login.Refusal) {
	if c.hasSecret() {
		n.metrics.Logins.Count(c.mechanism(), false)
		n.auditWebLogin(c, listener, "", why)
	}
}

// delayRefusal waits after a rejected password, to slow down guessing.
func (n *Node) delayRefusal(ctx context.Context, c *credentials) {
	if c.hasPassword {
		delay := time.NewTimer(n.logins.FailedDelay())
		defer delay.Stop()
		select {
		case <-delay.C:
		case <-ctx.Done():
		}
	}
}

// index is the first page where there is no console.
func (n *Node) index(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, "ottla\n\n/metrics\n/healthz\n/readyz\n\n")
	if n.config.Console() == config.ConsoleOff {
		fmt.Fprintln(w, "The console is off. To use it, start the broker with console=read, or run `ottla console` on your own machine.")
	} else {
		fmt.Fprintln(w, "This broker is a standby. Open the console on the serving broker, or run `ottla console`, which works with any broker.")
	}
}

// whileCurrent rejects requests while the broker's copy of the users and ACLs may be outdated.
func (n *Node) whileCurrent(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := n.outdated(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// outdated returns an error if the broker must not use its copy of the catalog.
func (n *Node) outdated() error {
	if n.cluster != nil && !n.cluster.Follower.Current(time.Now()) {
		return errors.New("this broker has no contact with a controller, and serves no clients; see its log")
	}
	return nil
}

// ready reports whether clients should be sent to this broker. With the parameter "reads", a full disk does not count,
// because a load balancer would then also keep out the clients that could read the records or delete them.
func (n *Node) ready(w http.ResponseWriter, r *http.Request) {
	text, err := n.readiness()
	if (errors.Is(err, errOnlyReads) || errors.Is(err, errGroupsStopped)) && r.URL.Query().Has("reads") {
		text, err = "ready for reads: "+err.Error(), nil
	}
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		text = err.Error()
	}
	fmt.Fprintln(w, text)
}

// The mildest reasons why a broker is not ready are the two stages of a full disk.
var (
	errOnlyReads     = errors.New("writes are temporarily rejected, but reads still work")
	errGroupsStopped = errors.New("writes are temporarily rejected, and consumer groups, queues and transactions " +
		"have stopped; only reads without a group work")
)

// readiness returns the reason why the broker is not ready, or else the text of /readyz. It reports a full disk only
// if there is no other reason.
func (n *Node) readiness() (text string, err error) {
	text, err = "ready: stands by", n.outdated()
	if err == nil && n.cluster != nil && n.cluster.IsLockedOut() {
		err = errors.New("this broker cannot bind its listeners; see its log")
	}
	var refusing, exhausted error
	for h := range n.homes.all {
		text, err, refusing = "ready", cmp.Or(n.unready(h), err), cmp.Or(h.refusing(), refusing)
		exhausted = cmp.Or(exhausted, h.logs.Exhausted())
	}
	if n.cluster != nil {
		err = cmp.Or(err, n.cluster.StuckVolume())
	}
	if err == nil && exhausted != nil {
		err = fmt.Errorf("%w: %w", errGroupsStopped, exhausted)
	}
	if err == nil && refusing != nil {
		err = fmt.Errorf("%w: %w", errOnlyReads, refusing)
	}
	return text, err
}

// unready returns the reason why a home accepts no writes, apart from a lack of space, or nil.
func (n *Node) unready(h *home) error {
	if err := h.logs.Offline(); err != nil {
		return fmt.Errorf("data directory is offline: %w", err)
	}
	limit := storeFailsMax
	if h.mode != modeSingle {
		limit = max(limit, h.volume.Outlasts())
	}
	if n.requests != nil && n.requests.Failing() >= limit {
		return fmt.Errorf("requests to the object store have been failing for %s; writes cannot be acknowledged", n.requests.Failing().Round(time.Second))
	}
	if h.mode != modeSingle {
		return h.volume.Stuck()
	}
	return nil
}

// storeFailsMax is for how long the store may fail before a broker is not ready.
const storeFailsMax = 10 * time.Second

// stopHTTP closes the page and the schema registry. Requests under way get a moment.
func (n *Node) stopHTTP() {
	ctx, cancel := context.WithTimeout(context.Background(), httpStopTimeout)
	defer cancel()
	for _, s := range []*http.Server{n.schemas.web, n.http} {
		if s != nil && s.Shutdown(ctx) != nil {
			_ = s.Close()
		}
	}
	if n.console != nil {
		n.console.Close()
	}
	for _, bound := range []net.Listener{n.schemas.bound, n.httpBound} {
		if bound != nil {
			_ = bound.Close() // a second close of the same listener does nothing
		}
	}
	n.serving.Wait()
}
