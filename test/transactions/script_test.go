package transactions

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/config"
	"ottla/internal/disk"
	"ottla/internal/longtest"
	"ottla/internal/node"
)

var (
	kafka   = flag.String("kafka", "", "`address` of an Apache Kafka to run the scripts against, instead of Ottla")
	restart = flag.String("restart", "", "shell `command` that restarts the broker at -kafka")
)

func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		addr, again := *kafka, restartKafka
		if addr == "" {
			if name == "prepared" {
				t.Skip("Ottla completes such a transaction")
			}
			if name == "exhaustion" && !longtest.Enabled() {
				t.Skip("requests 130,000 epochs; set LONG_TESTS=1")
			}
			addr, again = startOttla(t)
		}
		s, err := Open(t.Context(), addr, fmt.Sprintf(".%s.%x", name, time.Now().UnixMilli()))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		s.Restart = again
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			text, err := s.Run(t.Context(), d)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			return text
		})
	})
}

func restartKafka(ctx context.Context) (addr string, err error) {
	if *restart == "" {
		return "", errors.New("this script needs -restart")
	}
	if out, err := exec.CommandContext(ctx, "bash", "-c", *restart).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return *kafka, nil
}

// startOttla starts a broker with the settings under which Apache Kafka's responses were recorded. The returned
// function simulates kill -9 and restarts the broker.
func startOttla(t *testing.T) (addr string, again func(context.Context) (addr string, err error)) {
	c, err := config.Load(config.Input{Set: []string{
		"listeners=127.0.0.1:0", "http.listener=127.0.0.1:0", "log.dirs=data", "log.free.disk.min.bytes=0", "auto.create.topics.enable=false",
		"group.initial.rebalance.delay.ms=0", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
	}})
	if err != nil {
		t.Fatal(err)
	}
	fs, n := disk.NewMem(), (*node.Node)(nil)
	again = func(context.Context) (string, error) {
		if n != nil {
			n.Kill()
		}
		started, err := node.Start(t.Context(), node.Options{Config: c, FS: fs, Killable: true})
		if n = started; err != nil {
			return "", err
		}
		return n.Addr(), nil
	}
	t.Cleanup(func() {
		if n != nil {
			n.Kill()
		}
	})
	if addr, err = again(t.Context()); err != nil {
		t.Fatal(err)
	}
	return addr, again
}
