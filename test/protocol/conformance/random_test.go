package conformance

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	randomCount = flag.Int("random", 0, "compare Ottla with Apache Kafka on this `number` of random request sequences")
	randomSeed  = flag.Uint64("random-seed", 1, "the `seed` for -random")
)

const (
	randomSteps    = 14
	randomParallel = 8
	randomTimeMax  = 10 * time.Minute
)

// TestRandomAgainstKafka sends the same random requests to Ottla and Apache Kafka, and expects the same responses.
// Producers with old, current and invalid ids and epochs start, extend and end transactions. Most of their epochs are
// close to the maximum.
func TestRandomAgainstKafka(t *testing.T) {
	if *randomCount == 0 {
		t.Skip("-random is not set")
	}
	ctx, cancel := context.WithTimeout(t.Context(), randomTimeMax)
	defer cancel()
	ottla, again := startOttla(t)
	reference, restartReference := startKafka(t)
	now := time.Now().UnixMilli()
	addrs, suffix := [2]string{ottla, reference}, fmt.Sprintf(".random.%x", now)
	random := func(i int) *rand.Rand { return rand.New(rand.NewPCG(*randomSeed, uint64(i))) }
	// These ids collide neither with ids that a broker allocates nor with those of an earlier run.
	producer := func(i int) string { return fmt.Sprintf("%d/%d", now*1_000_000+int64(i), firstEpoch(random(i))) }
	first, err := openPair(ctx, addrs, suffix)
	if err != nil {
		t.Fatal(err)
	}
	begin := []string{"create-topic a"}
	for i := range *randomCount {
		begin = append(begin, fmt.Sprintf("write-record id=%d %s %s", i, producer(i), firstState(random(i))))
	}
	for _, command := range begin {
		if out, err := first.request(ctx, command); err != nil || out != [2]string{"ok", "ok"} {
			t.Fatalf("%s: %q, %v", command, out, err)
		}
	}
	first.close()
	for i, restart := range []func(context.Context) (string, error){again, restartReference} {
		if addrs[i], err = restart(ctx); err != nil {
			t.Fatal(err)
		}
	}
	var running sync.WaitGroup
	var asked, short atomic.Int64
	slots := make(chan struct{}, randomParallel)
	for i := range *randomCount {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			p, err := openPair(ctx, addrs, suffix)
			if err == nil {
				defer p.close()
				err = p.runRandom(ctx, random(i), strconv.Itoa(i), producer(i))
				asked.Add(p.asked)
				if p.asked < randomSteps {
					short.Add(1)
				}
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	t.Logf("%d random requests; %d of %d sequences ended early", asked.Load(), short.Load(), *randomCount)
}

func firstEpoch(r *rand.Rand) int {
	if r.IntN(4) == 0 {
		return r.IntN(3)
	}
	return 32766 - r.IntN(20)/16
}

func firstState(r *rand.Rand) string {
	return "version=0 timeout=900000 state=" + []string{"Empty", "CompleteCommit", "CompleteAbort", "Ongoing"}[r.IntN(4)]
}

// pair runs the same commands against two brokers, Ottla and Apache Kafka.
type pair struct {
	scripts [2]*Script
	asked   int64 // the number of random requests with matching responses
	log     strings.Builder
}

func openPair(ctx context.Context, addrs [2]string, suffix string) (p *pair, err error) {
	p = &pair{}
	for i, addr := range addrs {
		if p.scripts[i], err = Open(ctx, addr, suffix); err != nil {
			p.close()
			return nil, err
		}
	}
	return p, nil
}

func (p *pair) close() {
	for _, s := range p.scripts {
		if s != nil {
			s.Close()
		}
	}
}

func (p *pair) request(ctx context.Context, command string) (out [2]string, err error) {
	for i, s := range p.scripts {
		if err == nil {
			out[i], err = s.runLine(ctx, command)
		}
	}
	fmt.Fprintf(&p.log, "%s\n  %s\n", command, out[0])
	return out, err
}

var producerPattern = regexp.MustCompile(`(pid\d+|\d{12,})/\d+`)

// knownDifferences matches the differences between Ottla's and Kafka's responses that the package comment lists, and
// that do not affect later responses.
var knownDifferences = regexp.MustCompile(strings.Join([]string{
	`^txn-offset-commit .*: a:0 INVALID_PRODUCER_ID_MAPPING, a:0 INVALID_PRODUCER_EPOCH$`,
	`^init-producer .*/32766: ok .*/0, PRODUCER_FENCED `,
	`^end-txn .*/32766 .*: PRODUCER_FENCED .*, INVALID_PRODUCER_ID_MAPPING `,
	`^end-txn .*: PRODUCER_FENCED .*, (ok|INVALID_TXN_STATE) `,
}, "|"))

// runRandom sends up to randomSteps random requests for one transactional id. It fails if the responses differ.
func (p *pair) runRandom(ctx context.Context, r *rand.Rand, id, first string) error {
	producers := []string{first}
	for ; p.asked < randomSteps; p.asked++ {
		for _, command := range []string{"describe-transactions id=" + id, randomCommand(r, id, producers)} {
			out, err := p.request(ctx, command)
			switch {
			case err != nil:
				return fmt.Errorf("%s%w", p.log.String(), err)
			case strings.Contains(out[1], "UNKNOWN_SERVER_ERROR"):
				// Ottla responds differently on purpose, so the states diverge here. See the package comment.
				return nil
			case out[0] != out[1] && !knownDifferences.MatchString(fmt.Sprintf("%s: %s, %s", command, out[0], out[1])):
				return fmt.Errorf("%sKafka:\n  %s", p.log.String(), out[1])
			}
			for _, who := range producerPattern.FindAllString(out[0], -1) {
				producers = append(slices.DeleteFunc(producers, func(p string) bool { return p == who }), who)
			}
		}
	}
	return nil
}

// randomCommand returns a random script command for a transactional id. The command takes its producer id and epoch
// from producers, usually from the last element.
func randomCommand(r *rand.Rand, id string, producers []string) string {
	who := producers[len(producers)-1]
	if r.IntN(3) == 0 {
		who = producers[r.IntN(len(producers))]
	}
	if r.IntN(8) == 0 {
		pid, text, _ := strings.Cut(who, "/")
		epoch, _ := strconv.Atoi(text)
		who = fmt.Sprintf("%s/%d", pid, min(max(epoch+r.IntN(3)-1, 0), 32766))
	}
	end := fmt.Sprintf("end-txn id=%s %s %s", id, who, []string{"commit", "commit", "abort"}[r.IntN(3)])
	switch r.IntN(12) {
	case 0:
		return "init-producer id=" + id
	case 1, 2:
		return "init-producer id=" + id + " " + who
	case 3:
		return end + " v=4"
	case 4, 5, 6:
		return end
	case 7:
		return "add-offsets id=" + id + " " + who + " group=g"
	case 8, 9:
		return fmt.Sprintf("txn-offset-commit id=%s %s group=g a:0=1 v=%d", id, who, 5+r.IntN(2))
	default:
		return "add-partitions id=" + id + " " + who + " a:0"
	}
}
