package node

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"ottla/internal/node/config"
	"ottla/internal/storage/pidstore"
)

// warnOfSettings logs the settings that an operator should review.
func (n *Node) warnOfSettings() {
	if names := n.config.NotApplicable(); len(names) > 0 {
		n.logger.Info("ignored Kafka configuration keys that do not apply to Ottla", "keys", strings.Join(names, " "))
	}
	n.warnOfFileLimit()
	for _, note := range n.config.Adjusted() {
		n.logger.Warn(note)
	}
	for _, l := range listeners(n.config) {
		for _, warning := range n.config.Warnings(l) {
			n.logger.Warn(warning, "listener", l.Name, "address", n.boundTo(l).String())
		}
	}
	l, _ := n.config.HTTP()
	hasTLS := l.TLS || n.config.Bool("console.behind.tls.proxy")
	if n.console != nil && !l.Loopback() && (!hasTLS || !n.consoleRequiresLogin()) {
		n.logger.Warn("the console is reachable from other machines but lacks TLS or authentication; set http.listener=SASL_SSL://HOST:PORT or console=off", "address", n.HTTPAddr())
	}
}

// announce reports that the broker serves data. h is its first home, which it started to open at the given time.
func (n *Node) announce(banner io.Writer, h *home, started time.Time) {
	if !h.directory.clean {
		n.logger.Info("the last run did not stop cleanly; partitions will be recovered in the background or when first used")
	}
	if banner != nil {
		fmt.Fprint(banner, n.banner())
	}
	n.logger.Info("ready", "listeners", strings.Join(n.Addrs(), " "), "data", absolute(n.dir), "took", time.Since(started).Round(time.Microsecond))
}

// boundTo is where a listener listens.
func (n *Node) boundTo(l config.Listener) net.Addr {
	if i := slices.IndexFunc(n.config.Listeners(), func(other config.Listener) bool { return other == l }); i >= 0 {
		return n.bound[i].Addr()
	}
	if registry, _ := n.config.Registry(); l == registry {
		return n.schemas.bound.Addr()
	}
	return n.httpBound.Addr()
}

func (n *Node) banner() string {
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "  %-10s %s\n", name, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "ottla %s, cluster %s, node %d\n", n.version, n.catalog.ClusterID(), n.config.Int("node.id"))
	for i, l := range n.config.Listeners() {
		advertised := config.Listener{Host: n.advertised[l.Name].Host, Port: n.advertised[l.Name].Port}.Addr()
		text := fmt.Sprintf("%s  %s: %s", n.bound[i].Addr(), l.Name, n.config.SecuritySummary(l))
		if advertised != n.bound[i].Addr().String() {
			text += "; advertised as " + advertised
		}
		line("listening", "%s", text)
	}
	if n.requests == nil {
		line("data", "%s", absolute(n.dir))
	} else {
		line("data", "%s, with a copy in %s", n.config.Text("store"), absolute(n.dir))
	}
	if n.cluster != nil {
		if address, has := n.cluster.DatabaseAddress(); has {
			line("log", "%s", address)
		}
	}
	if l, on := n.config.HTTP(); on {
		scheme := "http"
		if l.TLS {
			scheme = "https"
		}
		line("metrics", "%s://%s/metrics  %s", scheme, n.httpBound.Addr(), n.config.SecuritySummary(l))
		if mode := n.config.Console(); mode != config.ConsoleOff {
			about := map[string]string{config.ConsoleRead: "read-only", config.ConsoleWrite: "allows changes"}[mode]
			if n.consoleRequiresLogin() {
				about += ", requires a login"
			}
			line("console", "%s://%s/  %s", scheme, n.httpBound.Addr(), about)
		}
	}
	if l, on := n.config.Registry(); on {
		line("schemas", "%s  %s", n.RegistryURL(), n.config.SecuritySummary(l))
	}
	if n.catalog.RemovalHeld() {
		line("removal", "HELD: no retention, compaction or expiry; to lift the hold, %s", liftHold(n.catalog))
	}
	if n.config.Authorizes() {
		line("access", "ACLs are enforced")
	}
	shares := pidstore.Split(n.config.Int("producer.state.memory.bytes"), 1)
	line("producers", "at most %s of memory: %s for active producers, %s for pending writes, %s for the on-disk store",
		size(n.config.Int("producer.state.memory.bytes")), size(shares.HotBytes+shares.GrowthBytes), size(shares.OverlayBytes), size(shares.ColdBytes))
	line("", "producer state is kept while its records are retained, and for at least %s", millis(n.config.Int("producer.id.expiration.ms")))
	line("limits", "%d connections, %d per address; %s per request, %s for all requests in memory",
		n.files.connections, n.config.Int("max.connections.per.ip"),
		size(n.config.Int("socket.request.max.bytes")), size(inFlightBytes(n.config)))
	return b.String()
}

// size writes bytes in the largest unit that shows them exactly, or nearly.
func size(bytes int64) string {
	for _, unit := range []struct {
		bytes int64
		name  string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if bytes%unit.bytes == 0 {
			return fmt.Sprintf("%d %s", bytes/unit.bytes, unit.name)
		}
		if bytes > 10*unit.bytes {
			return fmt.Sprintf("%.1f %s", float64(bytes)/float64(unit.bytes), unit.name)
		}
	}
	return fmt.Sprintf("%d bytes", bytes)
}

func millis(n int64) string { return (time.Duration(n) * time.Millisecond).String() }
