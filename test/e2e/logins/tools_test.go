//go:build e2e

package logins

import (
	"os"
	"slices"
	"strings"

	"ottla/test/harness"
)

const topic = "orders"

// properties writes a client's file for a listener, and returns its path.
func (l *lab) properties(name, protocol string, lines ...string) string {
	address := map[string]string{"SSL": l.ssl, "SASL_SSL": l.sasl.address, "SASL_PLAINTEXT": l.msk.address}[protocol]
	common := []string{"bootstrap.servers=" + address, "security.protocol=" + protocol}
	return l.write(name+".properties", append(common, lines...)...)
}

// oauth writes the file of a client that gets its tokens from url.
func (l *lab) oauth(name, url, options string, more ...string) string {
	return l.properties(name, "SASL_SSL", append(more, "ssl.truststore.location="+l.File("trust.jks"),
		"sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url="+url,
		"sasl.login.callback.handler.class="+oauthPackage+"OAuthBearerLoginCallbackHandler",
		"sasl.jaas.config="+oauthPackage+"OAuthBearerLoginModule required "+options+";")...)
}

// endpoint writes the file of a client with this id at the token endpoint.
func (l *lab) endpoint(id string) string {
	return l.oauth(id, l.tokenURL, `clientId="`+id+`" clientSecret="`+clientSecret+`" scope="kafka"`)
}

// compareTools lists the topics with kafka-topics.sh and with Ottla. Both must accept, or both refuse, each file.
func (l *lab) compareTools() {
	java, err := harness.KafkaTools(l.Ctx)
	l.Must(err)
	tokenFile := "file://" + l.File("token")
	java = append(java, allowedURLs+l.tokenURL+","+tokenFile, "org.apache.kafka.tools.TopicCommand", "--list")
	whole, err := os.ReadFile(l.File("trust.jks"))
	l.Must(err)
	certificate := []string{
		"ssl.truststore.location=" + l.File("trust.jks"), "ssl.keystore.location=" + l.File("client.jks"),
		`ssl.keystore.password=gr\u00fc\u00dfe-secret`,
	}
	for _, c := range []struct{ what, address, file, refusal string }{
		{"JKS with two keys, two passwords that are not ASCII, and a trust store without one", l.ssl,
			l.properties("jks", "SSL",
				append(certificate, `ssl.key.password=\u043a\u043b\u044e\u0447\u20ac-secret`)...), ""},
		{"SCRAM, and PKCS #12 that is declared as JKS", l.sasl.address,
			l.properties("scram", "SASL_SSL", "ssl.truststore.type=JKS",
				"ssl.truststore.location="+l.File("trust.pkcs12"),
				"ssl.truststore.password="+storePassword, "sasl.mechanism=SCRAM-SHA-512",
				"sasl.jaas.config="+scramModule+` required username="app" password="`+userPassword+`";`), ""},
		{"a token file, and JKS that is declared as PKCS #12", l.sasl.address,
			l.oauth("file", tokenFile, "", "ssl.truststore.type=PKCS12"), ""},
		{"a token endpoint, with JAAS options", l.sasl.address, l.endpoint("endpoint"), ""},
		{"a token endpoint, with sasl.oauthbearer keys", l.sasl.address,
			l.oauth("keys", l.tokenURL, "", "sasl.oauthbearer.client.credentials.client.id=keys",
				"sasl.oauthbearer.client.credentials.client.secret="+clientSecret, "sasl.oauthbearer.scope=kafka"), ""},
		{"a wrong key password", l.ssl,
			l.properties("wrong", "SSL", append(certificate, "ssl.key.password=wrong-secret")...),
			"ssl.key.password is wrong"},
		{"a truncated trust store", l.ssl,
			l.properties("truncated", "SSL",
				"ssl.truststore.location="+l.write("half.jks", string(whole[:len(whole)/2]))),
			"truncated or corrupt"},
	} {
		if c.refusal != "" && !l.kafka { // Starting Java takes most of the short form's time.
			l.Logf("Ottla refuses %s: %s", c.what, l.refused(c.file, c.refusal))
			continue
		}
		args := []string{"--bootstrap-server", c.address, "--command-config", c.file}
		theirs, ok := l.try("java", slices.Concat(java, args)...)
		if c.refusal != "" {
			l.Require(!ok && strings.Contains(theirs, "Failed to create new KafkaAdminClient"),
				"%s: Kafka's tool printed:\n%s", c.what, theirs)
			l.Logf("both tools refuse %s: %s", c.what, l.refused(c.file, c.refusal))
			continue
		}
		l.Require(ok && slices.Contains(strings.Fields(theirs), topic), "%s: Kafka's tool printed:\n%s", c.what, theirs)
		ours := l.run(l.Binary, "topic", "list", "--config", c.file)
		l.Require(slices.Contains(strings.Fields(ours), topic), "%s: Ottla printed:\n%s", c.what, ours)
		l.Logf("both tools log in with %s", c.what)
	}
	l.Logf("Ottla refuses JCEKS: %s",
		l.refused(l.properties("jceks", "SSL", "ssl.truststore.location="+l.File("trust.jceks")), "is a JCEKS store"))
	l.Logf("Ottla reports a wrong client secret: %s",
		l.refused(l.oauth("denied", l.tokenURL, `clientId="denied" clientSecret="wrong-secret" scope="kafka"`),
			"invalid_client"))
}

// refused returns the message with which Ottla fails for a file. It must have the cause, and no secret or token.
func (l *lab) refused(file, cause string) string {
	out, ok := l.try(l.Binary, "topic", "list", "--config", file)
	l.Require(!ok && strings.Contains(out, cause) && !strings.Contains(out, "-secret") && !strings.Contains(out, "eyJ"),
		"%s: want a failure with %q and no secret, got:\n%s", file, cause, out)
	first, _, _ := strings.Cut(strings.ReplaceAll(out, l.Dir+"/", ""), "\n")
	return first
}

// checkKcat logs in with SCRAM. Debian 12 has a librdkafka that repeats its nonce, which Kafka 4 rejects.
func (l *lab) checkKcat() {
	_, version, _ := strings.Cut(l.run("kcat", "-V"), "librdkafka ")
	version, _, _ = strings.Cut(version, " ")
	file := l.properties("kcat", "SASL_SSL", "ssl.ca.location="+l.File("ca.pem"), "sasl.mechanisms=SCRAM-SHA-512",
		"sasl.username=app", "sasl.password="+userPassword,
		"ssl.endpoint.identification.algorithm=none\n") // This librdkafka cannot match an IP address.
	l.run(l.Binary, "topic", "list", "--config", file)
	out, ok := l.try("kcat", "-F", file, "-L", "-m", "15")
	if l.kafka && !ok && strings.Contains(out, "invalid credentials") {
		l.Logf("Ottla logs in with kcat's file; Apache Kafka rejects kcat with librdkafka %s", version)
		return
	}
	l.Require(ok && strings.Contains(out, `topic "`+topic+`"`), "kcat printed:\n%s", out)
	l.Logf("Ottla and kcat with librdkafka %s log in with the same file and SCRAM", version)
}
