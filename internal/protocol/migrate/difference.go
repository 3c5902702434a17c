package migrate

import (
	"slices"
)

// Difference is one way in which a copy differs from its source, or may differ because a side could not be read.
type Difference struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	// Name is the topic, group, rule or quota. It is "*" if the difference concerns all of its kind.
	Name string `json:"name"`
	// Reason describes the difference and its remedy. It does not repeat Name, so that equal reasons can share a line.
	Reason string `json:"reason"`
	// Code is set if a decision depends on the reason.
	Code Code `json:"code,omitempty"`
	// Accepted is set for a blocking difference whose kind is in Request.Accept.
	Accepted bool `json:"accepted,omitempty"`
}

// Blocks reports whether Finish refuses the difference.
func (d Difference) Blocks() bool { return d.Severity == Blocking && !d.Accepted }

// Remains reports whether the difference is still of concern after Finish.
func (d Difference) Remains() bool { return d.Severity == Warning || d.Accepted }

// PartialSource starts the reason of a difference, or the Problem of a blocked topic, if the source of a restore is
// known to lack records of the original topic.
const PartialSource = "the source's copy is incomplete"

// IsPartialSource reports whether a received difference has CodePartial.
func (d Difference) IsPartialSource() bool { return CodeOf(d.Code, d.Reason) == CodePartial }

// String returns the name and the reason.
func (d Difference) String() string {
	return Lines([]Difference{d}, func([]string) string { return d.Name })[0]
}

// Lines returns one line for all differences with the same reason. list formats their names.
func Lines(differences []Difference, list func(names []string) string) (lines []string) {
	var reasons []string
	names := map[string][]string{}
	for _, d := range differences {
		if names[d.Reason] == nil {
			reasons = append(reasons, d.Reason)
		}
		names[d.Reason] = append(names[d.Reason], d.Name)
	}
	for _, reason := range reasons {
		if slices.Contains(names[reason], "*") {
			lines = append(lines, reason)
		} else {
			lines = append(lines, list(names[reason])+": "+reason)
		}
	}
	return lines
}

// LinesByKind is like Lines, but starts each line with the kind, which is what a user accepts.
func LinesByKind(differences []Difference, list func(names []string) string) (lines []string) {
	for _, kind := range Kinds {
		ofKind := slices.DeleteFunc(slices.Clone(differences), func(d Difference) bool { return d.Kind != kind })
		for _, line := range Lines(ofKind, list) {
			lines = append(lines, "["+string(kind)+"] "+line)
		}
	}
	return lines
}

// Kind is the name by which a user accepts a Difference.
type Kind string

// The kinds of differences.
const (
	OfTopics   Kind = "topics"   // topics that match the patterns, but are not copied
	OfRecords  Kind = "records"  // log ends, and writers that are active on the source
	OfSettings Kind = "settings" // of topics and brokers
	OfGroups   Kind = "groups"   // groups that could not be listed or read
	OfOffsets  Kind = "offsets"  // committed offsets, and the start offsets of share groups
	OfReaders  Kind = "readers"  // consumers that are active on the source
	OfAccess   Kind = "access"   // ACLs
	OfQuotas   Kind = "quotas"
)

// Kinds lists all kinds.
var Kinds = []Kind{OfTopics, OfRecords, OfSettings, OfGroups, OfOffsets, OfReaders, OfAccess, OfQuotas}

// Severity says how Finish treats a Difference.
type Severity string

// The severities, from the highest.
const (
	// Blocking would lose, skip or repeat records, or widen access. Finish refuses it unless its kind is accepted.
	Blocking Severity = "blocking"
	// Pending needs no decision: Finish removes the difference, or waits until it ends.
	Pending Severity = "pending"
	// Warning remains after Finish, and may need attention.
	Warning Severity = "warning"
	// Note is about something that the source's version or configuration does not offer, or that was turned off.
	Note Severity = "note"
)

// Severities lists all severities, from the highest.
var Severities = []Severity{Blocking, Pending, Warning, Note}

// Selection limits what is copied with a topic. The zero value copies everything.
type Selection struct {
	// Groups has one regular expression on each line. Each must match a whole name. If it is empty, all groups match.
	Groups   string `json:"groups,omitempty"`
	NoACLs   bool   `json:"no_acls,omitempty"`
	NoQuotas bool   `json:"no_quotas,omitempty"`
	// Standby means that the source may die at any time. So the broker does not wait for a command to copy new topics,
	// ACLs, quotas and the settings of groups.
	Standby bool `json:"standby,omitempty"`
}
