package main

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"ottla/internal/base/longtest"
	"ottla/test/harness/faults"
)

// TestMain runs a deliberately faulty broker instead of the tests if the first argument is "serve". The test binary can
// then stand in for ottla.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "serve" {
		longtest.RunWaiting(m)
		return
	}
	if err := serveForgetfully(os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func serveForgetfully(args []string) error {
	flags := flag.NewFlagSet("serve", flag.ExitOnError)
	listen, data, store := flags.String("listen", "", ""), flags.String("data", "", ""), flags.String("store", "", "")
	flags.String("http", "", "")
	flags.String("set", "", "")
	_ = flags.Parse(args) // Parse exits the process on an error.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	dir := cmp.Or(*store, *data)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// The lock is held until the process exits. Other brokers on the same directory stand by until then.
	fmt.Println("stands by")
	lock, err := syscall.Open(filepath.Join(dir, "lock"), syscall.O_CREAT|syscall.O_RDWR, 0o600)
	if err == nil {
		err = syscall.Flock(lock, syscall.LOCK_EX)
	}
	if err == nil {
		port := int(netip.MustParseAddrPort(*listen).Port())
		_, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.DataDir(filepath.Join(dir, "data")))
	}
	if err == nil {
		<-ctx.Done()
	}
	return err
}

// TestForgetfulBroker checks that txncheck detects brokers that keep their data across a kill, but then treat committed
// transactions as aborted. It tests a single broker and a cluster.
func TestForgetfulBroker(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"alone":   nil,
		"cluster": {"-store", "dir", "-check-store=false", "-fault", "kill", "-fault", "kill-all", "-fault", "kill-next", "-fault", "terminate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "cluster" && !longtest.Enabled() {
				t.Skip("needs LONG_TESTS=1")
			}
			var b bytes.Buffer
			code := run(t.Context(), append(args, "-ottla", os.Args[0], "-for", "6s", "-clients", "4", "-seed", "1", "-transaction-timeout", "1s", "-kill-every", "1s"), &b, &b)
			t.Log(b.String())
			if code != faults.CodeAnomalies || !regexp.MustCompile(`was killed [1-9]`).Match(b.Bytes()) || !regexp.MustCompile(`(?m)^(lost write|torn read|skipped read): `).Match(b.Bytes()) {
				t.Fatalf("code %d, want %d, after kills, with writes that are lost, torn or skipped", code, faults.CodeAnomalies)
			}
			if err := os.RemoveAll(regexp.MustCompile(`(?m)^kept: (.*)`).FindStringSubmatch(b.String())[1]); err != nil {
				t.Error(err)
			}
		})
	}
}
