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

// diffLines returns all lines of a and b, with their marks. It keeps a longest common subsequence of the lines.
func diffLines(a, b []string) []diffLine {
	// The comparison is quadratic, so it omits the equal lines at both ends.
	head := 0
	for head < min(len(a), len(b)) && a[head] == b[head] {
		head++
	}
	tail := 0
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	middle := diffMiddle(a[head:len(a)-tail], b[head:len(b)-tail])
	return slices.Concat(markLines(" ", a[:head]), middle, markLines(" ", a[len(a)-tail:]))
}

// diffMiddle is like diffLines, but compares each line of a with each of b, unless that exceeds diffCellsMax.
func diffMiddle(a, b []string) (out []diffLine) {
	if len(a)*len(b) > diffCellsMax {
		return slices.Concat(markLines("-", a), markLines("+", b))
	}
	width := len(b) + 1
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
	i := 0
	k := 0
	for i < len(a) && k < len(b) {
		switch {
		case a[i] == b[k]:
			out = append(out, diffLine{Mark: " ", Text: a[i]})
			i++
			k++
		case common[(i+1)*width+k] >= common[i*width+k+1]:
			out = append(out, diffLine{Mark: "-", Text: a[i]})
			i++
		default:
			out = append(out, diffLine{Mark: "+", Text: b[k]})
			k++
		}
	}
	return slices.Concat(out, markLines("-", a[i:]), markLines("+", b[k:]))
}

func markLines(mark string, lines []string) (out []diffLine) {
	for _, text := range lines {
		out = append(out, diffLine{Mark: mark, Text: text})
	}
	return out
}
