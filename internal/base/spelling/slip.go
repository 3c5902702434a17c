package spelling

import (
	"slices"
	"strings"
)

const (
	// SlipMax is the largest result of Slip for a related name.
	SlipMax = 2
	// longWord is the length from which a word may have two wrong letters. Shorter words with two differences are
	// often other words, such as "min" and "max", or "include" and "exclude".
	longWord = 8
)

// abbreviations maps other forms of a unit to the one that keys use.
var abbreviations = map[string]string{
	"msec": "ms", "msecs": "ms", "millis": "ms", "milliseconds": "ms", "mins": "minutes", "hrs": "hours",
}

// otherWords are words of the field that differ in one letter from a name with a harmful effect, such as "internal".
// They are meant as they are typed.
var otherWords = []string{"after", "forge", "interval", "remote", "role", "sec", "seq", "shard"}

// Words returns the words of a flag, command, key or value, in lower case.
func Words(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return strings.ContainsRune("-._ ", r) })
}

// Slip returns the number of typing errors that turn known into typed, or Unrelated if typed is more likely another
// name. It ignores case and the kind of separators.
//
// It compares word by word. The distance between whole names is no evidence of a slip, because names of opposite
// meaning share most of their letters, as "to-oldest" and "to-latest" do.
func Slip(typed, known string) int {
	a := Words(typed)
	b := Words(known)
	if len(a) != len(b) { // A separator may be missing or extra, but not a word such as "no".
		d := wordSlip(strings.Join(a, ""), strings.Join(b, ""))
		if d > 1 {
			return Unrelated
		}
		return d
	}
	sum := 0
	for i := range a {
		d := wordSlip(a[i], b[i])
		if d > SlipMax-sum {
			return Unrelated
		}
		sum += d
	}
	return sum
}

// wordSlip is Slip for a single word.
func wordSlip(typed, known string) int {
	switch {
	case typed == known:
		return 0
	case typed == "", known == "", slices.Contains(otherWords, typed):
		return Unrelated
	case abbreviations[typed] == known, typed == known+"s", isSwapOrRepeat(typed, known):
		return 1
	case len(known) <= 2: // One other letter makes another word or unit, as in "mb" and "ms".
		return Unrelated
	}
	d := Distance(typed, known)
	sameStart := typed[0] == known[0]
	// Another first letter makes another word of a short one ("get"), and an added one can negate any ("async").
	lostStart := len(known) > 4 && len(typed) <= len(known)
	if d == 1 && (sameStart || lostStart) {
		return 1
	}
	if d == 2 && min(len(typed), len(known)) >= longWord && typed[:2] == known[:2] {
		return 2
	}
	return Unrelated
}

// isSwapOrRepeat reports whether typed is known with two adjacent letters swapped, or with one letter typed twice.
func isSwapOrRepeat(typed, known string) bool {
	for i := range len(known) {
		if typed == known[:i+1]+known[i:] {
			return true
		}
		swapped := []byte(known)
		slices.Reverse(swapped[i:min(i+2, len(known))])
		if typed == string(swapped) {
			return true
		}
	}
	return false
}
