// Command console drives headless Chromium through the web console as a user would, on an empty broker, a busy one,
// and one with authentication. It also resolves an incident through ottla console --listen behind nginx. With
// LONG_TESTS=1 it does the same on Apache Kafka. Run it in the root of the repository, after make build:
//
//	go run ./test/e2e/console [-ottla BINARY] [-pictures DIRECTORY] [-measure] [-schemas] [-sso]
//
// With THROUGH=2, each broker is broker 2 of a cluster; see harness.Target.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

const (
	startMax = 2 * time.Minute // timeout for a broker or a console to start
	walkMax  = 10 * time.Minute
)

var (
	ottla    = flag.String("ottla", "bin/ottla", "the `binary`")
	pictures = flag.String("pictures", "", "save a picture of each page in this `directory`")
	measures = flag.Bool("measure", false, "run measure.sh instead of the walk")
)

// session holds the processes of one run, and their directory.
type session struct {
	dir       string
	processes []*harness.Process
	targets   []*harness.Target
	incidents []incident
}

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "console-")
	if err != nil {
		log.Fatal(err)
	}
	s := &session{dir: dir}
	if *measures {
		err = s.measure(ctx)
	} else if *onlySchemas {
		err = s.schemas(ctx)
	} else if *onlySSO {
		err = s.signOn(ctx)
	} else {
		err = s.walk(ctx)
	}
	for _, p := range s.processes {
		p.Kill()
	}
	for _, t := range s.targets {
		err = errors.Join(err, t.Crashed())
		t.Kill()
	}
	if err != nil {
		log.Fatalf("%v\nkept: %s", err, dir)
	}
	_ = os.RemoveAll(dir) // A failed cleanup does not fail the test.
}

// run splits a command line at spaces, and runs it with additional environment variables.
func run(ctx context.Context, line string, env ...string) error {
	words := strings.Fields(line)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = append(append(os.Environ(), "OTTLA="+*ottla), env...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}

func (s *session) measure(ctx context.Context) error {
	b, err := s.broker(ctx, "ottla", "PLAINTEXT", harness.Options{})
	if err != nil {
		return err
	}
	return run(ctx, "bash test/e2e/console/measure.sh",
		"BOOTSTRAP="+b.Address, "CONSOLE=http://"+b.HTTP, fmt.Sprint("BROKER_PID=", b.Pid()), "WORK="+s.dir)
}

func (s *session) walk(ctx context.Context) error {
	err := run(ctx, "bash test/e2e/console/prepare.sh tools")
	if err != nil {
		return err
	}
	var kafkaConsole string
	if os.Getenv("LONG_TESTS") == "1" {
		if err := s.schemas(ctx); err != nil {
			return err
		}
		if kafkaConsole, err = s.kafka(ctx); err != nil {
			return err
		}
	}
	plain, err := s.broker(ctx, "ottla", "PLAINTEXT", harness.Options{})
	if err != nil {
		return err
	}
	if err := s.fill(ctx, plain.Address); err != nil {
		return err
	}
	if err := run(ctx, "bash test/e2e/console/prepare.sh troubles", "BOOTSTRAP="+plain.Address); err != nil {
		return err
	}
	empty, err := s.broker(ctx, "empty", "PLAINTEXT", harness.Options{})
	if err != nil {
		return err
	}
	secured, err := s.broker(ctx, "secured", "SASL_PLAINTEXT", harness.Options{
		Env: []string{"OTTLA_BOOTSTRAP_USER=admin:admin"},
		Settings: []string{
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"console.hosts=" + proxyHost,
		},
	}, asAdmin)
	if err != nil {
		return err
	}
	if err := run(ctx, "bash test/e2e/console/prepare.sh accounts", "BOOTSTRAP="+secured.Address); err != nil {
		return err
	}
	if err := s.stageIncident(ctx, "ottla", secured.Address); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, walkMax)
	defer cancel()
	proxied, err := s.nginx(ctx, secured.HTTP)
	if err != nil {
		return err
	}
	env := []string{
		"OTTLA_CONSOLE=http://" + plain.HTTP + "/", "SECURED_CONSOLE=" + proxied, "KAFKA_CONSOLE=" + kafkaConsole,
		"PICTURES=" + *pictures,
	}
	env = append(env, "EMPTY_CONSOLE=http://"+empty.HTTP+"/")
	for _, i := range s.incidents {
		env = append(env, strings.ToUpper(i.name)+"_TEAM_CONSOLE="+i.url)
	}
	if err := run(ctx, "node test/compat/.cache/console/walk.mjs", env...); err != nil {
		return err
	}
	for _, i := range s.incidents {
		err = errors.Join(err, i.verify(ctx))
	}
	return err
}

// broker starts a broker with its console, and with one listener of the given protocol.
func (s *session) broker(
	ctx context.Context, name, protocol string, o harness.Options, login ...kgo.Opt,
) (*harness.Target, error) {
	if err := harness.FreeAddresses(&o.Address, &o.HTTP); err != nil {
		return nil, err
	}
	o.Binary = *ottla
	o.Listeners = append([]string{protocol + "://" + o.Address}, o.Listeners...)
	o.Data = filepath.Join(s.dir, name)
	o.Log = filepath.Join(s.dir, name+".log")
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	t, err := harness.NewTarget(o)
	if err != nil {
		return nil, err
	}
	s.targets = append(s.targets, t)
	return t, t.Start(ctx, login...)
}

// kafka starts and fills Apache Kafka, and returns the URL of a console for it.
func (s *session) kafka(ctx context.Context) (url string, err error) {
	var secured string
	if err := harness.FreeAddresses(&secured); err != nil {
		return "", err
	}
	k, err := harness.NewKafka(ctx, harness.KafkaOptions{
		Dir:       filepath.Join(s.dir, "kafka"),
		JVM:       []string{"-Xmx256m"},
		Listeners: []string{"SASL_PLAINTEXT://" + secured},
		Users:     []string{"admin:admin"},
		Settings: append([]string{
			"sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
		}, harness.KafkaSmall...),
	})
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*startMax)
	defer cancel()
	if err := k.Start(ctx); err != nil {
		return "", err
	}
	s.processes = append(s.processes, k.Process)
	if err := s.fill(ctx, k.Address); err != nil {
		return "", err
	}
	if err := s.stageIncident(ctx, "kafka", secured); err != nil {
		return "", err
	}
	console, err := s.start("console", "-b", k.Address, "--allow-changes")
	if err != nil {
		return "", err
	}
	line, err := console.Await(ctx, "http://")
	return strings.TrimSpace(line.Text), err
}

// fill creates a topic of orders and a lagging group on a broker, and starts a producer leak.
func (s *session) fill(ctx context.Context, address string) error {
	if err := run(ctx, "bash test/e2e/console/prepare.sh orders", "BOOTSTRAP="+address); err != nil {
		return err
	}
	_, err := s.start("storm", "--mode", "faithful", "--rate", "40", "--max-seconds", "280",
		"--topic", "ottla-storm-mails", "--quiet", "-b", address)
	return err
}

// start runs a command of ottla in the background.
func (s *session) start(args ...string) (*harness.Process, error) {
	p, err := harness.StartProcess(exec.Command(*ottla, args...), filepath.Join(s.dir, args[0]+".log"))
	if err == nil {
		s.processes = append(s.processes, p)
	}
	return p, err
}
