package cli

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/test/harness"
)

// teamCluster starts a broker, and returns the directory of its certificates and the addresses of three listeners:
// without SASL, with SASL, and with SASL and client certificates. Only admin may see the topic salaries.
func teamCluster(t *testing.T) (dir string, at []string) {
	dir = t.TempDir()
	if err := harness.WriteCertificates(dir, "admin"); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.Input{Set: []string{
		"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0", "http.listener=off", "log.dirs=/data",
		"ssl.keystore.location=" + dir + "/broker.pem", "ssl.truststore.location=" + dir + "/ca.pem", "listener.name.sasl_ssl.ssl.client.auth=required",
		"sasl.enabled.mechanisms=PLAIN", "authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "super.users=User:admin;User:ANONYMOUS", "bootstrap.user=admin:admin",
		`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="ann";`,
	}})
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), node.Options{Config: c, FS: disk.NewMem(), Killable: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	if code, _, errs := client(nil, "", "topic", "create", "salaries", "-b", n.Addr()); code != exitOK {
		t.Fatal(errs)
	}
	return dir, n.Addrs()
}

func TestTeamConsoleRefusesToStart(t *testing.T) {
	dir, at := teamCluster(t)
	const local = "--listen 127.0.0.1:0 "
	certified := " -X tls.ca=" + dir + "/ca.pem -X tls.cert=" + dir + "/client.crt -X tls.key=" + dir + "/client.key"
	for args, want := range map[string]string{
		"--listen :0":                                         "--behind-tls-proxy if a proxy",
		"--listen :0 --behind-tls-proxy":                      "does not use SASL",
		"--listen=":                                           "want HOST:PORT",
		"--behind-tls-proxy":                                  "need --listen",
		"--user-claim email":                                  "need --listen",
		local + "--sign-out-url javascript:x":                 "want a path",
		local + "--port 1":                                    "only one of",
		local + "--hosts a.example:80":                        "without a scheme",
		local + "--listen-cert a":                             "must be set together",
		local + "--listen-cert a --listen-key b":              "--listen-cert and --listen-key: ",
		local + "-X sasl.mechanism=SCRAM-SHA-256 -b " + at[1]: `offers ["PLAIN"], but not SCRAM-SHA-256`,
		local + "-b " + at[2] + certified:                     "visitors cannot sign in",
	} {
		if !strings.Contains(args, "-b ") {
			args += " -b " + at[0]
		}
		if code, _, errs := client(nil, "", strings.Fields("console "+args)...); code == exitOK || !strings.Contains(errs, want) {
			t.Errorf("%s: exit code %d: %s", args, code, errs)
		}
	}
}

func TestTeamConsoleUsesOnlyTheVisitorsCredentials(t *testing.T) {
	t.Parallel()
	dir, at := teamCluster(t)
	file := write(t, "operator.properties", "bootstrap.servers="+at[1]+"\nsecurity.protocol=SASL_PLAINTEXT\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin";`)
	out, printed := io.Pipe()
	signals, code := make(chan os.Signal, 1), make(chan int, 1)
	go func() {
		code <- Run(t.Context(), Env{Stdout: printed, Stderr: t.Output(), Signals: signals, Args: []string{
			"console", "--config", file, "--listen", "127.0.0.1:0", "--listen-cert", dir + "/broker.crt", "--listen-key", dir + "/broker.key",
		}})
		_ = printed.Close()
	}()
	defer func() {
		signals <- os.Interrupt
		if got := <-code; got != exitOK {
			t.Errorf("exit code %d", got)
		}
	}()
	line, _ := bufio.NewReader(out).ReadString('\n')
	address, encrypted := strings.CutPrefix(strings.TrimSpace(line), "https://")
	ca, err := os.ReadFile(dir + "/ca.pem")
	roots := x509.NewCertPool()
	if !encrypted || !roots.AppendCertsFromPEM(ca) {
		t.Fatalf("%q, %v", line, err)
	}
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	for _, c := range []struct {
		login, path string
		status      int
	}{
		{"", "topics", http.StatusUnauthorized}, {"admin:@", "topics", http.StatusUnauthorized}, {"admin:wrong@", "topics", http.StatusUnauthorized},
		{"ann:ann@", "topics", http.StatusOK}, {"ann:ann@", "messages?topic=salaries", http.StatusForbidden},
		{"admin:admin@", "messages?topic=salaries", http.StatusOK}, {"admin:admin@", "", http.StatusOK},
	} {
		resp, err := browser.Get("https://" + c.login + address + c.path)
		if err != nil {
			t.Fatal(err)
		}
		page, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != c.status || strings.Contains(string(page), "operator.properties") {
			t.Errorf("%v: status %d: %s", c, resp.StatusCode, page)
		}
	}
}
