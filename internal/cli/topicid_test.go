package cli

import (
	"bytes"
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/longtest"
)

// firstWrite calls its function at the first write.
type firstWrite func()

func (f firstWrite) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

func TestReplacedTopicIsReported(t *testing.T) {
	commands := []string{"consume --group g", "produce -o json"}
	commands = longtest.Or(commands, append(commands, "consume --follow")) // takes listInterval
	for _, command := range commands {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			check := func(err error) {
				if err != nil {
					t.Error(err)
				}
			}
			c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
			check(err)
			defer c.Close()
			client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
			check(err)
			defer client.Close()
			check(client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())
			later, input := io.Pipe()
			replace := sync.OnceFunc(func() {
				admin := kadm.NewClient(client)
				_, err := admin.DeleteTopic(ctx, "orders")
				check(err)
				_, err = admin.CreateTopic(ctx, 1, 1, nil, "orders")
				check(err)
				check(input.Close())
			})
			var errs bytes.Buffer
			code := Run(ctx, Env{
				Args:  append(strings.Fields(command), "orders", "-b", c.ListenAddrs()[0]),
				Stdin: io.MultiReader(strings.NewReader("first\n"), later, strings.NewReader("second\n")), Stdout: firstWrite(replace), Stderr: &errs,
			})
			if code != 1 || !strings.Contains(errs.String(), "the topic id has changed") {
				t.Errorf("exit code %d: %s", code, &errs)
			}
		})
	}
}
