package history

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ottla/internal/sim/world"
)

const incompleteStatus = `TOPIC   STATE    PARTITIONS  LAG
users   stopped  1           0
orders  copying  3           0

Problems:
  topic users: the source was restored

Omissions of the standby:
  [records] users: the copy has stopped: the source was restored

Warnings:
  [topics] orders, users: the topic id differs from the source's

The standby is incomplete: see the lines with [records] above.
Apart from that, the copies have the records from before 2027-01-01 00:01:12 UTC.

1 topic is stopped and read-only. If the source has lost nothing, as after an import, run:
  ottla migrate resume --topics '.*' -b 192.0.2.21:9092
`

func TestOnlyPrintedOmissionsExcuseATopic(t *testing.T) {
	p := new(simHistory).readReport(commandResult{stdout: incompleteStatus})
	want := justBefore(time.Date(2027, time.January, 1, 0, 1, 12, 0, time.UTC))
	if got := p.recordsUntil("orders"); !got.Equal(want) {
		t.Errorf("a topic with a mere warning is complete until %v, want %v", got, want)
	}
	if got := p.recordsUntil("users"); !got.IsZero() {
		t.Errorf("an omitted topic is complete until %v", got)
	}
	command := []string{"migrate", "resume", "--topics", ".*", "-b", "192.0.2.21:9092"}
	if got := p.suggestion("resume"); !slices.Equal(got, command) {
		t.Errorf("the next command is %q, want %q", got, command)
	}
}

// The first records arrive before the first offsets. A group without an offset would skip its backlog after a switch.
func TestNewStandbySaysThatItLacksOffsets(t *testing.T) {
	script := historyStep{"script", byOperator, 1, func(h *simHistory, rng *rand.Rand) bool {
		h.endSite(h.standby.site)
		h.standby.site = nil
		h.produce(rng)
		h.commitOffset(rng)
		world.Elapse(2 * offsetsLossMax)
		h.startStandby(rng)
		for range 8 {
			h.auditPrinted(h.readStatus())
			world.Elapse(time.Second / 2)
		}
		return true
	}}
	plan := planHistory(0, historySetting{always: []string{"groups", "standby"}, only: true})
	plan.steps = []plannedStep{{historyStep: script, feature: "standby"}}
	runHistory(t, plan, newTally())
}
