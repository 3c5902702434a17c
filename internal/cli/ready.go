package cli

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/config"
)

const (
	// readyTimeoutDefault is below the 5 s after which the images' health check is killed, so that the reason is shown.
	readyTimeoutDefault = 4 * time.Second
	// readyReasonBytesMax bounds the part of the response of /readyz that is printed.
	readyReasonBytesMax = 1024
)

func newReady(env *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ready",
		Short: "Check whether the broker on this machine is ready",
		Args:  usage.NoArgs,
		Long: `Exits with 0 if the broker is ready, and with 1 if it is not. It reads the broker's settings as
"ottla serve" does, and requests /readyz. If HTTP is off or requires a client certificate, it checks
that a Kafka listener responds. It needs no credentials, and does not verify the broker's certificate.`,
		Example: "  ottla ready --config /etc/ottla/server.properties\n  ottla ready --running",
	}
	timeout := cmd.Flags().Duration("timeout", readyTimeoutDefault, "How long to wait for the response")
	running := cmd.Flags().Bool("running", false,
		"Use the flags and variables of the broker that runs from this binary (Linux)")
	// The flags are those of serve, so that the same arguments give the same configuration.
	newServe(env).Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "check-config" && f.Name != "all" {
			cmd.Flags().AddFlag(f)
		}
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *timeout <= 0 {
			return exit.Usagef("--timeout %s: want a positive duration", *timeout)
		}
		flags := cmd.Flags()
		brokerEnv := *env
		if *running {
			broker, err := brokerToCheck("/proc", runningBroker{flags, env.Environ})
			if err != nil {
				return err
			}
			flags = broker.flags
			brokerEnv.Environ = broker.environ
		}
		c, err := loadConfig(flags, &brokerEnv)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), *timeout)
		defer cancel()
		evidence, err := checkReady(ctx, c)
		if err != nil {
			return fmt.Errorf("the broker is not ready: %w", err)
		}
		output.PrintLine(cmd.OutOrStdout(), "ready: %s", evidence)
		return nil
	}
	return cmd
}

// checkReady returns the evidence that the broker with this configuration is ready, or the reason why it is not.
func checkReady(ctx context.Context, c *config.Config) (string, error) {
	if l, on := c.HTTP(); on && l.Port != 0 {
		url, err := requestReadyz(ctx, l)
		if !wantsCertificate(err) {
			return url + " responds with 200", err
		}
	}
	listeners := slices.DeleteFunc(slices.Clone(c.Listeners()), func(l config.Listener) bool { return l.Port == 0 })
	if len(listeners) == 0 {
		return "", errors.New("no listener has a fixed port that could be checked")
	}
	// A listener without TLS cannot require a certificate, so it gives the best evidence.
	l := listeners[max(0, slices.IndexFunc(listeners, func(l config.Listener) bool { return !l.TLS }))]
	// A broker handles connections, and thus rejects them, only after it has started.
	if err := requestAPIVersions(ctx, l); err != nil && !wantsCertificate(err) {
		return "", fmt.Errorf("listener %s at %s: %w", l.Name, localAddress(l), err)
	}
	return fmt.Sprintf("listener %s at %s responds", l.Name, localAddress(l)), nil
}

// wantsCertificate reports whether the server rejected a connection for lack of a client certificate. Package tls does
// not export the type of an alert that it received.
func wantsCertificate(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && op.Op == "remote error" && op.Err.Error() == "tls: certificate required"
}

// localAddress returns the address at which a process on the broker's machine reaches a listener.
func localAddress(l config.Listener) string {
	if l.Wildcard() {
		l.Host = "127.0.0.1" // an IPv6 wildcard accepts IPv4 too, and containers often lack ::1
	}
	return l.Addr()
}

// exchange connects to a listener, sends a request, and passes the connection to read.
func exchange(ctx context.Context, l config.Listener, request []byte, read func(io.Reader) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", localAddress(l))
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if l.TLS {
		// The certificate is for the broker's public name. Nothing secret is sent, so it need not be verified.
		secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		if err := secured.HandshakeContext(ctx); err != nil {
			return err
		}
		conn = secured
	}
	// The server's alert may arrive before the request is written, and explains more than the failed write.
	_, writeErr := conn.Write(request)
	if err := read(conn); err != nil {
		return err
	}
	return writeErr
}

// requestReadyz returns the URL of /readyz, and an error unless the response is 200.
func requestReadyz(ctx context.Context, l config.Listener) (url string, err error) {
	url = "http://" + localAddress(l) + "/readyz"
	if l.TLS {
		url = "https" + strings.TrimPrefix(url, "http")
	}
	request := "GET /readyz HTTP/1.0\r\nHost: " + localAddress(l) + "\r\n\r\n"
	err = exchange(ctx, l, []byte(request), func(r io.Reader) error {
		resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(r, http.DefaultMaxHeaderBytes)), nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			return nil
		}
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, readyReasonBytesMax)) // the status is enough without it
		return fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(reason))
	})
	if err != nil {
		err = fmt.Errorf("%s: %w", url, err)
	}
	return url, err
}

// requestAPIVersions sends the one request that a broker serves before a login.
func requestAPIVersions(ctx context.Context, l config.Listener) error {
	const correlationID = 0x6f74746c
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("ottla-ready"))
	request := formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), correlationID)
	return exchange(ctx, l, request, func(r io.Reader) error {
		var head struct {
			Size, CorrelationID int32
			ErrorCode           int16
		}
		if err := binary.Read(r, binary.BigEndian, &head); err != nil {
			return err
		}
		if head.CorrelationID != correlationID || head.ErrorCode != 0 {
			return errors.New("the response is not that of a Kafka broker")
		}
		// Unread bytes would reset the connection.
		const readBytes = 6 // of Size: the correlation id and the error code
		_, err := io.CopyN(io.Discard, r, int64(head.Size)-readBytes)
		return err
	})
}
