// Package diagnose turns evidence into a verdict. It runs the stages past, forecast, judge and advice, and puts their
// results into words. It also compares two diagnoses, to verify a fix.
//
// It must not do I/O, read a clock, or know how evidence was collected or how the verdict is printed. The same scan gives the same verdict, always.
// Every finding names the evidence it rests on and its source; every number carries how it was got.
package diagnose

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// VerdictSchema is the version of the verdict's JSON form (docs/investigate.schema.json).
const VerdictSchema = 1

// The parts of a verdict. Each is defined by the stage that decides it.
type (
	Assumption    = setup.Assumption
	StateLife     = setup.StateLife
	Births        = past.Births
	Growth        = past.Growth
	Leftover      = past.Leftover
	MissingBroker = past.MissingBroker
	Onset         = past.Onset
	Pace          = past.Pace
	CopyRisk      = forecast.CopyRisk
	Heap          = forecast.Heap
	HeapPart      = forecast.HeapPart
	HeapPoint     = forecast.HeapPoint
	RestartRisk   = forecast.RestartRisk
	Blind         = judge.Blind
	HeapCause     = judge.HeapCause
	Horseman      = judge.Horseman
	Level         = judge.Level
	Number        = judge.Number
	Other         = judge.Other
	Status        = judge.Status
	Topic         = judge.Topic
	Remedy        = advice.Remedy
)

// The values of Level, Status and Pace.Activity.
const (
	Healthy      = judge.Healthy
	Armed        = judge.Armed
	Storm        = judge.Storm
	Inconclusive = judge.Inconclusive
	Found        = judge.Found
	Half         = judge.Half
	Absent       = judge.Absent
	NotChecked   = judge.NotChecked
	Running      = past.Running
	Stopped      = past.Stopped
	Unmeasured   = past.Unmeasured
)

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
	// Copy is set if a new disk or a reassignment needs more heap than a broker has. Details has its warning.
	Copy *CopyRisk `json:"copy_risk,omitempty"`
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

	CanWait advice.Urgency `json:"-"` // Urgency has the words

	diagnosis    *diagnosis
	mean         Births // see MeanBirths
	afterHoliday bool   // see FillsOnlyAfterHoliday
}

// MeanBirths returns the cluster's rate of new producers with each leak at the rate of its trend, which does not depend
// on the hour of the scan. It is known only if a leak is intermittent.
func (v *Verdict) MeanBirths() Births { return v.mean }

// Leaks returns the suspects without the minor ones.
func (v *Verdict) Leaks() []Topic {
	return slices.DeleteFunc(slices.Clone(v.Suspects), func(t Topic) bool { return t.Minor })
}

// A diagnosis holds the results of all stages. Its methods put them into words.
type diagnosis struct {
	*judge.Findings
	advice advice.Advice
}

func examine(s *evidence.Scan) *diagnosis {
	findings := judge.Judge(forecast.Foresee(past.Observe(s)))
	return &diagnosis{Findings: findings, advice: advice.Advise(findings)}
}

// Diagnose gives the verdict on one scan. It does not change the scan.
func Diagnose(s *evidence.Scan) *Verdict { return examine(s).verdict() }

func (d *diagnosis) verdict() *Verdict {
	s := d.Scan
	v := &Verdict{
		Schema: VerdictSchema, Tool: s.Tool, At: s.Ended, Cluster: s.Cluster, Bootstrap: s.Bootstrap, Version: d.Version.String(),
		Brokers: len(s.Brokers), Topics: cmp.Or(len(s.Topics), len(d.Partitions)), Partitions: len(s.Partitions) + max(s.PartitionsLeftOut, 0),
		Births: d.Births, Life: d.Life.StateLife, Missing: d.Missing, Growth: d.Remembered.Growth, Onset: d.Onset,
		Heap: d.Heaps, Worst: d.Worst, Course: d.Course(), Restart: d.withWarning(d.Restart),
		Level: d.Level, Exit: d.Level.Exit(), Horsemen: d.Horsemen, Suspects: d.Suspects, Explained: d.Explained,
		Others: d.Others(), OnHeap: d.OnHeap, Assumed: d.Assumed, Partial: d.Partial(),
		Remedies: slices.Clone(d.advice.Remedies), Blind: d.Blind(), Ledger: d.ledger(), Certainty: d.certainty(),
		CanWait: d.advice.Urgency, diagnosis: d, mean: d.MeanBirths, afterHoliday: d.FillsOnlyBy.Unlikely(),
	}
	for _, l := range d.Leftovers {
		l.HeapShare = d.Weights[string(l.Kind)]
		v.Leftovers = append(v.Leftovers, l)
	}
	if s.Remains {
		d.describeRemains(v)
	} else {
		v.Covers, v.Holding = d.covers(), d.holding()
		v.Sentence, v.Details = d.sentence()
		v.Details = append(d.ignoredHeapsWords(), v.Details...)
	}
	if v.Restart != nil {
		v.Details = slices.Insert(v.Details, 0, v.Restart.Warning)
	}
	if words := d.truncationWords(); words != "" {
		v.Details = append(v.Details, words)
	}
	v.Copy = d.copyRisk("--remedies")
	if v.Copy != nil {
		v.Details = append(v.Details, v.Copy.Warning)
	}
	if d.advice.MayMigrate {
		v.Migration = "To move topics to Ottla, see ottla migrate --help."
	}
	return v
}

// AddRemediesFor adds the remedies that lose the records of a topic, or the reason why they are withheld.
func (v *Verdict) AddRemediesFor(topic string) {
	v.Remedies = append(v.Remedies, advice.Destructive(v.diagnosis.Findings, topic)...)
}

// TimeLeft returns the one range of time until the fullest heap is full that every output shows. It starts at the worst
// case.
func (v *Verdict) TimeLeft() forecast.Range { return v.Worst.TimeLeft() }

// FillsOnlyAfterHoliday reports whether the heaps fill only if a leak that has stopped returns from a holiday.
func (v *Verdict) FillsOnlyAfterHoliday() bool { return v.afterHoliday }

// MustMeasure reports whether the first step is to measure the heap.
func (v *Verdict) MustMeasure() bool { return advice.MustMeasure(v.Remedies) }

// RestartUnsafe reports whether the verdict warns against a restart of the brokers as they are.
func (v *Verdict) RestartUnsafe() bool { return v.Restart.Unsafe() }

// Replayed returns the partitions of which the hardest start after a crash loads clearly more producers than the
// running broker holds.
func (v *Verdict) Replayed() []evidence.Replay { return v.diagnosis.Replayed }

// Urgency returns the last sentence of the headline, which says whether the cluster can wait until tomorrow. It is
// empty if the brokers' memory is not in question.
func (v *Verdict) Urgency() string { return urgencyWords[v.CanWait] }
