package advice

import (
	"fmt"
	"math"
	"regexp"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// value is an option's argument with what parts it from its option. One that begins with a dash would be taken for an option.
func value(name string) string {
	if strings.HasPrefix(name, "-") {
		return "=" + phrase.ShellWordASCII(name)
	}
	return " " + phrase.ShellWordASCII(name)
}

// unknown stands for a value that only the administrator knows: a variable of the shell. Until it is set the shell runs nothing and
// prints what is missing. Both arguments are ours: plain letters, no quotes, no braces.
func unknown(variable, what string) string { return `"${` + variable + ":?" + what + `}"` }

// comments makes lines that a shell skips out of sentences.
func comments(sentences ...string) string {
	var out strings.Builder
	for _, s := range sentences {
		out.WriteString("# " + strings.Join(strings.Fields(s), " ") + "\n")
	}
	return out.String()
}

// lines joins commands, each of which runs by itself.
func lines(commands ...string) string {
	var out []string
	for _, c := range commands {
		if c = strings.TrimRight(c, "\n"); c != "" {
			out = append(out, c)
		}
	}
	return strings.Join(out, "\n")
}

// topicPattern is a topic's name where Kafka's scripts take a regular expression: payments.audit would also be paymentsXaudit.
func topicPattern(name string) string { return regexp.QuoteMeta(name) }

// shell writes the command lines for one cluster. Those with the name of one of Kafka's scripts begin with this program, which does the same
// without Java: images of containers lack the scripts, and a machine that is short of memory cannot run them.
type shell struct {
	bootstrap string // quoted; a variable of the shell where no address is known
	login     string // " --command-config FILE", or nothing
	given     evidence.Given
}

func NewShell(s *evidence.Scan) shell {
	sh := shell{bootstrap: " " + unknown("BROKER", "HOST:9092 of a running broker"), given: s.Given}
	if servers := strings.Join(s.Bootstrap, ","); servers != "" {
		sh.bootstrap = value(servers)
	}
	if s.Given.ClientConfig != "" {
		sh.login = " --command-config" + value(s.Given.ClientConfig)
	}
	return sh
}

// kafka is a call of one of Kafka's scripts on this cluster.
func (sh *shell) kafka(script, arguments string) string {
	return "ottla " + script + " --bootstrap-server" + sh.bootstrap + sh.login + " " + arguments
}

func (sh *shell) Configs(arguments string) string { return sh.kafka("kafka-configs.sh", arguments) }
func (sh *shell) topics(arguments string) string  { return sh.kafka("kafka-topics.sh", arguments) }

// connection are the options with which this program finds the cluster.
func (sh *shell) connection() string {
	s := " -b" + sh.bootstrap
	if sh.given.ClientConfig != "" {
		s += " --config" + value(sh.given.ClientConfig)
	}
	return s
}

// look judges the cluster again, with what this program was told.
func (sh *shell) look() string {
	command := "ottla investigate" + sh.connection()
	if sh.given.HeapBytes > 0 {
		command += " --heap " + jvmSize(float64(sh.given.HeapBytes))
	}
	if sh.given.Version != "" {
		command += " --kafka-version" + value(sh.given.Version)
	}
	return command + sh.brokerConfigs()
}

// lookMeasured is look with the heaps that were measured so far. Other commands omit them, because they run after a
// remedy has changed the heaps.
func (sh *shell) lookMeasured() string {
	command := sh.look()
	for _, assignment := range sh.given.HeapsUsed.Assignments() {
		command += " --heap-used" + value(assignment)
	}
	return command
}

// brokerConfigs returns the flags that repeat the given broker settings.
func (sh *shell) brokerConfigs() (flags string) {
	for _, assignment := range sh.given.BrokerConfigs.Assignments() {
		flags += " --broker-config" + value(assignment)
	}
	return flags
}

// follow is look, compared with the scan that this verdict is on, where that was kept.
func (sh *shell) follow() string {
	if sh.given.Recorded == "" {
		return sh.look()
	}
	return sh.look() + " --verify-fix" + value(sh.given.Recorded)
}

// underReplicated lists the partitions that a restart of a broker would put at risk.
func (sh *shell) underReplicated() string {
	return sh.topics("--describe --under-replicated-partitions")
}

// jvmSize writes a size as -Xmx and --heap take it, in MiB, rounded up.
func jvmSize(bytes float64) string { return fmt.Sprintf("%.0fm", math.Ceil(bytes/(1<<20))) }
