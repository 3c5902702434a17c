//go:build e2e

package logins

import (
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const waitMax = 2 * time.Minute

var useKafka = flag.Bool("kafka", false, "use Apache Kafka as the server")

// lab is a test with the servers that all subtests share.
type lab struct {
	*e2e.Test
	kafka bool // whether the server is Apache Kafka

	tokenURL   string
	plain, ssl string // the addresses of the server's listeners without SASL
	sasl, msk  *front
}

func TestLogins(t *testing.T) {
	limits := e2e.Limits{Total: 20 * time.Minute, Wait: waitMax, Poll: 250 * time.Millisecond}
	l := lab{Test: e2e.New(t, limits), kafka: *useKafka}
	l.isolate()
	l.createStores()
	l.startEndpoint()
	l.startServer()
	sub := func(t *testing.T) *lab {
		own := l
		own.Test = l.Sub(t)
		return &own
	}
	t.Run("tools", func(t *testing.T) { sub(t).compareTools() })
	t.Run("kcat", func(t *testing.T) { sub(t).checkKcat() })
	t.Run("expiries", func(t *testing.T) { sub(t).checkExpiries() })
	t.Run("identity", func(t *testing.T) { sub(t).checkOwnIdentity() })
}

// isolate keeps the settings and the AWS identity of the user who runs the test away from its processes.
func (l *lab) isolate() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		prefix, _, _ := strings.Cut(name, "_")
		if slices.Contains([]string{"AWS", "KAFKA", "OTTLA", "RPK", "REDPANDA"}, prefix) {
			l.Setenv(name, "") // It restores the value after the test.
			l.Must(os.Unsetenv(name))
		}
	}
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED":   "true",
		"AWS_CONFIG_FILE":             l.write("aws-config", ""),
		"AWS_SHARED_CREDENTIALS_FILE": l.write("aws-credentials", ""),
		"LC_ALL":                      "C.UTF-8", // keytool takes passwords that are not ASCII as arguments
	} {
		l.Setenv(name, value)
	}
}

// write replaces a file atomically, and returns its path.
func (l *lab) write(name string, lines ...string) string {
	l.Must(os.WriteFile(l.File(name+".new"), []byte(strings.Join(lines, "\n")), 0o600))
	l.Must(os.Rename(l.File(name+".new"), l.File(name)))
	return l.File(name)
}

func (l *lab) address() (address string) {
	l.Must(harness.FreeAddresses(&address))
	return address
}

// try runs a program in the lab's directory, and returns its output and whether it has succeeded.
func (l *lab) try(program string, args ...string) (string, bool) {
	ctx, cancel := l.Step()
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = l.Dir
	out, err := cmd.CombinedOutput()
	l.Require(cmd.ProcessState != nil && ctx.Err() == nil, "%s did not run to its end: %v\n%s", cmd, err, out)
	return string(out), err == nil
}

// run is like try for a program that must succeed.
func (l *lab) run(program string, args ...string) string {
	out, ok := l.try(program, args...)
	l.Require(ok, "%s %s:\n%s", program, strings.Join(args, " "), out)
	return out
}

// startOttla runs a broker until the end of the test.
func (l *lab) startOttla(name string, o harness.Options) *harness.Broker {
	o.Binary = l.Binary
	o.Data = l.File(name)
	o.Log = l.File(name + ".log")
	b, err := harness.Start(l.Ctx, o)
	l.Must(err)
	l.Cleanup(b.Kill)
	return b
}
