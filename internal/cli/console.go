package cli

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/leakcmd"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/connection"
	"ottla/internal/console"
	"ottla/internal/protocol/schemacall"
)

// consoleReadMax and consoleIdleMax are the read and idle timeouts of the console's HTTP server.
const (
	consoleReadMax = 30 * time.Second
	consoleIdleMax = time.Minute
)

func newConsole(env *Env) *cobra.Command {
	f := &clientFlags{}
	o := console.Options{}
	h := &hostingFlags{}
	f.Env = env
	f.Output = output.Text
	var schemas schemaFlags
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Show any Kafka cluster in a browser: producers, topics, records, groups and brokers",
		Args:  usage.NoArgs,
		Long: `Serves the web console for a cluster on a local port, and prints its URL. Press Ctrl-C to stop it.

The console uses your permissions on the cluster, so the URL contains a random token. Any local user
who knows the URL gets these permissions too.

With --listen the console serves a team instead. Each visitor signs in with their own Kafka name and
password, or a proxy such as oauth2-proxy sends their bearer token. Your credentials are never used.
The cluster must have a SASL listener.

The console is read-only unless you pass --allow-changes. An Ottla broker also serves the console
itself, at http://127.0.0.1:9464/.`,
		Example: "  ottla console -b kafka.example.com:9092\n  ottla console --config client.properties --allow-changes\n" +
			"  ottla console -b SASL_SSL://kafka.example.com:9093 --listen 127.0.0.1:8080 --hosts tools.example.com",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Schemas, err = schemas.open(nil); err != nil {
				return err
			}
			if !schemas.raw {
				o.BuiltInRegistry = func() bool { return true } // Only a user who has logged in can find out.
			}
			return f.serveConsole(cmd, o, h)
		},
	}
	p := cmd.Flags()
	f.Flags.Add(p)
	p.BoolVar(&o.Writable, "allow-changes", false,
		"allow producing records, and changing topics, groups, users, ACLs and quotas")
	leakcmd.AddBrokerConfig(p, &o.BrokerConfigs)
	schemas.add(p)
	h.add(p)
	p.DurationVar(&f.Timeout, "timeout", 15*time.Second, "how long to wait for the cluster at startup")
	return cmd
}

func (f *clientFlags) serveConsole(cmd *cobra.Command, o console.Options, h *hostingFlags) error {
	if err := h.check(f.Given); err != nil {
		return exit.Usage(err)
	}
	ctx, cancel := f.Env.Interruptible(cmd.Context())
	defer cancel()
	settings, err := f.Settings(f.Env.Environ)
	if err != nil {
		return exit.Usage(err)
	}
	o.Bootstrap = settings.Brokers
	o.Hosts = h.hosts
	o.Tool = "ottla " + version()
	listen := f.listenForOperator
	if h.listen != "" {
		listen = f.listenForTeam
	}
	bound, err := listen(ctx, settings, &o, h)
	if err != nil {
		return err
	}
	o.Otherwise = "Start ottla console with --allow-changes to allow changes."
	// The deferred calls close the console first, so that the audit trail outlives its use.
	defer o.Audit.Close()
	pages := console.New(o)
	defer pages.Close()
	server := &http.Server{
		Handler:     withToken(o.Root, pages),
		ReadTimeout: consoleReadMax,
		IdleTimeout: consoleIdleMax,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	// Close does not wait for requests, because a live view can last an hour.
	context.AfterFunc(ctx, func() { _ = server.Close() })
	mode := "read-only"
	if o.Writable {
		mode = "changes are allowed"
	}
	scheme := "http"
	if h.cert != "" {
		scheme = "https"
	}
	output.PrintLine(cmd.OutOrStdout(), "%s://%s%s/", scheme, bound.Addr(), o.Root)
	output.PrintLine(cmd.ErrOrStderr(), "Open this address in a browser. Connected to %s; %s. Press Ctrl-C to stop.",
		strings.Join(settings.Brokers, ","), mode)
	if err := server.Serve(bound); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// listenForOperator completes o for a console that acts with the credentials in the settings, and binds a local port.
func (f *clientFlags) listenForOperator(
	ctx context.Context, s *connection.Settings, o *console.Options, h *hostingFlags,
) (net.Listener, error) {
	err := f.Do(ctx, func(ctx context.Context, c connect.Admin) error {
		offered, err := schemacall.Offered(ctx, c.Raw) // It also shows that the cluster responds.
		if !offered && err == nil {
			o.BuiltInRegistry = nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	connect, err := s.Options()
	if err != nil {
		return nil, exit.Usage(err)
	}
	bound, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(h.port))))
	if err != nil {
		return nil, fmt.Errorf("%w (choose another port with --port)", err)
	}
	// A random token in the URL path protects the console. A cookie would leak the token, because browsers send cookies
	// to every port of a host.
	o.Root = "/" + rand.Text()
	o.ClientConfig = f.Config
	o.Sampling = &console.Sampling{Connect: connect}
	o.User = func(*http.Request, console.Credentials) (console.User, error) {
		return console.User{Connect: connect}, nil
	}
	return bound, nil
}

// withToken rejects requests whose path does not start with root. It compares in constant time, because root is secret.
func withToken(root string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.URL.Path[:min(len(r.URL.Path), len(root))]), []byte(root)) != 1 {
			http.Error(w, "Open the whole address that ottla console printed. It changes each time the console starts.", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
