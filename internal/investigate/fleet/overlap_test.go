package fleet

import (
	"context"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// A network connects real scans to stand-ins through pipes, in a bubble of synctest. Cluster i has the port i+1.
type network struct {
	config      Config
	connections atomic.Int64
	// advertised replaces the port that the stand-ins advertise, unless it is 0.
	advertised int

	mu        sync.Mutex
	servers   []*standIn  // nil: a dial hangs
	connected map[int]int // the open connections by port
	busiest   int         // the most ports that had connections at the same time
}

func newNetwork(concurrency, clusters int) *network {
	n := &network{config: Config{Concurrency: concurrency}, connected: map[int]int{}}
	for i := range clusters {
		n.servers = append(n.servers, newStandIn(fmt.Sprint("id-", i), &n.connections))
		n.config.Clusters = append(n.config.Clusters, Cluster{
			Name:      fmt.Sprint("c", i),
			Bootstrap: []string{fmt.Sprint("127.0.0.1:", i+1)},
			Level:     LevelFull,
			Timeout:   DefaultTimeout,
		})
	}
	return n
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

func (n *network) count(port, change int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.connected[port] += change
	if n.connected[port] == 0 {
		delete(n.connected, port)
	}
	n.busiest = max(n.busiest, len(n.connected))
}

func (n *network) dial(ctx context.Context, _, address string) (net.Conn, error) {
	_, text, _ := net.SplitHostPort(address)
	port, err := strconv.Atoi(text)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	s := n.servers[port-1]
	n.mu.Unlock()
	if s == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	n.count(port, 1)
	client, server := net.Pipe()
	advertised := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}
	if n.advertised != 0 {
		advertised.Port = n.advertised
	}
	go s.serve(server, advertised)
	return countedConn{client, sync.OnceFunc(func() { n.count(port, -1) })}, nil
}

func (n *network) run(ctx context.Context) *Report {
	ask := func(ctx context.Context, o collect.Options) (*evidence.Scan, error) {
		o.Client = append(o.Client, kgo.Dialer(n.dial))
		return collect.Scan(ctx, o)
	}
	return Run(ctx, &n.config, Options{Ask: ask})
}

func TestWaitsOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(2, 12)
		n.servers[11].leaks = true
		time.AfterFunc(collect.DefaultInterval/2, func() {
			if open := n.connections.Load(); open != 0 {
				t.Errorf("%d connections are open while all scans wait", open)
			}
		})
		r := n.run(t.Context())
		if r.Seconds > 21 || n.busiest > 2 || r.Levels[diagnose.Healthy] != 11 {
			t.Errorf("%.0f s, %d clusters connected at once: %s", r.Seconds, n.busiest, r.Sentence)
		}
		if first := r.Rows[0]; first.TopTopic != "orders" || math.Round(first.BirthsPerSecond) != leakRate {
			t.Errorf("first row: %+v", first)
		}
	})
}

// The only slot is taken by a cluster that hangs, until long after the timeout of the first.
func TestWaitForASlotIsNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1, 3)
		n.servers[0].leaks = true
		n.servers[1] = nil
		n.config.Clusters[0].Interval = 2 * time.Second
		n.config.Clusters[0].Timeout = 5 * time.Second
		r := n.run(t.Context())
		if got := row(t, r, "c0"); got.Seconds != 10 || math.Round(got.BirthsPerSecond) != leakRate {
			t.Errorf("got %+v", got)
		}
		if probes := n.servers[0].probes; probes[len(probes)-1].at.Sub(probes[0].at) != 10*time.Second {
			t.Errorf("want a second reading as soon as the slot is free, got %v", probes)
		}
		if got := row(t, r, "c1"); got.Cause != Cause(collect.FailureTimeout) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestNamesOfOneClusterTakeTurns(t *testing.T) {
	for _, id := range []string{"shared", ""} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(4, 4)
			n.servers[0].id = id
			n.servers[1] = n.servers[0]
			n.servers[2] = n.servers[0]
			if id == "" {
				n.advertised = 1
				n.config.Clusters = n.config.Clusters[:3]
			}
			for i := range n.config.Clusters {
				n.config.Clusters[i].Timeout = 45 * time.Second // less than three scans
			}
			r := n.run(t.Context())
			if math.Round(r.Seconds) != 60 || n.servers[0].overlapped() {
				t.Errorf("id %q: want three intervals in a row, got %.0f s", id, r.Seconds)
			}
			for _, row := range r.Rows {
				if row.Level != diagnose.Healthy || !row.BirthsKnown || row.BirthsPerSecond != 0 {
					t.Errorf("id %q: %+v", id, row)
				}
			}
		})
	}
}

// Clusters from one container image have the same id. The last of them has two names.
func TestClustersWithAFixedIDOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(2, 10)
		for i, s := range n.servers {
			s.id = "fixed"
			s.topicID[0] = byte(i + 1)
		}
		n.servers[9] = n.servers[8]
		r := n.run(t.Context())
		if math.Round(r.Seconds) != 40 || n.servers[8].overlapped() || r.Levels[diagnose.Healthy] != 10 {
			t.Errorf("want two intervals in a row, got %.0f s: %s", r.Seconds, r.Sentence)
		}
	})
}

func TestClustersWithoutAnIDOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1, 2)
		for _, s := range n.servers {
			s.id = ""
		}
		if r := n.run(t.Context()); r.Seconds > 21 {
			t.Errorf("took %.0f s", r.Seconds)
		}
	})
}

func TestOtherClusterAtTheSecondReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1, 1)
		other := newStandIn("other", &n.connections)
		other.leaks = true
		time.AfterFunc(time.Second, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.servers[0] = other
		})
		if got := n.run(t.Context()).Rows[0]; got.BirthsPerSecond != 0 || len(other.probes) > 0 {
			t.Errorf("%d probes of the other cluster: %+v", len(other.probes), got)
		}
	})
}

func TestLostSecondReadingIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(3, 3)
		n.config.Clusters[0].Timeout = time.Minute
		time.AfterFunc(time.Second, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.servers[0] = nil
			n.servers[1] = newStandIn("other", &n.connections)
		})
		for _, got := range n.run(t.Context()).Rows {
			if got.uneventful() != (got.Name == "c2") {
				t.Errorf("got %+v", got)
			}
		}
	})
}

func TestPasswordExpiresBetweenTheReadings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1, 1)
		n.config.Clusters[0].X = []string{"user=reader", "pass=" + password, "sasl.mechanism=PLAIN"}
		s := n.servers[0]
		time.AfterFunc(time.Second, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.expired = true
		})
		got := n.run(t.Context()).Rows[0]
		if !strings.Contains(got.Why, "SASL_AUTHENTICATION_FAILED") || strings.Contains(got.Why, "WRITE") {
			t.Errorf("want the failed login and no permission, got %q", got.Why)
		}
	})
}

func TestStopWhileScansWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(1, 5)
		n.servers[0].leaks = true
		n.servers[1] = n.servers[0] // waits for the lock
		n.servers[2] = nil          // has the slot
		n.config.Clusters[4].Unset = []Variable{{Key: "pass", Name: "SECRET"}}
		ctx, stop := context.WithCancel(t.Context())
		time.AfterFunc(3*time.Second, stop)
		r := n.run(ctx)
		if r.Seconds != 3 || r.Rows[0].TopTopic != "orders" || r.count(CauseStopped) != 3 || r.Exit != 64 {
			t.Errorf("after %.0f s, exit %d: %+v", r.Seconds, r.Exit, r.Rows)
		}
	})
}

func TestOpenScansAreBounded(t *testing.T) {
	for heap, want := range map[uint64]int{0: openScansMax, openHeapMax: 3} {
		synctest.Test(t, func(t *testing.T) {
			s := newSlots(3, func() uint64 { return heap })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			open := 0
			for ; open <= openScansMax && s.start(ctx); open++ {
				s.yield()
			}
			if open != want || !s.resume(t.Context()) {
				t.Errorf("a heap of %d bytes: %d open scans, want %d", heap, open, want)
			}
		})
	}
}
