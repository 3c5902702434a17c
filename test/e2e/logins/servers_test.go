//go:build e2e

package logins

import (
	"bytes"
	"crypto/tls"
	_ "embed"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"ottla/test/harness"
)

// The secrets all contain the word "secret", which no output may show after a hyphen.
const (
	storePassword = "store-secret"
	keyPassword   = "key-secret"
	userPassword  = "user-secret"
	clientSecret  = "client-secret"

	oauthPackage = "org.apache.kafka.common.security.oauthbearer."
	scramModule  = "org.apache.kafka.common.security.scram.ScramLoginModule"
	allowedURLs  = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="
)

var (
	//go:embed package.json
	packageJSON []byte
	//go:embed endpoint.cjs
	endpointScript string
)

// createStores has keytool write all the stores that the servers and clients use.
func (l *lab) createStores() {
	l.Must(harness.WriteCertificates(l.Dir, "app"))
	keytool := func(args string) {
		l.run("keytool", strings.Fields("-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -noprompt "+args)...)
	}
	for name, passwords := range map[string][2]string{
		"broker": {storePassword, keyPassword},
		"client": {"grüße-secret", "ключ€-secret"},
	} {
		pair, err := tls.LoadX509KeyPair(l.File(name+".crt"), l.File(name+".key"))
		l.Must(err)
		p12, err := pkcs12.Modern2023.Encode(pair.PrivateKey, pair.Leaf, nil, storePassword)
		l.Must(err)
		l.write(name+".p12", string(p12))
		keytool("-importkeystore -srckeystore " + name + ".p12 -srcstorepass " + storePassword +
			" -srcalias 1 -destalias " + name + " -deststoretype JKS -destkeystore " + name +
			".jks -deststorepass " + passwords[0] + " -destkeypass " + passwords[1])
	}
	// The server does not trust this key, and its alias comes first.
	keytool("-genkeypair -keyalg EC -alias another -dname CN=another -keystore client.jks -storepass grüße-secret -keypass ключ€-secret")
	for _, format := range []string{"JKS", "PKCS12", "JCEKS"} {
		keytool("-importcert -alias ca -file ca.pem -storepass " + storePassword + " -storetype " + format +
			" -keystore trust." + strings.ToLower(format))
	}
}

// startEndpoint installs oauth2-mock-server if it is missing, and starts it.
func (l *lab) startEndpoint() {
	cache, err := filepath.Abs("test/compat/.cache/logins")
	l.Must(err)
	if installed, _ := os.ReadFile(filepath.Join(cache, "installed.json")); !bytes.Equal(installed, packageJSON) {
		l.Must(os.MkdirAll(cache, 0o755))
		l.Must(os.WriteFile(filepath.Join(cache, "package.json"), packageJSON, 0o644))
		l.run("npm", "install", "--prefix", cache, "--ignore-scripts", "--no-audit", "--no-fund")
		l.Must(os.WriteFile(filepath.Join(cache, "installed.json"), packageJSON, 0o644))
	}
	address := l.address()
	_, port, err := net.SplitHostPort(address)
	l.Must(err)
	l.tokenURL = "http://" + address + "/token"
	l.setTokenLife(time.Hour)
	cmd := exec.Command("node", l.write("endpoint.cjs", endpointScript), port, clientSecret, l.Dir)
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(cache, "node_modules"))
	_, err = l.StartProcess("endpoint.log", cmd).Await(l.Ctx, "ready")
	l.Must(err)
	l.write("token", l.newToken())
}

func (l *lab) setTokenLife(d time.Duration) { l.write("life", strconv.Itoa(int(d.Seconds()))) }

func (l *lab) newToken() string {
	form := strings.NewReader("grant_type=client_credentials&scope=kafka")
	request, err := http.NewRequestWithContext(l.Ctx, http.MethodPost, l.tokenURL, form)
	l.Must(err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("file", clientSecret)
	response, err := http.DefaultClient.Do(request)
	l.Must(err)
	defer response.Body.Close()
	var body struct {
		Token string `json:"access_token"`
	}
	l.Must(json.NewDecoder(response.Body).Decode(&body))
	l.Require(body.Token != "", "the endpoint returned no token: %s", response.Status)
	return body.Token
}

// tokenRequests returns the number of requests that the endpoint has had from a client id.
func (l *lab) tokenRequests(id string) int {
	text, err := os.ReadFile(l.File("requests"))
	l.Must(err)
	return len(slices.DeleteFunc(strings.Fields(string(text)), func(s string) bool { return s != id }))
}

// startServer starts the cluster to which the tools log in, and creates its topic.
func (l *lab) startServer() {
	l.plain = l.address()
	l.ssl = l.address()
	l.sasl = l.startFront(false)
	l.msk = l.startFront(true)
	listeners := []string{"SSL://" + l.ssl, "SASL_SSL://" + l.sasl.backend, "MSK://" + l.msk.backend}
	keys := "file://" + l.File("keys.json")
	const protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL,MSK:PLAINTEXT"
	const oauth = "listener.name.sasl_ssl.oauthbearer."
	settings := []string{
		"advertised.listeners=PLAINTEXT://" + l.plain + ",SSL://" + l.ssl + ",SASL_SSL://" + l.sasl.address +
			",MSK://" + l.msk.address,
		"ssl.keystore.location=" + l.File("broker.jks"), "ssl.keystore.password=" + storePassword,
		"ssl.key.password=" + keyPassword, "ssl.truststore.location=" + l.File("trust.jks"),
		"listener.name.ssl.ssl.client.auth=required", "sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER",
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=" + scramModule + " required;",
		oauth + "sasl.jaas.config=" + oauthPackage + "OAuthBearerLoginModule required;",
		oauth + "sasl.server.callback.handler.class=" + oauthPackage + "OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url=" + keys, "sasl.oauthbearer.clock.skew.seconds=0",
		"sasl.oauthbearer.expected.audience=kafka", "sasl.oauthbearer.expected.issuer=logins",
	}
	if l.kafka {
		k, err := harness.StartKafka(l.Ctx, harness.KafkaOptions{
			Dir:       l.File("kafka"),
			Address:   l.plain,
			Listeners: listeners,
			Settings:  slices.Concat(harness.KafkaSmall, settings, []string{protocols + ",CONTROLLER:PLAINTEXT"}),
			Users:     []string{"app:" + userPassword},
			JVM:       []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", allowedURLs + keys},
		})
		l.Must(err)
		l.Cleanup(k.Kill)
		l.Logf("the server is Apache Kafka %s, with JKS stores", k.Version)
	} else {
		l.startOttla("server", harness.Options{
			Listeners: append(listeners, "PLAINTEXT://"+l.plain),
			Settings:  append(settings, protocols, "bootstrap.user=app:"+userPassword),
		})
		l.Logf("the server is Ottla, with JKS stores")
	}
	l.run(l.Binary, "topic", "create", topic, "--partitions", "1", "-b", l.plain)
}
