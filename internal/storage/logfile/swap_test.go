package logfile

import (
	"strings"
	"testing"
)

func TestSwapNames(t *testing.T) {
	for _, c := range []struct {
		name string
		ok   bool
	}{
		{SwapName(0, 1), true}, {SwapName(5, 1<<40), true}, {SwapName(5, 5), false}, {SwapName(6, 5), false},
		{"x" + SwapName(0, 1), false}, {SwapName(0, 1) + "x", false}, {SegmentName(0, swapSuffix), false}, {CleanedName(0), false},
		{strings.Replace(SwapName(0, 1), "-", "+", 1), false}, {strings.Replace(SwapName(0, 1), "0", "a", 1), false},
		{strings.Repeat("9", 20) + "-" + strings.Repeat("9", 20) + swapSuffix, false}, {"", false},
	} {
		base, end, ok := parseSwapName(c.name)
		if ok != c.ok || ok && SwapName(base, end) != c.name {
			t.Errorf("%s: %d, %d, %v", c.name, base, end, ok)
		}
	}
}
