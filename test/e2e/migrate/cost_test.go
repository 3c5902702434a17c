//go:build e2e

package migrate

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const (
	costRounds     = 2                       // that are measured
	costBatch      = 500                     // topics or groups that are created at a time
	pauseMin       = 2500 * time.Millisecond // without a request, which separates two rounds
	sampleInterval = 100 * time.Millisecond
	clockTick      = 10 * time.Millisecond // the unit of /proc/PID/stat
)

// measureCost prints what an idle standby of n topics and n groups costs. It checks no time.
func measureCost(n int) func(*trial) {
	return func(t *trial) {
		var own string
		t.Must(harness.FreeAddresses(&own))
		tap := t.startTap(own)
		primary, err := harness.Start(t.Ctx, harness.Options{
			Binary:  t.Binary,
			Address: own,
			Data:    t.File("primary"),
			Log:     t.File("primary.log"),
			Settings: slices.Concat(fewShards, siteSecurity,
				[]string{"advertised.listeners=PLAINTEXT://" + tap.address}),
		})
		t.Must(err)
		t.Cleanup(primary.Kill)
		source := t.connect(tap.address)
		last := source.createPairs(n)
		source.client.Close()

		standby := t.startSite("standby", 1, "http.pprof.enable=true")
		t.Logf("the standby's profile is at http://%s/debug/pprof/profile", standby.cluster.Brokers[0].HTTP)
		_, err = standby.query("start", "--from", tap.address, "--topics", ".*", "--standby")
		t.Must(err)
		t.Await("the offsets", func() error { return e2e.Unless(standby.committed(last, last) == 0, "%s has none", last) })
		t.Await("the first copy", func() error {
			timing.Sleep(t.Ctx, pauseMin) // The response is large.
			r, err := migrate.Do(t.Ctx, standby.client, migrate.Request{Operation: migrate.Status, Local: true}, nil)
			t.Must(err)
			unknown := slices.ContainsFunc(r.Topics, func(c migrate.Topic) bool { return c.CompleteUntil.IsZero() })
			return e2e.Unless(len(r.Topics) == n && !unknown, "it is incomplete, with %d topics", len(r.Topics))
		})
		t.Logf("the standby has %d topics and %d groups", n, n)
		t.printCost(t.sampleRounds(tap, standby.cluster.Brokers[0].Pid(), primary.Pid()))
	}
}

// createPairs creates n topics of one partition, each with a group of the same name. It returns the last name.
func (s *side) createPairs(n int) string {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("app-%05d", i))
	}
	for some := range slices.Chunk(names, costBatch) {
		created, err := s.admin.CreateTopics(s.Ctx, 1, -1, nil, some...)
		s.Must(err, created.Error())
		var commits []<-chan struct{}
		for _, name := range some {
			commits = append(commits, spawn(func() {
				offsets := kadm.OffsetsList{{Topic: name, LeaderEpoch: -1}}.Offsets()
				s.Await("a commit", func() error { return s.admin.CommitAllOffsets(s.Ctx, name, offsets) })
			}))
		}
		for _, done := range commits {
			<-done
		}
	}
	s.Logf("the primary has %d topics and %d groups", n, n)
	return names[n-1]
}

// tap forwards connections to a broker, and notes when the requests of a round pass. So it works with any version.
type tap struct {
	address string

	mu       sync.Mutex
	last     time.Time // of a request other than Fetch and Metadata, which the copier sends all the time
	listings int       // requests for the list of groups, which each round needs
}

func (t *trial) startTap(broker string) *tap {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	t.Must(err)
	t.Cleanup(func() { listener.Close() })
	p := &tap{address: listener.Addr().String()}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(client, broker)
		}
	}()
	return p
}

// forward returns when either side closes its connection.
func (p *tap) forward(client net.Conn, broker string) {
	defer client.Close()
	server, err := net.Dial("tcp", broker)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		defer client.Close()
		_, _ = io.Copy(client, server)
	}()
	for requests := bufio.NewReader(client); err == nil; {
		var head []byte // the size and the API key
		head, err = requests.Peek(6)
		if err == nil {
			p.note(kmsg.Key(binary.BigEndian.Uint16(head[4:])))
			_, err = io.CopyN(server, requests, 4+int64(binary.BigEndian.Uint32(head)))
		}
	}
}

func (p *tap) note(key kmsg.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if key != kmsg.Fetch && key != kmsg.Metadata {
		p.last = time.Now()
	}
	if key == kmsg.ListGroups {
		p.listings++
	}
}

// usage is the state of the measurement at one time.
type usage struct {
	at, lastRequest time.Time
	processor       [2]time.Duration // of the standby and the primary
}

func (u usage) idle() time.Duration { return u.at.Sub(u.lastRequest) }

// sampleRounds returns samples from one listing of the groups until the same point, costRounds rounds later.
func (t *trial) sampleRounds(p *tap, standby, primary int) (samples []usage) {
	rounds := 0
	seen := 0
	paused := false
	for rounds <= costRounds {
		timing.Sleep(t.Ctx, sampleInterval)
		t.Must()
		p.mu.Lock()
		last := p.last
		listings := p.listings
		p.mu.Unlock()
		if paused && listings > seen {
			rounds++
			paused = false
		}
		seen = listings
		paused = paused || time.Since(last) >= pauseMin
		if rounds > 0 {
			samples = append(samples,
				usage{time.Now(), last, [2]time.Duration{t.processorTime(standby), t.processorTime(primary)}})
		}
	}
	return samples
}

func (t *trial) processorTime(pid int) time.Duration {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	t.Must(err)
	fields := strings.Fields(string(stat[strings.LastIndex(string(stat), ")")+1:]))
	var user, system time.Duration
	_, err = fmt.Sscan(fields[11]+" "+fields[12], &user, &system)
	t.Must(err)
	return (user + system) * clockTick
}

// findPauses returns the samples of each pause between two rounds. On a busy machine, a round has shorter gaps too.
func findPauses(samples []usage) (pauses [][]usage) {
	var longest time.Duration
	for _, u := range samples {
		longest = max(longest, u.idle())
	}
	for from, i := 0, 1; i < len(samples); i++ {
		if !samples[i].lastRequest.Equal(samples[from].lastRequest) {
			if samples[i-1].idle() >= max(pauseMin, longest/4) {
				pauses = append(pauses, samples[from:i])
			}
			from = i
		}
	}
	return pauses
}

// printCost takes the cost of all but the rounds from the pauses. It omits their edges, where a round may still run.
func (t *trial) printCost(samples []usage) {
	var paused, quiet time.Duration
	var background [2]time.Duration
	for _, pause := range findPauses(samples) {
		from := pause[len(pause)/8]
		to := pause[len(pause)*7/8]
		paused += pause[len(pause)-1].idle()
		quiet += to.at.Sub(from.at)
		for side := range background {
			background[side] += to.processor[side] - from.processor[side]
		}
	}
	t.Require(quiet > 0, "the rounds have no pause")
	first := samples[0]
	last := samples[len(samples)-1]
	elapsed := last.at.Sub(first.at)
	t.Logf("a round starts every %.1f s, and lasts %.2f s", elapsed.Seconds()/costRounds,
		(elapsed-paused).Seconds()/costRounds)
	for side, name := range []string{"standby", "primary"} {
		all := (last.processor[side] - first.processor[side]).Seconds()
		rounds := all - background[side].Seconds()*elapsed.Seconds()/quiet.Seconds()
		t.Logf("the %s uses %.2f s of processor time for a round, and %.2f s a minute, or %.2f s without rounds",
			name, rounds/costRounds, all/elapsed.Minutes(), (all-rounds)/elapsed.Minutes())
	}
}
