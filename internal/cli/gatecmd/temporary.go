package gatecmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/investigate/gate"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/protocol/sources"
)

// drainTime is how long the temporary broker waits for the requests of clients that outlive the test command.
const drainTime = 2 * time.Second

type temporaryOptions struct {
	port     uint16
	topics   []string // NAME or NAME:PARTITIONS
	settings []string // KEY=VALUE
}

// temporary is a broker in this process. It is read without a connection, so every client that it sees is the tests'.
type temporary struct {
	node   *node.Node
	addr   string
	fs     disk.FS
	dir    string
	stderr io.Writer
}

// levelledHandler makes logging.level apply to the audit trail too. A node writes the trail at any level if it
// recognises the handler of NewLogger, which would add a line to the tests' output for each topic that they create.
type levelledHandler struct{ slog.Handler }

func startTemporary(ctx context.Context, env *cmdenv.Env, o temporaryOptions) (broker, error) {
	t := &temporary{
		// The data is removed afterwards, so it need not survive a crash.
		fs:     disk.NewUnsynced(env.FS),
		dir:    filepath.Join(os.TempDir(), "ottla-gate-"+rand.Text()),
		stderr: env.Stderr,
	}
	c, err := o.config(t.dir)
	if err != nil {
		return nil, exit.Usage(err)
	}
	t.node, err = node.Start(ctx, node.Options{
		Config:    c,
		FS:        t.fs,
		Logger:    slog.New(levelledHandler{node.NewLogger(env.Stderr, c).Handler()}),
		EventsMax: gate.EventsMax,
	})
	if err != nil {
		t.remove()
		return nil, fmt.Errorf("failed to start the temporary broker: %w", err)
	}
	t.addr = t.node.Addr()
	for _, topic := range o.topics {
		if err := t.create(topic); err != nil {
			t.finish(ctx)
			return nil, exit.Usagef("--topic %q: %w", topic, err)
		}
	}
	return t, nil
}

func (o temporaryOptions) config(dir string) (*config.Config, error) {
	preset := append(config.TemporaryPreset(dir), fmt.Sprintf("listeners=127.0.0.1:%d", o.port), "logging.level=error")
	c, err := config.Load(config.Input{Set: o.settings, Preset: preset})
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"log.dirs", "listeners", "store"} {
		if v, _ := c.Lookup(key); v.Origin != config.FromPreset && v.Origin != config.FromDefault {
			return nil, fmt.Errorf("--set cannot change %s, because the broker is temporary and on loopback; use --port, or start your own broker and pass --bootstrap", key)
		}
	}
	return c, nil
}

func (t *temporary) create(topic string) error {
	name, count, found := strings.Cut(topic, ":")
	if !found {
		count = "1"
	}
	partitions, err := strconv.ParseInt(count, 10, 32)
	if err != nil || partitions < 1 {
		return errors.New("want NAME or NAME:PARTITIONS, with at least one partition")
	}
	return t.node.EnsureTopic(name, int32(partitions))
}

func (t *temporary) address() string { return t.addr }

func (t *temporary) finish(ctx context.Context) (e gate.Evidence) {
	defer t.remove()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
	defer cancel()
	if err := t.node.Stop(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		e.Gaps = append(e.Gaps, "the temporary broker failed, and may have rejected records: "+err.Error())
	}
	// Read after Stop, so that it includes the requests that were still running.
	e.Activities = []sources.Activity{t.node.Activity()}
	return e
}

func (t *temporary) remove() {
	if err := t.fs.RemoveAll(t.dir); err != nil {
		fmt.Fprintf(t.stderr, "ottla: failed to remove the files of the temporary broker: %v\n", err)
	}
}
