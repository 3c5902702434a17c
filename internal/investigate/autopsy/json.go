package autopsy

import (
	"encoding/json"
	"io"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/report"
)

// SuspectsMax is the maximum number of partitions that a report lists.
const SuspectsMax = 20

// document is the JSON form of the report. Its fields are a published interface (docs/reference/autopsy.md).
// It combines the verdict with further facts from the files.
type document struct {
	Schema   int            `json:"schema"`
	Tool     string         `json:"tool"`
	At       time.Time      `json:"at"`
	Level    diagnose.Level `json:"level"`
	Exit     int            `json:"exit"`
	Sentence string         `json:"sentence"` // the verdict; the other fields support it
	Details  []string       `json:"details,omitempty"`
	// Holding is a sentence that says how much of the heap is occupied by state left behind by short-lived clients.
	Holding string `json:"holding,omitempty"`

	Version Version `json:"version"`
	Heap    Heap    `json:"heap"`
	Births  Births  `json:"births"`
	// Allocation is the buffer for which the broker had no memory, if a stack trace shows one.
	Allocation *Allocation `json:"allocation,omitempty"`
	// Copy is set if a new disk or a reassignment needs more heap than the broker has.
	Copy *diagnose.CopyRisk `json:"copy_risk,omitempty"`
	// Kills are the processes that the kernel has killed for lack of memory, the oldest first.
	Kills []Kill `json:"kills,omitempty"`
	// the topics that keep getting new producers, the largest first
	Leaks      []diagnose.Topic    `json:"leaks,omitempty"`
	Suspects   []Suspect           `json:"suspects,omitempty"` // the largest first, at most SuspectsMax
	SuspectsOf int                 `json:"suspects_of"`        // total number of partitions with entries
	Who        []suspect.Suspect   `json:"who,omitempty"`      // the suspected applications, the most certain first
	Horsemen   []diagnose.Horseman `json:"horsemen"`
	Life       diagnose.StateLife  `json:"state_life"`
	// Others lists the other possible causes of a full heap with their sizes, the largest first.
	Others []diagnose.HeapCause `json:"differential,omitempty"`
	// topics created since the leak started, which may be its cause
	NewTopics []TopicMade          `json:"new_topics,omitempty"`
	Leftovers []diagnose.Leftover  `json:"leftovers,omitempty"` // transactional ids and consumer groups
	Certainty []diagnose.Certainty `json:"certainty,omitempty"`
	Course    []diagnose.HeapPoint `json:"course,omitempty"`
	Remedies  []diagnose.Remedy    `json:"remedies,omitempty"`
	Blind     []diagnose.Blind     `json:"blind,omitempty"`
	Ledger    []diagnose.Number    `json:"ledger"`
	Evidence  *Evidence            `json:"evidence"`
}

// Version is the range of Kafka versions that fits the broker's files.
type Version struct {
	Least string `json:"least,omitempty"` // lowest possible version, such as "3.5"
	Most  string `json:"most,omitempty"`  // empty if there is no upper bound
	How   string `json:"how,omitempty"`
}

// Text formats the version range for display.
func (v Version) Text() string {
	switch {
	case v.Least == "" && v.Most == "":
		return "unknown"
	case v.Least == v.Most:
		return v.Least
	case v.Most == "":
		return v.Least + " or later"
	case v.Least == "":
		return v.Most + " or earlier"
	}
	return v.Least + " to " + v.Most
}

// Heap describes the broker's heap and the share that producer entries take. All sizes are in bytes.
type Heap struct {
	Max        int64   `json:"max_bytes"` // -Xmx; 0 if unknown
	MaxSource  string  `json:"max_source,omitempty"`
	Used       int64   `json:"used_bytes"` // size of all objects; 0 if unknown
	UsedSource string  `json:"used_source,omitempty"`
	Entries    int64   `json:"entries"` // -1 if unknown
	Source     string  `json:"entries_source,omitempty"`
	LowerBound bool    `json:"entries_lower_bound,omitempty"`
	EntryBytes float64 `json:"entry_bytes"`
	EntryHow   string  `json:"entry_bytes_how,omitempty"`
	// EntryBound is set if EntryBytes is an upper bound, because some producers were counted but not inspected.
	EntryBound bool    `json:"entry_bytes_is_bound,omitempty"`
	Bytes      float64 `json:"bytes"` // Entries x EntryBytes
	// Bytes as a fraction of the total that ShareOf describes
	Share   float64 `json:"share"`
	ShareOf string  `json:"share_of,omitempty"`
	// BatchesPerEntry is the mean number of batches that the broker retains per producer (at most 5), or -1 if unknown.
	BatchesPerEntry float64 `json:"batches_per_entry"`
	// PerSecond is the growth in entries per second. It is valid only if Known is set.
	Known     bool    `json:"growth_known"`
	PerSecond float64 `json:"growth_per_second"`
	GrowthHow string  `json:"growth_how,omitempty"`
	// UntilFull is the seconds from the last reading of the heap until it is full, or -1 for never or unknown. FullAt
	// is the time at which it is full.
	UntilFull float64             `json:"seconds_until_full"`
	FullAt    time.Time           `json:"full_at"`
	Sizes     []forecast.HeapSize `json:"sizes,omitempty"` // forecasts for common heap sizes, if Max is unknown
	// Start is the heap that the broker needs to start.
	Start *forecast.StartHeap `json:"start,omitempty"`
	// Died is set if a log contains an OutOfMemoryError.
	Died    bool      `json:"died,omitempty"`
	DiedAt  time.Time `json:"died_at"`
	DiedHow string    `json:"died_how,omitempty"`
}

// Births describes the rate at which new producers were created.
type Births struct {
	Known     bool    `json:"known"`
	PerSecond float64 `json:"per_second"`
	How       string  `json:"how,omitempty"`
	// Ever is the approximate number of producers ever created in the cluster, or -1 if unknown.
	Ever int64 `json:"ever"`
	// Onset is the time at which the rate rose from Before to After. It is zero if the rate did not rise or its history
	// is missing.
	Onset  time.Time `json:"onset"`
	Before float64   `json:"before_per_second"`
	After  float64   `json:"after_per_second"`
}

// Suspect describes one partition and its share of the leak.
type Suspect struct {
	Name         string  `json:"name"` // topic-partition, or its directory
	Topic        string  `json:"topic,omitempty"`
	Partition    int32   `json:"partition"`
	Entries      int64   `json:"entries"`
	Source       string  `json:"source"`
	LowerBound   bool    `json:"lower_bound,omitempty"`
	Share        float64 `json:"share"` // fraction of all entries
	Bytes        float64 `json:"bytes"`
	PIDMin       int64   `json:"pid_min"` // -1 if unknown
	PIDMax       int64   `json:"pid_max"`
	PIDHow       string  `json:"pid_how,omitempty"`
	SingleUse    float64 `json:"single_use_share"` // -1 if unknown
	SingleOf     int64   `json:"single_use_of"`
	SingleHow    string  `json:"single_use_how,omitempty"`
	PerSecond    float64 `json:"births_per_second"` // -1 if unknown
	PerSecondHow string  `json:"births_how,omitempty"`
	// First and Last are the earliest and the latest of the producers' last write times.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// StartEntries are loaded by a start after a crash. It is 0 unless they are clearly more than Entries, or Kafka
	// discards the partition's snapshot.
	StartEntries int64 `json:"start_entries,omitempty"`
}

// JSON prints the report with its evidence, as docs/reference/autopsy.md describes it.
func JSON(w io.Writer, r *Report) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(r.document())
}

func (r *Report) document() *document {
	v := r.Verdict
	e := r.files.e
	d := &document{
		Schema:     SchemaVersion,
		Tool:       e.Tool,
		At:         e.At,
		Level:      v.Level,
		Exit:       v.Exit,
		Sentence:   report.Sentence(v),
		Details:    v.Details,
		Version:    r.files.version,
		Heap:       r.heap,
		Leaks:      v.Leaks(),
		Suspects:   r.partitions,
		SuspectsOf: r.partitionsOf,
		Who:        r.who(),
		Horsemen:   v.Horsemen,
		Life:       v.Life,
		Others:     v.OnHeap,
		Remedies:   v.Remedies,
		Blind:      v.Blind,
		Ledger:     v.Ledger,
		Evidence:   e,
		Holding:    v.Holding,
		Leftovers:  v.Leftovers,
		Certainty:  v.Certainty,
		Course:     v.Course,
		Allocation: r.files.failed,
		Kills:      r.files.kills,
		Copy:       v.Copy,
		Births: Births{
			Known:     v.Births.Known,
			PerSecond: v.Births.PerSecond,
			How:       v.Births.How,
			Ever:      v.Births.Ever,
		},
	}
	if v.Onset.Known {
		d.Births.Onset = v.Onset.At
		d.Births.Before = v.Onset.Before
		d.Births.After = v.Onset.After
		for _, t := range e.Metadata.topics() {
			if slices.Contains(v.Onset.NewTopics, t.Name) {
				d.NewTopics = append(d.NewTopics, t)
			}
		}
	}
	return d
}
