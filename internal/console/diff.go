package console

import (
	"slices"
	"strings"
)

const (
	// diffCellsMax limits the product of the changed lines of two texts. Beyond it, all of them count as replaced.
	diffCellsMax = 1 << 20
	// diffContext is the number of unchanged lines that are shown around a change.
	diffContext = 3
)

// diffLine is a line of the difference between two texts. Its mark is "+", "-", " ", or "…" for omitted lines.
type diffLine struct{ Mark, Text string }

// diff returns the lines that turn one text into another, with their context. It returns nil if there are none.
func diff(from, to string) (shown []diffLine) {
	if from == to {
		return nil
	}
	fromLines := strings.Split(strings.TrimSuffix(from, "\n"), "\n")
	toLines := strings.Split(strings.TrimSuffix(to, "\n"), "\n")
	all := diffLines(fromLines, toLines)
	for i, line := range all {
		near := all[max(i-diffContext, 0):min(i+diffContext+1, len(all))]
		if slices.ContainsFunc(near, func(l diffLine) bool { return l.Mark != " " }) {
			shown = append(shown, line)
		} else if len(shown) == 0 || shown[len(shown)-1].Mark != "…" {
			shown = append(shown, diffLine{Mark: "…"})
		}
	}
	return shown
}

// diffLines keeps a longest common subsequence of the lines.
func diffLines(a, b []string) (out []diffLine) {
	add := func(mark string, lines ...string) {
		for _, text := range lines {
			out = append(out, diffLine{mark, text})
		}
	}
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		add(" ", a[0])
		a = a[1:]
		b = b[1:]
	}
	same := 0
	for same < min(len(a), len(b)) && a[len(a)-1-same] == b[len(b)-1-same] {
		same++
	}
	tail := a[len(a)-same:]
	a = a[:len(a)-same]
	b = b[:len(b)-same]
	i := 0
	k := 0
	width := len(b) + 1
	if len(a)*len(b) <= diffCellsMax {
		common := make([]int32, (len(a)+1)*width) // the length of the subsequence of a[i:] and b[k:], at i*width+k
		for i := range slices.Backward(a) {
			for k := range slices.Backward(b) {
				if a[i] == b[k] {
					common[i*width+k] = common[(i+1)*width+k+1] + 1
				} else {
					common[i*width+k] = max(common[(i+1)*width+k], common[i*width+k+1])
				}
			}
		}
		for i < len(a) && k < len(b) {
			switch {
			case a[i] == b[k]:
				add(" ", a[i])
				i++
				k++
			case common[(i+1)*width+k] >= common[i*width+k+1]:
				add("-", a[i])
				i++
			default:
				add("+", b[k])
				k++
			}
		}
	}
	add("-", a[i:]...)
	add("+", b[k:]...)
	add(" ", tail...)
	return out
}
