package console

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// signInBytesMax limits the sign-in form, and therefore the memory of a session.
const signInBytesMax = 8 << 10

// Credentials are a name and a password from the sign-in form or from Basic authentication, or a bearer token.
type Credentials struct {
	Name, Password string
	Token          string
	Given          bool // whether the request has a name and a password
	fromSession    bool // whether they were accepted when the session started
}

// ErrRejected is the error for Options.User to return if the credentials are missing or wrong. It ends the session that
// holds them. Any other error means that they could not be checked, and keeps the session.
var ErrRejected = errors.New("the credentials were rejected")

type signInPage struct {
	Name, Next, Problem string
	HasToken            bool
}

// cookieName includes the port, because browsers share cookies between the consoles on one host.
func (r *request) cookieName() string {
	_, port, _ := net.SplitHostPort(r.Host) // empty for a default port
	return "ottla-session" + port
}

// setCookie stores the token in the browser, or deletes the cookie if the token is empty.
func (r *request) setCookie(token string) {
	// SameSite is Lax so that a link from a chat or an alert opens its page. GET requests change nothing.
	c := &http.Cookie{
		Name:     r.cookieName(),
		Value:    token,
		Path:     r.base() + "/",
		HttpOnly: true,
		Secure:   r.overTLS(),
		SameSite: http.SameSiteLaxMode,
	}
	if token == "" {
		c.MaxAge = -1
	}
	http.SetCookie(r.writer, c)
}

func (r *request) findSession() *session {
	for _, cookie := range r.CookiesNamed(r.cookieName()) { // several if the prefixes of consoles are nested
		if s := r.console.sessions.find(cookie.Value); s != nil {
			return s
		}
	}
	return nil
}

// authenticate sets r.user from the session or, without one, from the Authorization header. If that fails, it responds
// with the sign-in form and returns false.
func (r *request) authenticate() bool {
	var c Credentials
	var user User
	var err error
	s := r.findSession()
	if s != nil {
		c = s.credentials
	} else {
		c, err = r.headerCredentials()
	}
	if err == nil {
		user, err = r.identify(c)
	}
	if err == nil {
		r.user = user
		r.session = s
		if s == nil {
			r.auditLogin(user, c)
		}
		return true
	}
	if s != nil && errors.Is(err, ErrRejected) {
		s.end()
	}
	next := ""
	// A redirect can repeat only a GET.
	if r.Method == http.MethodGet {
		next = strings.TrimPrefix(r.URL.RequestURI(), r.console.options.Root)
	}
	r.askToSignIn(c, next, err)
	return false
}

// askToSignIn responds with the sign-in form, and the reason why the credentials were not accepted.
func (r *request) askToSignIn(c Credentials, next string, why error) {
	status := http.StatusUnauthorized
	form := signInPage{Name: c.Name, Next: next, HasToken: c.Token != ""}
	switch {
	case errors.Is(why, ErrTokenExposed):
		status = http.StatusForbidden
		form.Problem = "You are not signed in: " + why.Error() + "."
	case !errors.Is(why, ErrRejected):
		status = http.StatusServiceUnavailable
		form.Problem = why.Error()
	case c.Token != "":
		form.Problem = "Your token has expired, or this cluster does not accept it. The console's log has the reason."
	case c.fromSession:
		form.Problem = "Your credentials are no longer valid. Sign in again."
	case c.Given:
		form.Problem = "The name or the password was not accepted."
	case r.Method == http.MethodPost:
		form.Problem = "You are not signed in, so nothing was changed. Sign in, and try again."
	}
	if status == http.StatusUnauthorized {
		r.writer.Header().Set("WWW-Authenticate", r.challenge(c))
	}
	if err := r.render(status, "signin", r.page("signin", "Sign in", form)); err != nil {
		http.Error(r.writer, err.Error(), http.StatusInternalServerError)
	}
}

// challenge returns the WWW-Authenticate header for a request whose credentials are missing or were rejected.
func (r *request) challenge(c Credentials) string {
	// For a Basic challenge a browser shows its own dialog, and then keeps the password with no way to sign out. It is
	// recognized by the Accept header of a navigation, or by the Referer header that the requests of a page have.
	isBrowser := strings.Contains(r.Header.Get("Accept"), "application/xhtml+xml") || r.Referer() != ""
	switch {
	case c.Token != "":
		return `Bearer realm="ottla", error="invalid_token"`
	case r.console.options.OnlyTokens:
		return `Bearer realm="ottla"`
	case isBrowser:
		return `Cookie realm="ottla"`
	}
	return `Basic realm="ottla", charset="UTF-8"`
}

// signIn checks the submitted credentials, and starts a session.
func (r *request) signIn() {
	r.Body = http.MaxBytesReader(r.writer, r.Body, signInBytesMax)
	if err := r.ParseForm(); err != nil {
		http.Error(r.writer, "Failed to parse the form: "+err.Error(), http.StatusBadRequest)
		return
	}
	c := Credentials{Name: r.PostForm.Get("name"), Password: r.PostForm.Get("password"), Given: true}
	user, err := r.console.options.User(r.Request, c)
	token := ""
	if err == nil && user.Name != "" { // A console that admits everyone needs no sessions.
		r.endSession()
		token, err = r.console.sessions.start(user.Name, c)
	}
	if err != nil {
		r.askToSignIn(c, r.get("next"), err)
		return
	}
	r.auditLogin(user, c)
	r.setCookie(token)
	r.goToNext()
}

// goToNext redirects to the page in the parameter "next". Anything but a page of the console leads to the first page.
func (r *request) goToNext() {
	to := r.link("/", nil)
	next, err := url.Parse(r.get("next"))
	servesNext := func(known route) bool { return known.pattern == "GET "+next.Path }
	if err == nil && slices.ContainsFunc(routes(), servesNext) {
		to = r.link(next.Path, next.Query())
	}
	http.Redirect(r.writer, r.Request, to, http.StatusSeeOther)
}

// signOut ends the session and its requests. It needs neither valid credentials nor the cluster.
func (r *request) signOut() {
	c, _ := r.headerCredentials() // An exposed token is not returned.
	if c.Token != "" && r.console.options.SignOutURL != "" && r.findSession() == nil {
		r.signOutAtProxy(c)
		return
	}
	r.auditLogout()
	r.endSession()
	r.setCookie("")
	r.goToNext()
}

func (r *request) endSession() {
	if s := r.findSession(); s != nil {
		s.end()
	}
}

// SignedIn reports whether the user can sign out: of a session, or at the proxy.
func (p *page) SignedIn() bool {
	return p.request.session != nil || (p.request.user.token != "" && p.SignOutURL != "")
}

// orSignedOut returns the reason if the session or the token has ended, which cancels the request, and err otherwise.
func (r *request) orSignedOut(err error) error {
	var ended *problem
	switch {
	case r.session != nil && r.session.ctx.Err() != nil, errors.Is(context.Cause(r.ctx), errSignedOut):
		ended = errSignedOut
	case r.user.hasExpired():
		ended = errTokenExpired
	default:
		return err
	}
	if r.Method == http.MethodPost {
		return &problem{ended.status, ended.text + " The change may have taken effect, so check before you retry."}
	}
	return ended
}
