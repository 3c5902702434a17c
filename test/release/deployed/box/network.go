//go:build linux

// Package box runs processes as a container engine would, with Linux namespaces alone. It needs root and ip(8).
//
// A Network is a bridge in a separate network namespace, with no route to the machine or beyond. A Host is an address
// on that bridge. A Container is a process on a Host, with its own root directory, process ids, user and host name.
// Several containers may share a Host, as those of a pod do.
//
// Namespaces and mounts have no names on the machine, so the kernel removes them when this process exits, however it
// exits. The containers are killed then too.
package box

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"ottla/test/kit/relay"
)

const (
	gateway     = "10.69.0.1"
	prefix      = "/16"
	dialTimeout = 5 * time.Second
)

// Network is a private network. Its own Host is the gateway, and plays the machine that runs the containers.
type Network struct {
	*Host

	mu    sync.Mutex
	last  netip.Addr // the address of the newest host
	hosts []*Host
}

// Host is a network namespace with a loopback interface and one address in a Network.
type Host struct {
	IP string

	namespace *os.File
	unplug    func() // nil for the gateway

	mu       sync.Mutex
	cleanups []func()
	closed   bool
}

// NewNetwork creates a network, which the caller must close.
func NewNetwork() (*Network, error) {
	h, err := newHost(gateway)
	if err != nil {
		return nil, err
	}
	// Without a fixed hardware address, the bridge would change it as hosts come and go.
	err = h.ip("link set lo up", "link add name br0 address 02:00:00:00:00:01 type bridge",
		"address add "+gateway+prefix+" dev br0", "link set br0 up")
	if err != nil {
		h.Close()
		return nil, err
	}
	return &Network{Host: h, last: netip.MustParseAddr(gateway)}, nil
}

// NewHost adds a host with an address that the network has not used before.
func (n *Network) NewHost() (*Host, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = n.last.Next()
	h, err := newHost(n.last.String())
	if err != nil {
		return nil, err
	}
	link := fmt.Sprintf("veth%d", len(n.hosts))
	n.hosts = append(n.hosts, h)
	h.unplug = func() { _ = n.ip("link delete " + link) } // The kernel may have removed it already.
	err = n.ip("link add name "+link+" type veth peer name eth0 netns "+h.path(), "link set "+link+" master br0 up")
	if err == nil {
		err = h.ip("link set lo up", "address add "+h.IP+prefix+" dev eth0", "link set eth0 up")
	}
	if err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// Close closes all hosts of the network.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.hosts {
		h.close(false)
	}
	n.Host.Close()
}

func newHost(ip string) (*Host, error) {
	h := &Host{IP: ip}
	err := onThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("failed to create a network namespace; this check needs root with CAP_SYS_ADMIN and CAP_NET_ADMIN, so use sudo, or a privileged container: %w", err)
		}
		h.namespace, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	return h, err
}

// onThread calls f on a thread that is discarded afterwards, so that f may change the thread's namespaces.
func onThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

func (h *Host) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd()) }

// Do calls f in the host's network. Sockets and processes that f creates belong to that network, but not those of
// other goroutines that f starts.
func (h *Host) Do(f func() error) error {
	return onThread(func() error {
		if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("failed to enter the network of %s: %w", h.IP, err)
		}
		return f()
	})
}

func (h *Host) ip(commands ...string) error {
	return h.Do(func() error {
		cmd := exec.Command("ip", "-batch", "-")
		cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("failed to set up the network with ip %q: %w: %s", commands, err, out)
		}
		return nil
	})
}

// Dial connects from the host to IP:PORT. It rejects names, because the machine's resolver would look them up.
func (h *Host) Dial(ctx context.Context, network, address string) (c net.Conn, err error) {
	if _, err := netip.ParseAddrPort(address); err != nil {
		return nil, fmt.Errorf("%q is not IP:PORT: %w", address, err)
	}
	err = h.Do(func() (err error) {
		c, err = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
		return err
	})
	return c, err
}

// Listen listens on a TCP address of the host, until the listener or the host is closed.
func (h *Host) Listen(address string) (l net.Listener, err error) {
	if err = h.Do(func() (err error) { l, err = net.Listen("tcp", address); return err }); err != nil {
		return nil, err
	}
	h.onClose(func() { _ = l.Close() })
	return l, nil
}

// Forward listens on an address of the host, and passes each connection on to the address target, as seen from the
// host via. If via is nil, target is on the machine's own loopback interface, as the servers of test/harness are.
func (h *Host) Forward(address string, via *Host, target string) (net.Listener, error) {
	l, err := h.Listen(address)
	if err != nil {
		return nil, err
	}
	dial := (&net.Dialer{Timeout: dialTimeout}).DialContext
	if via != nil {
		dial = via.Dial
	}
	ctx, cancel := context.WithCancel(context.Background())
	h.onClose(cancel)
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				if out, err := dial(ctx, "tcp", target); err == nil {
					relay.Join(ctx, in, out)
				}
			}()
		}
	}()
	return l, nil
}

func (h *Host) onClose(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		f()
	} else {
		h.cleanups = append(h.cleanups, f)
	}
}

// Close kills the host's containers and takes it off the network. Packets to its address are lost from then on.
func (h *Host) Close() { h.close(true) }

func (h *Host) close(unplug bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	h.closed = true
	for _, f := range h.cleanups {
		f()
	}
	if unplug && h.unplug != nil {
		h.unplug()
	}
	_ = h.namespace.Close()
}
