package node

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/acl"
	"ottla/internal/catalog"
	"ottla/internal/certs"
	"ottla/internal/cluster/objects"
	"ottla/internal/config"
	"ottla/internal/login"
	"ottla/internal/server"
	"ottla/internal/userfile"
)

// Check validates the store location, the listener settings and their certificate files without starting a broker. It
// returns the errors and logs the warnings that these would cause at startup.
func Check(c *config.Config, logger *slog.Logger) error {
	if location := c.Text("store"); location != "" {
		if err := objects.CheckLocation(location); err != nil {
			return fmt.Errorf("store: %w", err)
		}
	}
	_, err := loadCertificates(c, logger)
	return err
}

// principals returns the function that maps a client certificate to a principal on listener l, and warnings about the
// mapping rules. The function is nil if the listener uses SASL or has no TLS.
func principals(c *config.Config, l config.Listener) (name func(*x509.Certificate) (string, error), notes []string, err error) {
	if !l.TLS || l.Login {
		return nil, nil, nil
	}
	name, notes, err = certs.Principals(c.ListenerText(l.Name, "ssl.principal.mapping.rules"))
	switch {
	case errors.Is(err, certs.ErrExpression) && c.ListenerText(l.Name, "ssl.client.auth") == "none":
		// Without client certificates the rules are unused, so tolerate an expression that only Kafka supports.
		return nil, []string{err.Error()}, nil
	case err != nil:
		return nil, nil, fmt.Errorf("listener %s: ssl.principal.mapping.rules: %w", l.Name, err)
	}
	return name, notes, nil
}

// readCertificates loads the TLS certificates. It runs before the data directory is modified.
func (n *Node) readCertificates() (err error) {
	n.certificates, err = loadCertificates(n.config, n.logger)
	return err
}

// loadCertificates returns the certificates of the TLS listeners, keyed by listener name.
func loadCertificates(c *config.Config, logger *slog.Logger) (map[string]*certs.Server, error) {
	out := map[string]*certs.Server{}
	for _, l := range listeners(c) {
		_, notes, err := principals(c, l)
		if err != nil {
			return nil, err
		}
		for _, note := range notes {
			logger.Warn("a rule in ssl.principal.mapping.rules probably gives the wrong user name", "listener", l.Name, "rule", note)
		}
		if !l.TLS {
			continue
		}
		s, err := certs.NewServer(certs.Options{
			Text: func(key string) string { return c.ListenerText(l.Name, key) }, Logger: logger.With("listener", l.Name),
		})
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l.Name, err)
		}
		out[l.Name] = s
	}
	return out, nil
}

// listeners returns the Kafka listeners, followed by the HTTP listener if it is enabled.
func listeners(c *config.Config) []config.Listener {
	out := slices.Clone(c.Listeners())
	if l, on := c.HTTP(); on {
		out = append(out, l)
	}
	return out
}

// The users type keeps the user credentials of package login in the catalog.
type users struct{ catalog *catalog.Catalog }

func (u users) Entries() map[string]string { return u.catalog.Entries(catalog.TableUsers) }

func (u users) Set(key, value string) error {
	return u.catalog.SetEntries(catalog.TableUsers, []catalog.Entry{{Key: key, Value: value}})
}

func (u users) Remove(key string) error {
	return u.catalog.SetEntries(catalog.TableUsers, []catalog.Entry{{Key: key, Removed: true}})
}

// httpLogins and consoleLogins are the listener names under which http.listener and the console authenticate users.
// They cannot collide with the name of a Kafka listener.
const httpLogins, consoleLogins = "http.listener", "http.console"

// openLogins sets up authentication and user management. It does so even if no listener uses SASL, so that users can be
// created in advance.
func (n *Node) openLogins() (err error) {
	o := login.Options{
		Store: users{n.catalog}, Listeners: map[string]login.Listener{}, Logger: n.logger,
		FailedDelay: n.config.Millis("connection.failed.authentication.delay.ms"),
	}
	for _, l := range n.config.Listeners() {
		if !l.Login {
			continue
		}
		if o.Listeners[l.Name], err = loginListener(n.config, l); err != nil {
			return err
		}
	}
	if l, _ := n.config.HTTP(); l.Login {
		passwords, err := n.config.Passwords(l)
		if err != nil {
			return err
		}
		o.Listeners[httpLogins] = login.Listener{Mechanisms: []string{login.Plain}, Passwords: passwords}
	}
	if n.logins, err = login.New(o); err != nil {
		return err
	}
	if err := n.createFirstUser(); err != nil {
		return err
	}
	n.warnOfNoUsers(o.Listeners)
	return nil
}

func loginListener(c *config.Config, l config.Listener) (login.Listener, error) {
	key := func(key string) string { return c.For(l.Name, key) }
	passwords, err := c.Passwords(l)
	loginMax := map[string]time.Duration{}
	for _, mechanism := range c.Mechanisms(l.Name) {
		loginMax[mechanism] = c.LoginMax(l.Name, mechanism)
	}
	return login.Listener{
		Mechanisms: c.Mechanisms(l.Name), Passwords: passwords, LoginMax: loginMax,
		OAuth: login.OAuth{
			JWKS: c.Text(key("sasl.oauthbearer.jwks.endpoint.url")), Refresh: c.Millis(key("sasl.oauthbearer.jwks.endpoint.refresh.ms")),
			Audiences: c.List(key("sasl.oauthbearer.expected.audience")), Issuer: c.Text(key("sasl.oauthbearer.expected.issuer")),
			Skew:      time.Duration(c.Int(key("sasl.oauthbearer.clock.skew.seconds"))) * time.Second,
			UserClaim: c.Text(key("sasl.oauthbearer.sub.claim.name")),
		},
	}, err
}

// firstUserBytesMax is the maximum size of bootstrap.user.file, in bytes.
const firstUserBytesMax = 4 << 10

// createFirstUser creates the user given by bootstrap.user or bootstrap.user.file, if no user exists yet. Once users
// exist, a missing file is not an error.
func (n *Node) createFirstUser() error {
	users := n.logins.Users()
	text, key := n.config.Text("bootstrap.user"), "bootstrap.user"
	path := n.config.Text("bootstrap.user.file")
	if text == "" && path != "" && (len(users) == 0 || path != "-") { // reading stdin could block a restart forever
		key = "bootstrap.user.file"
		b, err := userfile.Read(path, firstUserBytesMax)
		if err == nil {
			text, err = userfile.Secret(bytes.TrimSpace(b))
		}
		if err != nil && len(users) == 0 {
			return fmt.Errorf("bootstrap.user.file: %w", err)
		}
	}
	if text == "" {
		return nil
	}
	name, password, err := config.ParseUser(text)
	made := false
	if err == nil {
		made, err = n.logins.Bootstrap(name, password)
	}
	switch {
	case made:
		n.logger.Info("created the first user as a super user", "user", name, "key", key)
	case len(users) == 0:
		return fmt.Errorf("%s: failed to create the first user: %w", key, err)
	case err == nil && !slices.Contains(users, name):
		n.logger.Warn("the bootstrap user was not created because other users exist; create it with `ottla user add`, and list it in super.users if it needs full access", "user", name, "key", key)
	}
	return nil
}

// warnOfNoUsers logs how to create the first user if a listener requires authentication but no credentials exist.
func (n *Node) warnOfNoUsers(asking map[string]login.Listener) {
	if len(n.logins.Users()) > 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(asking)) {
		if l := asking[name]; len(l.Passwords) == 0 && !slices.Contains(l.Mechanisms, login.OAuthBearer) {
			n.logger.Error("clients cannot authenticate because no user exists; to create a super user, restart with OTTLA_BOOTSTRAP_USER=NAME:PASSWORD in the environment", "listener", name)
		}
	}
}

// openACLs loads the ACLs from the catalog if authorization is enabled.
func (n *Node) openACLs() error {
	if !n.config.Authorizes() {
		return nil
	}
	var rules []acl.Rule
	for key := range n.catalog.Entries(catalog.TableACLs) {
		r, err := acl.ParseKey(key)
		if err != nil {
			// Skipping the ACL could allow an operation that it denies.
			return fmt.Errorf("failed to parse an ACL in the catalog: %w", err)
		}
		rules = append(rules, r)
	}
	supers, anyIfNone := n.config.SuperUsers(), n.config.Bool("allow.everyone.if.no.acl.found")
	n.rules = acl.NewAuthorizer(acl.Options{SuperUsers: supers, AllowIfNoRule: anyIfNone}, rules)
	// unlike those in super.users, they lose the privilege when deleted
	for _, principal := range n.logins.SuperUsers() {
		n.rules.SetSuperUser(principal, true)
		supers = append(supers, principal)
	}
	changes := func(r acl.Rule) bool {
		return r.Permission == kmsg.ACLPermissionTypeAllow && r.Resource == kmsg.ACLResourceTypeCluster && (r.Operation == kmsg.ACLOperationAlter || r.Operation == kmsg.ACLOperationAll)
	}
	switch {
	case len(supers) > 0 || anyIfNone:
	case len(rules) == 0:
		n.logger.Error("all access is denied because authorization is enabled without ACLs or super users; set super.users=User:NAME and restart")
	case !slices.ContainsFunc(rules, changes):
		n.logger.Warn("users and ACLs cannot be changed because there is no super user and no ACL allows it; set super.users=User:NAME and restart")
	}
	return nil
}

// serverListeners returns the bound Kafka listeners. In a cluster, each is followed by a listener for the connections
// that standby brokers forward.
func (n *Node) serverListeners() (out []server.Listener, err error) {
	for i, l := range n.config.Listeners() {
		s := server.Listener{Name: l.Name, Addr: l.Addr(), Bound: n.bound[i], Login: l.Login}
		if l.TLS {
			s.TLS = n.certificates[l.Name].TLS()
		}
		if s.Principal, _, err = principals(n.config, l); err != nil {
			return nil, err
		}
		out = append(out, s)
		if n.shared != nil {
			out = append(out, server.Listener{Name: l.Name, Bound: n.shared.Forwarded[l.Name], Login: l.Login})
		}
	}
	return out, nil
}

// loginFrameBytesMax returns the maximum request size before authentication. All listeners share one limit, the largest
// that is configured.
func (n *Node) loginFrameBytesMax() (largest int32) {
	for _, l := range n.config.Listeners() {
		largest = max(largest, int32(n.config.Int(n.config.For(l.Name, "sasl.server.max.receive.size"))))
	}
	return largest
}
