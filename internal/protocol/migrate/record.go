package migrate

import (
	"errors"
	"time"
)

// State is the phase of a topic's copy. The values are stored.
type State string

// A copy goes from Copying, perhaps through Stopped, to Closing, and from there to Finished or Aborted. Only Resume
// takes it back, from Stopped to Copying. Only in the last two states can clients write to the topic.
const (
	Copying  State = "copying"
	Stopped  State = "stopped" // the source's log no longer continues the copy
	Closing  State = "closing" // the end is decided; the volumes stop copying and abort open transactions
	Finished State = "finished"
	Aborted  State = "aborted"

	// Ready and Blocked describe a topic that is not being copied yet. They are not stored.
	Ready   State = "ready"
	Blocked State = "blocked"
)

// Ended reports whether the topic accepts writes.
func (s State) Ended() bool { return s == Finished || s == Aborted }

// EpochMargin is the distance between the highest leader epoch of a source's topic, when its copy starts, and the
// epochs of the copy. Copied batches keep their epochs, so to a client the move looks like one more change of leaders.
const EpochMargin = 1_000_000

// Record is what the catalog stores with a copied topic, as JSON. It has no secret.
type Record struct {
	State         State     `json:"state"`
	Source        string    `json:"source"`          // the key of a Source
	SourceTopicID string    `json:"source_topic_id"` // hexadecimal; empty if the source has no topic ids
	Started       time.Time `json:"started"`
	Problem       string    `json:"problem,omitempty"` // the reason for Stopped
	Code          Code      `json:"code,omitempty"`    // of Problem
	// Patterns has the regular expressions that have selected the topic, one on each line. It is empty if unknown.
	Patterns string `json:"patterns,omitempty"`
	Selection
	// AccessTracked means that the ACLs and quotas that were copied with the topic are in the ledger.
	AccessTracked bool `json:"access_tracked,omitempty"`
	// SourceStart and SourceEnd are the sums of the source's log starts and high watermarks at the time Contact. They
	// give the last known lag after a restart.
	SourceStart int64     `json:"source_start,omitempty"`
	SourceEnd   int64     `json:"source_end"`
	Contact     time.Time `json:"contact,omitzero"`
	// CompleteUntil is stored with them; see Topic.
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	// Unrestored is a time until which the source has not been restored; see RestoredEpoch.
	Unrestored time.Time `json:"unrestored,omitzero"`
	// Resumed is the time of the last Resume, which has set the epochs of the copy again.
	Resumed time.Time `json:"resumed,omitzero"`
	// MissedTombstones means that the copy may keep keys that the source has erased. It is never reset.
	MissedTombstones bool `json:"missed_tombstones,omitempty"`
	// TombstonesChecked means that the copy has been checked for missed tombstones since its start, or since the
	// operator has accepted it. Versions before 0.8 drop the field when they write the record.
	TombstonesChecked bool `json:"tombstones_checked,omitempty"`
	// TombstonesSafe is the earliest Progress.TombstonesSafe of the partitions, as last stored.
	TombstonesSafe time.Time `json:"tombstones_safe,omitzero"`
	// The source's delete.retention.ms was as low as FormerRetentionMillis until RetentionRaised, unless that is zero.
	FormerRetentionMillis int64     `json:"former_retention_ms,omitempty"`
	RetentionRaised       time.Time `json:"retention_raised,omitzero"`

	Outcome State `json:"outcome,omitempty"` // the state after Closing
	Forced  bool  `json:"forced,omitempty"`
	// Decided is the start of Closing. Topics with the same time are opened in one step.
	Decided time.Time `json:"decided,omitzero"`

	Ended               time.Time `json:"ended,omitzero"`
	CopiedEnd           int64     `json:"copied_end,omitempty"` // the sum of the offsets at which the copy ended
	AbortedTransactions int       `json:"aborted_transactions,omitempty"`
}

// Source is what the catalog stores about a source, as JSON. Its secrets are removed when its last copy ends.
// A cluster has one Source for each connection that its topics are copied with.
type Source struct {
	ClusterID      string     `json:"cluster_id"`
	Connection     Connection `json:"connection"`
	BytesPerSecond int64      `json:"bytes_per_second,omitempty"` // for all volumes together; 0 is unlimited
	// SecretsRemoved means that Connection is no longer sufficient to connect.
	SecretsRemoved bool `json:"secrets_removed,omitempty"`
	// Rename, if it is set, is about the only topic that is copied with this Source.
	Rename Rename `json:"rename,omitzero"`
	// Restore is set if the source has topics of this cluster itself, which return from there. Earlier versions omit
	// it, and recognize only a backup with the id of this cluster.
	Restore Origin `json:"restore,omitempty"`
	// MaybeBackup means that the source was started as a broker on a backup is, but is not known to be one.
	MaybeBackup bool `json:"maybe_backup,omitempty"`
	// Paused means that nothing is copied until a start stores the source again. Version 0.7 ignores it.
	Paused bool `json:"paused,omitempty"`
}

// ErrPaused is the Problem of a copy whose Source is paused.
var ErrPaused = errors.New("copying is paused, because the data was restored, or opened with migrate.pause.at.startup; to follow the source again, including its deletions, repeat `ottla migrate start`")

// Origin is the kind of source of a restore. The values are stored.
type Origin string

// The sources of a restore.
const (
	FromBackup  Origin = "backup"
	FromStandby Origin = "standby"
)

// Rename gives a topic of a source another name on this cluster. The zero value changes no name.
type Rename struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// Local returns the name that a topic of the source has here.
func (r Rename) Local(name string) string {
	if name == r.From {
		return r.To
	}
	return name
}

// Remote is the inverse of Local.
func (r Rename) Remote(name string) string { return Rename{r.To, r.From}.Local(name) }
