package conformance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	randomShareSteps   = 80
	randomShareMembers = 3
)

// TestRandomSharesAgainstKafka lets members of share groups fetch and acknowledge at random, and expects the same
// responses from Ottla and Apache Kafka.
func TestRandomSharesAgainstKafka(t *testing.T) {
	if *randomCount == 0 {
		t.Skip("-random is not set")
	}
	ottla, _ := startOttla(t, shareSettings...)
	reference, _ := startKafka(t, shareSettings...)
	for i := range *randomCount {
		p, err := openPair(t.Context(), [2]string{ottla, reference}, fmt.Sprintf(".random.%x", time.Now().UnixMicro()))
		if err != nil {
			t.Fatal(err)
		}
		if err := p.runRandomShares(t.Context(), rand.New(rand.NewPCG(*randomSeed, uint64(i)))); err != nil {
			t.Errorf("%s%v", p.log.String(), err)
		}
		p.close()
	}
}

// heldRange is a range of records that a member has acquired.
type heldRange struct{ member, first, last int }

var acquiredPattern = regexp.MustCompile(`(\d+)-(\d+) #`)

func (p *pair) runRandomShares(ctx context.Context, r *rand.Rand) error {
	begin := []string{
		"create-topic a", fmt.Sprint("set-config share.partition.max.record.locks=100 share.delivery.count.limit=", 2+r.IntN(6)),
		"produce a:0 count=9", fmt.Sprint("alter-share-offsets a:0=", r.IntN(5)), "share-fetch member=0 a:0",
	}
	var held []heldRange
	for step := range randomShareSteps {
		var command string
		member := r.IntN(randomShareMembers)
		switch n := r.IntN(12); {
		case step < len(begin):
			command, member = begin[step], 0
		case n < 2:
			command = fmt.Sprint("produce a:0 count=", 1+r.IntN(30))
		case n < 6 || len(held) == 0:
			command = fmt.Sprintf("share-fetch member=%d a:0 wait=0 mode=%d records=%d batch=%d max-bytes=%d",
				member, r.IntN(2), 1+r.IntN(40), 1+r.IntN(40), []int{1, 1 << 20, 1 << 20}[r.IntN(3)])
		case n == 6:
			command = "share-lag"
		default:
			command, held = randomAcknowledgement(r, held)
		}
		out, err := p.request(ctx, command)
		if err == nil && out[1] == "ok" && acquiredPattern.MatchString(out[0]) {
			// Kafka omits a partition while another fetch holds its lock, and wait=0 leaves no time for the release.
			// An empty response has changed nothing, so the next one must be equal to Ottla's.
			out[1], err = p.scripts[1].runLine(ctx, command+" until=acquired")
		}
		if err != nil {
			return err
		}
		if out[0] != out[1] {
			return fmt.Errorf("but Kafka:\n  %s", out[1])
		}
		for _, m := range acquiredPattern.FindAllStringSubmatch(out[0], -1) {
			first, _ := strconv.Atoi(m[1])
			last, _ := strconv.Atoi(m[2])
			held = append(held, heldRange{member, first, last})
		}
	}
	return nil
}

// randomAcknowledgement returns a command for a part of one range, and the remaining ranges. Some commands have the
// wrong member or offsets.
func randomAcknowledgement(r *rand.Rand, held []heldRange) (string, []heldRange) {
	at := r.IntN(len(held))
	h := held[at]
	switch n := r.IntN(8); {
	case n == 0:
		h = heldRange{r.IntN(randomShareMembers), max(h.first-r.IntN(3), 0), h.last + r.IntN(3)}
	case n < 3 && h.first < h.last:
		h.last = h.first + r.IntN(h.last-h.first)
		held[at].first = h.last + 1
	default:
		held = slices.Delete(held, at, at+1)
	}
	types := make([]string, []int{1, 1, h.last - h.first + 1}[r.IntN(3)])
	for i := range types {
		types[i] = []string{"accept", "reject", "release", "release", "release", "release"}[r.IntN(6)]
	}
	return fmt.Sprintf("share-ack member=%d a:0=(%d-%d %s)", h.member, h.first, h.last, strings.Join(types, " ")), held
}
