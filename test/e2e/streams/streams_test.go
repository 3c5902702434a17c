//go:build e2e

package streams

import (
	"flag"
	"strings"
	"testing"
	"time"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

var (
	version = flag.String("kafka", harness.KafkaVersion, "the `version` of Kafka Streams and Apache Kafka")
	rounds  = flag.Int("rounds", 3, "the `number` of times that an instance and a broker are killed, except in the part short")
	waitMax = flag.Duration("wait", 3*time.Minute, "the longest `time` for one step")
)

func TestShort(t *testing.T)   { short(newTrial(t)) }
func TestSingle(t *testing.T)  { single(newTrial(t)) }
func TestCluster(t *testing.T) { cluster(newTrial(t)) }
func TestMigrate(t *testing.T) { migrate(newTrial(t)) }
func TestReplace(t *testing.T) { replace(newTrial(t)) }

// trial is one test.
type trial struct {
	*e2e.Test
	classPath string
}

// newTrial compiles the application.
func newTrial(test *testing.T) *trial {
	limits := e2e.Limits{Total: time.Duration(10+*rounds) * *waitMax, Wait: *waitMax, Poll: 250 * time.Millisecond}
	t := &trial{Test: e2e.New(test, limits)}
	jars, err := harness.KafkaStreamsClassPath(t.Ctx, *version)
	t.Must(err)
	t.classPath = t.Dir + ":" + jars
	t.CombinedOutput("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, "-d", t.Dir,
		"test/compat/ecosystem/streams/Orders.java")
	return t
}

// expect prints the output of a command, which must contain all the texts.
func (t *trial) expect(command, out string, texts ...string) {
	t.Logf("$ %s\n%s", command, strings.TrimSpace(out))
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Fatalf("the output lacks %q", text)
		}
	}
}

// java returns the command that runs a class.
func (t *trial) java(level string, args ...string) []string {
	return append([]string{
		"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=" + t.Dir,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=" + level, "-cp", t.classPath,
	}, args...)
}
