package cli

import (
	"bufio"
	"context"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

// TestOutageIsReported checks that a waiting consumer reports a broker outage once, and resumes after the restart.
func TestOutageIsReported(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"--follow", "--group=readers"} {
		broker := ottlatest.Run(t, ottlatest.Topic("orders", 1))
		produce := func(line string) {
			t.Helper()
			var errs strings.Builder
			if code := Run(t.Context(), Env{Args: []string{"produce", "orders", "-b", broker.Addr()}, Stdin: strings.NewReader(line), Stdout: io.Discard, Stderr: &errs}); code != exitOK {
				t.Fatalf("produce: exit code %d: %s", code, &errs)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		read, write := io.Pipe()
		done := make(chan int, 1)
		go func() {
			done <- Run(ctx, Env{Args: []string{"consume", "orders", mode, "-b", broker.Addr()}, Stdout: write, Stderr: write})
			write.Close()
		}()
		lines := bufio.NewScanner(read)
		next := func(want string) {
			t.Helper()
			if !lines.Scan() || !strings.HasPrefix(lines.Text(), want) {
				t.Fatalf("%s: got %q, want %q", mode, lines.Text(), want)
			}
		}
		produce("one\n")
		next("one")
		// A commit is retried only briefly, so one that the kill interrupts would race the restart.
		b, committed := recordsBroker{t, broker.Addr()}, regexp.MustCompile(`(?m)^orders +0 +1 `)
		for start := time.Now(); mode != "--follow" && !committed.MatchString(b.groupText("readers")); {
			if <-time.After(20 * time.Millisecond); time.Since(start) > time.Minute {
				t.Fatal("the first record was not committed")
			}
		}
		broker.Kill()
		next("failed to connect to " + broker.Addr() + ", will retry: ")
		if err := broker.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		next(broker.Addr() + " is reachable again")
		produce("two\n")
		next("two")
		cancel()
		_, _ = io.Copy(t.Output(), read) // A last warning must not block the command.
		if code := <-done; code != exitOK {
			t.Errorf("%s: exit code %d", mode, code)
		}
	}
}

// connectResults is a hook that receives the result of each attempt to connect, as long as the channel has room.
type connectResults chan error

func (c connectResults) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	select {
	case c <- err:
	default:
	}
}

// TestExitIsNoOutage closes a client while it waits for the first response on a connection.
func TestExitIsNoOutage(t *testing.T) {
	t.Parallel()
	clientEnd, brokerEnd := net.Pipe()
	defer brokerEnd.Close()
	var out strings.Builder
	results := make(connectResults, 1)
	client, err := kgo.NewClient(reportOutages(&out), kgo.WithHooks(results),
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return clientEnd, nil }))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = client.Ping(t.Context()) }() // The hook gets the error.
	_, err = brokerEnd.Read(make([]byte, 1))
	if client.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-results; err == nil || out.Len() > 0 {
		t.Errorf("the connection ended with %v, and the output is %q; want an error, and no output", err, &out)
	}
}
