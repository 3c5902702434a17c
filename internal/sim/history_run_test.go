package sim

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestHistories runs the seeds from SEED, SEEDS of them. WITH lists features that are on, and ONLY=1 excludes others.
// HAVING skips the seeds that have not drawn the listed features.
func TestHistories(t *testing.T) {
	first, _ := strconv.ParseUint(os.Getenv("SEED"), 10, 62)
	count, err := strconv.ParseUint(os.Getenv("SEEDS"), 10, 62)
	if err != nil {
		count = 4
	}
	setting := historySetting{only: os.Getenv("ONLY") == "1"}
	if with := os.Getenv("WITH"); with != "" {
		setting.always = strings.Split(with, ",")
	}
	total := newTally()
	for seed := first; seed < first+count && !t.Failed(); seed++ {
		plan := planHistory(seed, setting)
		having := strings.FieldsFunc(os.Getenv("HAVING"), func(r rune) bool { return r == ',' })
		if !slices.ContainsFunc(having, func(name string) bool { return !plan.has(name) }) {
			t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { runHistory(t, plan, total) })
		}
	}
	for _, name := range slices.Sorted(maps.Keys(total.counts)) {
		t.Logf("%s: %d", name, total.counts[name])
	}
}
