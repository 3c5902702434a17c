// Package diagnose turns evidence into a verdict: pure rules, one file per question. It owns the thresholds, the
// heap arithmetic, the ladder of state lives by version and the remedies.
//
// It must not do I/O, read a clock, or know how evidence was collected or how the verdict is printed. The same scan gives the same verdict, always.
// Every finding names the evidence it rests on and its source; every number carries how it was got.
package diagnose

import (
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// VerdictSchema is the version of the verdict's JSON form (docs/investigate.schema.json).
const VerdictSchema = 1

// Level is the verdict in one word; its exit codes are those of `ottla investigate`.
type Level string

// The levels and the exit codes that stand for them.
const (
	Healthy      Level = "healthy"      // 0
	Armed        Level = "armed"        // 1: some of what it takes is there, or it is small
	Storm        Level = "storm"        // 2: horsemen 1 and 2 found, and heap share > 25 % or out of memory within 7 days
	Inconclusive Level = "inconclusive" // 3: too little could be seen to say
)

// Exit is the exit code that stands for the level.
func (l Level) Exit() int {
	switch l {
	case Healthy:
		return 0
	case Armed:
		return 1
	case Storm:
		return 2
	}
	return 3
}

// Status is what is known of one horseman.
type Status string

// The states of a horseman.
const (
	Found      Status = "FOUND"
	Half       Status = "ARMED"
	Absent     Status = "ABSENT"
	NotChecked Status = "NOT CHECKED"
)

// Confidence counts independent sources.
type Confidence string

// The confidences: two or more sources, one of them direct; one direct; indirect ones only.
const (
	Confirmed Confidence = "CONFIRMED"
	Likely    Confidence = "LIKELY"
	Possible  Confidence = "POSSIBLE"
)

// Horseman is one cause: H1 recreated producer, H2 idempotence on, H3 long life, H4 no stable id, H4b churn of transactional ids,
// H5 immortal producers.
type Horseman struct {
	ID         string     `json:"id"`   // "H1"; `ottla investigate explain H1` has a page on it
	Name       string     `json:"name"` // "recreated producer"
	Status     Status     `json:"status"`
	Confidence Confidence `json:"confidence,omitempty"` // only with FOUND and ARMED
	Sentence   string     `json:"sentence"`             // what was seen, with its numbers
	Why        string     `json:"why,omitempty"`        // why it was not checked, or what would make it surer
	Evidence   []Number   `json:"evidence,omitempty"`
}

// Number is one number of the ledger: what, how much, how it was got and how sure it is.
type Number struct {
	Name   string  `json:"name"`
	Value  float64 `json:"value"`
	Unit   string  `json:"unit,omitempty"`  // "/min", "bytes", "s", "share", "ids"
	Error  float64 `json:"error,omitempty"` // plus or minus, in the same unit
	Source string  `json:"source"`          // an evidence.Source* name, "given" or "computed"
	How    string  `json:"how,omitempty"`   // the formula or the request
}

// Births is the rate at which the cluster makes producer ids.
type Births struct {
	Known     bool    `json:"known"`
	PerSecond float64 `json:"per_second"`
	Error     float64 `json:"error"` // plus or minus, per second
	Source    string  `json:"source"`
	How       string  `json:"how"`
	// AtLeast is set if the rate covers only some of the brokers or topics.
	AtLeast bool `json:"at_least,omitempty"`
	// Ever is about how many producers the cluster ever made; -1 if the ids do not tell.
	Ever int64 `json:"ever"`
}

// Onset is when new producers began to come: those of one topic, or of the oldest leak in the cluster.
type Onset struct {
	Known bool      `json:"known"`
	At    time.Time `json:"at"`
	// Earliest and Latest are the ends of its error. Of a young leak that is not dated, Earliest is the
	// first record of its largest topic, and Latest is zero.
	Earliest time.Time `json:"earliest"`
	Latest   time.Time `json:"latest"`
	// Before and After are births per second on both sides.
	Before    float64  `json:"before_per_second"`
	After     float64  `json:"after_per_second"`
	PIDError  int64    `json:"pid_error"` // of each point: 2000 x brokers where ids come in blocks
	Why       string   `json:"why,omitempty"`
	NewTopics []string `json:"new_topics,omitempty"` // whose first record is younger than Earliest, oldest first
	// Curve has the producer ids that were new over time, for the chart.
	Curve []evidence.ClockPoint `json:"curve,omitempty"`
}

// Topic is one leak, or what may become one: a topic that gets new producers, and the applications that may make them.
type Topic struct {
	Name            string  `json:"name"`
	Partitions      int     `json:"partitions"`
	Replicas        int     `json:"replicas"`
	Sampled         int     `json:"partitions_sampled"`
	Batches         int64   `json:"batches"`
	Producers       int64   `json:"producers"` // distinct ids in the sample
	Newborn         int64   `json:"newborn"`   // of them
	NewbornShare    float64 `json:"newborn_share"`
	IdempotentShare float64 `json:"idempotent_share"` // of data batches
	BatchesMedian   float64 `json:"batches_per_producer_median"`
	LifeMedian      float64 `json:"life_median_seconds"` // at least: a tail cuts lives short
	BirthsPerSecond float64 `json:"births_per_second"`   // of ids first seen in this topic
	// EntriesPerSecond counts a producer once for each partition it writes to; a broker pays by entry.
	EntriesPerSecond float64   `json:"entries_per_second"`
	Explains         float64   `json:"explains_share"` // of the cluster's births, with intermittent leaks at their mean rates
	Live             int64     `json:"live_entries"`   // now, all partitions, one replica; -1 if not known
	LiveBound        int64     `json:"live_entries_bound"`
	LiveSource       string    `json:"live_source,omitempty"`
	HeapShare        float64   `json:"heap_share"` // of all leaked entries' bytes
	PIDLeast         int64     `json:"pid_least"`
	PIDMost          int64     `json:"pid_most"`
	Lives            [9]int64  `json:"lives"` // producers by length of life, classes as evidence.AgeLimits
	Who              []Suspect `json:"who,omitempty"`
	// Onset is when this topic's leak began, by its own records; missing where nothing tells.
	Onset *Onset `json:"onset,omitempty"`
	// Frees is what is free on the fullest broker when the application that writes here is repaired; missing where nothing tells how much.
	Frees *Relief `json:"frees,omitempty"`

	// Maybe: it may as well be healthy, after a restart of many producers. Beside a leak for sure nothing is done about it.
	Maybe bool `json:"maybe,omitempty"`
	// Minor is set, along with Maybe, if the topic's producers are too few to matter to the heap, as those of short jobs are. Such a topic
	// is not called a leak.
	Minor bool `json:"minor,omitempty"`
	// Transactional is set if each of its producers has a new transactional id. Blocking or deleting the topic neither
	// stops nor frees those ids.
	Transactional bool `json:"transactional,omitempty"`
	// Confidence is CONFIRMED only if two readings saw this leak run and a second source agrees, or if a broker counted
	// so many of its entries that they take a quarter of the heap.
	Confidence Confidence `json:"confidence,omitempty"`
	// Pace describes BirthsPerSecond and EntriesPerSecond, which are 0 for a leak that has stopped.
	Pace Pace `json:"pace"`
	// Parts is this leak's part of the fullest broker's heap.
	Parts []HeapPart `json:"parts,omitempty"`
	// Application is a short name for the application, or empty if no evidence ties one to this topic.
	Application string `json:"application,omitempty"`
	// Creators is missing unless clients were seen to create this topic's producers.
	Creators *Creators `json:"creators,omitempty"`
	// DiskBytesPerDay is the growth of the producer store that this leak causes on Ottla.
	DiskBytesPerDay float64 `json:"disk_bytes_per_day,omitempty"`
	// Curve is missing if the scan has no history of the topic.
	Curve *Curve `json:"curve,omitempty"`

	harmless bool
	trend    *trend
	leaked   leakedIDs
}

// Suspect is an application that may be the leak, and what speaks for it.
type Suspect struct {
	// What is the kind of name, such as "principal", "client id", "address", "transactional id", "header keys", "schema"
	// or "client library". For "addresses", the name describes several; the topic's creators lists them.
	What       string     `json:"what"`
	Name       string     `json:"name"`
	Confidence Confidence `json:"confidence"`
	Source     string     `json:"source"`
	Why        string     `json:"why"`

	app *application // nil unless its clients were observed
}

// StateLife is how long a producer's entry lives on this version, and by which rule.
type StateLife struct {
	Seconds float64 `json:"seconds"`
	// Longest is how long it lives on the older ones of the versions that it may be, where nothing decides which it is.
	Longest float64 `json:"longest_seconds,omitempty"`
	Key     string  `json:"key"`     // the configuration key that sets it
	Dynamic bool    `json:"dynamic"` // whether that key can be changed without a restart
	Rule    string  `json:"rule"`    // in words
	Source  string  `json:"source"`
	// Assumed is set if the setting was neither read, given nor measured.
	Assumed bool `json:"assumed,omitempty"`
	// Measured is set if the listed entries show the expiration. It then lies between Least and Seconds.
	Measured bool `json:"measured,omitempty"`
	// Least is the expiration that the listed entries prove at least. It is set only with Assumed or Measured.
	Least float64 `json:"least_seconds,omitempty"`
	// CheckSeconds is the interval at which brokers remove expired entries. It is 0 if that was neither read nor given.
	CheckSeconds float64 `json:"check_seconds,omitempty"`
	// TrimmingHelps: below 2.4, deleting records frees their producers.
	TrimmingHelps bool `json:"trimming_helps"`
	// Bounded is set where the broker's memory does not grow with entries (Ottla), or it bounds by forgetting (Redpanda).
	Bounded string `json:"bounded,omitempty"`
}

// Heap is the memory of one broker: now, on the plateau, and when it is full.
type Heap struct {
	Broker     int32   `json:"broker"`
	EntryBytes float64 `json:"entry_bytes"`
	// EntryBytesBound: producers of some partitions were only counted, and their entries taken for the largest that there are.
	EntryBytesBound bool    `json:"entry_bytes_is_bound,omitempty"`
	Entries         int64   `json:"entries"`                    // now
	EntriesBound    bool    `json:"entries_is_bound,omitempty"` // no longer set; see the basis in Parts
	Bytes           float64 `json:"bytes"`
	PerSecond       float64 `json:"entries_per_second"`
	Plateau         float64 `json:"plateau_bytes"`
	HeapMax         float64 `json:"heap_max_bytes"` // 0: not known, see Sizes
	Share           float64 `json:"plateau_share"`  // of HeapMax; 0 if that is not known
	// JudgedMax is the size that the verdict goes by: HeapMax, else what is on the heap, else a guess.
	JudgedMax float64 `json:"judged_heap_max_bytes"`
	// UntilFull is the time to out-of-memory, in seconds; 0: the heap is full, or may be; -1: never, the plateau fits. It is the soonest that
	// the rest of the heap allows, UntilFullMost the latest.
	UntilFull     float64 `json:"seconds_until_full"`
	UntilFullMost float64 `json:"seconds_until_full_most"`
	// UntilFullWorst is no longer set, because UntilFull is the worst case.
	UntilFullWorst *float64 `json:"seconds_until_full_worst,omitempty"`
	// RestLeast and RestMost are the bytes of what is on the heap beside these entries.
	RestLeast  float64 `json:"rest_bytes_least"`
	RestMost   float64 `json:"rest_bytes_most"`
	RestSource string  `json:"rest_source,omitempty"`
	// Slowed is set where fewer new producers come than before because the heap is nearly full: the rate is the one from before.
	Slowed bool   `json:"slowed_down,omitempty"`
	Source string `json:"source"`
	// Sizes answers for the usual heap sizes where HeapMax is not known.
	Sizes []HeapSize `json:"sizes,omitempty"`
	// BombBytes is what a replay of the longest-retained suspect partition puts on a new replica's heap at once.
	BombBytes float64 `json:"bomb_bytes,omitempty"`
	BombTopic string  `json:"bomb_topic,omitempty"`
	// Parts has all that short-lived clients leave on this heap. Bytes, Plateau and Share cover only the producer
	// entries, but the time until the heap is full covers all parts.
	Parts []HeapPart `json:"parts,omitempty"`
	// Start is the heap that the broker needs to start now. It is missing unless the broker loads producers as Apache
	// Kafka does.
	Start *StartHeap `json:"start,omitempty"`

	load *load
}

// HeapSize is one row of the table for heaps of an unknown size.
type HeapSize struct {
	HeapMax       float64 `json:"heap_max_bytes"`
	Share         float64 `json:"plateau_share"`
	UntilFull     float64 `json:"seconds_until_full"`
	UntilFullMost float64 `json:"seconds_until_full_most"`
}

// Other is a line of the differential diagnosis: another cause that looks alike from outside.
type Other struct {
	Name   string `json:"name"`
	Status Status `json:"status"`
	Why    string `json:"why"`
}

// Remedy is one thing to do, right for the version that was seen.
type Remedy struct {
	ID string `json:"id"` // "R1-expiration"
	// Kind is "free memory", "find the application", "throttle", "repair the client", "verify", "prevent" or
	// "does not help".
	Kind   string `json:"kind"`
	Title  string `json:"title"`
	Effect string `json:"effect,omitempty"` // what it achieves; for a repair, what to change
	// Priority is empty for a further remedy, which the text report prints only with --remedies or -v.
	Priority Priority `json:"priority,omitempty"`
	// Leak is set if the remedy concerns one leak. It is the topic, or else the application or the kind of state.
	Leak         string `json:"leak,omitempty"`
	LosesRecords bool   `json:"loses_records,omitempty"`
	// Restarts is set if a changed setting takes effect only with a rolling restart.
	Restarts bool `json:"needs_restart,omitempty"`
	// Needs has the permissions that Command needs, and that the scanning account is known to lack.
	Needs string `json:"needs_permission,omitempty"`
	// Command, Undo and Check are lines for bash, each of which runs by itself, or comments. What only an administrator knows stands
	// as a variable, without which the shell runs nothing: "${BROKER:?HOST:9092 of a broker that answers}".
	Command string  `json:"command,omitempty"`
	Undo    string  `json:"undo,omitempty"`  // takes the command back
	Check   string  `json:"check,omitempty"` // shows whether it worked
	Code    string  `json:"code,omitempty"`  // what it looks like in the application
	Frees   *Relief `json:"frees,omitempty"` // missing where it frees nothing, or nothing tells how much
	Risk    string  `json:"risk,omitempty"`
	Why     string  `json:"why,omitempty"`
}

// Blind is what could not be seen, and what would allow it.
type Blind struct {
	Source     string         `json:"source"`
	State      evidence.State `json:"state"`
	Why        string         `json:"why"`
	Permission string         `json:"permission,omitempty"`
	Matters    string         `json:"matters"` // what the verdict lacks without it
}

// Verdict is what follows from a scan.
type Verdict struct {
	Schema   int       `json:"schema"`
	Tool     string    `json:"tool"`
	At       time.Time `json:"at"` // the scan's end
	Level    Level     `json:"level"`
	Exit     int       `json:"exit"`
	Sentence string    `json:"sentence"`          // the verdict as one sentence; everything else is its reasons
	Details  []string  `json:"details,omitempty"` // short sentences: what makes the figures doubtful, then the cause

	Cluster    evidence.Cluster `json:"cluster"`
	Bootstrap  []string         `json:"bootstrap"`
	Version    string           `json:"version"` // as taken for the rules: "3.5 to 3.6", "4.3 (given)"
	Brokers    int              `json:"brokers"`
	Topics     int              `json:"topics"`
	Partitions int              `json:"partitions"`

	Horsemen  []Horseman `json:"horsemen"`
	Births    Births     `json:"births"`
	Onset     Onset      `json:"onset"`
	Life      StateLife  `json:"state_life"`
	Suspects  []Topic    `json:"suspects,omitempty"` // topics with newborn producers, largest first, at most SuspectsMax
	Explained float64    `json:"explained_share"`    // of the births, by Suspects; -1 if births are not known otherwise than by these topics
	Heap      []Heap     `json:"heap,omitempty"`     // by broker, fullest first
	Worst     *Heap      `json:"worst,omitempty"`    // Heap[0]
	Others    []Other    `json:"differential,omitempty"`
	// OnHeap is what else is on the heap of a dead broker, and Growth how its entries became more.
	OnHeap []HeapCause `json:"on_heap,omitempty"`
	Growth *Growth     `json:"growth,omitempty"`

	Leftovers []Leftover      `json:"leftovers,omitempty"`
	Missing   []MissingBroker `json:"missing_brokers,omitempty"`
	// Restart is set if a restart or an upgrade is unsafe, now or within a week. Details starts with its warning.
	Restart *RestartRisk `json:"restart_risk,omitempty"`
	// Partial is set if the forecast may omit a leak. A time of -1 until a heap is full then means unknown, not never.
	Partial   bool        `json:"forecast_partial,omitempty"`
	Certainty []Certainty `json:"certainty,omitempty"`
	// Course is the memory that short-lived clients take on the fullest broker, in the past and as forecast. It is
	// missing if there is nothing to forecast.
	Course []HeapPoint `json:"course,omitempty"`
	// Assumed has the unread settings on which the forecast depends. With any, the verdict never says "can wait".
	Assumed []Assumption `json:"assumed_settings,omitempty"`
	// Covers is a sentence on the topics and the period that the verdict covers.
	Covers string `json:"covers,omitempty"`
	// Holding summarizes what the fullest broker holds and gains, for the line below the table of leaks.
	Holding string `json:"holding,omitempty"`
	// Migration is a sentence on moving topics to Ottla. It is set only for a leak on a Kafka that can be copied.
	Migration string `json:"migration,omitempty"`

	Remedies []Remedy `json:"remedies,omitempty"`
	Blind    []Blind  `json:"blind,omitempty"`
	Ledger   []Number `json:"ledger"`

	mean Births // see MeanBirths
	// unexplained is set if the forecast omits producer ids that the cluster hands out now, or groups or transactional
	// ids that could not be checked. It is also set if most old records of a leak could not be read.
	unexplained bool
	// ifResumed is set if the fullest heap fills only if a leak that has stopped resumes.
	ifResumed bool
	// onHoliday is set if the worst case has a leak return from a holiday.
	onHoliday bool
	// running is set if a leak, or a topic that may leak, has not been seen to stop.
	running bool
	// replay is what the hardest start after a crash loads, whether or not it fits into the heap.
	replay   startupReplay
	replayed []evidence.Replay // see Replayed
}

// MeanBirths returns the cluster's rate of new producers with each leak at the rate of its trend, which does not depend
// on the hour of the scan. It is known only if a leak is intermittent.
func (v *Verdict) MeanBirths() Births { return v.mean }

// Leaks returns the suspects without the minor ones.
func (v *Verdict) Leaks() []Topic {
	return slices.DeleteFunc(slices.Clone(v.Suspects), func(t Topic) bool { return t.Minor })
}

// SuspectsMax is the longest list of suspect topics in a verdict.
const SuspectsMax = 20

// Diagnose gives the verdict on one scan. It does not change the scan.
func Diagnose(s *evidence.Scan) *Verdict { return examine(s).verdict() }

// LifeOf is how long an entry lives on this cluster, for collectors that have to ask for offsets at now minus that life.
func LifeOf(c *evidence.Cluster, brokers []evidence.Broker, given evidence.Given) StateLife {
	return lifeOf(c, brokers, given).StateLife
}

// EntryBytes is what one (partition, producer) entry with batches remembered batches costs on a broker's heap, in bytes.
// version is Kafka's ("3.6", empty: the newest); heap of 32 GiB and more has no compressed object pointers.
func EntryBytes(version string, batches float64, heapMax int64, compactHeaders bool) float64 {
	return entryBytes(parseRelease(version), batches, heapMax, compactHeaders)
}
