package console

import (
	"net/http"
	"regexp"
	"strings"
)

// prefixBytesMax limits the length of X-Forwarded-Prefix.
const prefixBytesMax = 256

// validPrefix matches a path that needs no escaping in a URL or a cookie. No segment is empty or consists of dots, so a
// link that starts with it stays on this host and below the prefix.
var validPrefix = regexp.MustCompile(`^(/\.*[\w~:@-][\w.~:@-]*)*$`)

// forwardedPrefix returns the path prefix that a reverse proxy has removed from the request. The header needs no
// trusted sender: it affects only the response to that sender, which is never cached.
func forwardedPrefix(r *http.Request) string {
	return strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/")
}

func hasValidPrefix(r *http.Request) bool {
	prefix := forwardedPrefix(r)
	return len(prefix) <= prefixBytesMax && validPrefix.MatchString(prefix)
}

// base returns the path of the console as the browser sees it, without a trailing slash.
func (r *request) base() string { return forwardedPrefix(r.Request) + r.console.options.Root }

// overTLS reports whether the browser uses HTTPS, to the console or to a proxy.
func (r *request) overTLS() bool {
	return r.TLS != nil || r.console.options.BehindTLSProxy || r.Header.Get("X-Forwarded-Proto") == "https" ||
		strings.HasPrefix(r.Header.Get("Origin"), "https://")
}
