package node

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/userfile"
	"ottla/internal/node/config"
	"ottla/internal/security/acl"
	"ottla/internal/security/audit"
	"ottla/internal/security/login"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// access holds the users, ACLs and quotas of a catalog.
type access struct {
	config  *config.Config
	logger  *slog.Logger
	trail   *audit.Trail
	catalog *catalog.Catalog
	// isCopy is set if the catalog follows the controller's. It is then still empty when the tables are opened.
	isCopy bool
	// noListeners is set for the handlers of forwarded requests, whose clients were authenticated by a front.
	noListeners bool

	logins *login.Service
	rules  *acl.Authorizer // nil if authorization is disabled
	quotas *quota.Manager
}

func (a *access) openAccess() error {
	return runSteps(context.Background(), a.openLogins, a.openACLs, a.openQuotas)
}

func (a *access) closeAccess() {
	if a.logins != nil {
		a.logins.Close()
	}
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

// These are the listener names under which http.listener, the console and the schema registry authenticate users. They
// cannot collide with the name of a Kafka listener.
const (
	httpLogins     = "http.listener"
	consoleLogins  = "http.console"
	registryLogins = config.RegistryListenerKey
)

// openLogins sets up authentication and user management. It does so even if no listener uses SASL, so that users can be
// created in advance.
func (a *access) openLogins() (err error) {
	authenticating, err := loginListeners(a.config)
	if err != nil {
		return err
	}
	o := login.Options{
		Store:       users{a.catalog},
		Listeners:   authenticating,
		Logger:      a.logger,
		FailedDelay: a.config.Millis("connection.failed.authentication.delay.ms"),
	}
	if a.noListeners {
		o.Listeners = nil
		o.Copied = true
	}
	if a.isCopy {
		o.Store = nil
	}
	a.logins, err = login.New(o)
	if err != nil {
		return err
	}
	if a.isCopy { // The users arrive later, from the controller.
		return nil
	}
	if err := a.createFirstUser(); err != nil {
		return err
	}
	a.warnOfNoUsers(authenticating) // The warning is about the fronts' listeners, even with noListeners.
	return nil
}

// loginListeners returns the Kafka and HTTP listeners that require authentication, by name.
func loginListeners(c *config.Config) (map[string]login.Listener, error) {
	out := map[string]login.Listener{}
	for _, l := range c.Listeners() {
		if !l.Login {
			continue
		}
		listener, err := loginListener(c, l)
		if err != nil {
			return nil, err
		}
		out[l.Name] = listener
	}
	pages, _ := c.HTTP()
	schemas, _ := c.Registry()
	for name, l := range map[string]config.Listener{httpLogins: pages, registryLogins: schemas} {
		if !l.Login {
			continue
		}
		passwords, err := c.Passwords(l)
		if err != nil {
			return nil, err
		}
		out[name] = login.Listener{Mechanisms: []string{login.Plain}, Passwords: passwords}
	}
	return out, nil
}

func loginListener(c *config.Config, l config.Listener) (login.Listener, error) {
	key := func(key string) string { return c.For(l.Name, key) }
	passwords, err := c.Passwords(l)
	if err != nil {
		return login.Listener{}, err
	}
	loginMax := map[string]time.Duration{}
	for _, mechanism := range c.Mechanisms(l.Name) {
		loginMax[mechanism] = c.LoginMax(l.Name, mechanism)
	}
	return login.Listener{
		Mechanisms: c.Mechanisms(l.Name),
		Passwords:  passwords,
		LoginMax:   loginMax,
		OAuth: login.OAuth{
			JWKS:        c.Text(key("sasl.oauthbearer.jwks.endpoint.url")),
			Refresh:     c.Millis(key("sasl.oauthbearer.jwks.endpoint.refresh.ms")),
			Audiences:   c.List(key("sasl.oauthbearer.expected.audience")),
			Issuer:      c.Text(key("sasl.oauthbearer.expected.issuer")),
			Skew:        time.Duration(c.Int(key("sasl.oauthbearer.clock.skew.seconds"))) * time.Second,
			UserClaim:   c.Text(key("sasl.oauthbearer.sub.claim.name")),
			AnyAudience: c.Bool(key("sasl.oauthbearer.allow.unverified.audience")),
		},
	}, nil
}

// firstUserBytesMax is the maximum size of bootstrap.user.file, in bytes.
const firstUserBytesMax = 4 << 10

// createFirstUser creates the user given by bootstrap.user or bootstrap.user.file, if no user exists yet. Once users
// exist, a missing file is not an error.
func (a *access) createFirstUser() error {
	users := a.logins.Users()
	text := a.config.Text("bootstrap.user")
	key := "bootstrap.user"
	path := a.config.Text("bootstrap.user.file")
	couldBlockRestart := path == "-" && len(users) > 0 // Reading stdin may never end.
	if text == "" && path != "" && !couldBlockRestart {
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
	created := false
	if err == nil {
		created, err = a.logins.Bootstrap(name, password)
	}
	switch {
	case created:
		a.trail.Record(audit.Event{
			Action:   audit.UserBootstrap,
			Actor:    audit.Actor{Principal: "Broker:startup"},
			Resource: audit.Resource{Kind: "user", Name: name},
			Result:   audit.OK,
			Details:  []slog.Attr{slog.String("user", name), slog.String("key", key)},
		})
	case len(users) == 0:
		return fmt.Errorf("%s: failed to create the first user: %w", key, err)
	case err == nil && !slices.Contains(users, name):
		a.logger.Warn("the bootstrap user was not created because other users exist; create it with `ottla user add`, and list it in super.users if it needs full access", "user", name, "key", key)
	}
	return nil
}

// warnOfNoUsers logs how to create the first user if a listener requires authentication but no credentials exist.
func (a *access) warnOfNoUsers(authenticating map[string]login.Listener) {
	if len(a.logins.Users()) > 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(authenticating)) {
		if l := authenticating[name]; len(l.Passwords) == 0 && !slices.Contains(l.Mechanisms, login.OAuthBearer) {
			a.logger.Error("clients cannot authenticate because no user exists; to create a super user, restart with OTTLA_BOOTSTRAP_USER=NAME:PASSWORD in the environment", "listener", name)
		}
	}
}

// openACLs loads the ACLs from the catalog if authorization is enabled.
func (a *access) openACLs() error {
	if !a.config.Authorizes() {
		return nil
	}
	var rules []acl.Rule
	for key := range a.catalog.Entries(catalog.TableACLs) {
		r, err := acl.ParseKey(key)
		if err != nil {
			// Skipping the ACL could allow an operation that it denies.
			return fmt.Errorf("failed to parse an ACL in the catalog: %w", err)
		}
		rules = append(rules, r)
	}
	supers := a.config.SuperUsers()
	anyIfNone := a.config.Bool("allow.everyone.if.no.acl.found")
	a.rules = acl.NewAuthorizer(acl.Options{SuperUsers: supers, AllowIfNoRule: anyIfNone}, rules)
	// Unlike those in super.users, these users lose the privilege when they are deleted.
	for _, principal := range a.logins.SuperUsers() {
		a.rules.SetSuperUser(principal, true)
		supers = append(supers, principal)
	}
	if a.isCopy { // Its tables are still empty, so a warning would be false.
		return nil
	}
	if len(supers) == 0 && !anyIfNone {
		a.warnOfLockout(rules)
	}
	return nil
}

// warnOfLockout logs if rules, the only source of permissions, let no user change the ACLs.
func (a *access) warnOfLockout(rules []acl.Rule) {
	switch {
	case len(rules) == 0:
		a.logger.Error("all access is denied because authorization is enabled without ACLs or super users; set super.users=User:NAME and restart")
	case !slices.ContainsFunc(rules, allowsAlterCluster):
		a.logger.Warn("users and ACLs cannot be changed because there is no super user and no ACL allows it; set super.users=User:NAME and restart")
	}
}

func allowsAlterCluster(r acl.Rule) bool {
	return r.Permission == kmsg.ACLPermissionTypeAllow && r.Resource == kmsg.ACLResourceTypeCluster &&
		(r.Operation == kmsg.ACLOperationAlter || r.Operation == kmsg.ACLOperationAll)
}
