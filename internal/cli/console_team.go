package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/loopback"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/client/connection"
	"ottla/internal/console"
	"ottla/internal/node/config"
	"ottla/internal/security/audit"
	"ottla/internal/security/certs"
	"ottla/internal/security/login"
)

// hostingFlags specify where ottla console listens, and for whom.
type hostingFlags struct {
	port                  uint16
	listen, cert, key     string
	behindProxy           bool
	hosts                 []string
	signOutURL, userClaim string
}

func (h *hostingFlags) add(p *pflag.FlagSet) {
	p.Uint16Var(&h.port, "port", 0, "port on 127.0.0.1; 0 picks a free port")
	p.StringVar(&h.listen, "listen", "", "serve a team at this `HOST:PORT`; each visitor signs in with their own Kafka credentials")
	p.StringVar(&h.cert, "listen-cert", "", "PEM `file` with the certificate for HTTPS")
	p.StringVar(&h.key, "listen-key", "", "PEM `file` with the private key for HTTPS")
	p.BoolVar(&h.behindProxy, "behind-tls-proxy", false,
		"allow --listen without a certificate, because a reverse proxy provides HTTPS")
	p.StringSliceVar(&h.hosts, "hosts", nil, "host `names` under which browsers reach the console, other than localhost and IP addresses")
	p.StringVar(&h.signOutURL, "sign-out-url", "",
		"where visitors with a bearer token sign out: a path or `URL` of the proxy, such as /oauth2/sign_out")
	p.StringVar(&h.userClaim, "user-claim", "sub",
		"the `claim` of a bearer token that names the visitor in pages and in the audit trail")
}

func (h *hostingFlags) check(given func(flag string) bool) error {
	for _, name := range h.hosts {
		if name == "" || strings.ContainsAny(name, ":/* ") {
			return fmt.Errorf("--hosts %q: want a host name without a scheme, port or wildcard", name)
		}
	}
	if err := config.CheckSignOutURL(h.signOutURL); err != nil {
		return fmt.Errorf("--sign-out-url: %w", err)
	}
	if !given("listen") {
		if given("sign-out-url") || given("user-claim") {
			return errors.New("--sign-out-url and --user-claim need --listen")
		}
		if h.cert != "" || h.key != "" || h.behindProxy {
			return errors.New("--listen-cert, --listen-key and --behind-tls-proxy need --listen")
		}
		return nil
	}
	h.listen = loopback.WithHost(h.listen)
	host, _, err := net.SplitHostPort(h.listen)
	switch {
	case err != nil:
		return fmt.Errorf("--listen %q: want HOST:PORT, or :PORT for all interfaces", h.listen)
	case given("port"):
		return errors.New("specify only one of --listen and --port")
	case (h.cert == "") != (h.key == ""):
		return errors.New("--listen-cert and --listen-key must be set together")
	case h.cert == "" && !h.behindProxy && !(config.Listener{Host: host}).Loopback():
		return fmt.Errorf("--listen %s is reachable from other machines, and passwords would be sent unencrypted: pass --listen-cert and --listen-key, or --behind-tls-proxy if a proxy provides HTTPS", h.listen)
	}
	return nil
}

// serverTLS returns the configuration for HTTPS, which reloads a renewed certificate. It is nil without a certificate.
func (h *hostingFlags) serverTLS(log *slog.Logger) (*tls.Config, error) {
	if h.cert == "" {
		return nil, nil
	}
	const key = "ssl.keystore.location"
	values := map[string]string{key: strings.Join(slices.Compact([]string{h.key, h.cert}), ",")}
	server, err := certs.NewServer(certs.Options{Text: func(key string) string { return values[key] }, Logger: log})
	if err != nil {
		return nil, exit.Usage(errors.New("--listen-cert and --listen-key" + strings.TrimPrefix(err.Error(), key)))
	}
	return server.TLS(), nil
}

// listenForTeam completes o for visitors who sign in, and binds the address. It uses no credentials from the settings.
func (f *clientFlags) listenForTeam(
	ctx context.Context, s *connection.Settings, o *console.Options, h *hostingFlags,
) (net.Listener, error) {
	log := slog.New(slog.NewTextHandler(f.Env.Stderr, nil))
	encrypted, err := h.serverTLS(log)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	logins, err := findVisitorLogins(ctx, s)
	if err != nil {
		return nil, err
	}
	o.Audit = audit.New(log.Handler())
	o.SignOutURL = h.signOutURL
	logins.apply(o, h.userClaim)
	// Suggested commands run on the visitor's machine, with the visitor's own file.
	o.ClientConfig = "client.properties"
	o.BehindTLSProxy = h.behindProxy
	if host, _, _ := net.SplitHostPort(h.listen); host != "" {
		o.Hosts = append(o.Hosts, host)
	}
	bound, err := net.Listen("tcp", h.listen)
	if err != nil {
		return nil, fmt.Errorf("%w (choose another address with --listen)", err)
	}
	logins.describe(f.Env.Stderr)
	if encrypted != nil {
		bound = tls.NewListener(bound, encrypted)
	}
	return bound, nil
}

// visitorLogins are the ways in which visitors can log in to a cluster. There is at least one.
type visitorLogins struct {
	anonymous []kgo.Opt
	mechanism string    // for passwords; empty if the cluster takes none
	forTokens []kgo.Opt // nil if tokens are not passed on
	noTokens  error     // why tokens are not passed on although the cluster takes them
}

func findVisitorLogins(ctx context.Context, s *connection.Settings) (l visitorLogins, err error) {
	if l.anonymous, err = s.AnonymousOptions(); err != nil {
		return l, exit.Usage(err)
	}
	forTokens, err := s.TokenOptions()
	if err != nil {
		return l, exit.Usage(err)
	}
	var offered []string
	l.mechanism, offered, err = chooseMechanism(ctx, l.anonymous, s.PasswordMechanisms())
	if slices.Contains(offered, login.OAuthBearer) {
		// This fails if the connection would expose tokens.
		_, l.noTokens = connect.SaslHandshake(ctx, forTokens, login.OAuthBearer)
		if l.noTokens == nil {
			l.forTokens = forTokens
			return l, nil
		}
		// Any other failure may be temporary, and must not turn off tokens until the next restart.
		if err != nil || !errors.Is(l.noTokens, connection.ErrTokenExposed) {
			err = l.noTokens
		}
	}
	if err != nil {
		return l, fmt.Errorf("visitors cannot sign in to %s: %w", strings.Join(s.Brokers, ","), err)
	}
	return l, nil
}

func (l *visitorLogins) apply(o *console.Options, userClaim string) {
	if l.mechanism != "" {
		o.User = console.ClusterLogin(func(name, password string) []kgo.Opt {
			return slices.Concat(l.anonymous, []kgo.Opt{kgo.SASL(connection.WithPassword(l.mechanism, name, password))})
		}, o.Audit)
	}
	if l.forTokens == nil {
		return
	}
	withToken := func(token string) []kgo.Opt {
		return slices.Concat(l.forTokens, []kgo.Opt{kgo.SASL(connection.WithToken(token))})
	}
	o.TakesTokens = true
	o.OnlyTokens = l.mechanism == ""
	tokens := console.TokenLogin{Connect: withToken, UserClaim: userClaim, Trail: o.Audit}
	o.User = console.ClusterTokenLogin(tokens, o.User)
}

func (l *visitorLogins) describe(w io.Writer) {
	if l.mechanism != "" {
		output.PrintLine(w, "Visitors sign in with their own name and password, which the cluster checks with %s.", l.mechanism)
	}
	if l.forTokens != nil {
		output.PrintLine(w, "A visitor's bearer token is passed on to the cluster, which checks it with OAUTHBEARER.")
	} else if l.noTokens != nil {
		output.PrintLine(w, "Bearer tokens are ignored: %v.", l.noTokens)
	}
}

// chooseMechanism returns the first of the wanted SASL mechanisms that the cluster offers, and all that it offers. It
// needs no credentials.
func chooseMechanism(ctx context.Context, anonymous []kgo.Opt, wanted []string) (string, []string, error) {
	resp, err := connect.SaslHandshake(ctx, anonymous, wanted[0])
	const instead = "Connect to a SASL listener that takes passwords or tokens, or let each user run ottla console without --listen"
	switch {
	// Package tls does not export the type of an alert that it received.
	case err != nil && strings.Contains(err.Error(), "tls: certificate required"):
		return "", nil, errors.New(
			"the listener requires a client certificate, and yours is never used for visitors\n" + instead)
	case err != nil:
		return "", nil, err
	case resp.ErrorCode == 0:
		return wanted[0], resp.SupportedMechanisms, nil
	case resp.ErrorCode != kerr.UnsupportedSaslMechanism.Code || len(resp.SupportedMechanisms) == 0:
		return "", nil, errors.New("the listener does not use SASL, so it cannot verify any user\n" + instead)
	}
	// The rejection lists the enabled mechanisms, so no second handshake is needed.
	for _, mechanism := range wanted {
		if slices.Contains(resp.SupportedMechanisms, mechanism) {
			return mechanism, resp.SupportedMechanisms, nil
		}
	}
	return "", resp.SupportedMechanisms, fmt.Errorf("the listener offers %q, but not %s\n%s",
		resp.SupportedMechanisms, strings.Join(wanted, " or "), instead)
}
