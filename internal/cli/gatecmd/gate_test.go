package gatecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/sourcestore"
	"ottla/ottlatest"
)

// TestMain makes this binary the test command for the arguments: suite ADDRESS PRODUCERS RECORDS.
func TestMain(m *testing.M) {
	if len(os.Args) != 5 || os.Args[1] != "suite" {
		os.Exit(m.Run())
	}
	producers, err1 := strconv.Atoi(os.Args[3])
	records, err2 := strconv.Atoi(os.Args[4])
	if err := errors.Join(err1, err2, write(os.Args[2], producers, records)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func write(address string, producers, records int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i := range producers {
		c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID(fmt.Sprint("mailer-", i)),
			kgo.DefaultProduceTopic("mails"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
		if err != nil {
			return err
		}
		for range records {
			err = errors.Join(err, c.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr())
		}
		c.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func suite(producers, records string) []string {
	return []string{"--", os.Args[0], "suite", placeholder, producers, records}
}

// execute runs the command, and returns its exit code and standard error. It checks that no files remain.
func execute(t *testing.T, env cmdenv.Env, args ...string) (int, string) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	var stderr strings.Builder
	env.Stderr = &stderr
	env.FS = disk.OS()
	env.Out = &cmdenv.CountedWriter{}
	env.Environ = append(env.Environ, "PATH="+os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0")
	end := env.GuardStderr()
	root := &cobra.Command{Use: "ottla", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(New(&env))
	root.SetArgs(append([]string{"gate"}, args...))
	err := root.ExecuteContext(t.Context())
	end()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%q left %v behind: %v", args, left, err)
	}
	if errors.As(err, new(exit.Usage64Error)) {
		return exit.BadUsage64, err.Error()
	}
	code, isCode := errors.AsType[exit.Code](err)
	if err != nil && !isCode {
		t.Fatalf("%q: %v", args, err)
	}
	return int(code), stderr.String()
}

func expect(t *testing.T, env cmdenv.Env, wantCode int, wantText string, args ...string) {
	t.Helper()
	if code, text := execute(t, env, args...); code != wantCode || !strings.Contains(text, wantText) {
		t.Errorf("%q: exit code %d, want %d and %q:\n%s", args, code, wantCode, wantText, text)
	}
}

func TestTemporaryBroker(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)
	for _, c := range []struct {
		code int
		text string
		args []string
	}{
		{2, `"mailer-*"`, suite("5", "1")},
		{0, "25 producers wrote", append([]string{"--records", "1"}, suite("25", "2")...)},
		{0, "such as --max-producers 5", suite("12", "10")},
		{2, "the budget is 5", append([]string{"--max-producers", "5"}, suite("12", "10")...)},
		{0, "No producer leak", append([]string{"--max-producers", "5"}, suite("1", "120")...)},
		{64, "at least 1", []string{"--max-producers", "0", "--", "true"}},
		{64, "different files", []string{"--json", "a", "--junit", "./a", "--", "true"}},
		{64, "the file of --json", []string{"--json", t.TempDir(), "--", "true"}},
		{0, "single-use with --records 3", suite("5", "3")},
		{2, "at most 2 records", append([]string{"--records", "2"}, suite("5", "2")...)},
		{0, "not counted: 5", append([]string{"--allow-topic", "mails"}, suite("5", "1")...)},
		{1, "exit status 2", []string{"--", "sh", "-c", "exit 2"}},
		{4, "no client connected", []string{
			"--env", "MINE", "--", "sh", "-c", `[ "$MINE,$KAFKA_BOOTSTRAP_SERVERS" = {bootstrap},{bootstrap} ]`,
		}},
		{3, "address already in use", []string{"--port", port, "--", "true"}},
		{64, "failed to start the test command", []string{"--", "/no/such/command"}},
		{64, "after --", []string{"true"}},
		{64, "unknown flag", []string{"--stricter", "--", "true"}},
		{64, "at least one partition", []string{"--topic", "a:0", "--", "true"}},
		{64, "cannot change log.dirs", []string{"--set", "log.dirs=" + t.TempDir(), "--", "true"}},
		{64, "only read", []string{"--running", "--", "true"}},
	} {
		expect(t, cmdenv.Env{}, c.code, c.text, append([]string{"--topic", "mails:3"}, c.args...)...)
	}
}

// atFirstLine returns an environment that calls do when the test command has printed a line, and then sends it one.
func atFirstLine(t *testing.T, do func()) cmdenv.Env {
	stdout, printed := io.Pipe()
	stdin, typed, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := bufio.NewReader(stdout).ReadString('\n')
		if err == nil {
			do()
			_, err = typed.WriteString("\n")
		}
		done <- err
	}()
	t.Cleanup(func() {
		if err := errors.Join(printed.Close(), <-done, typed.Close(), stdin.Close()); err != nil {
			t.Error(err)
		}
	})
	return cmdenv.Env{Stdin: stdin, Stdout: printed}
}

func TestSignalReachesChildrenOfScript(t *testing.T) {
	signals := make(chan os.Signal, 1)
	env := atFirstLine(t, func() { signals <- syscall.SIGTERM })
	env.Signals = signals
	const child = `trap "echo child stops >&2; exit" TERM; echo ready; for i in $(seq 300); do sleep 0.1; done`
	expect(t, env, 143, "child stops", "--", "sh", "-c", `trap : TERM; sh -c "$0"; true`, child)
}

func TestRunningBroker(t *testing.T) {
	b := ottlatest.Run(t, ottlatest.Topic("mails", 3))
	at := func(args ...string) []string { return append([]string{"--bootstrap", b.Addr()}, args...) }
	expect(t, cmdenv.Env{}, 2, "5 producers", at(suite("5", "1")...)...)
	expect(t, cmdenv.Env{}, 0, "4 producers wrote", at(suite("4", "1")...)...)
	fromEnvironment := cmdenv.Env{Environ: []string{"KAFKA_BOOTSTRAP_SERVERS=" + b.Addr()}}
	expect(t, fromEnvironment, 4, b.Addr(), "--running", "--", "true")

	restarts := atFirstLine(t, func() {
		if err := errors.Join(write(b.Addr(), 5, 1), b.Restart(t.Context()), write(b.Addr(), 1, 2)); err != nil {
			t.Error(err)
		}
	})
	expect(t, restarts, 3, "restarted", at("--", "sh", "-c", "echo; read line")...)
	expect(t, atFirstLine(t, b.Kill), 3, "after the tests", at("--timeout", "1s", "--", "sh", "-c", "echo; read line")...)
}

func TestTrafficOfOthersDoesNotPass(t *testing.T) {
	b := ottlatest.Run(t, ottlatest.Topic("mails", 1))
	other, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumeTopics("mails"), kgo.FetchMaxWait(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := write(b.Addr(), 1, 1); err != nil {
		t.Fatal(err)
	}
	if err := other.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	expect(t, cmdenv.Env{}, 3, "may not have connected", "--bootstrap", b.Addr(), "--", "sleep", "0.1")
	expect(t, cmdenv.Env{}, 0, "1 producer wrote", slices.Concat([]string{"-b", b.Addr()}, suite("1", "1"))...)
}

func TestTemporaryBrokerKeepsLargeRunAndIsQuiet(t *testing.T) {
	var stderr strings.Builder
	b, err := startTemporary(t.Context(), &cmdenv.Env{FS: disk.OS(), Stderr: &stderr}, temporaryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(b.address()))
	if err != nil {
		t.Fatal(err)
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "mails", NumPartitions: 1, ReplicationFactor: 1}}
	_, err = c.Request(t.Context(), create)
	err = errors.Join(err, requestIDs(t.Context(), c, sourcestore.EventsMax+1))
	c.Close()
	a := b.finish(t.Context()).Activities[0]
	if err != nil || a.End <= sourcestore.EventsMax || a.Lost > 0 || stderr.Len() > 0 {
		t.Errorf("lost %d of %d events, error %v, output %q", a.Lost, a.End, err, stderr.String())
	}
}

func requestIDs(ctx context.Context, c *kgo.Client, count int) error {
	for range count {
		if _, err := c.Request(ctx, kmsg.NewPtrInitProducerIDRequest()); err != nil {
			return err
		}
	}
	return nil
}

func TestRunningBrokerIsReadInChunks(t *testing.T) {
	b := ottlatest.Run(t)
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	env := &cmdenv.Env{Environ: []string{"KAFKA_BOOTSTRAP_SERVERS=" + b.Addr()}, Stderr: io.Discard, FS: disk.OS()}
	env.Out = &cmdenv.CountedWriter{}
	r := &running{
		client:        &connect.Client{Env: env, Output: output.Text, Timeout: time.Minute},
		chunks:        map[int32][]sources.Activity{},
		stopFollowing: func() {},
	}
	r.client.Flags.Add(new(cobra.Command).Flags())
	if err := r.readStart(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, count := range []int{1, chunkEvents, 2} {
		if err := requestIDs(t.Context(), c, count); err != nil {
			t.Fatal(err)
		}
		r.collect(t.Context())
	}
	e := r.finish(t.Context())
	var sizes []int
	for _, a := range e.Activities {
		sizes = append(sizes, len(a.Clients[0].Events))
	}
	if want := []int{chunkEvents + 1, 2}; !slices.Equal(sizes, want) || len(e.Gaps) > 0 {
		t.Errorf("got chunks of %v events and the gaps %q, want %v", sizes, e.Gaps, want)
	}
}
