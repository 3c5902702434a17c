package conformance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// streamsSettings are the additional settings under which the scripts for streams groups were recorded.
var streamsSettings = []string{
	"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4", "group.streams.initial.rebalance.delay.ms=0",
	"group.streams.assignment.interval.ms=0", "group.streams.max.size=5", "group.streams.min.session.timeout.ms=1000",
	"group.streams.min.heartbeat.interval.ms=100",
}

func TestStreams(t *testing.T) {
	paths, err := filepath.Glob("testdata/streams/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found the scripts %q: %v", paths, err)
	}
	addr, again := startBroker(t, streamsSettings...)
	var running sync.WaitGroup
	for _, path := range paths {
		running.Go(func() { t.Run(filepath.Base(path), func(t *testing.T) { runScript(t, path, addr, again) }) })
	}
	running.Wait()
}

const (
	randomStreamsSteps = 150
	// Kafka's assignor breaks ties in the order of its hash tables. For these few names, that is their sorted order.
	randomStreamsMembers, randomStreamsProcesses = 6, 4
	firstStatic                                  = 4 // This member and the next one share an instance id.
)

// TestRandomStreamsAgainstKafka lets members of streams groups join, report tasks, commit and leave at random, and
// expects the same responses from Ottla and Apache Kafka, including the same tasks.
func TestRandomStreamsAgainstKafka(t *testing.T) {
	if *randomCount == 0 {
		t.Skip("-random is not set")
	}
	ottla, _ := startOttla(t, streamsSettings...)
	reference, _ := startKafka(t, streamsSettings...)
	var asked int64
	for i := range *randomCount {
		p, err := openPair(t.Context(), [2]string{ottla, reference}, fmt.Sprintf(".random.%x", time.Now().UnixMicro()))
		if err != nil {
			t.Fatal(err)
		}
		g := &randomStreams{pair: p, r: rand.New(rand.NewPCG(*randomSeed, uint64(i))), epochs: map[int]string{}}
		if err := g.run(t.Context()); err != nil {
			t.Errorf("%s%v", p.log.String(), err)
		}
		asked += p.asked
		p.close()
	}
	t.Logf("%d requests had the same response", asked)
}

// randomStreams is one random group on both brokers.
type randomStreams struct {
	*pair
	r        *rand.Rand
	topology string
	// processes is indexed by member. It is fixed, because Kafka loses track of standby tasks whose member changes it.
	processes [firstStatic + 1]int
	epochs    map[int]string // of the members that have joined
	// static is the member that has the instance id, or 0. away is set while it has left temporarily.
	static int
	away   bool
}

var epochPattern = regexp.MustCompile(`^ok m\d epoch=(-?\d+)`)

func (g *randomStreams) same(ctx context.Context, command string) (string, error) {
	out, err := g.request(ctx, command)
	if err == nil && out[0] != out[1] {
		err = fmt.Errorf("but Kafka:\n  %s", out[1])
	}
	g.asked++
	return out[0], err
}

func (g *randomStreams) run(ctx context.Context) error {
	for i := 1; i < len(g.processes); i++ {
		g.processes[i] = g.r.IntN(randomStreamsProcesses)
	}
	a, b := 1+g.r.IntN(4), 1+g.r.IntN(4)
	begin := []string{fmt.Sprint("create-topic a partitions=", a), fmt.Sprint("create-topic b partitions=", b), fmt.Sprint("create-topic ca partitions=", a)}
	// The internal topics exist from the start, because the brokers would create them at different times.
	switch g.r.IntN(3) {
	case 0:
		g.topology = "(a > c:ca, b)"
	case 1:
		g.topology, begin = "(a > r:x c:ca, b r:x copartition > c:cb)", append(begin, fmt.Sprint("create-topic x partitions=", b), fmt.Sprint("create-topic cb partitions=", b))
	default:
		g.topology, begin = "(a b > r:x c:cb, r:x*2)", append(begin, "create-topic x partitions=2", fmt.Sprint("create-topic cb partitions=", max(a, b)))
	}
	begin = append(begin, fmt.Sprint("set-config streams.num.standby.replicas=", g.r.IntN(3)), "sleep 300ms",
		"streams-heartbeat member=m0 process=p0 topology="+g.topology)
	for step := range randomStreamsSteps {
		member, command := 0, ""
		if step < len(begin) {
			command = begin[step]
		} else {
			member = g.sender()
			command = g.command(member)
		}
		out, err := g.same(ctx, command)
		if err != nil {
			return err
		}
		if m := epochPattern.FindStringSubmatch(out); m != nil {
			g.setEpoch(member, m[1])
		}
	}
	return nil
}

// sender returns a random member. A request of the wrong one for an instance id has a side effect in Kafka (see the
// script members), so there is none. As with real clients, a static member returns with another member id.
func (g *randomStreams) sender() int {
	switch member := g.r.IntN(randomStreamsMembers); {
	case member < firstStatic || g.static == 0:
		return member
	case g.away:
		return 2*firstStatic + 1 - g.static
	}
	return g.static
}

func (g *randomStreams) setEpoch(member int, epoch string) {
	if g.epochs[member] = epoch; epoch[0] == '-' {
		delete(g.epochs, member)
	}
	if member >= firstStatic {
		if g.static, g.away = member, epoch == "-2"; epoch == "-1" {
			g.static = 0
		}
	}
}

func (g *randomStreams) command(member int) string {
	r := g.r
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	task := func() string { return fmt.Sprintf("%d_%d", r.IntN(2), r.IntN(4)) }
	heartbeat := fmt.Sprint("streams-heartbeat member=m", member)
	if member >= firstStatic {
		heartbeat += " instance=i"
	}
	switch n := r.IntN(40); {
	case n == 0, g.away && member >= firstStatic, g.epochs[member] == "" && n < 25:
		join := fmt.Sprintf("%s process=p%d topology=%s", heartbeat, g.processes[min(member, firstStatic)], g.topology)
		return join + pick("", "", " endpoint=1", " endpoint=2", " tags=zone", " rack=r")
	case n < 3:
		return heartbeat + pick(" epoch=-1", " epoch=-2")
	case n < 6:
		return heartbeat + " silent"
	case n < 8:
		return heartbeat + pick(" active=", " standby=") + task()
	case n < 9:
		return heartbeat + pick(" previous", " previous active=none standby=none", " epoch=99", " warmup=0_0") + pick("", "", " v=0")
	case n < 11:
		return fmt.Sprintf("%s offsets=%s@%d", heartbeat, task(), r.IntN(100))
	case n < 14:
		return "describe-streams-group"
	case n < 17:
		epoch := pick(g.epochs[member], fmt.Sprint(r.IntN(20)), fmt.Sprint(r.IntN(20)))
		return strings.Replace(fmt.Sprintf("offset-commit group=g member=m%d gen=%s %s:0=1", member, epoch, pick("a", "b", "ca")), "gen= ", "", 1)
	}
	return heartbeat
}
