package clients

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Fold replaces the numbers and the random parts of a client id with stars, so that all instances of an application
// have one name: "producer-17" becomes "producer-*", and the pod "mailer-7d9f8c6b5d-x2k4q" becomes "mailer-*-*". Digits
// that touch a letter, as in "s3-sink", are part of a name. Folding a folded id changes nothing.
func Fold(clientID string) string {
	for {
		// Repeat, because replacing one part can make the next recognisable. The loop terminates because every change
		// removes letters or digits.
		folded := FoldNumbers(WithoutRandom(clientID))
		if folded == clientID {
			return folded
		}
		clientID = folded
	}
}

// FoldNumbers is like Fold, but replaces only decimal numbers, UUIDs and long hexadecimal numbers. Its output must
// never change, because it is compared with the client ids in stored quotas.
func FoldNumbers(clientID string) string {
	return replaceWords(withoutLongHex(clientID), func(id string, start, end int) bool {
		if !consistsOf(id[start:end], digits) {
			return false
		}
		asciiBefore := start == 0 || id[start-1] <= unicode.MaxASCII
		asciiAfter := end == len(id) || id[end] <= unicode.MaxASCII
		return asciiBefore && asciiAfter
	})
}

// WithoutRandom replaces the generated parts of a name with stars: UUIDs, hexadecimal ids, the suffixes of Kubernetes
// pods, ULIDs, nanoids and other long random words. It keeps counters.
func WithoutRandom(name string) string {
	if hasHexRun(name) {
		name = uuid.ReplaceAllString(name, "*")
	}
	// Replace ids that have a fixed format first. Together with a short name next to it, such an id could be mistaken
	// for a nanoid (a random id of 21 characters).
	name = replaceWords(name, func(s string, start, end int) bool {
		return isHexID(s[start:end]) || isULID(s[start:end]) || isPodPart(s, start, end)
	})
	name = withoutLongHex(withoutNanoids(name))
	return replaceWords(name, func(s string, start, end int) bool {
		return end-start >= randomWordBytesMin && 5*oddPairs(s[start:end]) >= 2*(end-start)
	})
}

const (
	digits = "0123456789"
	// podAlphabet holds the characters of the names that Kubernetes generates (k8s.io/apimachinery/pkg/util/rand).
	podAlphabet = "bcdfghjklmnpqrstvwxz2456789"
	// ulidAlphabet is Crockford's base 32.
	ulidAlphabet = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

	hexIDBytesMin   = 6 // shorter words, such as "db01" and "b2b2c", are often names
	podSuffixBytes  = 5
	podNameBytesMax = 63
	ulidBytes       = 26
	nanoidBytes     = 21
	// nanoidOddPairsMin is how many unusual pairs of adjacent characters (see oddPairs) a string needs to count as a
	// nanoid, a random id of 21 characters. About 14 of the 20 pairs are unusual in a nanoid, and about 2 in a
	// camel-case name.
	nanoidOddPairsMin  = 7
	randomWordBytesMin = 16

	uuidPattern = `[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}`
)

var (
	uuid    = regexp.MustCompile(uuidPattern)
	longHex = regexp.MustCompile(uuidPattern + `|[0-9a-fA-F]*[0-9][0-9a-fA-F]{7,}`)

	// hexWords are real words that consist of hexadecimal digits. They are not treated as ids, even if a number
	// follows.
	hexWords = []string{"cafe", "face", "feed", "facade", "decade", "deface", "efface", "accede", "beaded", "face2face"}
	// podLookalike matches abbreviations, such as "pgsql", that could be mistaken for the random suffix of a Kubernetes
	// pod name.
	podLookalike = regexp.MustCompile(`^((http|smtp|grpc|mqtt|xmpp|sftp|rtmp|rtsp|pkcs|dhcp|mgmt|hdfs|jdbc|snmp|html|wrkr).|` +
		`(pg|ms|pl)sql|(tcp|nfs|cdc|tls|sms|crm)v[2-6]|ksql.|b2b2[bc]|bcknd|frntd)$`)
)

func withoutLongHex(s string) string {
	if !hasHexRun(s) {
		return s
	}
	return longHex.ReplaceAllString(s, "*")
}

// hasHexRun reports whether s contains eight consecutive hexadecimal digits. This cheap check avoids running the
// regular expressions on most names.
func hasHexRun(s string) bool {
	run := 0
	for i := 0; i < len(s) && run < 8; i++ {
		run++
		if !isDigit(s[i]) && (s[i]|0x20 < 'a' || s[i]|0x20 > 'f') {
			run = 0
		}
	}
	return run == 8
}

// replaceWords calls the callback with the bounds of each word in s, and replaces the word with a star if the
// result is true. A word is a run of ASCII letters and digits.
func replaceWords(s string, generated func(s string, start, end int) bool) string {
	var out []byte
	copied := 0
	for start := 0; start < len(s); {
		end := wordEnd(s, start)
		if end > start && generated(s, start, end) {
			out = append(append(out, s[copied:start]...), '*')
			copied = end
		}
		start = end + 1
	}
	if out == nil {
		return s
	}
	return string(append(out, s[copied:]...))
}

func wordEnd(s string, i int) int {
	for i < len(s) && isAlphanumeric(s[i]) {
		i++
	}
	return i
}

// isHexID reports whether a word is a hexadecimal id, such as a short commit hash or the host name of a container.
func isHexID(word string) bool {
	if len(word) < hexIDBytesMin || consistsOf(word, digits) {
		return false
	}
	isHex := consistsOf(word, digits+"abcdef") || consistsOf(word, digits+"ABCDEF")
	return isHex && !slices.Contains(hexWords, strings.ToLower(strings.TrimRight(word, digits)))
}

func isULID(word string) bool {
	return len(word) == ulidBytes && '0' <= word[0] && word[0] <= '7' && consistsOf(strings.ToUpper(word), ulidAlphabet)
}

// isPodPart reports whether s[start:end] is a part that Kubernetes adds to the name of a workload. The pods of a Job or
// a DaemonSet are NAME-SUFFIX, those of a Deployment NAME-HASH-SUFFIX, and those of a CronJob NAME-MINUTE-SUFFIX.
func isPodPart(s string, start, end int) bool {
	word := s[start:end]
	switch {
	case start == 0 || s[start-1] != '-' || len(word) < podSuffixBytes:
		return false
	case len(word) == podSuffixBytes:
		// A word of digits only is a pod suffix only if it follows a Deployment's hash. Otherwise it is a counter, and
		// is left to FoldNumbers.
		return isPodSuffix(word) && (!consistsOf(word, digits) || followsPodHash(s[:start-1]))
	case end == podNameBytesMax: // Kubernetes truncates a long pod name, and appends the suffix without a hyphen.
		return consistsOf(word[len(word)-podSuffixBytes:], podAlphabet)
	}
	return isPodHash(word) && end < len(s) && s[end] == '-' && isPodSuffix(s[end+1:wordEnd(s, end+1)])
}

func followsPodHash(before string) bool {
	return isPodHash(before[strings.LastIndexByte(before, '-')+1:])
}

func isPodHash(word string) bool {
	return len(word) > podSuffixBytes && len(word) <= 10 && consistsOf(word, podAlphabet)
}

func isPodSuffix(word string) bool {
	return len(word) == podSuffixBytes && consistsOf(word, podAlphabet) && !podLookalike.MatchString(word)
}

// withoutNanoids replaces nanoids with stars. A nanoid can contain hyphens and underscores, so it may span several
// words. If candidates of the right length overlap, the most random one is replaced.
func withoutNanoids(s string) string {
	var out []byte
	for {
		best := -1
		bestOdd := nanoidOddPairsMin
		for start := 0; start+nanoidBytes <= len(s) && (best < 0 || start < best+nanoidBytes); start++ {
			end := start + nanoidBytes
			startsInWord := start > 0 && isAlphanumeric(s[start-1])
			endsInWord := end < len(s) && isAlphanumeric(s[end])
			if startsInWord || endsInWord || !mayBeNanoid(s[start:end]) {
				continue
			}
			if odd := oddPairs(s[start:end]); odd >= bestOdd {
				best = start
				bestOdd = odd
			}
		}
		if best < 0 {
			return string(out) + s
		}
		out = append(append(out, s[:best]...), '*')
		s = s[best+nanoidBytes:]
	}
}

func mayBeNanoid(s string) bool {
	upper := false
	lower := false
	for i := range len(s) {
		if !isAlphanumeric(s[i]) && s[i] != '-' && s[i] != '_' {
			return false
		}
		upper = upper || isUpper(s[i])
		lower = lower || isLower(s[i])
	}
	return upper && lower
}

// followers lists, for each letter from a to z, the letters that commonly follow it in a word.
var followers = [26]string{
	"bcdfgiklmnprstuvwxy", "aeiloru", "acehiklortu", "aeiorsuy", "acdeflmnpqrstvwx", "aefilortu", "aeghinoru", "aeiotu",
	"abcdefglmnoprstvz", "aeo", "aeis", "adeilostuy", "abeimopsu", "acdefgiostv", "bcdfgiklmnoprstuvw",
	"aehiloprtu", "u", "acdegikmnorstuvy", "acehiopstuy", "acehiorstuy", "abcdeilmnprst", "aeio", "aehior", "pt",
	"mnps", "ae",
}

// oddPairs counts the pairs of adjacent characters in s that are unusual in a name: a letter next to a digit, letters
// that rarely follow each other, and a change to upper case that does not start a camel-case word. It returns 0 if s
// barely mixes cases and digits, because rare letter pairs alone may just indicate a language other than English.
func oddPairs(s string) (count int) {
	follows := func(a, b byte) bool { return strings.IndexByte(followers[(a|0x20)-'a'], b|0x20) >= 0 }
	mixed := 0
	for i := 1; i < len(s); i++ {
		a := s[i-1]
		b := s[i]
		if !isAlphanumeric(a) || !isAlphanumeric(b) {
			continue
		}
		var odd bool
		switch {
		case isDigit(a) || isDigit(b):
			odd = isDigit(a) != isDigit(b)
			if odd {
				mixed++
			}
		case isLower(a) && isUpper(b):
			mixed++
			odd = i+1 == len(s) || !isLower(s[i+1]) || !follows(b, s[i+1])
		default:
			odd = !follows(a, b)
		}
		if odd {
			count++
		}
	}
	if mixed < 2 {
		return 0
	}
	return count
}

func consistsOf(s, alphabet string) bool {
	for i := range len(s) {
		if strings.IndexByte(alphabet, s[i]) < 0 {
			return false
		}
	}
	return true
}

func isDigit(c byte) bool        { return '0' <= c && c <= '9' }
func isLower(c byte) bool        { return 'a' <= c && c <= 'z' }
func isUpper(c byte) bool        { return 'A' <= c && c <= 'Z' }
func isAlphanumeric(c byte) bool { return isDigit(c) || isLower(c) || isUpper(c) }
