// Package spelling finds the name that was probably meant by a misspelt one.
package spelling

import "math"

// Unrelated is the distance of a name that must not be suggested.
const Unrelated = math.MaxInt

// Closest returns the known name with the smallest distance, or "" if none is within maxDistance. Among equally close
// names, it returns the first in sort order, so the order of known does not matter.
func Closest(known []string, maxDistance int, distance func(known string) int) string {
	best := ""
	bestDistance := maxDistance + 1
	for _, name := range known {
		d := distance(name)
		if d < bestDistance || (d == bestDistance && name < best) {
			best = name
			bestDistance = d
		}
	}
	return best
}

// Distance returns the Levenshtein distance between the first 64 bytes of a and b.
func Distance(a, b string) int {
	const lengthMax = 64
	a = a[:min(len(a), lengthMax)]
	b = b[:min(len(b), lengthMax)]
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
