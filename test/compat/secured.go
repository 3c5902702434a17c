package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/base/longtest"
	"ottla/test/harness"
)

const (
	securedRecords = 40
	// refusedMax is the time in which a rejected client must fail. It is longer than any client's startup, and shorter
	// than the timeouts of clients that keep retrying.
	refusedMax = 50 * time.Second

	adminUser, adminPassword = "admin", "correct horse, battery"
	appUser, appPassword     = "app", "staple=\"42\""
	securedAudience          = "kafka"
	privateTopic             = "private"
)

// These patterns match the ways in which the tested clients report authorization and authentication failures.
var (
	deniedPattern        = regexp.MustCompile(`(?i)topic[ _]?authorization|not authorized`)
	wrongPasswordPattern = regexp.MustCompile(`(?i)authentication[ _]?failed`)
)

// securedEnv holds the addresses and credentials that a secured broker and its clients share.
type securedEnv struct {
	trusted   *x509.CertPool
	dir       string
	sasl, ssl string // the addresses of the SASL listener and of the mutual TLS listener
	token     string
}

func (v *securedEnv) file(name string) string { return filepath.Join(v.dir, name) }

// secured runs clients and tools against a broker with TLS, authentication and ACLs. The clients' user has only the
// permissions that they need.
func (s *suite) secured(ctx context.Context) {
	if s.options.ottla == "" {
		s.check(ctx, "secured broker", func(context.Context) error {
			return fmt.Errorf("%w: the suite starts none", errSkip)
		})
		return
	}
	usual, failures := s.broker, s.failures()
	var v *securedEnv
	defer func() {
		if s.failures() > failures {
			s.broker.printLog()
		}
		if s.broker != usual {
			s.broker.kill()
		}
		s.broker = usual
	}()
	ok := s.check(ctx, "a secured broker starts", func(ctx context.Context) (err error) {
		if v, err = s.newSecuredEnv(); err != nil {
			return err
		}
		if s.broker, err = s.securedBroker(v); err != nil {
			return err
		}
		return s.broker.start(ctx)
	})
	if !ok {
		return
	}
	ok = s.check(ctx, "ottla makes a user with least rights", func(ctx context.Context) error {
		return s.createAppUser(ctx, v)
	})
	if !ok {
		return
	}
	s.securedTools(ctx, v)
	s.logins(ctx, v)
	s.check(ctx, "a client without a certificate is refused", v.noCertificate)
	s.check(ctx, "no secured broker has exited", func(context.Context) error { return s.broker.target.Crashed() })
	s.check(ctx, "the log of a secured broker holds no secret", func(context.Context) error {
		return v.checkNoSecrets(s.broker.log)
	})
}

func (s *suite) failures() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.failed
}

func (s *suite) newSecuredEnv() (v *securedEnv, err error) {
	v = &securedEnv{dir: s.path("secured"), trusted: x509.NewCertPool()}
	if err := errors.Join(os.Mkdir(v.dir, 0o700), harness.WriteCertificates(v.dir, appUser)); err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(v.file("ca.pem"))
	if err != nil {
		return nil, err
	}
	v.trusted.AppendCertsFromPEM(ca)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if v.token, err = (issuer{key}).token(appUser, securedAudience); err != nil {
		return nil, err
	}
	if err := harness.FreeAddresses(&v.sasl, &v.ssl); err != nil {
		return nil, err
	}
	admin := "bootstrap.servers=" + v.sasl + "\n" + harness.ClientProperties(v.dir, adminUser, adminPassword)
	return v, errors.Join(issuer{key}.writeKeySet(v.file("jwks.json")),
		os.WriteFile(v.file("first-user"), []byte(adminUser+":"+adminPassword), 0o600),
		os.WriteFile(v.file("app-password"), []byte(appPassword), 0o600),
		os.WriteFile(v.file("server.properties"), []byte(v.serverProperties()), 0o600),
		os.WriteFile(v.file("admin.properties"), []byte(admin), 0o600))
}

func (v *securedEnv) serverProperties() string {
	return fmt.Sprintf(`listeners=SASL_SSL://%s,SSL://%s
log.dirs=%s
http.listener=off
group.initial.rebalance.delay.ms=0
ssl.keystore.location=%s
ssl.truststore.location=%s
ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER
sasl.oauthbearer.jwks.endpoint.url=file://%s
sasl.oauthbearer.expected.audience=%s
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
bootstrap.user.file=%s
`, v.sasl, v.ssl, v.file("data"), v.file("broker.pem"), v.file("ca.pem"), v.file("jwks.json"), securedAudience,
		v.file("first-user"))
}

func (s *suite) securedBroker(v *securedEnv) (*broker, error) {
	login := []kgo.Opt{
		kgo.DialTLSConfig(&tls.Config{RootCAs: v.trusted}),
		kgo.SASL(scram.Auth{User: adminUser, Pass: adminPassword}.AsSha512Mechanism()),
	}
	b := &broker{
		name:      "secured ottla",
		bootstrap: v.sasl,
		login:     login,
		data:      v.file("data"),
		log:       v.file("broker.log"),
	}
	return b, b.useOttla(harness.Options{
		Binary:    s.options.ottla,
		Config:    v.file("server.properties"),
		Listeners: []string{"SASL_SSL://" + v.sasl, "SSL://" + v.ssl},
	})
}

// createAppUser creates the clients' user with minimal permissions, as docs/operate/users-and-acls.md describes.
func (s *suite) createAppUser(ctx context.Context, v *securedEnv) error {
	for _, args := range []string{
		"topic create " + privateTopic,
		"user add " + appUser + " --password-file " + v.file("app-password"),
		"acl add --user " + appUser + " --produce --topic secured- --prefix",
		"acl add --user " + appUser + " --consume --topic secured- --group secured- --prefix",
	} {
		cmd := exec.CommandContext(ctx, s.options.ottla,
			append(strings.Fields(args), "--config", v.file("admin.properties"))...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("ottla %s: %w: %s", args, err, out)
		}
	}
	return nil
}

// securedTools checks Kafka's tools for ACLs and SCRAM users.
func (s *suite) securedTools(ctx context.Context, v *securedEnv) {
	admin := " --command-config " + v.file("admin.properties")
	rule := " --allow-principal User:carol --operation Read --topic shared"
	users := " --entity-type users --entity-name carol"
	s.steps(ctx, []step{
		{
			"kafka-acls --add", kafkaACLs, "--add" + rule + admin, 0,
			[]string{`principal=User:carol, host=\*, operation=READ, permissionType=ALLOW`},
		},
		{
			"kafka-acls --add --producer --transactional-id", kafkaACLs,
			"--add --producer --allow-principal User:carol --topic made --transactional-id t" + admin, 0,
			[]string{
				`resourceType=TRANSACTIONAL_ID, name=t, patternType=LITERAL`, `operation=WRITE, permissionType=ALLOW`,
			},
		},
		{
			"kafka-acls --list --topic", kafkaACLs, "--list --topic shared" + admin, 0,
			[]string{`principal=User:carol, host=\*, operation=READ, permissionType=ALLOW`, `!User:app`},
		},
		{"kafka-acls --list, rules of ottla acl", kafkaACLs, "--list" + admin, 0,
			[]string{
				`resourceType=TOPIC, name=secured-, patternType=PREFIXED`,
				`principal=User:app, host=\*, operation=WRITE, permissionType=ALLOW`, `User:carol`,
			}},
		{"kafka-acls --remove", kafkaACLs, "--remove --force" + rule + admin, 0, nil},
		{"kafka-acls --list after --remove", kafkaACLs, "--list --topic shared" + admin, 0, []string{`!User:carol`}},
		{
			"kafka-configs users --add-config SCRAM", kafkaConfigs,
			"--alter --add-config SCRAM-SHA-512=[iterations=8192,password=carols]" + users + admin, 0,
			[]string{`Completed updating config for user carol`},
		},
		{
			"kafka-configs users --describe SCRAM", kafkaConfigs, "--describe" + users + admin, 0,
			[]string{`SCRAM credential configs for user-principal 'carol' are SCRAM-SHA-512=iterations=8192`},
		},
		{
			"kafka-configs users --describe, users of ottla user", kafkaConfigs,
			"--describe --entity-type users" + admin, 0,
			[]string{`user-principal 'app' are SCRAM-SHA-256=iterations=\d+, SCRAM-SHA-512=iterations=\d+`, `'carol'`},
		},
		{
			"kafka-configs users --delete-config SCRAM", kafkaConfigs,
			"--alter --delete-config SCRAM-SHA-512" + users + admin, 0, nil,
		},
		{
			"kafka-configs users --describe, deleted", kafkaConfigs, "--describe --entity-type users" + admin, 0,
			[]string{`!carol`},
		},
	})
}

// logins runs the authentication cases of all clients, a few at a time.
func (s *suite) logins(ctx context.Context, v *securedEnv) {
	all, err := findDrivers(s.options.drivers, s.options.clients)
	all = slices.DeleteFunc(all, func(d *driver) bool { return len(d.mechanisms) == 0 })
	if err != nil || len(all) == 0 {
		s.check(ctx, "clients log in", func(context.Context) error {
			return cmp.Or(err, fmt.Errorf("%w: no such client", errSkip))
		})
		return
	}
	byClient := map[string][]*driver{}
	for _, d := range s.installAll(ctx, s.quick(ctx, all)) {
		byClient[d.client] = append(byClient[d.client], d)
	}
	slots := make(chan struct{}, startsAtOnce)
	var wg sync.WaitGroup
	for nth, client := range slices.Sorted(maps.Keys(byClient)) {
		protocols := byClient[client]
		accepted, rejected := v.logins(client, protocols[0].mechanisms)
		cases := slices.Concat(accepted, rejected)
		if !longtest.Enabled() { // Each client gets one case of each kind, and together they get all cases.
			cases = []login{accepted[nth%len(accepted)], rejected[nth%len(rejected)]}
		}
		for i, l := range cases {
			d := *protocols[i%len(protocols)] // alternate between the client's group protocols
			d.login = l.variables
			a := &act{
				s:      s,
				d:      &d,
				topic:  l.topic,
				group:  "secured-" + client + "-" + strconv.Itoa(i),
				ledger: newLedger(actPartitions),
			}
			wg.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
				defer a.killAll()
				a.step(ctx, "login", l.what, l.play)
			})
		}
	}
	wg.Wait()
}

// login is one authentication case, with the function that checks its outcome.
type login struct {
	what, topic string
	variables   []string // the driver's environment; see clients/README.md
	play        func(*act, context.Context) error
}

// logins returns the authentication cases for one client. The user may write to topics with the prefix "secured-".
func (v *securedEnv) logins(client string, mechanisms []string) (accepted, rejected []login) {
	topic := "secured-" + client + "-"
	for _, m := range mechanisms {
		accepted = append(accepted, login{
			"produces and reads after a login with " + m, topic + m, v.password(m, appPassword),
			(*act).producesAndReads,
		})
	}
	certificate := []string{
		"BOOTSTRAP=" + v.ssl, "TLS_CA=" + v.file("ca.pem"), "TLS_CERTIFICATE=" + v.file("client.pem"),
	}
	accepted = append(accepted, login{
		"produces and reads with a client certificate", topic + "certificate", certificate, (*act).producesAndReads,
	})
	right := v.password(mechanisms[0], appPassword)
	wrong := v.password(mechanisms[0], "guessed")
	return accepted, []login{
		{"is refused to write to a topic that no rule allows", privateTopic, right,
			func(a *act, ctx context.Context) error { return a.refused(ctx, deniedPattern) }},
		{"is refused to read a topic that no rule allows", privateTopic, right, (*act).refusedToRead},
		{"says that a password is wrong", topic + "wrong", wrong,
			func(a *act, ctx context.Context) error { return a.refused(ctx, wrongPasswordPattern) }},
	}
}

// password returns the environment with which a driver uses a SASL mechanism. OAUTHBEARER uses the token instead of the
// password.
func (v *securedEnv) password(mechanism, password string) []string {
	env := []string{"BOOTSTRAP=" + v.sasl, "TLS_CA=" + v.file("ca.pem"), "SASL_MECHANISM=" + mechanism}
	if mechanism == "OAUTHBEARER" {
		return append(env, "SASL_TOKEN="+v.token)
	}
	return append(env, "SASL_USERNAME="+appUser, "SASL_PASSWORD="+password)
}

// producesAndReads lets the client write to a topic, and read it as the only member of a group.
func (a *act) producesAndReads(ctx context.Context) error {
	if err := a.produce(ctx, securedRecords); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	p, err := a.member("reader", securedRecords)
	if err != nil {
		return err
	}
	if err := p.end(ctx); err != nil {
		return err
	}
	return errors.Join(a.verdict(ctx), a.allCommitted(ctx))
}

// refused runs a producer that the broker must reject. The client must exit with an error that matches why.
func (a *act) refused(ctx context.Context, why *regexp.Regexp) error {
	ctx, cancel := context.WithTimeout(ctx, refusedMax)
	defer cancel()
	p, err := a.s.start(a.d, "writer", func(string) {}, "produce", a.topic, "0", "1")
	if err != nil {
		return err
	}
	switch err := p.end(ctx); {
	case err == nil:
		return errors.New("the write succeeded, but should have been rejected")
	case p.asked:
		return err
	case !why.MatchString(p.stderr.String()):
		return fmt.Errorf("the client failed without the expected error: %w", err)
	}
	return nil
}

// refusedToRead waits until a consumer reports an authorization error. It need not exit, since some clients keep
// retrying in case the ACLs change.
func (a *act) refusedToRead(ctx context.Context) error {
	p, err := a.member("reader", 1)
	if err != nil {
		return err
	}
	p.asked = true
	says := func() bool { return deniedPattern.MatchString(p.stderr.String()) }
	ended := func() bool { return says() || !p.running() }
	err = a.until(ctx, ended, func() string {
		return "the client reports no authorization error: " + p.stderr.String()
	})
	if err == nil && !says() {
		err = errors.Join(errors.New("the client exited without an authorization error: "+p.stderr.String()), p.err)
	}
	return err
}

// noCertificate checks that the mutual TLS listener rejects a client without a certificate. The error arrives at the
// first read, because the client finishes its handshake before the broker checks the certificate.
func (v *securedEnv) noCertificate(ctx context.Context) error {
	conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: v.trusted}}).DialContext(ctx, "tcp", v.ssl)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(refusedMax)); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	if err == nil {
		return errors.New("the broker sent data instead of a TLS alert")
	}
	if !strings.Contains(err.Error(), "certificate required") {
		return fmt.Errorf("the connection failed without the alert \"certificate required\": %w", err)
	}
	return nil
}

// checkNoSecrets fails if the file contains a password or the token.
func (v *securedEnv) checkNoSecrets(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	secrets := map[string]string{
		"the password of the administrator": adminPassword,
		"the password of the clients":       appPassword,
		"the token":                         v.token,
	}
	for name, secret := range secrets {
		quoted := strconv.Quote(secret)
		if bytes.Contains(text, []byte(secret)) || bytes.Contains(text, []byte(quoted[1:len(quoted)-1])) {
			return fmt.Errorf("the log contains %s", name)
		}
	}
	return nil
}
