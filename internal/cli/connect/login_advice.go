package connect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/client/connection"
	"ottla/internal/security/certs"
)

// preferredMechanisms lists the SASL mechanisms that the advice may name, the most common first.
var preferredMechanisms = []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN", "AWS_MSK_IAM", "OAUTHBEARER"}

// incompleteSecurity matches the errors of a connection that may lack TLS or a login. Some of them have no type.
var incompleteSecurity = regexp.MustCompile(`is (SASL|TLS) missing\?|tls alert record|signed by unknown authority|` +
	`sasl\.mechanism is missing|requires a user and a password|` + kerr.UnsupportedSaslMechanism.Message)

// listenerNeeds describes what a listener requires of its clients.
type listenerNeeds struct {
	tls, ca    bool     // ca is set if the certificate is not trusted yet
	mechanisms []string // empty without SASL
	names      []string // the names in the certificate, if the bootstrap host is not among them
}

// LoginAdvice returns the whole command with which the user can connect, if err is due to missing TLS or login
// settings. Otherwise each attempt would reveal only the next missing setting. It returns "" if it has no advice.
func LoginAdvice(ctx context.Context, env *cmdenv.Env, cmd *cobra.Command, err error) string {
	if !incompleteSecurity.MatchString(err.Error()) || cmd.Flag("x") == nil {
		return ""
	}
	flags := Flags{
		Bootstrap: cmd.Flag("bootstrap").Value.String(),
		Config:    cmd.Flag("config").Value.String(),
		Given:     cmd.Flags().Changed,
	}
	flags.X, _ = cmd.Flags().GetStringArray("x") // The flag exists.
	settings, err := flags.Settings(env.Environ)
	if err != nil {
		return ""
	}
	needs, found := probeListener(ctx, env, settings)
	if !found {
		return ""
	}
	added, required := needs.missing(settings)
	_, hasUser, _ := settings.Login()
	if len(added) == 0 {
		if _, err := settings.SASL(); err != nil && hasUser && len(needs.mechanisms) == 0 {
			return "The listener requires no login. Remove the user, pass and sasl.* settings."
		}
		return ""
	}
	advice := "The listener requires " + required + ". " + completedCommand(env.TypedArgs, added)
	if len(needs.names) > 0 {
		advice += "\nThe certificate does not match this address, so also connect by a name that it has: " +
			phrase.Typed(strings.Join(needs.names, ", "))
	}
	if slices.Contains(added, "pass=PASSWORD") {
		advice += "\nInstead of -X pass, you can set the variable KAFKA_SASL_PASSWORD, or keep all settings in --config FILE."
	}
	return advice
}

// probeListener finds out what the bootstrap listener requires. It sends no credentials, so it may skip the
// verification of a certificate.
func probeListener(ctx context.Context, env *cmdenv.Env, given *connection.Settings) (needs listenerNeeds, found bool) {
	encrypted, err := given.TLS()
	if err != nil {
		return needs, false
	}
	needs.tls = encrypted != nil
	// Each attempt removes one obstacle: first the user's settings, then TLS, then TLS without verification.
	needs.mechanisms, err = probeMechanisms(ctx, env, given)
	if err != nil && !needs.tls && ctx.Err() == nil {
		needs.tls = true
		needs.mechanisms, err = probeWithOnly(ctx, env, given.Brokers, "tls.enabled=true")
	}
	if failure, is := errors.AsType[*tls.CertificateVerificationError](err); is {
		needs.ca, needs.names = certificateFaults(failure, encrypted)
		needs.mechanisms, err = probeWithOnly(ctx, env, given.Brokers,
			"tls.enabled=true", "tls.insecure_skip_verify=true")
	}
	return needs, err == nil
}

// probeWithOnly is like probeMechanisms, with the given -X settings instead of the user's.
func probeWithOnly(ctx context.Context, env *cmdenv.Env, brokers []string, settings ...string) ([]string, error) {
	s := &connection.Settings{}
	s.Bootstrap(strings.Join(brokers, ","))
	for _, setting := range settings {
		if err := s.Flag(setting); err != nil {
			return nil, err
		}
	}
	return probeMechanisms(ctx, env, s)
}

// probeMechanisms returns the SASL mechanisms of the bootstrap listener, or nil if it requires no login.
func probeMechanisms(ctx context.Context, env *cmdenv.Env, s *connection.Settings) ([]string, error) {
	opts, err := s.AnonymousOptions()
	if err != nil {
		return nil, err
	}
	if env.Dial != nil {
		opts = append(opts, kgo.Dialer(env.Dial))
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := SaslHandshake(ctx, opts, preferredMechanisms[0])
	if err != nil {
		return nil, err
	}
	if resp.ErrorCode == kerr.IllegalSaslState.Code { // the response of a listener without SASL
		return nil, nil
	}
	if resp.ErrorCode == 0 && len(resp.SupportedMechanisms) == 0 { // Some brokers list them only after an error.
		return preferredMechanisms[:1], nil
	}
	return resp.SupportedMechanisms, nil
}

// certificateNamesMax is the number of a certificate's names that the advice shows.
const certificateNamesMax = 3

// certificateFaults reports whether a rejected certificate is untrusted, and returns its names if none is the host's.
// Package x509 reports a wrong name before it verifies the chain, so the error alone does not tell. client may be nil.
func certificateFaults(
	failure *tls.CertificateVerificationError, client *certs.Client,
) (untrusted bool, names []string) {
	mismatch, is := errors.AsType[x509.HostnameError](failure)
	if !is {
		return true, nil
	}
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	if client != nil {
		options.Roots = client.TLS.RootCAs
	}
	for _, c := range failure.UnverifiedCertificates {
		options.Intermediates.AddCert(c)
	}
	_, err := mismatch.Certificate.Verify(options)
	names = slices.Clone(mismatch.Certificate.DNSNames)
	for _, ip := range mismatch.Certificate.IPAddresses {
		names = append(names, ip.String())
	}
	return err != nil, names[:min(len(names), certificateNamesMax)]
}

// missing returns the -X settings that s needs for the listener, and the listener's requirements in words. It returns
// nil if s lacks nothing, or if no mechanism of the listener is supported.
func (n listenerNeeds) missing(s *connection.Settings) (added []string, required string) {
	protocol := "PLAINTEXT"
	encrypted, _ := s.TLS() // probeListener has checked the error.
	complete := n.tls == (encrypted != nil) && !n.ca
	if n.tls {
		protocol = "SSL"
		required = "TLS"
	}
	if n.ca {
		added = append(added, "tls.ca=CA_FILE")
		required = "TLS with a CA that is not trusted yet"
	}
	if len(n.mechanisms) > 0 {
		mechanism, hasUser, hasPassword := s.Login()
		if !slices.Contains(n.mechanisms, mechanism) {
			i := slices.IndexFunc(preferredMechanisms, func(m string) bool { return slices.Contains(n.mechanisms, m) })
			if i < 0 {
				return nil, ""
			}
			mechanism = preferredMechanisms[i]
			complete = false
			added = append(added, "sasl.mechanism="+mechanism)
			if mechanism == "OAUTHBEARER" {
				added = append(added, "token=TOKEN")
			}
		}
		takesPassword := mechanism == "PLAIN" || strings.HasPrefix(mechanism, "SCRAM-")
		if takesPassword && !hasUser {
			added = append(added, "user=NAME")
			complete = false
		}
		if takesPassword && !hasPassword {
			added = append(added, "pass=PASSWORD")
			complete = false
		}
		protocol = "SASL_" + protocol
		required = strings.TrimPrefix(required+", and a login with "+strings.Join(n.mechanisms, " or "), ", and ")
	}
	if complete {
		return nil, ""
	}
	return append([]string{"security.protocol=" + protocol}, added...), required
}

var (
	passwordArgument = regexp.MustCompile(`(?is)^((?:-X=?|--x=)?(?:sasl\.)?pass(?:word)?=).*`)
	secretArgument   = regexp.MustCompile(`(?i)(pass|secret|token|jaas|key|auth)[^=]*=|@`)
	protocolPrefix   = regexp.MustCompile(`(?i)\b(SASL_)?(PLAINTEXT|SSL)://`)
)

// completedCommand returns the instruction to run args with more -X settings. It never repeats a secret.
func completedCommand(args, added []string) string {
	flags := "-X " + strings.Join(added, " -X ")
	words := []string{"ottla"}
	for i, arg := range args {
		key, _, isSetting := strings.Cut(arg, "=")
		hasOtherSecret := secretArgument.MatchString(arg) && !passwordArgument.MatchString(arg)
		if arg == "--" || hasOtherSecret {
			return "Add these flags:\n  " + flags
		}
		followsX := i > 0 && args[i-1] == "-X"
		// An added setting replaces one with the same key. security.protocol is always added, and replaces
		// tls.enabled.
		isReplaced := key == "tls.enabled" || strings.Contains(flags, "-X "+key+"=")
		if isSetting && followsX && isReplaced {
			words = words[:len(words)-1] // drops the -X
			continue
		}
		arg = protocolPrefix.ReplaceAllString(passwordArgument.ReplaceAllString(arg, "${1}PASSWORD"), "")
		if bare := strings.ReplaceAll(arg, "=", ""); phrase.ShellWord(bare) != bare {
			arg = phrase.ShellWord(arg)
		}
		words = append(words, arg)
	}
	return "Run:\n  " + strings.Join(words, " ") + " " + flags
}

// SaslHandshake proposes a mechanism to the first seed that responds. It sends no credentials.
func SaslHandshake(
	ctx context.Context, anonymous []kgo.Opt, mechanism string,
) (resp *kmsg.SASLHandshakeResponse, err error) {
	opts := []kgo.Opt{kgo.WithContext(ctx), kgo.ClientID("ottla-cli"), kgo.DisableClientMetrics()}
	client, err := kgo.NewClient(append(opts, anonymous...)...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for _, broker := range client.SeedBrokers() {
		if resp, err = (&kmsg.SASLHandshakeRequest{Mechanism: mechanism}).RequestWith(ctx, broker); err == nil {
			break
		}
	}
	return resp, err
}
