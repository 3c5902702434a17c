package node

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/node/config"
)

// hosts is a resolver that maps addresses to host names, like /etc/hosts.
type hosts map[string][]string

func (h hosts) LookupHost(_ context.Context, host string) (out []string, err error) {
	for address, names := range h {
		for _, n := range names {
			if strings.TrimSuffix(n, ".") == host {
				out = append(out, address)
			}
		}
	}
	if out == nil {
		err = errors.New("no such host")
	}
	return out, err
}

func (h hosts) LookupAddr(_ context.Context, address string) ([]string, error) {
	return h[address], nil
}

func TestWithDomain(t *testing.T) {
	for _, c := range []struct {
		hosts hosts
		want  string
	}{
		{hosts{"10.1.2.3": {"kafka-0.kafka-headless.default.svc.cluster.local", "kafka-0"}}, "kafka-0.kafka-headless.default.svc.cluster.local"},
		{hosts{"10.1.2.3": {"Kafka-0.example.com.", "kafka-0"}}, "Kafka-0.example.com"},
		{hosts{"10.1.2.3": {"kafka-0"}}, "kafka-0"},
		{hosts{"127.0.0.1": {"localhost", "kafka-0"}}, "kafka-0"},
		{hosts{"10.1.2.3": {"kafka-01.example.com", "kafka-0"}}, "kafka-0"},
		{hosts{}, "kafka-0"},
	} {
		if got := withDomain(t.Context(), "kafka-0", c.hosts); got != c.want {
			t.Errorf("%v: %s, want %s", c.hosts, got, c.want)
		}
	}
}

// TestAdvertisedWithoutHost checks that an empty host, in listeners or in advertised.listeners, is advertised as the
// machine's host name.
func TestAdvertisedWithoutHost(t *testing.T) {
	c, err := config.Load(config.Input{Set: []string{"listeners=a=:0,b=127.0.0.1:0,c=127.0.0.1:0", "advertised.listeners=b=:9092", "http.listener=off", "log.dirs=data"}})
	if err != nil {
		t.Fatal(err)
	}
	n, err := Start(t.Context(), Options{Config: c, FS: disk.NewMem(), Version: "v0"})
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, n)
	name, err := os.Hostname()
	if err != nil {
		t.Skip(err)
	}
	if host, port := n.advertisedAddr("A"); host != name || port == 0 {
		t.Errorf("not advertised: got %s:%d, want %s", host, port, name)
	}
	if host, port := n.advertisedAddr("B"); host != name && !strings.HasPrefix(host, name+".") || port != 9092 {
		t.Errorf("advertised without a host: got %s:%d, want %s", host, port, name)
	}
	if host, _ := n.advertisedAddr("C"); host != "127.0.0.1" {
		t.Errorf("not advertised: got %s", host)
	}
}
