package cmdenv

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cli/scripts"
	"ottla/internal/client/connection"
	"ottla/internal/node/clustertool"
)

// Env is everything that a command has from the outside.
type Env struct {
	Program        string   // the name under which the binary was started
	Args           []string // without the program's name
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Environ        []string
	FS             disk.FS // where data directories are
	// Signals delivers SIGTERM and SIGINT to serve.
	Signals <-chan os.Signal

	// OpenDatabase replaces clustertool.OpenDatabase in tests.
	OpenDatabase func(url string, logger *slog.Logger) (clustertool.Database, error)
	// Dial replaces the network to the brokers in tests, including TLS.
	Dial DialFunc
	// Peers replaces the network to their peer ports in tests.
	Peers clustertool.Transport

	// cli.Run sets the remaining fields.

	Linked    bool           // Program is a link for one of Kafka's scripts
	Script    scripts.Script // the admin script that Args starts with, if any
	Out       *CountedWriter // wraps Stdout
	TypedArgs []string       // Args before their translation
	Terminal  bool           // Stdout is a terminal
	Version   string         // of the program
}

// Interruptible returns a context that is cancelled at the first SIGINT or SIGTERM.
func (e *Env) Interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-e.Signals:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Dialer is like settings.Dialer, unless a test has replaced the network.
func (e *Env) Dialer(
	settings *connection.Settings, control func(string, string, syscall.RawConn) error,
) (DialFunc, error) {
	dial, err := settings.Dialer(control)
	if e.Dial != nil {
		dial = e.Dial
	}
	return dial, err
}

// DialFunc opens a connection to a broker.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// FollowLink returns the environment of the equivalent `ottla SCRIPT ...` if the binary was started through a link.
func (e Env) FollowLink() Env {
	script := scripts.LinkName(e.Program)
	if script == "" {
		return e
	}
	e.Linked = true
	e.Args = slices.Concat([]string{script}, e.Args)
	if !strings.HasPrefix(script, "kafka-server-start") {
		// Kafka's scripts ignore these variables. In a broker's container, they hold the broker's keys and protocols.
		e.Environ = slices.DeleteFunc(slices.Clone(e.Environ), func(v string) bool {
			return strings.HasPrefix(v, "KAFKA_")
		})
	}
	return e
}

// SameSignalWindow is how long a repeated signal is ignored. timeout(1) and some supervisors signal a process and then
// its group, which contains the process too.
const SameSignalWindow = time.Second

// ConfigBytesMax bounds a properties file.
const ConfigBytesMax = 1 << 20
