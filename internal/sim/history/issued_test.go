package history

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"ottla/internal/sim/world"
)

// TestRepeatedProducerIDIsReportedUnderLoad checks that a disruption, which excuses the errors of the running clients,
// does not excuse this. The history must fail, so it runs in another process.
func TestRepeatedProducerIDIsReportedUnderLoad(t *testing.T) {
	const childVariable = "REPEAT_PRODUCER_IDS"
	if os.Getenv(childVariable) != "" {
		plan := planHistory(0, historySetting{always: []string{"load"}, only: true})
		script := historyStep{"script", byOperator, 1, repeatProducerIDs}
		plan.steps = []plannedStep{{historyStep: script, feature: "load"}}
		runHistory(t, plan, newTally())
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=2m")
	cmd.Env = append(os.Environ(), childVariable+"=1")
	output, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(output), "was issued twice") {
		t.Errorf("the history does not report the producer id (%v):\n%s", err, output)
	}
}

// repeatProducerIDs enters the next ids as issued, and makes the clients of the load start again.
func repeatProducerIDs(h *simHistory, _ *rand.Rand) bool {
	k := h.Client()
	defer k.Close()
	h.Report("a new producer", k.Init())
	h.load.mu.Lock()
	for i := range int64(1000) {
		h.load.issued[issuedID{h.C, k.Pid + i}] = true
	}
	h.load.mu.Unlock()
	for range 3 {
		h.Disrupt()
		world.Elapse(5 * time.Second)
	}
	return true
}
