package node

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"ottla/internal/cluster/logdb/postgres"
	"ottla/internal/cluster/objects"
	"ottla/internal/node/config"
	"ottla/internal/protocol/server"
	"ottla/internal/security/certs"
)

// Check validates the locations of the store and the database, the listener settings and their certificate files
// without starting a broker. It returns the errors and logs the warnings that these would cause at startup.
func Check(c *config.Config, logger *slog.Logger) error {
	if location := c.Text("store"); location != "" {
		if err := objects.CheckLocation(location); err != nil {
			return fmt.Errorf("store: %w", err)
		}
	}
	if url := c.Text("store.log"); url != "" {
		if err := postgres.CheckURL(url); err != nil {
			return fmt.Errorf("store.log: %w", err)
		}
	}
	_, err := loadCertificates(c, logger)
	return err
}

// principals returns the function that maps a client certificate to a principal on listener l, and warnings about the
// mapping rules. The function is nil if the listener uses SASL or has no TLS.
func principals(
	c *config.Config, l config.Listener,
) (name func(*x509.Certificate) (string, error), notes []string, err error) {
	if !l.TLS || l.Login {
		return nil, nil, nil
	}
	name, notes, err = certs.Principals(c.ListenerText(l.Name, "ssl.principal.mapping.rules"))
	switch {
	case errors.Is(err, certs.ErrExpression) && c.ListenerText(l.Name, "ssl.client.auth") == "none":
		// Without client certificates the rules are unused, so tolerate an expression that only Kafka supports.
		return nil, []string{err.Error()}, nil
	case err != nil:
		return nil, nil, fmt.Errorf("listener %s: ssl.principal.mapping.rules: %w", l.Name, err)
	}
	return name, notes, nil
}

// readCertificates loads the TLS certificates. It runs before the data directory is modified.
func (n *Node) readCertificates() (err error) {
	n.certificates, err = loadCertificates(n.config, n.logger)
	return err
}

// loadCertificates returns the certificates of the TLS listeners, keyed by listener name.
func loadCertificates(c *config.Config, logger *slog.Logger) (map[string]*certs.Server, error) {
	out := map[string]*certs.Server{}
	for _, l := range listeners(c) {
		_, notes, err := principals(c, l)
		if err != nil {
			return nil, err
		}
		for _, note := range notes {
			logger.Warn("a rule in ssl.principal.mapping.rules probably gives the wrong user name", "listener", l.Name, "rule", note)
		}
		if !l.TLS {
			continue
		}
		s, err := certs.NewServer(certs.Options{
			Text:   func(key string) string { return c.ListenerText(l.Name, key) },
			Logger: logger.With("listener", l.Name),
		})
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l.Name, err)
		}
		out[l.Name] = s
	}
	return out, nil
}

// listeners returns the Kafka listeners, followed by those that speak HTTP.
func listeners(c *config.Config) []config.Listener {
	return slices.Concat(c.Listeners(), c.WebListeners())
}

// serverListeners returns the bound Kafka listeners. At level 1, each is followed by a listener for the connections
// that standby brokers forward.
func (n *Node) serverListeners() (out []server.Listener, err error) {
	for i, l := range n.config.Listeners() {
		s := server.Listener{Name: l.Name, Addr: l.Addr(), Bound: n.bound[i], Login: l.Login}
		if l.TLS {
			s.TLS = n.certificates[l.Name].TLS()
		}
		if s.Principal, _, err = principals(n.config, l); err != nil {
			return nil, err
		}
		out = append(out, s)
		if n.shared != nil {
			out = append(out, server.Listener{Name: l.Name, Bound: n.shared.Forwarded[l.Name], Login: l.Login})
		}
	}
	return out, nil
}

// loginFrameBytesMax returns the maximum request size before authentication. All listeners share one limit, the largest
// that is configured.
func (n *Node) loginFrameBytesMax() (largest int32) {
	for _, l := range n.config.Listeners() {
		largest = max(largest, int32(n.config.Int(n.config.For(l.Name, "sasl.server.max.receive.size"))))
	}
	return largest
}
