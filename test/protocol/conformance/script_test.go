package conformance

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/test/harness"
)

var (
	kafka       = flag.String("kafka", "", "`address` of an Apache Kafka to run the scripts against, instead of Ottla")
	restart     = flag.String("restart", "", "shell `command` that restarts the broker at -kafka")
	ottlaBinary = flag.String("ottla", "../../../bin/ottla", "the `binary` for a cluster; used only if THROUGH is set")
)

// recordedSettings are the settings under which Apache Kafka's responses were recorded.
var recordedSettings = []string{
	"auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
}

func TestTransactions(t *testing.T) {
	datadriven.Walk(t, "testdata/transactions", func(t *testing.T, path string) {
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		if *kafka == "" {
			if name == "prepared" {
				t.Skip("Ottla completes such a transaction")
			}
			if name == "exhaustion" && !longtest.Enabled() {
				t.Skip("requests 130,000 epochs; set LONG_TESTS=1")
			}
			if harness.Clustered() {
				t.Parallel() // The scripts mostly wait for commits.
			}
		}
		addr, again := startBroker(t)
		runScript(t, path, addr, again)
	})
}

// differenceMark starts each line of Ottla's response where it differs from Kafka's on purpose.
const differenceMark = "ottla: "

func runScript(t *testing.T, path, addr string, again func(context.Context) (addr string, err error)) {
	name := strings.TrimSuffix(filepath.Base(path), ".txt")
	s, err := Open(t.Context(), addr, fmt.Sprintf(".%s.%x", name, time.Now().UnixMilli()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Restart, s.conn.cluster = again, harness.Clustered()
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		var own string
		if strings.HasPrefix(d.Input, differenceMark) {
			own, d.Input = strings.ReplaceAll(d.Input, differenceMark, ""), ""
		}
		text, err := s.Run(t.Context(), d)
		switch {
		case err != nil:
			d.Fatalf(t, "%v", err)
		case own == "" || *kafka != "":
			return text
		case own == strings.TrimSpace(d.Expected):
			d.Fatalf(t, "the command is marked as a difference, but Kafka has the same response")
		case own != strings.TrimSpace(text):
			d.Fatalf(t, "got:\n%s\nwant:\n%s", text, own)
		}
		return d.Expected
	})
}

// startBroker returns the broker that the flags and the environment select, and a function that restarts it.
func startBroker(t *testing.T, settings ...string) (addr string, again func(context.Context) (addr string, err error)) {
	switch {
	case *kafka != "":
		return *kafka, restartKafka
	case harness.Clustered():
		return startCluster(t, settings...)
	}
	return startOttla(t, settings...)
}

// startKafka returns the broker at -kafka, or else starts an Apache Kafka with recordedSettings and the given settings.
func startKafka(t *testing.T, settings ...string) (addr string, again func(context.Context) (addr string, err error)) {
	if *kafka != "" {
		return *kafka, restartKafka
	}
	k, err := harness.StartKafka(t.Context(), harness.KafkaOptions{
		Version: harness.KafkaVersion, Dir: t.TempDir(), Settings: slices.Concat(recordedSettings, settings),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Kill)
	return k.Address, func(ctx context.Context) (string, error) { return k.Address, errors.Join(k.Stop(ctx), k.Start(ctx)) }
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

// startCluster is like startOttla, for a cluster of processes.
func startCluster(t *testing.T, settings ...string) (addr string, again func(context.Context) (addr string, err error)) {
	dir := t.TempDir()
	target, err := harness.NewTarget(harness.Options{
		Binary: *ottlaBinary, Data: filepath.Join(dir, "data"), Log: filepath.Join(dir, "log"),
		Settings: slices.Concat(recordedSettings, settings),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := target.Crashed(); err != nil {
			t.Error(err)
		}
		target.Kill()
	})
	again = func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, retryMax)
		defer cancel()
		return target.Address, errors.Join(target.Crashed(), target.Start(ctx))
	}
	if addr, err = again(t.Context()); err != nil {
		t.Fatal(err)
	}
	return addr, again
}

// startOttla starts a broker with recordedSettings and the given settings. The returned function simulates kill -9 and
// restarts the broker.
func startOttla(t *testing.T, settings ...string) (addr string, again func(context.Context) (addr string, err error)) {
	c, err := config.Load(config.Input{Set: slices.Concat([]string{
		"listeners=127.0.0.1:0", "http.listener=127.0.0.1:0", "log.dirs=data", "log.free.disk.min.bytes=0",
	}, recordedSettings, settings)})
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
