package node

import (
	"net/http"
	"slices"
	"time"

	"ottla/internal/node/config"
	"ottla/internal/security/login"
)

// takesTokens reports whether any Kafka listener has OAUTHBEARER enabled.
func (n *Node) takesTokens() bool {
	takes := func(l config.Listener) bool { return n.logins.TakesTokens(l.Name) }
	return slices.ContainsFunc(n.config.Listeners(), takes)
}

// takesOnlyTokens reports whether the console takes tokens, and no password can help a visitor; see webIdentity.
func (n *Node) takesOnlyTokens() bool {
	own, _ := n.config.HTTP()
	usesPassword := func(l config.Listener) bool {
		mayCertify := l.TLS && !l.Login
		return n.logins.TakesPasswords(l.Name) || (mayCertify && own.Login)
	}
	return n.takesTokens() && !slices.ContainsFunc(n.config.Listeners(), usesPassword)
}

// isStrayToken reports whether the sender logs in with a client certificate, and has attached the token of another
// service. That is never assumed of a proxy, whose visitors must not get the permissions of its certificate.
func (n *Node) isStrayToken(r *http.Request, token string) bool {
	c := credentialsOf(r)
	return len(c.proxied) == 0 && n.logins.IsForeign(token) && n.certifiedPrincipal(c.chain) != ""
}

// tokenIdentity returns the identity that a Kafka listener would give to a client with the same token and certificate.
// A rejected token never falls back to the certificate, which may be that of the proxy.
func (n *Node) tokenIdentity(c *credentials) (*login.Identity, *login.Refusal) {
	var listeners []string
	for _, l := range n.config.Listeners() {
		if !n.logins.TakesTokens(l.Name) {
			continue
		}
		if !n.config.RequiresCertificate(l) || n.certificates[l.Name].Trusts(c.chain) {
			listeners = append(listeners, l.Name)
		}
	}
	who, refused := n.logins.LogInWithToken(listeners, c.token)
	// A listener allows for clock skew at the login, but then serves no request after the token's expiry.
	if refused == nil && !time.Now().Before(who.TokenExpires) {
		return nil, &login.Refusal{
			Reason: "invalid token: the token expired at " + who.TokenExpires.UTC().Format(time.RFC3339),
		}
	}
	return who, refused
}
