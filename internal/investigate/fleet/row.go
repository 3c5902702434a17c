package fleet

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/evidence"
)

// ReportSchema is the version of the report's JSON form (docs/reference/fleet.md).
// It rises when a field changes its meaning or goes away.
const ReportSchema = 1

// Unreachable is the level of a cluster of which no broker answered. The other levels are diagnose's.
const Unreachable diagnose.Level = "unreachable"

// Values of Row.UntilFull that are no time.
const (
	Never   = -1.0
	Unknown = -2.0
)

// Row is one cluster's line.
type Row struct {
	Name      string            `json:"name"`
	Labels    map[string]string `json:"labels,omitempty"`
	At        time.Time         `json:"at"`
	Level     diagnose.Level    `json:"level"`
	Sentence  string            `json:"sentence,omitempty"`
	Why       string            `json:"why,omitempty"`   // it is inconclusive, unreachable, or healthy in spite of births
	Cause     Cause             `json:"cause,omitempty"` // of the failure that left it inconclusive or unreachable
	Asked     int               `json:"asked_level"`     // LevelSweep or LevelFull
	Escalated bool              `json:"escalated,omitempty"`
	Resumed   bool              `json:"resumed,omitempty"` // by an earlier run, not asked again
	Covers    string            `json:"covers,omitempty"`  // a sentence on the scope of the verdict

	ClusterID string          `json:"cluster_id,omitempty"`
	Vendor    evidence.Vendor `json:"vendor,omitempty"`
	Version   string          `json:"version,omitempty"`
	Brokers   int             `json:"brokers"`

	BirthsKnown     bool    `json:"births_known"`
	BirthsAtLeast   bool    `json:"births_at_least,omitempty"` // the rate covers only some brokers or topics
	BirthsMean      bool    `json:"births_mean,omitempty"`     // the rate is a mean that includes pauses
	BirthsPerSecond float64 `json:"births_per_second"`
	BirthsError     float64 `json:"births_error_per_second"`
	BirthsSeconds   float64 `json:"births_over_seconds,omitempty"` // the time between the readings of a sweep
	SweptSeconds    float64 `json:"swept_seconds,omitempty"`       // the period that the sweeps of the last week cover
	Ever            int64   `json:"producers_ever"`                // about; -1: not known

	TopTopic    string  `json:"top_topic,omitempty"`
	TopExplains float64 `json:"top_topic_explains_share,omitempty"`
	Application string  `json:"application,omitempty"` // that leaks into TopTopic
	// HeapShare is the plateau's share of the fullest broker's heap; -1: not known. UntilFull is seconds to out-of-memory there;
	// Never, Unknown. HeapAssumed: nothing told the heap's size, both are for 6 GiB.
	HeapShare   float64 `json:"heap_share"`
	UntilFull   float64 `json:"seconds_until_full"`
	HeapAssumed bool    `json:"heap_assumed,omitempty"`
	// UntilFullMost is the late end of the range that starts at UntilFull, or Never.
	UntilFullMost float64 `json:"seconds_until_full_most,omitempty"`
	// Assumed has the unread broker settings on which the figures depend.
	Assumed []diagnose.Assumption `json:"assumed_settings,omitempty"`
	// MustMeasure is set if the verdict's first step is to measure the heap.
	MustMeasure bool `json:"must_measure,omitempty"`
	// Restart is set if a restart or an upgrade of the brokers is unsafe.
	Restart *diagnose.RestartRisk `json:"restart_risk,omitempty"`
	// Copy is set if a new disk or a reassignment needs more heap than a broker has.
	Copy *diagnose.CopyRisk `json:"copy_risk,omitempty"`
	// RisksAt is the time of the full scan that found Restart and Copy, if that was an earlier one.
	RisksAt time.Time `json:"risks_at,omitzero"`
	// PeakShare is the most that entries, transactional ids and groups together take of that heap, now or later.
	PeakShare float64 `json:"peak_heap_share,omitempty"`

	Change   string  `json:"change,omitempty"` // since the last run: new, worse, better, same, lost, back, now known, now unknown
	Was      string  `json:"was,omitempty"`    // what it was then, in words
	Seconds  float64 `json:"seconds"`          // that asking took
	Bytes    int64   `json:"bytes"`
	Requests int64   `json:"requests"`

	counterTellsNothing bool // ids are random, or nobody knows
	sawLogs             bool // a full scan has read enough to clear the risks of an earlier one
}

func newRow(name string, labels map[string]string) Row {
	return Row{Name: name, Labels: labels, Ever: -1, HeapShare: -1, UntilFull: Unknown}
}

// share returns the share of the heap to display. Rows saved by older versions have no PeakShare.
func (r *Row) share() float64 { return cmp.Or(r.PeakShare, r.HeapShare) }

// timeLeft returns the range that starts at UntilFull. Rows saved by older versions have no late end.
func (r *Row) timeLeft() forecast.Range {
	return forecast.RangeOf(r.UntilFull, cmp.Or(r.UntilFullMost, r.UntilFull))
}

// fills reports whether a heap is known to fill up.
func (r *Row) fills() bool { return r.timeLeft().Soonest < curve.Forever }

// swept returns the period that the sweeps of the last week cover.
func (r *Row) swept() time.Duration { return evidence.Duration(r.SweptSeconds) }

// answered: something was learned, so it is worth remembering as done.
func (r *Row) answered() bool { return r.Level != Unreachable && r.Level != "" }

// ofScan puts in what every scan tells.
func (r *Row) ofScan(s *evidence.Scan) {
	r.At, r.ClusterID, r.Vendor, r.Brokers = s.Ended, s.Cluster.ID, s.Cluster.Vendor, len(s.Brokers)
	r.Bytes, r.Requests = r.Bytes+s.Budget.Bytes, r.Requests+s.Budget.Requests
	if !s.Started.IsZero() && s.Ended.After(s.Started) {
		r.Seconds += s.Ended.Sub(s.Started).Seconds()
	}
}

// ofVerdict puts in what a full scan's verdict says.
func (r *Row) ofVerdict(v *diagnose.Verdict) {
	r.Level, r.Sentence, r.Version, r.Asked = v.Level, v.Sentence, v.Version, LevelFull
	r.Covers, r.Restart = v.Covers, v.Restart
	r.Copy = v.Copy
	if b := cmp.Or(v.MeanBirths(), v.Births); b.Known {
		r.BirthsKnown, r.BirthsPerSecond, r.BirthsError, r.BirthsSeconds = true, b.PerSecond, b.Error, 0
		r.BirthsAtLeast, r.BirthsMean = b.AtLeast, v.MeanBirths().Known
	}
	r.Ever = v.Births.Ever
	if i := slices.IndexFunc(v.Suspects, func(t diagnose.Topic) bool { return !t.Minor }); i >= 0 {
		r.TopTopic, r.TopExplains = v.Suspects[i].Name, math.Max(v.Suspects[i].Explains, 0)
		r.Application = v.Suspects[i].Application
	}
	var why []string
	for _, b := range v.Missing {
		why = append(why, fmt.Sprintf("broker %d did not respond", b.ID))
	}
	if v.Level == diagnose.Inconclusive {
		why = append(why, blindness(v))
	}
	r.Why = strings.Join(why, "; ")
	if v.Worst == nil || v.Level == diagnose.Inconclusive {
		return
	}
	h := v.Worst
	r.sawLogs = h.Start == nil || !h.Start.AtLeast
	r.Assumed = v.Assumed
	r.HeapShare, r.MustMeasure = h.Share, v.MustMeasure()
	r.UntilFull, r.UntilFullMost = v.TimeLeft().Seconds()
	if r.PeakShare, r.HeapAssumed = h.Peak()/cmp.Or(h.HeapMax, h.JudgedMax), len(h.Sizes) > 0; r.HeapAssumed {
		r.HeapShare = h.Plateau / h.JudgedMax
	}
	if v.Partial && r.UntilFull == Never || v.Cluster.Vendor == evidence.VendorWarpStream {
		r.UntilFull = Unknown
	}
}

// blindness is what kept a verdict from being one, in few words.
func blindness(v *diagnose.Verdict) string {
	var out []string
	for _, b := range v.Blind {
		if b.State == evidence.Skipped && len(v.Blind) > 2 {
			continue
		}
		why := b.Source + ": " + string(b.State)
		if b.Permission != "" {
			why += " (" + b.Permission + ")"
		} else if b.Why != "" {
			why += " (" + b.Why + ")"
		}
		if out = append(out, why); len(out) == 3 {
			break
		}
	}
	if len(out) == 0 {
		return v.Sentence
	}
	return strings.Join(out, "; ")
}

// keepRisks takes over the risks of the previous row, unless this one has read the logs. They outlast a leak, so the
// counter cannot show that they have passed.
func (r *Row) keepRisks(was *Row) {
	replaced := r.ClusterID != "" && was.ClusterID != "" && r.ClusterID != was.ClusterID
	if r.sawLogs || r.hasRisks() || !was.hasRisks() || replaced {
		return
	}
	r.RisksAt = cmp.Or(was.RisksAt, was.At)
	r.Copy = was.Copy
	if was.Restart != nil {
		r.Restart = new(*was.Restart)
		r.Restart.Seconds = max(was.Restart.Seconds-r.At.Sub(was.At).Seconds(), 0)
	}
}

func (r *Row) hasRisks() bool { return r.Restart != nil || r.Copy != nil }

// restartUnsafe reports whether a broker may not start again with its present version.
func (r *Row) restartUnsafe() bool { return r.Restart != nil && r.Restart.Affected }

// leaks reports whether a leak was found. A cluster whose memory is not at risk is healthy even then.
func (r *Row) leaks() bool { return r.TopTopic != "" || r.Why == harmlessLeak }

// urgency returns the rank of a row's group: heaps that fill, storms and unsafe restarts, other leaks and warnings,
// unknown clusters, the rest.
func (r *Row) urgency() int {
	switch {
	case r.fills():
		return 0
	case r.Level == diagnose.Storm, r.restartUnsafe():
		return 1
	case r.Level == diagnose.Armed, r.leaks():
		return 2
	case r.Level != diagnose.Healthy:
		return 3
	}
	return 4
}

// severity orders levels for the exit code and for what got worse: storm, armed, inconclusive, unreachable, healthy.
func severity(l diagnose.Level) int {
	switch l {
	case diagnose.Healthy:
		return 0
	case Unreachable:
		return 1
	case diagnose.Armed:
		return 3
	case diagnose.Storm:
		return 4
	}
	return 2
}

// exitUnreachable is the exit code of a cluster that did not answer.
const exitUnreachable = 4

// exitUsage is the exit code of a list with an unset variable.
const exitUsage = 64

func exitOf(l diagnose.Level) int {
	if l == Unreachable {
		return exitUnreachable
	}
	return l.Exit()
}

// sortRows puts the most urgent first: by time to out-of-memory, never last.
func sortRows(rows []Row) {
	slices.SortStableFunc(rows, func(a, b Row) int {
		if c := cmp.Compare(a.urgency(), b.urgency()); c != 0 {
			return c
		}
		if a.urgency() == 0 && a.UntilFull != b.UntilFull {
			return cmp.Compare(a.UntilFull, b.UntilFull)
		}
		return cmp.Or(cmp.Compare(severity(b.Level), severity(a.Level)), cmp.Compare(b.share(), a.share()),
			cmp.Compare(b.BirthsPerSecond, a.BirthsPerSecond), strings.Compare(a.Name, b.Name))
	})
}

// The values of Row.Change.
const (
	ChangeNew     = "new"
	ChangeWorse   = "worse"
	ChangeBetter  = "better"
	ChangeSame    = "same"
	ChangeLost    = "lost"        // answered the last time
	ChangeBack    = "back"        // did not answer the last time
	ChangeKnown   = "now known"   // was inconclusive the last time: nobody knows whether it changed
	ChangeUnknown = "now unknown" // was armed or a storm, and is inconclusive now, which is no improvement
)

const (
	// untilShorter and birthsFactor are what counts as a change within one level. Below birthsNoise a second (one a minute) rates are noise.
	untilShorter = 0.8
	birthsFactor = 2.0
	birthsNoise  = 1.0 / 60
)

// compare says what changed since the last run; was is nil if there was none.
func (r *Row) compare(was *Row) {
	if was == nil {
		r.Change = ChangeNew
		return
	}
	r.Was = string(was.Level)
	switch was, is := was.Level == Unreachable, r.Level == Unreachable; {
	case is && !was:
		r.Change = ChangeLost
		return
	case was && !is:
		r.Change = ChangeBack
		return
	}
	// The sweeps of earlier versions took Ottla for Kafka, and so called a high rate armed.
	mistaken := r.Vendor == evidence.VendorOttla && was.Vendor != r.Vendor && was.ClusterID == r.ClusterID && was.Level == diagnose.Armed
	if (was.Level == diagnose.Inconclusive || mistaken) && r.Level != diagnose.Inconclusive {
		r.Change = ChangeKnown
		return
	}
	// A sweep cannot find a storm, so its "armed" does not show that one has passed.
	blind := r.Level == diagnose.Inconclusive || r.Asked == LevelSweep && r.Level == diagnose.Armed
	if blind && severity(was.Level) > severity(r.Level) {
		r.Change = ChangeUnknown
		return
	}
	worse := func(a, b *Row) bool { // b than a
		if sa, sb := severity(a.Level), severity(b.Level); sa != sb {
			return sb > sa
		}
		if a.fills() != b.fills() {
			return b.fills()
		}
		if was, is := a.timeLeft().Soonest, b.timeLeft().Soonest; b.fills() && float64(is) < untilShorter*float64(was) {
			// Time that merely passed makes nothing worse.
			return float64(was-is) > 1.2*float64(b.At.Sub(a.At).Abs())
		}
		return a.BirthsKnown && !a.BirthsAtLeast && b.BirthsKnown && a.Asked == b.Asked && b.BirthsPerSecond > math.Max(birthsFactor*a.BirthsPerSecond, birthsNoise)
	}
	switch {
	case worse(was, r):
		r.Change = ChangeWorse
	case worse(r, was):
		r.Change = ChangeBetter
	default:
		r.Change = ChangeSame
	}
}
