// Package migrate defines the requests and the stored records of a copy from another cluster, the source.
//
// Package manager runs on the controller and decides what is copied. Package copier runs in each volume and copies the
// batches. The commands and the console reach the manager through Do.
package migrate

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Operation is what a Request asks for.
type Operation string

// The operations. Each is safe to repeat.
const (
	Check  Operation = "check"
	Start  Operation = "start"
	Status Operation = "status"
	Resume Operation = "resume" // continues the copies that SourceRestored has stopped
	Finish Operation = "finish"
	Abort  Operation = "abort"
	Forget Operation = "forget" // removes ended copies from the status
)

// Request is a command to the manager.
type Request struct {
	// ID is random. A request with a known ID waits for the result of the first one; see Response.Pending.
	ID        string    `json:"id"`
	Operation Operation `json:"operation"`
	// Topics are regular expressions, each of which must match a whole name. Only Status may omit them.
	Topics []string `json:"topics,omitempty"`
	// Source is required for Check and Start. Status uses it to look at the source of a finished copy. Resume
	// stores it in place of the connection of the stopped copies.
	Source *Connection `json:"source,omitempty"`
	// BytesPerSecond limits the reads from the source, for Check and Start. 0 is unlimited, and nil changes nothing.
	BytesPerSecond *int64 `json:"bytes_per_second,omitempty"`
	Force          bool   `json:"force,omitempty"` // Finish does not need the source
	// Groups, ACLs and Quotas change the Selection, for Check and Start. nil keeps that of the source's other copies.
	Groups []string `json:"groups,omitempty"`
	ACLs   *bool    `json:"acls,omitempty"`
	Quotas *bool    `json:"quotas,omitempty"`
	// Standby changes Selection.Standby in the same way.
	Standby *bool `json:"standby,omitempty"`
	// As is the name that the one selected topic of a backup gets here, for Check and Start.
	As string `json:"as,omitempty"`
	// Accept lists the kinds of blocking differences that do not stop Finish or Resume. For Check and Start, OfRecords
	// admits a PartialSource. For Start, it also sets Record.TombstonesChecked of the running copies.
	Accept []Kind `json:"accept,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"` // Finish only compares
	// Local makes Status respond without asking any source. With Source, the response has only Logins.
	Local bool `json:"local,omitempty"`

	// Hides reports the topics and groups that Status must not mention. The broker sets it. nil hides nothing.
	Hides func(t kmsg.ACLResourceType, name string) bool `json:"-"`
	// Audit is called once with the outcome, even if the client has gone. The broker sets it, except for a mere Status.
	Audit func(Ending) `json:"-"`
}

// Connection specifies how to reach a source. It never refers to a file of the broker.
type Connection struct {
	Brokers  []string          `json:"brokers"`
	Settings map[string]string `json:"settings,omitempty"` // not secret
	Secrets  Secrets           `json:"secrets,omitempty"`
	// Expires is when Secrets stop working, if that is known. Only a broker that reports Logins accepts it.
	Expires time.Time `json:"expires,omitzero"`
}

// Secrets are passwords, tokens and private keys, by the name of their setting.
type Secrets map[string]string

// String hides the values.
func (Secrets) String() string { return "(secret)" }

// Response is the result of a Request. Its JSON form is the output of the commands.
type Response struct {
	// Pending is set while the operation is running, and describes what it waits for. The client must then repeat the
	// request. If it stops, the manager cancels the operation, but completes a cut-over that is already decided.
	Pending string `json:"pending,omitempty"`
	// Error is the reason why the operation failed. The other fields may give details.
	Error string `json:"error,omitempty"`
	// Retry means that Error is temporary, and that the request should be repeated. Do never returns such a response.
	Retry bool `json:"retry,omitempty"`

	Topics []Topic `json:"topics"`
	// Copied and Skipped list groups, settings, ACLs, quotas and users. For Check, they are predictions.
	Copied   []Item     `json:"copied,omitempty"`
	Skipped  []Item     `json:"skipped,omitempty"`
	Together []Together `json:"together,omitempty"`
	Warnings []string   `json:"warnings,omitempty"`
	// Differences is the result of comparing both sides. Only a local Status, Abort and Forget do not compare.
	Differences []Difference `json:"differences,omitempty"`
	// Standbys has the selected standbys, for Status, Finish and Abort. Older brokers omit it.
	Standbys []Standby `json:"standbys,omitempty"`
	// Estimate is set by Check, unless the sizes are unknown.
	Estimate *Estimate `json:"estimate,omitempty"`
	// CloseSource is set by Finish. These shell commands would make the source reject writes to the topics.
	CloseSource []string `json:"close_source,omitempty"`
	// SourceInUse is set by Finish if it has opened single topics of a standby, whose primary keeps its clients.
	SourceInUse bool `json:"source_in_use,omitempty"`
	// Logins is set by a local Status with a Source, which needs no password or token. Older brokers omit it.
	Logins *Logins `json:"logins,omitempty"`
	// Instance is set only in the response to Probe. It is a random value that exists only in the memory of the
	// controller, so unlike the cluster id, no backup has it. Older brokers omit it.
	Instance string `json:"instance,omitempty"`
	// Run is set only in the response to Probe. It is the leader epoch that a topic on the controller's volume has
	// unless it is a copy. Older brokers omit it.
	Run int32 `json:"run,omitempty"`
}

// Logins describes how a broker can log in to a source.
type Logins struct {
	RenewsTokens bool `json:"renews_tokens"` // the broker may call the source's token endpoint
	UsesOwnAWS   bool `json:"uses_own_aws"`  // the broker may use its own AWS identity, and assume any given role
}

// Topic is the state of one topic's copy. A nil number is unknown.
type Topic struct {
	Name       string   `json:"name"`
	Source     []string `json:"source"` // bootstrap addresses
	State      State    `json:"state"`
	Partitions int32    `json:"partitions"`
	Backup     bool     `json:"backup,omitempty"`  // the source is a backup or a standby of this cluster
	Standby    bool     `json:"standby,omitempty"` // see Selection
	// FromStandby is set with Backup if the source is a standby.
	FromStandby bool `json:"from_standby,omitempty"`
	// MaybeBackup is set for a move whose source may serve a backup; see Source.
	MaybeBackup bool `json:"maybe_backup,omitempty"`
	// SourceCluster is the id of the source. Older brokers omit it.
	SourceCluster string `json:"source_cluster,omitempty"`
	// SourceName is the name of the topic on the source, if that is another one.
	SourceName string `json:"source_name,omitempty"`
	// CompleteUntil is a time before which the source has acknowledged no record that the copy lacks, and has not
	// moved a log start past one that the copy has. It is zero if none is known, and after a finish that was
	// not forced.
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	// Problem is the reason why the topic cannot be copied, has stopped, or makes no progress.
	Problem string `json:"problem,omitempty"`
	// Lag is the number of offsets up to the source's high watermarks, as of Contact, that are not copied.
	Lag            *int64    `json:"lag"`
	Contact        time.Time `json:"contact,omitzero"`
	Offsets        *int64    `json:"offsets"`                // between the source's log starts and high watermarks
	SourceBytes    *int64    `json:"source_bytes,omitempty"` // of one replica; only for Check
	BytesPerSecond float64   `json:"bytes_per_second"`
	SecondsLeft    *float64  `json:"seconds_left"`
	// CredentialsExpire is the expiry of the credentials for the source. It is zero if unknown, or if they are renewed.
	CredentialsExpire time.Time `json:"credentials_expire,omitzero"`

	Started time.Time `json:"started,omitzero"`
	Ended   time.Time `json:"ended,omitzero"`
	Forced  bool      `json:"forced,omitempty"`
	// AbortedTransactions counts the transactions that were open when the copy ended, once for each partition.
	AbortedTransactions int `json:"aborted_transactions,omitempty"`
	// WrittenToSource is the number of offsets that the source has and a finished copy lacks.
	WrittenToSource *int64 `json:"written_to_source"`
}

// Exists starts the Problem of a topic that is blocked, because this cluster has an ordinary topic of its name.
const Exists = "the topic already exists on this cluster"

// Item is something other than records that is copied or skipped.
type Item struct {
	Kind   string `json:"kind"` // topic, setting, group, acl, quota, user or transaction
	Name   string `json:"name"`
	Reason string `json:"reason,omitempty"`
}

// Together is a set of topics that must move at the same time, because groups read several of them.
type Together struct {
	Groups  []string `json:"groups"`
	Topics  []string `json:"topics"`
	Missing []string `json:"missing,omitempty"` // the topics that are not selected
}

// Estimate is the expected duration of a copy.
type Estimate struct {
	Bytes          int64   `json:"bytes"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	Measured       bool    `json:"measured"` // the rate is that of a short read, and not the limit
	Seconds        float64 `json:"seconds"`
}
