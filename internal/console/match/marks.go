package match

import (
	"bytes"
	"cmp"
	"slices"
)

// marksMax limits the ranges that are marked in one text.
const marksMax = 1000

// Marks returns the byte ranges to highlight in the displayed text of a key, value or header. They are sorted, not
// empty, and do not overlap. JSON may be compact, indented or truncated. A nil Query marks nothing.
func (q *Query) Marks(text []byte) [][2]int {
	if q == nil {
		return nil
	}
	marks := append(q.occurrences(text, false), q.excerpt.marks(text)...)
	if bytes.IndexByte(text, '\\') >= 0 {
		marks = append(marks, q.occurrences(text, true)...)
	}
	q.eachMet(text, func(_ *condition, start, end int) { marks = append(marks, [2]int{start, end}) })
	if slices.ContainsFunc(q.conditions, func(c condition) bool { return q.equal(text, c.value, false) }) {
		marks = append(marks, [2]int{0, len(text)})
	}
	start, end, quoted := scalarOf(Part{Text: text, Decoded: true})
	metByWholePart := func(c condition) bool {
		return (string(c.path) == ".key" || string(c.path) == ".value") && q.meets(&c, text[start:end], quoted)
	}
	if start >= 0 && slices.ContainsFunc(q.conditions, metByWholePart) {
		marks = append(marks, [2]int{start, end})
	}
	return mergeRanges(marks) // The readings of a query can mark the same text.
}

// mergeRanges sorts marks, and merges those that overlap or touch. It returns at most marksMax ranges, none empty.
func mergeRanges(marks [][2]int) (out [][2]int) {
	slices.SortFunc(marks, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })
	for _, m := range marks {
		if last := len(out) - 1; last >= 0 && m[0] <= out[last][1] {
			out[last][1] = max(out[last][1], m[1])
		} else if m[0] < m[1] && len(out) < marksMax {
			out = append(out, m)
		}
	}
	return out
}

// occurrences returns the ranges of text that equal the query's text.
func (q *Query) occurrences(text []byte, unescape bool) (out [][2]int) {
	folded := q.folded[:0]
	sources := make([][2]int, 0, len(text)) // for each byte of folded, the range of its character in text
	for i, size := 0, 0; i < len(text); i += size {
		folded, size = foldFirst(folded, text[i:], unescape)
		for len(sources) < len(folded) {
			sources = append(sources, [2]int{i, i + size})
		}
	}
	for end := 0; len(out) < marksMax; {
		i := bytes.Index(folded[end:], q.text)
		if i < 0 {
			break
		}
		end += i + len(q.text)
		out = append(out, [2]int{sources[end-len(q.text)][0], sources[end-1][1]})
	}
	return out
}
