//go:build linux

// Command pods renders the Helm chart, and runs its pods as processes from the image. It stands in for the kubelet, the
// StatefulSet controller, kube-proxy and the cluster's DNS, with a cache of 30 s. It enforces no resource limits.
// Run it as root in the root of the repository, after make build:
//
//	go run ./test/release/deployed/pods [-ottla BINARY] [CHECK...]
//
// The checks single, full and access run by default. LONG_TESTS=1 adds rolling, outage and database, which needs
// PostgreSQL. They run concurrently, each in a separate network, and take about five minutes. The limit on
// pauses holds only on a machine that is not overloaded.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ottla/internal/base/fanout"
	"ottla/test/release/deployed/box"
)

// checkTimeMax is the timeout of one check.
const checkTimeMax = 12 * time.Minute

var checks = map[string]func(context.Context, *cluster) error{
	"single": checkSingle, "full": checkFull, "access": checkAccess, "rolling": checkRolling,
	"outage": checkOutage, "database": checkDatabase,
}

// tools are what all checks share.
type tools struct {
	helm  string
	image struct {
		Root, User, WorkingDir string
		Env, Entrypoint, Cmd   []string
	}
}

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` under test")
	helm := flag.String("helm", "test/release/deployed/helm.sh", "the `program` that renders the chart")
	flag.Parse()
	names := flag.Args()
	if len(names) == 0 {
		names = []string{"single", "full", "access"}
		if os.Getenv("LONG_TESTS") == "1" {
			names = slices.Sorted(maps.Keys(checks))
		}
	}
	if err := run(*binary, &tools{helm: *helm}, names); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func run(binary string, t *tools, names []string) error {
	for _, name := range names {
		if checks[name] == nil {
			return fmt.Errorf("%q is not one of the checks %v", name, slices.Sorted(maps.Keys(checks)))
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "ottla-pods-")
	if err != nil {
		return err
	}
	if err = t.unpack(ctx, binary, dir); err == nil {
		err = errors.Join(fanout.All(len(names), len(names), func(i int) error {
			return runCheck(ctx, &cluster{tools: t, name: names[i], dir: filepath.Join(dir, names[i])})
		})...)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe manifests and logs are in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

func (t *tools) unpack(ctx context.Context, binary, dir string) error {
	commands := [][]string{
		{"go", "-C", "release", "build", "-o", dir + "/release", "."},
		{dir + "/release", "-unpack", dir + "/image", binary},
	}
	for _, args := range commands {
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", args, err, out)
		}
	}
	t.image.Root = dir + "/image/rootfs"
	config, err := os.ReadFile(dir + "/image/config.json")
	if err != nil {
		return err
	}
	return json.Unmarshal(config, &t.image)
}

func runCheck(ctx context.Context, k *cluster) (err error) {
	started := time.Now()
	ctx, cancel := context.WithTimeout(ctx, checkTimeMax)
	defer cancel()
	ctx, k.fail = context.WithCancelCause(ctx)
	if k.network, err = box.NewNetwork(); err != nil {
		return err
	}
	k.closeDatabase = func() {}
	defer func() { cancel(); k.network.Close(); k.closeDatabase() }()
	if err = errors.Join(os.Mkdir(k.dir, 0o755), k.start(ctx)); err == nil {
		err = checks[k.name](ctx, k)
	}
	pods := len(k.allPods())
	if err == nil {
		err = fanout.UntilError(pods, pods, func(i int) error { return k.deletePod(ctx, i) })
	}
	if err = errors.Join(context.Cause(ctx), err); err != nil {
		k.logf("failed: %v", err)
		return fmt.Errorf("the check %s has failed", k.name)
	}
	k.logf("ok after %s", time.Since(started).Round(time.Second))
	return nil
}
