package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"ottla/test/harness"
)

const (
	ssoGuide = "docs/operate/single-sign-on.md"
	// providerHost is the identity provider in the guide. Its address replaces it, because only Chromium can map names.
	providerHost = "login.example.com"
	// The arguments of scripts/tool.sh, which installs the proxy.
	proxyPackage, proxyVersion = "github.com/oauth2-proxy/oauth2-proxy/v7", "7.15.1"
)

var onlySSO = flag.Bool("sso", false, "check only the single sign-on")

// signOn is a run of the guide to single sign-on, with its own configuration. Only addresses and paths are replaced.
type signOn struct {
	*session
	home     string // the directory of certificates, secrets and the logs of the provider and the proxies
	guide    string
	provider string
	consoles []string // as NAME=URL
}

// signOn checks a broker's own console and ottla console behind oauth2-proxy. The cluster of the latter is the same
// broker and, with LONG_TESTS=1, also Apache Kafka.
func (s *session) signOn(ctx context.Context) error {
	for _, step := range []string{"tools", "sso_types"} {
		if err := run(ctx, "bash test/e2e/console/prepare.sh "+step); err != nil {
			return err
		}
	}
	if err := run(ctx, "bash scripts/tool.sh "+proxyPackage+" "+proxyVersion+" --version"); err != nil {
		return fmt.Errorf("failed to install oauth2-proxy, which needs micromamba or access to Go modules: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, walkMax)
	defer cancel()
	o := &signOn{session: s, home: filepath.Join(s.dir, "sso")}
	var people, forBroker, forShared, forKafka string
	if err := harness.FreeAddresses(&o.provider, &people, &forBroker, &forShared, &forKafka); err != nil {
		return err
	}
	if err := o.startProvider(ctx, forBroker, forShared, forKafka); err != nil {
		return err
	}
	b, err := o.startBroker(ctx, people)
	if err != nil {
		return err
	}
	if err := o.startProxy(ctx, "broker", forBroker, b.HTTP); err != nil {
		return err
	}
	if err := o.startConsole(ctx, "shared", forShared, people); err != nil {
		return err
	}
	if os.Getenv("LONG_TESTS") == "1" {
		if err := o.startKafka(ctx, forKafka); err != nil {
			return err
		}
	}
	err = run(ctx, "node test/compat/.cache/console/sso.mjs "+strings.Join(o.consoles, " "),
		"PICTURES="+*pictures, "CERTIFICATE="+o.home+"/broker.pem")
	return errors.Join(err, o.checkLogs())
}

func (o *signOn) startProvider(ctx context.Context, proxies ...string) error {
	guide, err := os.ReadFile(ssoGuide)
	if err != nil {
		return err
	}
	o.guide = strings.ReplaceAll(string(guide), providerHost, o.provider)
	err = errors.Join(os.Mkdir(o.home, 0o700), harness.WriteCertificates(o.home, "unused"),
		os.WriteFile(o.home+"/client-secret", []byte("secret"), 0o600))
	if err != nil {
		return err
	}
	args := []string{"test/compat/.cache/console/provider.mjs", o.home, o.provider}
	for _, address := range proxies {
		args = append(args, publicURL(address)+"oauth2/callback")
	}
	p, err := o.launch("provider", exec.Command("node", args...))
	if err == nil {
		_, err = p.Await(ctx, "listening")
	}
	return err
}

func publicURL(address string) string {
	return "https://" + strings.Replace(address, "127.0.0.1", proxyHost, 1) + "/"
}

func (o *signOn) launch(name string, cmd *exec.Cmd) (*harness.Process, error) {
	p, err := harness.StartProcess(cmd, filepath.Join(o.home, name+".log"))
	if err == nil {
		o.processes = append(o.processes, p)
	}
	return p, err
}

// block returns the guide's first code block in a language, or "" if there is none.
func (o *signOn) block(language string) string {
	_, rest, _ := strings.Cut(o.guide, "```"+language+"\n")
	text, _, _ := strings.Cut(rest, "```")
	return text
}

// settings returns those of the guide's settings that match a pattern, without TLS. It adds the listener for services,
// which the guide assumes.
func (o *signOn) settings(pattern string) []string {
	guide := strings.ReplaceAll(o.block("properties"), "SASL_SSL", "SASL_PLAINTEXT")
	return append(regexp.MustCompile(`(?m)^(`+pattern+`).*`).FindAllString(guide, -1),
		"sasl.enabled.mechanisms=OAUTHBEARER",
		"sasl.oauthbearer.expected.issuer=https://"+o.provider,
		"sasl.oauthbearer.expected.audience=kafka")
}

func (o *signOn) startBroker(ctx context.Context, people string) (*harness.Target, error) {
	token, err := os.ReadFile(o.home + "/admin.token")
	if err != nil {
		return nil, err
	}
	b, err := o.broker(ctx, "sso/ottla", "SASL_PLAINTEXT", harness.Options{
		Env:       []string{"SSL_CERT_FILE=" + o.home + "/ca.pem"},
		Listeners: []string{"PEOPLE://" + people},
		Settings: append(o.settings(`listener\.|authorizer|console|metrics`), "super.users=User:admin",
			"sasl.oauthbearer.jwks.endpoint.url=https://"+o.provider+"/jwks"),
	}, kgo.SASL(oauth.Auth{Token: string(token)}.AsMechanism()))
	if err != nil {
		return nil, err
	}
	return b, o.addTeams(ctx, b.Address)
}

func (o *signOn) addTeams(ctx context.Context, address string) error {
	return run(ctx, "bash test/e2e/console/prepare.sh teams", "BOOTSTRAP="+address, "TOKEN="+o.home+"/admin.token")
}

// startKafka starts Apache Kafka with the guide's listener for people, and a console for it.
func (o *signOn) startKafka(ctx context.Context, proxy string) error {
	var secured, people string
	if err := harness.FreeAddresses(&secured, &people); err != nil {
		return err
	}
	const library = "org.apache.kafka.common.security.oauthbearer."
	keys := "file://" + o.home + "/jwks.json"
	settings := slices.Concat(harness.KafkaSmall, o.settings(`listener\.name\..*(enabled|expected|claim)|authorizer`))
	for _, listener := range []string{"sasl_plaintext", "people"} {
		prefix := "listener.name." + listener + ".oauthbearer.sasl."
		settings = append(settings, prefix+"jaas.config="+library+"OAuthBearerLoginModule required;",
			prefix+"server.callback.handler.class="+library+"OAuthBearerValidatorCallbackHandler")
	}
	k, err := harness.StartKafka(ctx, harness.KafkaOptions{
		Dir:       filepath.Join(o.home, "kafka"),
		JVM:       []string{"-Xmx256m", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + keys},
		Listeners: []string{"SASL_PLAINTEXT://" + secured, "PEOPLE://" + people},
		Settings: append(settings, "super.users=User:admin;User:ANONYMOUS", "sasl.oauthbearer.jwks.endpoint.url="+keys,
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,PEOPLE:SASL_PLAINTEXT"),
	})
	if err != nil {
		return err
	}
	o.processes = append(o.processes, k.Process)
	if err := o.addTeams(ctx, secured); err != nil {
		return err
	}
	return o.startConsole(ctx, "kafka", proxy, people)
}

// startConsole runs the guide's command for another cluster, and a proxy in front of it.
func (o *signOn) startConsole(ctx context.Context, name, proxy, broker string) error {
	var address string
	if err := harness.FreeAddresses(&address); err != nil {
		return err
	}
	command, err := replaceEach(o.block("sh needs=kafka"), map[string]string{
		"SASL_SSL://kafka.example.com:9094": broker, "127.0.0.1:9464": address, "ottla console": `exec "$0" console`,
	})
	if err != nil {
		return err
	}
	p, err := o.launch(name, exec.Command("bash", "-c", command, *ottla))
	if err != nil {
		return err
	}
	if _, err := p.Await(ctx, "http://"); err != nil {
		return err
	}
	return o.startProxy(ctx, name, proxy, address)
}

func (o *signOn) startProxy(ctx context.Context, name, address, upstream string) error {
	config, err := replaceEach(o.block("toml"), map[string]string{
		"0.0.0.0:443": address, "127.0.0.1:9464": upstream, "https://" + proxyHost + "/": publicURL(address),
		"/etc/ssl/console": o.home + "/broker", "/etc/oauth2-proxy": o.home,
	})
	if err != nil {
		return err
	}
	file := filepath.Join(o.home, name+".cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	cmd := exec.Command("bash", "scripts/tool.sh", proxyPackage, proxyVersion, "--config", file)
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+o.home+"/ca.pem",
		"OAUTH2_PROXY_COOKIE_SECRET="+strings.Repeat("0f", 16))
	p, err := o.launch(name+"-proxy", cmd)
	if err != nil {
		return err
	}
	o.consoles = append(o.consoles, name+"="+publicURL(address))
	return p.Poll(ctx, func() error {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// checkLogs returns an error if a log has the signature of a token, or if none has the sign-outs.
func (o *signOn) checkLogs() error {
	issued, err := os.ReadFile(o.home + "/issued")
	if err != nil {
		return err
	}
	files, _ := filepath.Glob(o.home + "/*.log") // The pattern is valid.
	signOuts := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for token := range bytes.FieldsSeq(issued) {
			if bytes.Contains(text, token[bytes.LastIndexByte(token, '.'):]) {
				return fmt.Errorf("%s contains a token", file)
			}
		}
		signOuts += len(signOutEvent.FindAll(text, -1))
	}
	if signOuts != len(o.consoles) {
		return fmt.Errorf("the audit trails have %d sign-outs of ann, want %d", signOuts, len(o.consoles))
	}
	fmt.Println("PASS the logs have the sign-outs, and no token")
	return nil
}

var signOutEvent = regexp.MustCompile(`User:ann@example\.com .*console\.logout`)

// replaceEach adapts a recipe of the manual. It fails if the recipe lacks one of the texts.
func replaceEach(recipe string, replacements map[string]string) (string, error) {
	for old, local := range replacements {
		if !strings.Contains(recipe, old) {
			return "", fmt.Errorf("the manual's recipe no longer contains %q", old)
		}
		recipe = strings.ReplaceAll(recipe, old, local)
	}
	return recipe, nil
}
