// Package versions names Ottla's versions, and has the table of the features that each has added to the stored data.
// The tests of upgrades and the table in docs/operate/upgrade.md follow this package.
package versions

import "slices"

// Version is the name of a version of Ottla.
type Version string

// The versions. Current is the one that this source builds.
const (
	V0_1 Version = "0.1"
	V0_2 Version = "0.2"
	V0_3 Version = "0.3"
	V0_4 Version = "0.4"
	V0_5 Version = "0.5"
	V0_6 Version = "0.6"
	V0_7 Version = "0.7"
	V0_8 Version = "0.8"
	V0_9 Version = "0.9"

	Current = V0_9
	// Unknown counts as later than every version, so that missing evidence never permits a downgrade.
	Unknown Version = "unknown"
)

// Release is a version with its commit, and the names that the manual gives its stored formats.
type Release struct {
	Version   Version
	Commit    string // empty for Current
	Directory string // the format of a data directory
	Store     string // the format of a cluster's store; empty if the version has no clusters
}

// All lists the versions from the oldest to Current.
var All = []Release{
	{V0_1, "256aa1d", "1", ""},
	{V0_2, "4d48dda", "2", ""},
	{V0_3, "23fa633", "3", "1"},
	{V0_4, "89fa5f0", "4", "2"},
	{V0_5, "42aff4d", "4 with merged segments", "2 with a log in PostgreSQL"},
	{V0_6, "2d89e0e", "5", "3"},
	{V0_7, "9fbc234d", "5", "3"},
	{V0_8, "c6ac6891", "5", "3"},
	{V0_9, "", "5", "3"},
}

// Released returns the versions before Current.
func Released() []Release { return All[:len(All)-1] }

// Last returns the last version before Current.
func Last() Release { return All[len(All)-2] }

// Commit returns the Git commit of a released version, which may also be given as "last". It returns any other name
// unchanged, so that callers accept commits too.
func Commit(name string) string {
	if name == "last" {
		return Last().Commit
	}
	for _, r := range Released() {
		if string(r.Version) == name {
			return r.Commit
		}
	}
	return name
}

// Before reports whether v is older than other. The empty Version is before all others.
func (v Version) Before(other Version) bool { return v.rank() < other.rank() }

func (v Version) rank() int {
	i := slices.IndexFunc(All, func(r Release) bool { return r.Version == v })
	if i < 0 && v != "" {
		return len(All)
	}
	return i
}

// Oldest is the oldest version that can open some data without refusing or misreading a part of it.
type Oldest struct {
	Version Version `json:"oldest_version"`
	// Reason names one thing that earlier versions lack, or the cause of Unknown.
	Reason string `json:"oldest_version_reason,omitempty"`
}

// Need raises o to v, unless it is that late already.
func (o *Oldest) Need(v Version, reason string) {
	if o.Version.Before(v) {
		*o = Oldest{v, reason}
	}
}

// Require raises o to the first version that has a feature.
func (o *Oldest) Require(f Feature) { o.Need(f.Since(), features[f].reason) }
