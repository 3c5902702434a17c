package node

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/config"
	"ottla/internal/console"
	"ottla/internal/login"
	"ottla/internal/wire"
)

// openConsole builds the console, unless it is off.
func (n *Node) openConsole() error {
	mode := n.config.Console()
	if mode == config.ConsoleOff {
		return nil
	}
	own, _ := n.config.HTTP()
	hosts := append(n.config.List("console.hosts"), own.Host, machineName())
	for _, l := range n.advertised {
		hosts = append(hosts, l.Host)
	}
	first := n.advertised[n.config.Listeners()[0].Name]
	n.console = console.New(console.Options{
		User: n.consoleUser, Bootstrap: []string{first.Addr()}, Hosts: hosts, SchemaRegistry: n.config.Text("console.schema.registry.url"), Tool: "ottla " + n.version, Metrics: true,
		Writable: mode == config.ConsoleWrite, Otherwise: "The broker's key console=write allows changes.",
	})
	return nil
}

// knowsClients says whether any listener for clients wants to know them, by a password, a token or a certificate.
func (n *Node) knowsClients() bool {
	return slices.ContainsFunc(n.config.Listeners(), func(l config.Listener) bool {
		return l.Login || l.TLS && n.config.ListenerText(l.Name, "ssl.client.auth") == "required"
	})
}

// consoleAsksLogin says whether any listener asks who is there. Then the console does too: without access rules, whoever gets in may do everything.
func (n *Node) consoleAsksLogin() bool {
	own, _ := n.config.HTTP()
	return own.Login || n.knowsClients()
}

// consolePasswords are the users of the settings who may log in to the console: those of the listeners for clients, of which the first one decides about a
// name. A password for metrics must not open the cluster, so it counts only where clients need none.
func (n *Node) consolePasswords(listeners map[string]login.Listener) map[string]string {
	if !n.knowsClients() {
		return listeners[httpLogins].Passwords
	}
	all := map[string]string{}
	for _, l := range slices.Backward(n.config.Listeners()) {
		maps.Copy(all, listeners[l.Name].Passwords)
	}
	return all
}

const consoleLogin = "Log in with the name and password of a user.\n" +
	"Without a password, as with a certificate or a token, run the console on your own machine: ottla console --config client.properties"

// consoleUser is console.Options.User. The user's requests reach the broker within this process, with the address of the browser, so rules and quotas hold.
func (n *Node) consoleUser(w http.ResponseWriter, r *http.Request) (u console.User, known bool) {
	principal := wire.Anonymous
	if n.consoleAsksLogin() {
		if u.Name, known = n.loggedIn(w, r, consoleLogins, consoleLogin); !known {
			return u, false
		}
		principal = "User:" + u.Name
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // as the server writes it
	dial := func(context.Context, string, string) (net.Conn, error) {
		return n.server.Connect(n.config.Listeners()[0].Name, principal, from)
	}
	u.Connect = []kgo.Opt{kgo.SeedBrokers(n.Addr()), kgo.Dialer(dial)}
	return u, true
}
