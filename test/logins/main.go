// Command logins gives the same properties files to Apache Kafka's tools and to Ottla's. It then lets tokens expire
// under a watch and a copy. Run it in the root of the repository, after make build:
//
//	go run ./test/logins [-ottla BINARY] [-kafka]
//
// The server is Ottla, or Apache Kafka with -kafka. Both get the same security settings. The check needs Java, Maven,
// Node, npm and kcat. All servers are on loopback.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

const (
	runMax       = 20 * time.Minute // the timeout of the check, including downloads
	waitMax      = 2 * time.Minute  // the timeout of a command or a condition; it allows for a busy machine
	pollInterval = 250 * time.Millisecond
)

// lab is one run of the check. A failure exits the process, and the harness then kills its children.
type lab struct {
	ctx         context.Context
	binary, dir string
	kafka       bool // whether the server is Apache Kafka
	processes   []*harness.Process

	tokenURL   string
	plain, ssl string // the addresses of the server's listeners without SASL
	sasl, msk  *front
}

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` under test")
	kafka := flag.Bool("kafka", false, "use Apache Kafka as the server")
	flag.Parse()
	log.SetFlags(log.Ltime)
	log.SetOutput(os.Stdout)
	ctx, cancel := context.WithTimeout(context.Background(), runMax)
	defer cancel()
	l := &lab{ctx: ctx, kafka: *kafka}
	var err error
	l.dir, err = os.MkdirTemp("", "logins-")
	l.must(err)
	l.binary, err = filepath.Abs(*binary)
	l.must(err)
	l.isolate()

	l.createStores()
	l.startEndpoint()
	l.startServer()
	l.compareTools()
	l.checkKcat()
	l.checkExpiries()
	l.checkOwnIdentity()

	for _, p := range l.processes {
		p.Kill()
	}
	l.must(os.RemoveAll(l.dir))
	log.Print("passed")
}

// isolate keeps the settings and the AWS identity of the user who runs the check away from its processes.
func (l *lab) isolate() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		prefix, _, _ := strings.Cut(name, "_")
		if slices.Contains([]string{"AWS", "KAFKA", "OTTLA", "RPK", "REDPANDA"}, prefix) {
			l.must(os.Unsetenv(name))
		}
	}
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED":   "true",
		"AWS_CONFIG_FILE":             l.write("aws-config", ""),
		"AWS_SHARED_CREDENTIALS_FILE": l.write("aws-credentials", ""),
		"LC_ALL":                      "C.UTF-8", // keytool takes passwords that are not ASCII as arguments
	} {
		l.must(os.Setenv(name, value))
	}
}

func (l *lab) require(ok bool, format string, args ...any) {
	if !ok {
		log.Fatalf("FAILED: %s\nkept: %s", fmt.Sprintf(format, args...), l.dir)
	}
}

func (l *lab) must(err error) { l.require(err == nil, "%v", err) }

// await calls done until it reports true. Its text explains a timeout.
func (l *lab) await(event string, done func() (string, bool)) {
	for deadline := time.Now().Add(waitMax); ; timing.Sleep(l.ctx, pollInterval) {
		text, ok := done()
		if ok {
			return
		}
		l.require(l.ctx.Err() == nil && time.Now().Before(deadline), "gave up waiting for %s: %s", event, text)
	}
}

func (l *lab) file(name string) string { return filepath.Join(l.dir, name) }

// write replaces a file atomically, and returns its path.
func (l *lab) write(name string, lines ...string) string {
	l.must(os.WriteFile(l.file(name+".new"), []byte(strings.Join(lines, "\n")), 0o600))
	l.must(os.Rename(l.file(name+".new"), l.file(name)))
	return l.file(name)
}

func (l *lab) address() (address string) {
	l.must(harness.FreeAddresses(&address))
	return address
}

// try runs a program in the lab's directory, and returns its output and whether it has succeeded.
func (l *lab) try(program string, args ...string) (string, bool) {
	ctx, cancel := context.WithTimeout(l.ctx, waitMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = l.dir
	out, err := cmd.CombinedOutput()
	l.require(cmd.ProcessState != nil && ctx.Err() == nil, "%s did not run to its end: %v\n%s", cmd, err, out)
	return string(out), err == nil
}

// run is like try for a program that must succeed.
func (l *lab) run(program string, args ...string) string {
	out, ok := l.try(program, args...)
	l.require(ok, "%s %s:\n%s", program, strings.Join(args, " "), out)
	return out
}

// start runs a program until the end of the check.
func (l *lab) start(name string, cmd *exec.Cmd) *harness.Process {
	p, err := harness.StartProcess(cmd, l.file(name+".log"))
	l.must(err)
	l.processes = append(l.processes, p)
	return p
}

// startOttla runs a broker until the end of the check.
func (l *lab) startOttla(name string, o harness.Options) *harness.Broker {
	o.Binary = l.binary
	o.Data = l.file(name)
	o.Log = l.file(name + ".log")
	b, err := harness.Start(l.ctx, o)
	l.must(err)
	l.processes = append(l.processes, b.Process)
	return b
}
