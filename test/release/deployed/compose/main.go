//go:build linux

// Command compose starts the built images as Docker Compose and Testcontainers would, in namespaces and without a
// container engine. Run it as root, in the root of the repository, after make build:
//
//	go run ./test/release/deployed/compose [-ottla BINARY] [-run REGEXP]
//	go run ./test/release/deployed/compose [-ottla BINARY] -foreign FILE...
//
// It runs the services of testdata/services.yaml, the steps of Testcontainers for Java, Go and Node, and both files in
// deploy. LONG_TESTS=1 also requires that the image is ready within a second, that health checks fail without a
// broker, and that the cluster survives the replacement of each container.
//
// With -foreign, it runs the Kafka service of each file instead, with only the image changed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"

	"ottla/internal/base/longtest"
	"ottla/test/release/deployed/box"
)

const (
	checkMax = 2 * time.Minute // the timeout of one check; it allows for a busy machine
	parallel = 3               // checks that run at the same time
	readyMax = time.Second
)

var (
	binary  = flag.String("ottla", "bin/ottla", "the `binary` for the images")
	only    = flag.String("run", "", "run only the checks whose names match this `regexp`")
	foreign = flag.Bool("foreign", false, "run the Kafka services of the Compose files in the arguments")
)

// lab holds what all checks share.
type lab struct {
	temp           string
	minimal, kafka *image
}

type check struct {
	name  string
	run   func(context.Context) error
	alone bool // whether it measures time
}

func main() {
	flag.Parse()
	if *foreign != (flag.NArg() > 0) {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "compose:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	network, err := box.NewNetwork() // Fail early where namespaces are not permitted.
	if err != nil {
		return err
	}
	network.Close()
	syscall.Umask(0o022) // The images' users must be able to read the mounted files.
	l := &lab{}
	if l.temp, err = os.MkdirTemp("", "compose-"); err != nil {
		return err
	}
	defer os.RemoveAll(l.temp)
	if err := l.unpack(ctx, *binary); err != nil {
		return err
	}
	list := l.ownChecks
	if *foreign {
		list = l.foreignChecks
	}
	checks, err := list(ctx)
	if err != nil {
		return err
	}
	return runChecks(ctx, slices.DeleteFunc(checks, func(c check) bool { return !selected.MatchString(c.name) }))
}

func (l *lab) foreignChecks(ctx context.Context) (checks []check, err error) {
	files, err := readFiles(ctx, flag.Args()...)
	for i, f := range files {
		run := func(ctx context.Context) error { return l.checkForeign(ctx, f) }
		checks = append(checks, check{name: flag.Arg(i), run: run})
	}
	return checks, err
}

func (l *lab) ownChecks(ctx context.Context) (checks []check, err error) {
	dir := filepath.Join(l.temp, "fixtures")
	clientTLS, err := writeFixtures(dir)
	if err != nil {
		return nil, err
	}
	files, err := readFiles(ctx, filepath.Join(dir, "services.yaml"), "deploy/compose.yaml",
		"deploy/compose-cluster.yaml")
	if err != nil {
		return nil, err
	}
	add := func(name string, run func(context.Context) error) {
		checks = append(checks, check{name: name, run: run})
	}
	long := longtest.Enabled()
	add("deploy/compose-cluster.yaml", func(ctx context.Context) error { return l.checkCluster(ctx, files[2], long) })
	add("deploy/compose.yaml", func(ctx context.Context) error { return l.checkSingle(ctx, files[1]) })
	own, wants := files[0], expectations(clientTLS)
	names := slices.Sorted(maps.Keys(own.Services))
	if !slices.Equal(names, slices.Sorted(maps.Keys(wants))) {
		return nil, errors.New("services.yaml and the expectations in services.go name different services")
	}
	for _, name := range names {
		add("service/"+name, func(ctx context.Context) error { return l.checkService(ctx, own, name, wants[name]) })
		if long && (name == "defaults" || own.Services[name].Healthcheck.Test != nil) {
			add("unhealthy/"+name, func(ctx context.Context) error { return l.checkUnhealthy(ctx, own, name) })
		}
	}
	for name, m := range map[string]module{
		"java-apache": javaModule("/etc/kafka/docker/run"), "java-confluent": javaModule("/etc/confluent/docker/run"),
		"go": goModule(), "node-kraft": nodeModule(false), "node-zookeeper": nodeModule(true),
	} {
		add("testcontainers/"+name, func(ctx context.Context) error { return l.checkModule(ctx, m) })
	}
	return append(checks, check{
		name:  "ready",
		alone: true,
		run: func(ctx context.Context) error {
			starts := longtest.Or(1, 9)
			took, err := l.timeToReady(ctx, own, starts)
			if err != nil {
				return err
			}
			fmt.Printf("the image is ready after %d ms (median of %d)\n", took.Milliseconds(), starts)
			if long && took > readyMax {
				return fmt.Errorf("the limit is %s", readyMax)
			}
			return nil
		},
	}), nil
}

func runChecks(ctx context.Context, checks []check) error {
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		passed int
	)
	slots := make(chan struct{}, parallel)
	for _, c := range checks {
		if c.alone {
			wg.Wait()
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, checkMax)
			defer cancel()
			start := time.Now()
			err := c.run(ctx)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				fmt.Printf("FAILED %s: %v\n", c.name, err)
				return
			}
			passed++
			fmt.Printf("ok     %s (%.1f s)\n", c.name, time.Since(start).Seconds())
		})
	}
	wg.Wait()
	if passed < len(checks) || passed == 0 {
		return fmt.Errorf("%d of %d checks passed", passed, len(checks))
	}
	fmt.Printf("all %d checks passed\n", passed)
	return nil
}
