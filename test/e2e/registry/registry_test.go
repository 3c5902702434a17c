//go:build e2e

package registry

import (
	"flag"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const (
	waitMax = 2 * time.Minute
	here    = "test/e2e/registry/"
	cache   = "test/compat/.cache/registry/"
)

var duration = flag.Duration("for", 3*time.Second,
	"the least duration of the load in failover, and of each round in speed")

func TestClients(t *testing.T)  { newLab(t).clients() }
func TestIndexes(t *testing.T)  { newLab(t).indexes() }
func TestFailover(t *testing.T) { newLab(t).failover() }
func TestAvro(t *testing.T)     { newLab(t).avro() }
func TestMemory(t *testing.T)   { newLab(t).memory() }
func TestKarapace(t *testing.T) { newLab(t).karapace() }
func TestSpeed(t *testing.T)    { newLab(t).speed() }

// lab is one test.
type lab struct {
	*e2e.Test
	cases []byte // the content of schemas.json
}

// current is the running test. It exists for must, because a method cannot have a type parameter.
var current atomic.Pointer[lab]

func newLab(t *testing.T) *lab {
	limits := e2e.Limits{Total: 20 * time.Minute, Wait: waitMax, Poll: 100 * time.Millisecond}
	l := &lab{Test: e2e.New(t, limits), cases: casesText}
	current.Store(l)
	return l
}

// Must adds the registry's response to the failure.
func (l *lab) Must(err error) {
	if err != nil {
		l.Helper()
		l.Fatalf("%s", describe(err))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		l := current.Load()
		l.Helper()
		l.Must(err)
	}
	return value
}

// keep kills a server at the end of the test. It must not exit by itself before.
func (l *lab) keep(p *harness.Process) {
	l.Cleanup(func() {
		if !p.Alive() && !p.Stopped() {
			l.Error(p.Failure("has exited by itself", p.Wait()))
		}
		p.Kill()
	})
}

// run runs a command, and returns its standard output.
func (l *lab) run(input string, command ...string) string {
	cmd := exec.CommandContext(l.Ctx, command[0], command[1:]...)
	var notes strings.Builder
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &notes
	out, err := cmd.Output()
	l.Require(err == nil, "%s: %v\n%s%s", strings.Join(command, " "), err, out, &notes)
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
	s.Broker = must(harness.Start(l.Ctx, harness.Options{
		Binary: l.Binary,
		Data:   filepath.Join(l.Dir, name),
		Log:    filepath.Join(l.Dir, name+".log"),
		Store:  store,
		Settings: append([]string{
			"schema.registry.listener=" + address, "log.free.disk.min.bytes=0", "offsets.topic.num.partitions=1",
		}, settings...),
	}))
	l.keep(s.Process)
	return s
}

const registryOff = "schema.registry.listener=off"

// restart kills a broker, and starts it again with more settings.
func (l *lab) restart(s *server, settings ...string) {
	s.Settings = append(s.Settings, settings...)
	s.Broker = must(s.Restart(l.Ctx))
	l.keep(s.Process)
}

func (l *lab) ottla(s *server, input string, args ...string) string {
	return l.run(input, append(append([]string{l.Binary}, args...), "-b", s.Address)...)
}

func (s *server) kafka(opts ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(opts, kgo.SeedBrokers(s.Address))...))
}
