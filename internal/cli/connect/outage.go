package connect

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/cli/output"
	"ottla/internal/client/connection"
)

// ReportOutages returns a client option that prints a line when a broker becomes unreachable and when it recovers.
// Without it, kgo retries silently.
func ReportOutages(out io.Writer) kgo.Opt {
	return kgo.WithHooks(&outages{out: out, down: map[string]bool{}})
}

// ReportFailedLogins is like ReportOutages, but only for logins. A command that times out would not name that cause.
func ReportFailedLogins(out io.Writer) kgo.Opt {
	return kgo.WithHooks(&outages{out: out, down: map[string]bool{}, onlyLogins: true})
}

type outages struct {
	onlyLogins bool
	client     *kgo.Client

	out  io.Writer
	mu   sync.Mutex
	down map[string]bool // keyed by broker address
}

var (
	_ kgo.HookNewClient     = (*outages)(nil)
	_ kgo.HookBrokerConnect = (*outages)(nil)
)

func (o *outages) OnNewClient(client *kgo.Client) { o.client = client }

func (o *outages) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	// Closing the client cancels its context, and then ends its handshakes with errors that are not all exported.
	if errors.Is(err, context.Canceled) || o.client.Context().Err() != nil {
		return // the command is exiting
	}
	if o.onlyLogins && err != nil && !IsPermanent(err) && !LacksCredentials(err) {
		return
	}
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case err != nil && !o.down[address]:
		output.PrintLine(o.out, "failed to connect to %s, will retry: %v", address, err)
		if connection.IsReset(err) {
			output.PrintLine(o.out, "%s", connection.LimitAdvice)
		}
	case err == nil && o.down[address]:
		output.PrintLine(o.out, "%s is reachable again", address)
	}
	o.down[address] = err != nil
}
