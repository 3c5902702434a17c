package diagnose

import (
	"crypto/sha256"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
)

// digest writes all that can be reached from v, except the results that a curve's future computes on demand.
func digest(w io.Writer, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		digest(w, v.Elem())
	case reflect.Struct:
		for field, value := range v.Fields() {
			onDemand := slices.Contains([]string{"remaining", "sums", "alive", "loc"}, field.Name)
			if !onDemand {
				digest(w, value)
			}
		}
	case reflect.Slice:
		for _, element := range v.Seq2() {
			digest(w, element)
		}
	case reflect.Map:
		byText := func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }
		for _, key := range slices.SortedFunc(v.Seq(), byText) {
			digest(w, v.MapIndex(key))
		}
	default:
		fmt.Fprintln(w, v)
	}
}

func TestStagesChangeNoEarlierValue(t *testing.T) {
	sum := func(value any) string {
		h := sha256.New()
		digest(h, reflect.ValueOf(value))
		return string(h.Sum(nil))
	}
	for _, remains := range []bool{false, true} {
		s := ScanOfTwoLeaks()
		s.Remains = remains
		before := map[any]string{s: sum(s)}
		facts := past.Observe(s)
		before[facts] = sum(facts)
		ahead := forecast.Foresee(facts)
		before[ahead] = sum(ahead)
		findings := judge.Judge(ahead)
		before[findings] = sum(findings)
		d := &diagnosis{Findings: findings, advice: advice.Advise(findings)}
		d.verdict().AddRemediesFor("mail-outbox")
		for value, want := range before {
			if sum(value) != want {
				t.Errorf("a later stage has changed the %T", value)
			}
		}
	}
}

func TestComparisonClosesGapOfStoppedLeak(t *testing.T) {
	d := examine(stormScan())
	d.Gaps = judge.Gaps{{Kind: judge.CurrentRate, Hides: judge.Figures, Topics: []string{"mails"}}}
	for activity, want := range map[past.Activity]bool{Stopped: false, Unmeasured: true} {
		r := &reading{diagnosis: d, changes: []change{{name: "mails", activity: activity}}}
		if got := r.gapsSince(r); got.Has(judge.CurrentRate) != want {
			t.Errorf("%s: got the gaps %+v", activity, got)
		}
	}
}
