package history

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/sim/world"
)

func TestAlertExpressions(t *testing.T) {
	earlier, later := world.Scraped{}, world.Scraped{}
	earlier.Add(1, "ottla_a 9\nottla_gone 1\n")
	later.Add(1, "ottla_a 1\nottla_b{kind=\"x\"} 2\nottla_b{kind=\"y\"} 3\n")
	later.Add(2, "ottla_a 4\n")
	history := scrapeHistory{{time.Unix(0, 0), earlier}, {time.Unix(100, 0), later}}
	for text, want := range map[string]string{
		`ottla_a > 1 + 2 * 2 ^ 0`:                             "[4]",
		`ottla_a > bool 1`:                                    "[0 1]",
		`time() - ottla_a`:                                    "[96 99]",
		`sum without (kind) (ottla_b) + ottla_a`:              "[6]",
		`max by (job) (ottla_a)`:                              "[4]",
		`ottla_b{kind="x"} or ottla_b{kind!="x"} or ottla_b`:  "[2 3]",
		`ottla_a and ottla_b`:                                 "[]",
		`ottla_a unless on (instance) ottla_b`:                "[4]",
		`max_over_time(ottla_a[2m]) and ottla_a == 1`:         "[9]",
		`last_over_time(ottla_gone[1m]) or recorded:four > 0`: "[4]",
	} {
		p := newPromParser(text, map[string]promExpr{"recorded:four": newPromParser("ottla_a == 4", nil).whole()})
		x := p.whole()
		if p.err != nil {
			t.Fatalf("%s: %v", text, p.err)
		}
		var got []float64
		for _, series := range x(history) {
			got = append(got, series.value)
		}
		if slices.Sort(got); fmt.Sprint(got) != want {
			t.Errorf("%s is %v, want %s", text, got, want)
		}
	}
}
