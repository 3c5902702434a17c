package setup

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// release is a version of Kafka as far as rules depend on it: 4.3 is {4, 3}. The zero value is not known.
type release struct{ major, minor int }

// newest is what rules assume where nothing says otherwise.
var newest = release{4, 3}

// parseRelease reads "3.6.2", "v4.0", "2.8-SNAPSHOT" or "3". What it cannot read is not known.
func parseRelease(s string) release {
	m := releaseNumbers.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return release{}
	}
	return release{int(calc.NumberOf(m[1])), int(calc.NumberOf(m[2]))}
}

// A version may stand behind that of Scala, as in the names of archives: kafka_2.13-3.6.1.
var pasted = regexp.MustCompile(`^(?:(?:kafka_)?2\.1\d-)?v?((\d{1,2})(?:\.(\d{1,2}))?(?:[.+_-][\w.+-]*)?)$`)

// minorsMax are the last minor versions of the major ones that are complete.
var minorsMax = [...]int{0: 11, 1: 1, 2: 8, 3: 9}

// ParseVersion reads a version of Kafka as people give it and as brokers log it: "3.6.1", "v3.6", "3.7.x". Confluent's builds have the
// numbers of Confluent Platform and say so, as in "7.5.0-ccs"; they are answered with Kafka's. No text is no version, and no error.
func ParseVersion(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	m := pasted.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return "", fmt.Errorf("%q is not a Kafka version; use a form such as 3.6 or 3.6.1", s)
	}
	r := parseRelease(m[1])
	if own, ok := r.ofConfluent(); ok {
		if !strings.Contains(m[1], "-cc") && !strings.Contains(m[1], "-ce") {
			return "", fmt.Errorf("there is no Kafka %s; for that version of Confluent Platform, specify %s, the Kafka version that it contains", r, own)
		}
		return own.String(), nil
	}
	if !r.known() || r.major > newest.major || r.major < len(minorsMax) && r.minor > minorsMax[r.major] {
		return "", fmt.Errorf("there is no Kafka %s; specify a version such as 3.6 or 3.6.1", r)
	}
	return m[1], nil
}

// ofConfluent is the Kafka in a version of Confluent Platform, if it is one that Kafka itself never had.
func (r release) ofConfluent() (release, bool) {
	switch {
	case r.major == 5 && r.minor <= 5:
		return release{2, r.minor}, true
	case r.major == 6 && r.minor <= 2:
		return release{2, 6 + r.minor}, true
	case r.major == 7 && r.minor <= 9:
		return release{3, r.minor}, true
	case r.major == 8:
		return release{4, r.minor}, true
	}
	return release{}, false
}

var releaseNumbers = regexp.MustCompile(`^v?(\d{1,3})(?:\.(\d{1,3}))?(?:\D|$)`)

func (r release) known() bool { return r != release{} }

// Below compares; what is not known is below nothing.
func (r release) Below(major, minor int) bool {
	return r.known() && (r.major < major || r.major == major && r.minor < minor)
}

func (r release) String() string { return strconv.Itoa(r.major) + "." + strconv.Itoa(r.minor) }

// Releases is the range that a cluster's version lies in. Either end may be unknown.
type Releases struct {
	least, Most release
	given       bool
	exact       string // the version of all brokers, if the range is a single one; it may have a patch level
}

func ReleasesOf(c *evidence.Cluster, given evidence.Given) Releases {
	if v := parseRelease(given.Version); v.known() {
		return Releases{least: v, Most: v, given: true, exact: given.Version}
	}
	r := Releases{least: parseRelease(c.VersionLeast), Most: parseRelease(c.VersionMost)}
	if c.VersionLeast == c.VersionMost {
		r.exact = c.VersionLeast
	}
	if r.least.known() && r.Most.known() && r.Most.Below(r.least.major, r.least.minor) {
		r.Most = r.least
	}
	return r
}

// Taken is the version that rules go by: the newest of the range, because the older rules promise cures that the newer versions do
// not have. Where the range has no upper end, it is the lower one, which the brokers have shown to have.
func (r Releases) Taken() release { return cmp.Or(r.Most, r.least, newest) }

// Known says whether anything is known of the version.
func (r Releases) Known() bool { return r.least.known() || r.Most.known() }

// AllBelow and SomeBelow say whether every, or any, version of the range is below the one named.
func (r Releases) AllBelow(major, minor int) bool {
	return r.Most.Below(major, minor) || !r.Most.known() && r.least.Below(major, minor)
}

func (r Releases) SomeBelow(major, minor int) bool {
	return r.least.Below(major, minor) || !r.least.known() && r.Most.known()
}

func (r Releases) String() string {
	switch {
	case r.given:
		return r.least.String() + " (given)"
	case r.least.known() && r.Most.known() && r.least != r.Most:
		return r.least.String() + " to " + r.Most.String()
	case r.least.known() && r.Most.known():
		return r.least.String()
	case r.least.known():
		return r.least.String() + " or later"
	case r.Most.known():
		return "at most " + r.Most.String()
	}
	return "not known"
}

// SnapshotEntriesMax is the most entries that recent versions of Kafka read from a partition's producer snapshot. They
// write a larger one, but delete it as corrupt when they start, and replay the log from the last snapshot that is small
// enough. A replay also loads expired producers. The limit is that of every array in Kafka's generated messages, such
// as ProducerSnapshot, and no setting changes it.
const SnapshotEntriesMax = 1_000_000

// LimitedReleases names the first versions with that limit, for a sentence.
const LimitedReleases = "4.2.2, 4.3.2, 4.4 or later"

// lastUnlimited has the last patch level of each release that is known to read a snapshot of any size. Later patch
// levels and later releases are assumed to have the limit, and earlier releases do not have it.
var lastUnlimited = map[release]int{{4, 0}: 2, {4, 1}: 2, {4, 2}: 1, {4, 3}: 1}

var patchLevel = regexp.MustCompile(`^v?\d+\.\d+\.(\d{1,3})(?:\D|$)`)

// MayLimitSnapshots reports whether a broker may discard a snapshot with more than SnapshotEntriesMax entries. The APIs
// do not show a patch level, so that holds for 4.2 and 4.3 unless one is given.
func (r Releases) MayLimitSnapshots() bool {
	last, listed := lastUnlimited[r.Most]
	if m := patchLevel.FindStringSubmatch(strings.TrimSpace(r.exact)); m != nil && listed {
		return int(calc.NumberOf(m[1])) > last
	}
	return !r.Most.Below(4, 2)
}

// LimitsSnapshots is like MayLimitSnapshots, but requires that all brokers certainly do.
func (r Releases) LimitsSnapshots() bool {
	_, listed := lastUnlimited[r.least]
	if listed && patchLevel.MatchString(strings.TrimSpace(r.exact)) {
		return r.MayLimitSnapshots()
	}
	return r.least.known() && !r.least.Below(4, 4)
}
