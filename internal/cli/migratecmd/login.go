package migratecmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/client/connection"
	"ottla/internal/protocol/migrate"
)

// sourceLogin is what a command has learnt about the credentials that it sends for the source.
type sourceLogin struct {
	settings *connection.Settings // nil without a source
	expires  time.Time            // zero if unknown, or if the broker renews them
	warning  string               // why the broker does not renew tokens
}

// chooseLogin completes the source of a request. A client's secret goes only to a broker that may call the token
// endpoint. Any other broker gets a token.
func (m *migration) chooseLogin(ctx context.Context, request *migrate.Request) error {
	s := m.login.settings
	if s == nil {
		return nil
	}
	endpoint := s.TokenEndpoint()
	ownAWS := connection.DelegatesAWS(request.Source.Settings)
	if _, expires := s.Expiry(); !expires && endpoint == "" && !ownAWS {
		return nil
	}
	logins, err := m.askLogins(ctx, request.Source, endpoint)
	if err != nil {
		return err
	}
	if endpoint != "" && (logins == nil || !logins.RenewsTokens) {
		s.DelegateTokens = false
		if request.Source, err = portable(s); err != nil {
			output.PrintLine(m.Env.Stderr, "ottla: %s", err) // Run would add advice that names the flags of the target.
			return exit.ErrFailed
		}
		m.login.warning = "the broker gets one token and cannot renew it, because its migrate.token.endpoint.urls does not list the token endpoint"
		if logins == nil {
			m.login.warning = "the broker gets one token and cannot renew it, because it runs an older version"
		}
	}
	if ownAWS {
		if err := m.chooseAWS(request, logins != nil && logins.UsesOwnAWS); err != nil {
			return err
		}
	}
	if expires, ok := s.Expiry(); ok {
		m.login.expires = expires.UTC()
		if logins != nil {
			request.Source.Expires = m.login.expires
		}
	}
	return nil
}

// chooseAWS sends the command's AWS credentials, unless the broker may use its own.
func (m *migration) chooseAWS(request *migrate.Request, brokerMay bool) (err error) {
	if brokerMay {
		output.PrintLine(m.Env.Stderr, "ottla: the broker logs in to the source with its own AWS identity")
		return nil
	}
	const why = "migrate.aws.hosts and migrate.aws.roles do not allow the broker to use its own AWS identity for this source"
	m.login.settings.DelegateAWS = false
	if request.Source, err = portable(m.login.settings); err != nil {
		output.PrintLine(m.Env.Stderr, "ottla: %s", err)
		output.PrintLine(m.Env.Stderr, "This command needs credentials, because %s", why)
		return exit.ErrFailed
	}
	if _, expires := m.login.settings.Expiry(); expires || request.Source.Secrets["aws.session.token"] != "" {
		m.login.warning = "the broker gets temporary AWS credentials and cannot renew them, because " + why
	}
	return nil
}

// askLogins returns nil if the broker is too old to respond, or denies the request, as it will deny the next one.
func (m *migration) askLogins(
	ctx context.Context, c *migrate.Connection, endpoint string,
) (logins *migrate.Logins, err error) {
	source := &migrate.Connection{
		Brokers:  c.Brokers,
		Settings: c.Settings,
		// The secrets are withheld until the broker is known to be allowed to use them.
		Secrets: migrate.Secrets{connection.TokenURLKey: endpoint},
	}
	err = m.Do(ctx, func(ctx context.Context, c connect.Admin) error {
		// The pattern matches no topic. Only the field Logins of the response is needed.
		request := migrate.Request{Operation: migrate.Status, Local: true, Topics: []string{"^$"}, Source: source}
		r, err := migrate.Do(ctx, c.Raw, request, nil)
		if err == nil {
			logins = r.Logins
		}
		return err
	})
	return logins, err
}

// addExpiry warns if the credentials of a copy expire before its estimated end. For check and start, it also adds the
// expiry of the credentials that the command has sent.
func (m *migration) addExpiry(r *migrate.Response, now time.Time) {
	if m.needsSource() && r.Error == "" {
		for i, t := range r.Topics {
			if t.State == migrate.Ready || t.State == migrate.Copying {
				r.Topics[i].CredentialsExpire = m.login.expires
			}
		}
		if m.login.warning != "" {
			r.Warnings = append(r.Warnings, m.login.warning)
		}
	}
	var expired, early []string
	for _, t := range r.Topics {
		if t.CredentialsExpire.IsZero() {
			continue
		}
		needed := t.SecondsLeft
		if r.Estimate != nil {
			needed = &r.Estimate.Seconds
		}
		switch left := t.CredentialsExpire.Sub(now).Seconds(); {
		case left <= 0:
			expired = append(expired, t.Name)
		case needed != nil && left < *needed:
			early = append(early, t.Name)
		}
	}
	const remedy = "; to continue the copy, run ottla migrate start with new credentials"
	if len(expired) > 0 {
		r.Warnings = append(r.Warnings, "the credentials for the source of "+someNames(expired)+" have expired"+remedy)
	}
	if len(early) > 0 {
		r.Warnings = append(r.Warnings, "the credentials for the source of "+someNames(early)+
			" expire before the estimated end"+remedy)
	}
}

// expiryLines returns a line for each time at which the credentials of some topics expire.
func expiryLines(topics []migrate.Topic, now time.Time) (lines []string) {
	names := map[time.Time][]string{}
	for _, t := range topics {
		if at := t.CredentialsExpire.UTC(); !at.IsZero() {
			names[at] = append(names[at], t.Name)
		}
	}
	for _, at := range slices.SortedFunc(maps.Keys(names), time.Time.Compare) {
		when := "expired at " + phrase.ClockSeconds(at)
		if at.After(now) {
			when = fmt.Sprintf("expire at %s, in %s",
				phrase.ClockSeconds(at), phrase.Span(max(at.Sub(now).Seconds(), 1)))
		}
		lines = append(lines, someNames(names[at])+": they "+when)
	}
	return lines
}
