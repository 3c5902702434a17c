// Command stores checks Ottla on the emulators of Google Cloud Storage and Azure Blob Storage.
//
//	go run ./test/cluster/stores [-ottla BINARY] [-stores gcs,azure] SECTION...
//
// The sections are:
//
//	probe   ottla cluster probe must pass through the faults of package flaky
//	import  an export from S3 is imported through these faults, and a broker must then serve the same records
//	cost    a commit may take as many requests as on S3, and 1.2 times the broker's processor time
//
// The logs go to a temporary directory, which is kept after a failure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/cluster/flaky"
	"ottla/test/harness"
)

const (
	topic = "orders"
	// sectionMax is the timeout of a section. It includes the installation of the servers.
	sectionMax = 20 * time.Minute
)

// run holds the options and the servers of a section.
type run struct {
	ottla, dir string
	kinds      []string
	commits    int
	cleanUps   []func()
}

var sections = map[string]func(*run, context.Context) error{
	"probe": (*run).probe, "import": (*run).importFromS3, "cost": (*run).compareCost,
}

func main() {
	ottla := flag.String("ottla", "bin/ottla", "the `binary`")
	kinds := flag.String("stores", "gcs,azure", "the comma-separated `kinds` of stores")
	commits := flag.Int("commits", 3000, "the `number` of commits that cost measures on each store")
	flag.Parse()
	if flag.NArg() == 0 || *commits <= 0 {
		fmt.Fprintln(os.Stderr, "stores: name a section (probe, import or cost); -commits must be above 0")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := 0
	for _, name := range flag.Args() {
		r := &run{ottla: *ottla, kinds: strings.Split(*kinds, ","), commits: *commits}
		if err := r.section(ctx, name); err != nil {
			fmt.Fprintf(os.Stderr, "stores: %s: %v\n", name, err)
			code = 1
		}
	}
	stop()
	os.Exit(code)
}

func (r *run) section(ctx context.Context, name string) (err error) {
	if sections[name] == nil {
		return errors.New("there is no such section")
	}
	if r.dir, err = os.MkdirTemp("", "stores-"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sectionMax)
	defer cancel()
	err = sections[name](r, ctx)
	for _, cleanUp := range r.cleanUps {
		cleanUp()
	}
	if err != nil {
		return fmt.Errorf("%w\nkept: %s", err, r.dir)
	}
	return os.RemoveAll(r.dir)
}

// startStore starts a store. The processes that start before the next store get its settings.
func (r *run) startStore(ctx context.Context, kind string, faults flaky.Rates) (*harness.Store, error) {
	s, err := harness.StartStore(ctx, harness.StoreOptions{Kind: kind, Dir: filepath.Join(r.dir, kind), Faults: faults})
	if err == nil {
		r.cleanUps = append(r.cleanUps, s.Kill)
	}
	return s, err
}

// startBroker starts a broker on a store, and returns it with a client that writes and reads the topic.
func (r *run) startBroker(
	ctx context.Context, s *harness.Store, o harness.Options,
) (*harness.Broker, *kgo.Client, error) {
	o.Binary = r.ottla
	o.Store = s.Location
	o.Data = filepath.Join(s.Dir, "local")
	o.Log = filepath.Join(s.Dir, "broker.log")
	b, err := harness.Start(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	r.cleanUps = append(r.cleanUps, b.Kill)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.DisableClientMetrics())
	if err == nil {
		r.cleanUps = append(r.cleanUps, client.Close)
	}
	return b, client, err
}

func createTopic(ctx context.Context, client *kgo.Client, partitions int32) error {
	_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, topic)
	return err
}

// command runs a subcommand of ottla cluster on a store, and prints its output.
func (r *run) command(ctx context.Context, s *harness.Store, args ...string) error {
	cmd := exec.CommandContext(ctx, r.ottla,
		slices.Concat([]string{"cluster"}, args, []string{"--store", s.Location})...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", cmd, err)
	}
	return nil
}

// probe repeats the probe until it has met each fault.
func (r *run) probe(ctx context.Context) error {
	for _, kind := range r.kinds {
		s, err := r.startStore(ctx, kind, flaky.Usual())
		if err != nil {
			return err
		}
		for len(s.Proxy.Missing()) > 0 {
			if err := r.command(ctx, s, "probe"); err != nil {
				return err
			}
		}
		fmt.Printf("%s: the probe has passed; %s\n", kind, s.Proxy)
	}
	return nil
}
