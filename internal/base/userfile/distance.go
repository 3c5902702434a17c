package userfile

// Distance returns the Levenshtein distance between the first 64 bytes of a and b. It is used to suggest corrections
// for misspelt names.
func Distance(a, b string) int {
	const lengthMax = 64
	a, b = a[:min(len(a), lengthMax)], b[:min(len(b), lengthMax)]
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
