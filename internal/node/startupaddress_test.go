package node

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/test/kit/relay"
)

// balancer stands for a load balancer, which accepts connections before it has a target.
type balancer struct {
	net.Listener
	target  atomic.Pointer[string]
	dropped atomic.Int32
}

func startBalancer(t *testing.T) *balancer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	b := &balancer{Listener: l}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if target := b.target.Load(); target == nil {
				b.dropped.Add(1)
			} else if out, err := net.Dial("tcp", *target); err == nil {
				relay.Join(t.Context(), in, out)
			}
			_ = in.Close()
		}
	}()
	return b
}

func TestBrokerJoinsOnlyOnceItsAddressWorks(t *testing.T) {
	t.Parallel()
	b, store, outside, pages := startBalancer(t), objects.NewMem(), freeAddress(t), freeAddress(t)
	o := Options{FS: disk.NewMem(), Store: store, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	o.Config = testConfig(t, "store=unused", "store.startup.wait=true", "store.startup.listener=outside", "http.listener="+pages,
		"listeners=PLAINTEXT://"+freeAddress(t)+",OUTSIDE://"+outside, "advertised.listeners=OUTSIDE://"+b.Addr().String())
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- ServeShared(ctx, o) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()

	poll(t, "an attempt to reach the address", func() bool { return b.dropped.Load() > 0 })
	awaitResponse(t, pages, "/readyz", http.StatusServiceUnavailable, "store.startup.listener")
	awaitResponse(t, pages, "/healthz", http.StatusOK, "ok")
	if entries, err := member.Entries(ctx, store); err != nil || len(entries) > 0 {
		t.Errorf("the store has the brokers %v, %v; want none before the address works", entries, err)
	}
	b.target.Store(&outside)
	awaitResponse(t, pages, "/readyz", http.StatusOK, "ready")
}
