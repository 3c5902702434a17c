package bed

import (
	"errors"
	"os"

	"ottla/test/harness"
)

// The user that exists on all brokers.
const user, password = "bench", "only-on-loopback"

// certificate returns the path of the CA certificate that clients trust.
func (b *Bed) certificate() string { return b.program("ca.pem") }

// javaLogin returns the path of the properties file with which Java clients authenticate.
func (b *Bed) javaLogin() string { return b.program("login.properties") }

func (b *Bed) makeCertificate() error {
	login := harness.ClientProperties(b.work, user, password)
	return errors.Join(harness.WriteCertificates(b.work, user), os.WriteFile(b.javaLogin(), []byte(login), 0o600))
}

// Java returns the command line that runs one of Apache Kafka's tools in the same way as Kafka's scripts.
func (b *Bed) Java(k *Broker, secured bool, class string, args ...string) []string {
	addr := k.Addr
	if secured {
		addr = k.Secured
		args = append(args, "--command-config", b.javaLogin())
	}
	return append([]string{
		"java", "-Xmx512m", "-cp", b.libs + "/*", "org.apache.kafka.tools." + class, "--bootstrap-server", addr,
	}, args...)
}

// Rdkafka returns a command line for rdkafka_performance. It uses stdbuf to make the output line-buffered.
func (b *Bed) Rdkafka(k *Broker, secured bool, args ...string) []string {
	addr := k.Addr
	if secured {
		addr = k.Secured
		settings := []string{
			"security.protocol=SASL_SSL", "ssl.ca.location=" + b.certificate(), "sasl.mechanism=SCRAM-SHA-512",
			"sasl.username=" + user, "sasl.password=" + password,
		}
		for _, setting := range settings {
			args = append(args, "-X", setting)
		}
	}
	return append([]string{"stdbuf", "-oL", b.rdkafka, "-b", addr}, args...)
}
