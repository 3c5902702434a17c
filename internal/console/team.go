package console

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
	"ottla/internal/security/audit"
)

const (
	// loginsMax limits the concurrent logins that check credentials, and userLoginsMax those for one name.
	loginsMax, userLoginsMax = 16, 2
	// failedLoginDelay is how long a failed login keeps its slot. With the limits above, it bounds the rate of guesses.
	failedLoginDelay = time.Second
)

var errUnchecked = &problem{http.StatusServiceUnavailable,
	"Failed to check your credentials with the cluster. Reload the page to try again. The console's log has the reason."}

// team authenticates visitors by logging in to the cluster with their credentials.
type team struct {
	connect func(name, password string) []kgo.Opt
	logIn   func(context.Context, []kgo.Opt) error
	trail   *audit.Trail
	// Sessions have separate slots, so that wrong passwords do not delay users who have signed in.
	signIns, rechecks *slots
}

// ClusterLogin returns a function for Options.User that admits a visitor only if the cluster accepts their name and
// password. connect must return client options that authenticate with them by SASL, and with nothing else.
func ClusterLogin(
	connect func(name, password string) []kgo.Opt, trail *audit.Trail,
) func(*http.Request, Credentials) (User, error) {
	return newTeam(connect, trail).user
}

func newTeam(connect func(name, password string) []kgo.Opt, trail *audit.Trail) *team {
	return &team{
		connect:  connect,
		logIn:    pingCluster,
		trail:    trail,
		signIns:  newSlots("logins", true, loginsMax, userLoginsMax),
		rechecks: newSlots("logins", true, loginsMax, userLoginsMax),
	}
}

func (t *team) user(r *http.Request, c Credentials) (User, error) {
	if c.Name == "" || c.Password == "" {
		return User{}, ErrRejected
	}
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	limit := t.signIns
	if c.fromSession {
		limit = t.rechecks
	}
	u := User{Name: c.Name, Connect: t.connect(c.Name, c.Password)}
	return u, limit.run(ctx, c.Name, func() error {
		// Finish even if the client disconnects. Otherwise it could avoid the delay and the log line by giving up as
		// soon as a success is overdue.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pageTimeout)
		defer cancel()
		err := t.logIn(ctx, u.Connect)
		if err == nil {
			return nil
		}
		t.trail.Login(audit.LoginConsole, audit.Login{
			Actor:     actorOf(r),
			User:      c.Name,
			Mechanism: "PLAIN",
			Listener:  auditListener,
			More:      func() []slog.Attr { return ForwardedFor(r) },
			Failed:    true,
			Unchecked: !errors.Is(err, kerr.SaslAuthenticationFailed),
			Reason:    err.Error(),
		})
		<-time.After(failedLoginDelay)
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			return ErrRejected
		}
		return errUnchecked
	})
}

// pingCluster logs in to one broker, and sends a request that needs no permission.
func pingCluster(ctx context.Context, connect []kgo.Opt) error {
	options := []kgo.Opt{kgo.WithContext(ctx), kgo.ClientID(query.ClientID), kgo.DisableClientMetrics()}
	client, err := kgo.NewClient(append(options, connect...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	// Client.Ping would repeat a wrong password on each broker, and report only the last broker's error.
	for _, broker := range client.SeedBrokers() {
		_, err = broker.Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
		if err == nil || errors.Is(err, kerr.SaslAuthenticationFailed) {
			break
		}
	}
	return err
}
