// Command registry checks the built-in schema registry against other people's clients, checkers and registries. Run it
// in the root of the repository, after make build:
//
//	go run ./test/registry [-ottla BINARY] [-for DURATION] PART...
//
// The parts are:
//
//	clients   Confluent's Python and JavaScript serializers and franz-go, through an evolution and a refused change
//	indexes   Python's Protobuf serializer with many generated files that have maps; clients includes a few
//	failover  concurrent registrations through three brokers, while the leader is killed
//	avro      generated pairs of Avro schemas, and damaged schemas, against Avro's Java library
//	memory    the memory and the start of a broker with 100,000 versions
//	karapace  a move from Karapace and back
//	speed     lookups by id, beside Karapace
//
// The last two need Karapace's source; see prepare.sh. All servers are on loopback.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

const (
	runMax  = 20 * time.Minute // the timeout of the check, including downloads
	waitMax = 2 * time.Minute  // the timeout of a condition; it allows for a busy machine
	here    = "test/registry/"
	cache   = "test/compat/.cache/registry/"
)

// lab is one run of the check. A failure exits the process, and the harness then kills its children.
type lab struct {
	ctx         context.Context
	binary, dir string
	duration    time.Duration
	cases       []byte // the content of schemas.json
	processes   []*harness.Process
}

func main() {
	l := &lab{}
	flag.StringVar(&l.binary, "ottla", "bin/ottla", "the `binary` under test")
	flag.DurationVar(&l.duration, "for", 3*time.Second,
		"the least duration of the load in failover, and of each round in speed")
	flag.Parse()
	log.SetFlags(log.Ltime)
	log.SetOutput(os.Stdout)
	var cancel context.CancelFunc
	l.ctx, cancel = context.WithTimeout(context.Background(), runMax)
	defer cancel()
	parts := map[string]func(){
		"clients":  l.clients,
		"indexes":  l.indexes,
		"failover": l.failover,
		"avro":     l.avro,
		"memory":   l.memory,
		"karapace": l.karapace,
		"speed":    l.speed,
	}
	l.require(flag.NArg() > 0, "specify at least one part")
	for _, name := range flag.Args() {
		l.require(parts[name] != nil, "there is no part %s", name)
		l.dir = must(os.MkdirTemp("", "registry-"))
		l.cases = casesText
		parts[name]()
		for _, p := range l.processes {
			l.require(p.Alive() || p.Stopped(), "a server has exited by itself")
			p.Kill()
		}
		l.must(os.RemoveAll(l.dir))
		log.Print(name, ": passed")
	}
}

func (l *lab) require(ok bool, format string, args ...any) {
	if !ok {
		log.Fatalf("FAILED: %s\nkept: %s", fmt.Sprintf(format, args...), l.dir)
	}
}

func (l *lab) must(err error) {
	if err != nil {
		l.require(false, "%s", describe(err))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		_ = log.Output(2, "FAILED: "+describe(err))
		os.Exit(1)
	}
	return value
}

// await calls try until it succeeds.
func (l *lab) await(event string, try func() error) {
	for deadline := time.Now().Add(waitMax); ; timing.Sleep(l.ctx, 100*time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		l.require(l.ctx.Err() == nil && time.Now().Before(deadline), "gave up waiting for %s: %v", event, err)
	}
}

// run runs a command, and returns its standard output.
func (l *lab) run(input string, command ...string) string {
	cmd := exec.CommandContext(l.ctx, command[0], command[1:]...)
	var notes strings.Builder
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &notes
	out, err := cmd.Output()
	l.require(err == nil, "%s: %v\n%s%s", strings.Join(command, " "), err, out, &notes)
	return string(out)
}

func (l *lab) prepare(peer string) { l.run("", "bash", here+"prepare.sh", peer) }

// server is a broker, or Karapace, with a client of its registry.
type server struct {
	*harness.Broker
	*sr.Client
	url string
}

func freeAddress() string { return must(harness.FreeAddress()).String() }

func newServer(address string) *server {
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
	return &server{
		Client: must(sr.NewClient(sr.URLs("http://"+address), sr.HTTPClient(client))),
		url:    "http://" + address,
	}
}

// start starts a broker. Its registry is on unless the settings turn it off.
func (l *lab) start(name, store string, settings ...string) *server {
	address := freeAddress()
	s := newServer(address)
	s.Broker = must(harness.Start(l.ctx, harness.Options{
		Binary: l.binary,
		Data:   filepath.Join(l.dir, name),
		Log:    filepath.Join(l.dir, name+".log"),
		Store:  store,
		Settings: append([]string{
			"schema.registry.listener=" + address, "log.free.disk.min.bytes=0", "offsets.topic.num.partitions=1",
		}, settings...),
	}))
	l.processes = append(l.processes, s.Process)
	return s
}

const registryOff = "schema.registry.listener=off"

// restart kills a broker, and starts it again with more settings.
func (l *lab) restart(s *server, settings ...string) {
	s.Settings = append(s.Settings, settings...)
	s.Broker = must(s.Restart(l.ctx))
	l.processes = append(l.processes, s.Process)
}

func (l *lab) ottla(s *server, input string, args ...string) string {
	return l.run(input, append(append([]string{l.binary}, args...), "-b", s.Address)...)
}

func (s *server) kafka(opts ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(opts, kgo.SeedBrokers(s.Address))...))
}
