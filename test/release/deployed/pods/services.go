//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"

	"ottla/internal/base/timing"
	"ottla/test/kit/relay"
	"ottla/test/release/deployed/box"
)

// endpoints returns the pods behind a Service.
func (k *cluster) endpoints(s *service) (pods []*pod) {
	for _, p := range k.allPods() {
		selected := p.ready() || s.Spec.Unready
		for name, value := range s.Spec.Selector {
			selected = selected && p.labels[name] == value
		}
		if selected {
			pods = append(pods, p)
		}
	}
	return pods
}

// lookup returns the addresses of a name. The names of outsideDomain lead to the node.
func (k *cluster) lookup(name string) (addresses []string) {
	if strings.HasSuffix(name, outsideDomain) && k.missingName.Load() != name {
		return []string{k.network.IP}
	}
	name, found := strings.CutSuffix(name, "."+brokerNamespace+domain)
	if !found {
		return nil
	}
	if ip := k.serviceIPs[name]; ip != "" {
		return []string{ip}
	}
	for _, s := range k.services {
		for _, p := range k.endpoints(&s) {
			governs := s.Metadata.Name == p.manifest.set.Spec.ServiceName
			matches := name == s.Metadata.Name || (governs && name == p.name+"."+s.Metadata.Name)
			if s.Spec.ClusterIP == "None" && matches {
				addresses = append(addresses, p.Host.IP)
			}
		}
	}
	return addresses
}

// startServices gives each Service that is not headless an address, and opens its ports there and on the node.
func (k *cluster) startServices(ctx context.Context) error {
	for _, s := range k.services {
		if s.Spec.ClusterIP == "None" {
			continue
		}
		host, err := k.network.NewHost()
		if err != nil {
			return err
		}
		k.serviceIPs[s.Metadata.Name] = host.IP
		for _, port := range s.Spec.Ports {
			target := cmp.Or(port.Target, strconv.Itoa(port.Port))
			k.closedPorts.Add(1)
			go k.proxy(ctx, host, port.Port, &s, target)
			if port.NodePort != 0 {
				k.closedPorts.Add(1)
				go k.proxy(ctx, k.network.Host, port.NodePort, &s, target)
			}
		}
	}
	return nil
}

// proxy passes each connection to a random endpoint, as kube-proxy does. Without endpoints, it refuses connections.
func (k *cluster) proxy(ctx context.Context, host *box.Host, port int, s *service, target string) {
	forward := func(in net.Conn) {
		defer in.Close()
		pods := k.endpoints(s)
		if len(pods) == 0 {
			return
		}
		p := pods[rand.N(len(pods))]
		if out, err := host.Dial(ctx, "tcp", net.JoinHostPort(p.Host.IP, p.container().port(target))); err == nil {
			relay.Join(ctx, in, out)
		}
	}
	// await returns false when ctx ends.
	await := func(endpoints bool) bool {
		for (len(k.endpoints(s)) > 0) != endpoints && timing.Sleep(ctx, pollInterval/4) {
		}
		return ctx.Err() == nil
	}
	for await(true) {
		l, err := host.Listen(fmt.Sprint(":", port))
		if err != nil {
			k.fail(fmt.Errorf("the Service %s: %w", s.Metadata.Name, err))
			return
		}
		go func() {
			for in, err := l.Accept(); err == nil; in, err = l.Accept() {
				go forward(in)
			}
		}()
		k.closedPorts.Add(-1)
		await(false)
		k.closedPorts.Add(1)
		_ = l.Close()
	}
}

// serviceLinks returns variables that Kubernetes gives a pod for each Service. A broker may take them for its settings.
func (k *cluster) serviceLinks() map[string]string {
	links := map[string]string{}
	for _, s := range k.services {
		if ip := k.serviceIPs[s.Metadata.Name]; ip != "" {
			name := strings.ToUpper(strings.ReplaceAll(s.Metadata.Name, "-", "_"))
			port := strconv.Itoa(s.Spec.Ports[0].Port)
			links[name+"_SERVICE_HOST"] = ip
			links[name+"_SERVICE_PORT"] = port
			links[name+"_PORT"] = "tcp://" + ip + ":" + port
			links[name+"_PORT_"+port+"_TCP"] = "tcp://" + ip + ":" + port
		}
	}
	return links
}
