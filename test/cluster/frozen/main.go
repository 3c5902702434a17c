// Command frozen freezes one of three brokers while librdkafka's producers and consumers run: first a plain broker, and
// in a second cluster the controller. check.py has the clients and the conditions. Run it in the root of the
// repository, after make build:
//
//	go run ./test/cluster/frozen [-ottla BINARY] [KEY=VALUE...]
//
// With the setting store.takeover.prompt.clients=false, it prints how long the clients wait on their own, and fails.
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
	"syscall"
	"time"

	"ottla/test/harness"
)

const (
	brokers = 3
	runMax  = 6 * time.Minute
	install = "test/compat/clients/python/confluent-kafka/install.sh"
	python  = "test/compat/.cache/confluent-kafka/bin/python"
)

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` to test")
	flag.Parse()
	for _, victim := range []string{"broker", "controller"} {
		if err := run(*binary, victim, flag.Args()); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("passed")
}

func run(binary, victim string, settings []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, runMax)
	defer cancel()
	if err := command(ctx, "bash", install); err != nil {
		return fmt.Errorf("failed to install the client: %w", err)
	}
	dir, err := os.MkdirTemp("", "frozen-")
	if err != nil {
		return err
	}
	cluster := &harness.Cluster{Binary: binary, Dir: dir, Store: filepath.Join(dir, "store")}
	if err := errors.Join(check(ctx, cluster, victim, settings), cluster.Close()); err != nil {
		return fmt.Errorf("%w\nkept: %s", err, dir)
	}
	return os.RemoveAll(dir)
}

func check(ctx context.Context, cluster *harness.Cluster, victim string, settings []string) error {
	settings = append([]string{fmt.Sprint("store.volumes=", brokers)}, settings...)
	args := []string{"test/cluster/frozen/check.py", victim}
	for range brokers {
		b, err := cluster.Add(ctx, settings...)
		if err != nil {
			return err
		}
		args = append(args, fmt.Sprint(b.Address, "=", b.Pid()))
	}
	if err := harness.AwaitSpread(ctx, cluster.Brokers, brokers); err != nil {
		return err
	}
	return command(ctx, python, args...)
}

func command(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
