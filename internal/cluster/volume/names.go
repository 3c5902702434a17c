package volume

import (
	"strconv"
	"strings"
)

// CountMax is the maximum number of volumes in a store.
const CountMax = 256

// prefixOf returns the prefix of the names of a volume's objects.
func prefixOf(number uint32) string {
	if number == 0 {
		return ""
	}
	return "v/" + strconv.Itoa(int(number)) + "/"
}

// splitName divides the full name of an object into its volume and the rest. A name without a valid prefix belongs to
// volume 0.
func splitName(name string) (number uint32, rest string) {
	if rest, found := strings.CutPrefix(name, "v/"); found {
		digits, rest, _ := strings.Cut(rest, "/")
		if n, err := strconv.Atoi(digits); err == nil && n > 0 && n < CountMax && strconv.Itoa(n) == digits {
			return uint32(n), rest
		}
	}
	return 0, name
}

// volumeOf returns the volume that the named object belongs to.
func volumeOf(name string) uint32 {
	number, _ := splitName(name)
	return number
}

// logNameOf returns the full name of a position in a volume's log.
func logNameOf(number uint32, position uint64) string { return prefixOf(number) + logName(position) }
