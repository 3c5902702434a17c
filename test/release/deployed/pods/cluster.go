//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/base/timing"
	"ottla/test/release/deployed/box"
)

const (
	release         = "ottla"
	brokerNamespace = "streams"
	clientNamespace = "shop"
	outsideDomain   = ".example.test"
	pollInterval    = 100 * time.Millisecond
)

// cluster stands in for Kubernetes with one node, and one release of the chart.
type cluster struct {
	*tools
	name, dir   string
	fail        context.CancelCauseFunc // ends the check
	network     *box.Network            // its own host is the node
	application *box.Host               // a pod in clientNamespace
	dns         *dnsServer
	secrets     map[string]map[string]string
	manifest    *manifest // that of new pods

	closeDatabase func() // called after the pods have stopped

	// These do not change after install.
	services    []service
	serviceIPs  map[string]string
	closedPorts atomic.Int32 // the ports of Services that refuse connections

	missingName atomic.Value // a name in outsideDomain that does not exist yet, as a string

	mu   sync.Mutex
	pods map[int]*pod
}

// start creates the network, which lasts until it is closed, and the DNS server, which lasts as long as ctx.
func (k *cluster) start(ctx context.Context) (err error) {
	k.secrets = map[string]map[string]string{}
	k.serviceIPs = map[string]string{}
	k.pods = map[int]*pod{}
	k.dns = &dnsServer{ttl: 30 * time.Second, lookup: k.lookup, cache: map[string]cached{}}
	if k.application, err = k.network.NewHost(); err != nil {
		return err
	}
	return k.network.Do(func() error {
		c, err := net.ListenPacket("udp", k.network.IP+":53")
		if err == nil {
			context.AfterFunc(ctx, func() { _ = c.Close() })
		}
		k.dns.socket = c
		return err
	})
}

func (k *cluster) logf(format string, args ...any) {
	fmt.Printf("%s: %s\n", k.name, fmt.Sprintf(format, args...))
}

// render sets the manifest of new pods. values is the text of a values file.
func (k *cluster) render(ctx context.Context, values string) error {
	var problem bytes.Buffer
	cmd := exec.CommandContext(ctx, k.helm, "template", release, "deploy/helm/ottla", "--namespace", brokerNamespace,
		"--values", "-")
	cmd.Stdin = bytes.NewBufferString(values)
	cmd.Stderr = &problem
	text, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("helm template: %w: %s", err, &problem)
	}
	if err := os.WriteFile(filepath.Join(k.dir, "manifest.yaml"), text, 0o600); err != nil {
		return err
	}
	if k.manifest, err = parseManifest(text); err != nil {
		return err
	}
	for name, data := range k.manifest.secrets {
		if k.secrets[name] == nil { // With an API server, the chart would look the secret up, and keep it.
			k.secrets[name] = data
		}
	}
	return nil
}

// install renders the chart, and starts its Services and pods. It does not wait until they are ready.
func (k *cluster) install(ctx context.Context, values string) error {
	if err := k.render(ctx, values); err != nil {
		return err
	}
	k.services = k.manifest.services
	if err := k.startServices(ctx); err != nil {
		return err
	}
	go k.dns.serve()
	for i := range k.manifest.set.Spec.Replicas {
		if err := k.startPod(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// rollOut replaces the pods as the StatefulSet controller does: from the last to the first, and each only after the
// previous one is ready.
func (k *cluster) rollOut(ctx context.Context) error {
	for i := k.manifest.set.Spec.Replicas - 1; i >= 0; i-- {
		if err := k.deletePod(ctx, i); err != nil {
			return err
		}
		if err := k.startPod(ctx, i); err != nil {
			return err
		}
		if err := k.awaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitReady waits until all pods are ready, and the Services have noticed that.
func (k *cluster) awaitReady(ctx context.Context) error {
	for {
		pods := slices.DeleteFunc(k.allPods(), (*pod).ready)
		switch {
		case len(pods) == 0 && k.closedPorts.Load() == 0:
			return nil
		case timing.Sleep(ctx, pollInterval):
		case len(pods) == 0:
			return fmt.Errorf("a Service has no endpoints, although all pods are ready: %w", ctx.Err())
		default:
			return pods[0].Failure("is not ready", ctx.Err())
		}
	}
}

func (k *cluster) setPod(index int, p *pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pods[index] = p
}

func (k *cluster) pod(index int) *pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pods[index]
}

func (k *cluster) allPods() []*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.pods))
}

// bootstrap returns the address for applications in other namespaces.
func (k *cluster) bootstrap() string { return release + "-bootstrap." + brokerNamespace + ".svc:9092" }

// admin returns the login that the chart has created.
func (k *cluster) admin() scram.Auth {
	secret := k.secrets[release+"-admin"]
	return scram.Auth{User: secret["username"], Pass: secret["password"]}
}
