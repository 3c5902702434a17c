package node

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console"
	"ottla/internal/node/config"
	"ottla/internal/protocol/server"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/login"
)

// openConsole builds the console, unless it is off.
func (n *Node) openConsole() error {
	mode := n.config.Console()
	if mode == config.ConsoleOff {
		return nil
	}
	schemas, err := consoleSchemas(n.config)
	if err != nil {
		return err
	}
	own, _ := n.config.HTTP()
	first := n.advertised[n.config.Listeners()[0].Name]
	n.console = console.New(console.Options{
		User:            n.consoleUser,
		Bootstrap:       []string{first.Addr()},
		Hosts:           n.hostNames(own, "console.hosts"),
		Schemas:         schemas,
		Tool:            "ottla " + n.version,
		Metrics:         true,
		Writable:        mode == config.ConsoleWrite,
		Otherwise:       "To allow changes, start the broker with console=write.",
		Sampling:        n.consoleSampling(),
		BuiltInRegistry: n.schemas.On,
		Audit:           n.trail,
		TakesTokens:     n.takesTokens(),
		OnlyTokens:      n.takesOnlyTokens(),
		IsStrayToken:    n.isStrayToken,
		BehindTLSProxy:  n.config.Bool("console.behind.tls.proxy"),
		SignOutURL:      n.config.Text("console.sign.out.url"),
	})
	return nil
}

// hostNames returns the names under which an HTTP listener may be reached, with those in the given key.
func (n *Node) hostNames(own config.Listener, key string) []string {
	hosts := append(n.config.List(key), own.Host, machineName())
	for _, l := range n.advertised {
		hosts = append(hosts, l.Host)
	}
	return hosts
}

// consoleRequiresLogin reports whether the console requires authentication. It does if any listener does, because
// without ACLs every user of the console has full access.
func (n *Node) consoleRequiresLogin() bool {
	own, _ := n.config.HTTP()
	return own.Login || n.config.AuthenticatesClients()
}

// consoleUser implements console.Options.User. It authenticates an HTTP request, and returns a user whose Kafka
// requests reach the brokers without a listener (see connect). Each connection carries the user's principal and the
// browser's address, so ACLs and quotas apply. As for any client, the credentials are checked again for each new
// connection and each new session.
func (n *Node) consoleUser(r *http.Request, given console.Credentials) (u console.User, err error) {
	c := credentialsOf(r)
	c.name = given.Name
	c.password = given.Password
	c.hasPassword = given.Given
	c.token = given.Token
	who, refused := n.consoleIdentity(r.Context(), &c)
	if refused != nil {
		n.loginFailed(&c, consoleLogins, refused)
		n.delayRefusal(r.Context(), &c)
		if refused.Temporary && c.hasSecret() {
			return u, errors.New("the broker cannot check credentials now; reload the page to try again")
		}
		return u, console.ErrRejected
	}
	u.Principal = who.Principal
	u.Expires = who.TokenExpires
	if who.Principal != wire.Anonymous || c.token != "" {
		u.Name = strings.TrimPrefix(who.Principal, "User:")
	} else if n.consoleRequiresLogin() {
		u.Name = c.name
	}
	logIn := n.repeatedLogin(&c, who.Principal)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return n.connect(ctx, address, c.from, logIn)
	}
	u.Connect = []kgo.Opt{kgo.SeedBrokers(n.Addr()), kgo.Dialer(dial)}
	return u, nil
}

// repeatedLogin returns the check of c that runs for each connection and session. It ends the login if c no longer
// gives the same principal.
func (n *Node) repeatedLogin(c *credentials, principal string) server.Login {
	return func(ctx context.Context) (string, time.Time, error) {
		if err := n.outdated(); err != nil {
			return "", time.Time{}, err
		}
		who, refused := n.consoleIdentity(ctx, c)
		if refused != nil && refused.Temporary {
			return "", time.Time{}, errors.New(refused.Reason)
		}
		if refused != nil {
			n.loginFailed(c, consoleLogins, refused)
			return "", time.Time{}, console.ErrLoginEnded
		}
		if who.Principal != principal {
			return "", time.Time{}, console.ErrLoginEnded
		}
		return who.Principal, who.Expires, nil
	}
}

func (n *Node) consoleIdentity(ctx context.Context, c *credentials) (*login.Identity, *login.Refusal) {
	if c.token != "" {
		return n.tokenIdentity(c)
	}
	own, _ := n.config.HTTP()
	return n.webIdentity(ctx, c, own, httpLogins)
}

// webIdentity returns the identity that a Kafka listener would give to a client with the same credentials. If no Kafka
// listener takes this client's password but the HTTP listener own requires one, the password is checked as well, under
// the name ownLogins. That check can restrict the user's permissions, but never extends them.
func (n *Node) webIdentity(
	ctx context.Context, c *credentials, own config.Listener, ownLogins string,
) (*login.Identity, *login.Refusal) {
	var withPassword []string
	for _, l := range n.config.Listeners() {
		if !n.logins.TakesPasswords(l.Name) {
			continue
		}
		if !n.config.RequiresCertificate(l) || n.certificates[l.Name].Trusts(c.chain) {
			withPassword = append(withPassword, l.Name)
		}
	}
	if len(withPassword) > 0 {
		return n.logins.LogIn(ctx, withPassword, c.from.Addr(), c.name, c.password)
	}
	who := &login.Identity{Principal: wire.Anonymous}
	if n.config.AuthenticatesClients() {
		who.Principal = n.certifiedPrincipal(c.chain)
		if who.Principal == "" {
			return nil, &login.Refusal{
				User:   c.name,
				Reason: "the Kafka listeners require a token or a trusted client certificate",
			}
		}
	}
	if own.Login {
		if refused := n.logins.CheckPassword(ctx, ownLogins, c.from.Addr(), c.name, c.password); refused != nil {
			return nil, refused
		}
		// If the anonymous principal is a super user, use the console user's own principal, so that its ACLs apply. The
		// unauthenticated Kafka listener may be reachable only locally, and the console must not extend its full access
		// to remote users.
		if who.Principal == wire.Anonymous && slices.Contains(n.config.SuperUsers(), wire.Anonymous) {
			who.Principal = "User:" + c.name
		}
	}
	return who, nil
}

// certifiedPrincipal returns the principal from the first Kafka listener that accepts the certificate without SASL, or
// "" if there is none. The certificate check of http.listener is not enough, because it may trust other CAs.
func (n *Node) certifiedPrincipal(chain []*x509.Certificate) string {
	for _, l := range n.config.Listeners() {
		if !l.TLS || l.Login || !n.certificates[l.Name].Trusts(chain) {
			continue
		}
		if name, _, _ := principals(n.config, l); name != nil { // the rules were validated at startup
			if principal, err := name(chain[0]); err == nil {
				return principal
			}
		}
	}
	return ""
}
